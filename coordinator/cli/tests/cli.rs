//! The command line's messages and exit codes, without a cluster.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::Value;
use tempfile::TempDir;
use warifu_client::keys::{Kdf, OfficerKeyFile, Passphrase};
use warifu_desk::genesis::AnchorArgument;
use warifu_protocol::card_status::{Source, StatusSource};
use warifu_protocol::{
    AnchorKind, Genesis, GenesisBody, GenesisDocument, OfficerEntry, OrderCommand, SubjectFields, Threshold,
};
use warifu_testkit::{Ca, Officers};
use warifu_trial::cluster::NODE_COMMAND;

use crate::support::command::{Ended, Ends as _, Guarded, WARIFU, must_contain, warifu, write_secret};

const CREDENTIAL: &str = "00112233445566778899aabbccddeeff";
/// The options that write an order about a credential to a file, without a coordinator.
const OFFLINE: &str = "--genesis genesis.toml --object-version 3 --order-out";

/// A directory with what commands need, and the program.
struct Desk {
    directory: TempDir,
}

impl Desk {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let desk = Self { directory };
        desk.write_secret("passphrase", "correct horse battery\n");
        desk
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        fs::write(self.path(name), content).unwrap();
        self.path(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    fn write_secret(&self, name: &str, content: impl AsRef<[u8]>) {
        write_secret(&self.path(name), content).unwrap();
    }

    /// Returns `warifu` with words separated by spaces, in the directory.
    fn command(&self, words: &str) -> Command {
        let mut command = warifu(self.directory.path(), words);
        command.env_clear().envs(std::env::vars_os().filter(|(name, _)| name == "WARIFU_MUTANT"));
        command.env(warifu_daemon::hardening::WAIVER_VARIABLE, "1");
        command
    }

    #[track_caller]
    fn ends(&self, words: &str, code: i32) -> Ended {
        self.command(words).ends(code).unwrap()
    }

    #[track_caller]
    fn must(&self, words: &str) -> String {
        self.ends(words, 0).out
    }

    #[track_caller]
    fn json(&self, words: &str) -> Value {
        self.ends(&format!("{words} --json"), 0).json().unwrap()
    }

    /// Asserts that the command exits with `code` and prints `says` to standard error.
    #[track_caller]
    fn refuses(&self, words: &str, code: i32, says: &str) {
        let told = self.ends(words, code).err;
        assert!(told.contains(says), "{words}: `{says}` is not in: {told}");
        assert!(!told.contains("panicked"), "{words}: {told}");
    }

    /// Creates an officer's key with the command, and returns her entry for the genesis.
    fn new_officer(&self, id: &str, role: &str) -> String {
        self.must(&format!("officer new-key --id {id} --role {role} --out {id}.key --passphrase-file passphrase"))
    }

    /// As [`Self::new_officer`], with a key that is cheap to unlock. Unlocking would take most of a test's time.
    fn cheap_officer(&self, id: &str, role: &str) -> String {
        let passphrase = Passphrase::read(&self.path("passphrase")).unwrap();
        let role = serde_json::from_value(role.into()).unwrap();
        let file = self.path(&format!("{id}.key"));
        let key = OfficerKeyFile::create_with(Kdf::Cheap, &file, id.parse().unwrap(), role, &passphrase).unwrap();
        toml::to_string(key.officer()).unwrap()
    }

    /// Writes an unsigned genesis of three sites with four officers.
    fn found(&self, new_officer: fn(&Self, &str, &str) -> String) {
        self.must("genesis new-coordinator --id c1 --dir c1");
        self.must("trial-ca new --kind hpki --dir hpki");
        self.must("trial-ca new --kind jpki --dir jpki");
        let officers = OFFICERS.map(|(id, role)| toml::from_str(&new_officer(self, id, role)).unwrap());
        self.write_genesis(officers.into());
    }

    fn write_genesis(&self, officers: Vec<OfficerEntry>) {
        let mut genesis =
            GenesisBody { threshold: Threshold(2), liars: 0, officers, ..Officers::default().genesis_body() };
        genesis.nodes.truncate(3);
        let anchor =
            |kind, policy: &str, ca| AnchorArgument::new(kind, vec![policy.to_owned()], self.path(ca)).unwrap();
        let anchors = [
            anchor(AnchorKind::HpkiSigning, "1.2.392.100495.1.5.1.1.0.1", "hpki/ca.crt"),
            anchor(AnchorKind::JpkiUserAuthentication, "1.2.392.200149.8.5.1.3.30", "jpki/ca.crt"),
        ];
        genesis.anchors = anchors.map(|one| one.read().unwrap()).into();
        self.write("genesis.toml", GenesisDocument { genesis, signatures: Vec::new() }.to_toml());
    }

    /// With a genesis that every officer has signed.
    fn founded() -> Self {
        let desk = Self::new();
        desk.found(Self::cheap_officer);
        for (id, _) in OFFICERS {
            desk.must(&sign_genesis(id));
        }
        desk
    }
}

const OFFICERS: [(&str, &str); 4] =
    [("op-1", "operator"), ("op-2", "operator"), ("so-1", "security-officer"), ("so-2", "security-officer")];

fn sign_genesis(officer: &str) -> String {
    format!("genesis sign --genesis genesis.toml --officer-key {officer}.key --passphrase-file passphrase --yes")
}

fn approval(orders: &str, officer: &str) -> String {
    let key = format!("--key {officer}.key --passphrase-file passphrase");
    format!("officer approve --order {orders} {key} --genesis genesis.toml --yes")
}

/// Returns the URL of a listener that closes every connection immediately.
fn nowhere() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || listener.incoming().for_each(drop));
    format!("https://{address}")
}

fn write_client(desk: &Desk) {
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = rcgen::CertificateParams::default().self_signed(&key).unwrap();
    desk.write("client.pem", certificate.pem());
    desk.write_secret("client.key", key.serialize_pem());
}

#[track_caller]
fn assert_says(text: &str, parts: &[&str]) {
    must_contain(text, parts).unwrap();
}

#[test]
fn a_usage_error_exits_with_code_2() {
    let desk = Desk::new();
    let login = format!("terminal login --credential {CREDENTIAL} --facility f --terminal-key k --genesis g --out s");
    for (words, says) in [
        ("", "Usage"),
        ("sign", "unrecognized subcommand"),
        ("genesis new-coordinator --id Trial", "a name must be 1 to 64 characters"),
        ("officer new-key --id o --role king --out k", "possible values"),
        ("credential show x/y", "hexadecimal digits"),
        ("credential enrol --holder h --genesis g", "--common-name"),
        ("credential list", "`--api` or set WARIFU_API"),
        ("status --api https://h", "`--ca` or set WARIFU_CA"),
        ("terminal sign d.xml --session s --kind referral --out o", "possible values"),
        ("terminal sign d.xml --session s --kind prescription --out o --roster r", "--genesis <FILE>"),
        (&login, "--card <mnc|hpki|FILE>"),
        (&format!("{login} --card c --hours 19"), "19"),
        ("terminal enrol --terminal 00 --public-key ed25519:00 --facility f --genesis g", "hexadecimal digits"),
        ("quickstart --nodes 2", "3 to 15"),
        ("quickstart --nodes 5 --threshold 2", "a majority"),
        ("quickstart --nodes 5 --threshold 5", "one node may fail"),
    ] {
        desk.refuses(words, 2, says);
    }
}

#[test]
fn a_removed_command_or_option_names_its_step() {
    let desk = Desk::new();
    for (words, step) in [
        ("genesis new --name trial --threshold 2", "`warifu setup`"),
        ("--json credential replace-key dr-1", "`warifu credential next-key`"),
        ("credential enrol --csv list.csv --dealer=op-1", "--deal,"),
        ("registrar continue --application-anchors anchors.toml", "`warifu anchors update`"),
        ("audit report --first-format", "omit it"),
    ] {
        desk.refuses(words, 2, step);
    }
}

#[test]
fn a_passphrase_in_the_environment_is_not_taken() {
    let desk = Desk::new();
    let mut new_key = desk.command("officer new-key --id o --role operator --out o.key");
    let told = new_key.env("WARIFU_PASSPHRASE", "correct horse battery").ends(1).unwrap().err;
    assert!(told.contains("WARIFU_PASSPHRASE is not read") && !desk.path("o.key").exists(), "{told}");
}

#[test]
fn files_that_are_not_what_they_should_be_are_refused_by_name() {
    let desk = Desk::founded();
    write_client(&desk);
    desk.write("empty", "");
    desk.write("rubbish", [0xff; 64]);
    desk.write("huge", vec![b'x'; 2 << 20]);
    desk.write("open.key", "x");
    desk.write_secret("short", "horse");
    desk.write("holders.csv", "h-1,A,1\nh-2,\u{5c71},2\n");
    desk.write("html.xml", "<html/>");
    let install = |file: &str| format!("credential install {CREDENTIAL} --certificate {file} --genesis genesis.toml");
    let new_key = "officer new-key --id op-1 --role operator --out op-1.key --passphrase-file passphrase";
    let enrol = "credential enrol --holder h --common-name A --serial-number 1_2 --genesis genesis.toml";
    let (exposed, wrong_json) = ("other users can read it", "does not hold the expected order");
    for (words, says) in [
        ("genesis check absent.toml", "cannot read `absent.toml`"),
        ("genesis check empty", "the genesis `empty` is invalid"),
        ("genesis check rubbish", "neither UTF-8 nor UTF-16"),
        ("genesis check huge", "has more than"),
        ("officer show --key empty", exposed),
        ("officer show --key passphrase", "`passphrase` does not hold the expected officer's key file"),
        ("officer show --key open.key", exposed),
        ("officer new-key --id o --role operator --out new.key", "--passphrase-file"),
        ("officer new-key --id o --role operator --out new.key --passphrase-file short", "8 characters or more"),
        (new_key, "cannot create `op-1.key`"),
        ("officer approve --order empty --key op-1.key --genesis genesis.toml --yes", wrong_json),
        ("credential enrol --csv holders.csv --genesis genesis.toml", "line 2"),
        ("credential enrol --csv empty --genesis genesis.toml", "contains no holders"),
        (enrol, "the holder's subject is invalid"),
        (&install("rubbish"), "neither DER nor PEM"),
        (&install("c1/identity.key"), "holds a PEM PRIVATE KEY"),
        ("crl update hpki/ca.crt --genesis genesis.toml", "holds a PEM CERTIFICATE"),
        ("card show --card empty", "card file"),
        ("trial-ca certify --dir jpki --csr rubbish --role Dentist --out c.pem", "neither DER nor PEM"),
        ("quickstart --document html.xml", "cannot be signed as a prescription"),
        ("quickstart --dir c1", "is not empty"),
    ] {
        desk.refuses(words, 1, says);
    }
    desk.refuses("verify absent.xml", 2, "cannot read");
}

#[test]
fn a_cluster_that_is_not_there_is_exit_code_3() {
    let desk = Desk::founded();
    write_client(&desk);
    let connection = format!("--api {} --ca client.pem --cert client.pem --key client.key --timeout 2", nowhere());
    let status = format!("status {connection}");
    let list = format!("credential list {connection}");
    let order = "facility enrol f1 --genesis genesis.toml --approve-with op-1.key --passphrase-file passphrase --yes";
    desk.refuses(&status, 3, "cannot be reached");
    let told = desk.ends(&list, 3).err;
    assert!(told.contains("no connection: ") && !told.contains("client error"), "only the causes are named: {told}");
    desk.refuses(&list, 3, "cannot be reached");
    desk.refuses(&format!("credential show dr-1 {connection}"), 3, "cannot be reached");
    desk.refuses(&format!("{order} {connection}"), 3, "cannot be reached");
    let kept = fs::read_dir(desk.path("")).unwrap().map(|entry| entry.unwrap().path());
    let kept =
        kept.filter(|path| path.file_name().unwrap().to_string_lossy().starts_with("order-")).collect::<Vec<_>>();
    let order: Value = serde_json::from_slice(&fs::read(&kept[0]).unwrap()).unwrap();
    assert_eq!((kept.len(), order["approvals"].as_array().unwrap().len()), (1, 1), "it can be sent again: {order}");
    let again = format!("officer submit --order {} --genesis genesis.toml {connection}", kept[0].display());
    desk.refuses(&again, 3, "cannot be reached");
    desk.refuses(&status.replace("https://", "http://"), 2, "is not a base URL");
}

#[test]
fn genesis_takes_one_signature_per_listed_officer() {
    let desk = Desk::new();
    desk.found(Desk::new_officer);
    desk.refuses("genesis check genesis.toml", 1, "officer op-1 has not signed");
    desk.refuses(&sign_genesis("op-1").replace(" --yes", ""), 1, "pass `--yes`");
    for (id, _) in OFFICERS {
        desk.must(&sign_genesis(id));
    }
    desk.new_officer("eve", "operator");
    desk.refuses(&sign_genesis("op-1"), 1, "has signed this genesis already");
    desk.refuses(&sign_genesis("eve"), 1, "does not name officer eve");
    assert!(desk.must("genesis check genesis.toml").contains("2 of 3"));
    let shown = desk.must("genesis show genesis.toml");
    assert!(shown.contains("op-2") && !shown.contains("NOT SIGNED"), "{shown}");

    let text = desk.read("genesis.toml");
    desk.write("changed.toml", text.replace("threshold = 2", "threshold = 3"));
    desk.refuses("genesis check changed.toml", 1, "2 <= t <= n-1");
    desk.write("changed.toml", text.replace("name = \"trial\"", "name = \"trail\""));
    desk.refuses("genesis check changed.toml", 1, "does not verify");
}

#[test]
fn an_order_is_approved_by_officers_of_the_right_role_who_see_it_in_words() {
    let desk = Desk::founded();
    let enrol = "facility enrol 1310000001 --genesis genesis.toml --order-out order.json";
    desk.must(enrol);
    let approve = |officer: &str| approval("order.json", officer);
    desk.write_secret("wrong", "incorrect horse battery");
    let wrong = approve("op-1").replace("--passphrase-file passphrase", "--passphrase-file wrong");
    let unasked = approve("op-1").replace(" --yes", "");
    desk.refuses(&approve("so-1"), 1, "approvals by officers of the role operator");
    desk.refuses(&wrong, 1, "the passphrase does not open");
    desk.refuses(&unasked, 1, "pass `--yes`");
    desk.refuses(enrol, 1, "cannot create `order.json`");
    desk.refuses("credential agree --order order.json --card absent", 1, "card file");
    assert_says(&desk.must(&approve("op-1")), &["ENROL FACILITY 1310000001", "SHA-256 of the order"]);
    desk.refuses(&approve("op-1"), 1, "has approved this order already");

    let other = Desk::founded();
    other.write("order.json", fs::read(desk.path("order.json")).unwrap());
    other.refuses(&approve("op-2"), 1, "the genesis names cluster");
}

#[test]
fn an_officer_sees_the_holder_of_a_stopped_credential_or_a_warning() {
    let desk = Desk::founded();
    write_client(&desk);
    let enrol = "credential enrol --suite ed25519 --holder dr-1 --common-name Ishi --serial-number 77 \
        --genesis genesis.toml --order-out enrol.json";
    let said = desk.must(enrol);
    let credential = said.split_once("gets credential ").unwrap().1.split_whitespace().next().unwrap();
    let stop =
        |file: &str| desk.must(&format!("credential suspend {credential} --genesis genesis.toml --order-out {file}"));
    let approve = |orders: &str, more: &str| desk.must(&format!("{} {more}", approval(orders, "op-1")));
    let unchecked = format!("NOT CHECKED: NO SOURCE IDENTIFIES credential {credential}");
    assert!(stop("stop-1.json").contains(&unchecked));
    assert_says(&approve("stop-1.json", ""), &[&unchecked, "no coordinator is configured"]);
    stop("stop-2.json");
    let connection = format!("--api {} --ca client.pem --cert client.pem --client-key client.key", nowhere());
    assert_says(&approve("stop-2.json", &connection), &[&unchecked, "cannot be reached"]);

    stop("stop-3.json");
    let unsigned = approve("stop-3.json", "--about enrol.json");
    assert_says(&unsigned, &["IS NOT VALID here", "is of holder dr-1", &unchecked]);
    approve("enrol.json", "");
    stop("stop-4.json");
    let known = approve("stop-4.json", "--about enrol.json");
    assert!(known.contains("with the verified signatures of op-1") && !known.contains("NOT CHECKED"), "{known}");
    assert_says(&known, &[&format!("credential {credential} is of holder dr-1, C=JP, CN=Ishi, serialNumber=77")]);

    desk.write("forged.json", desk.read("enrol.json").replace("dr-1", "dr-2"));
    stop("stop-4b.json");
    let doubtful = approve("stop-4b.json", "--about enrol.json forged.json");
    assert_says(&doubtful, &["THE SOURCES NAME DIFFERENT HOLDERS", "is of holder dr-2"]);

    stop("stop-5.json");
    let one = desk.json(&approval("stop-5.json", "op-1"));
    let fields: Vec<_> = one.as_object().unwrap().keys().collect();
    assert_eq!(fields, ["approvals", "hash", "order"], "one order, one object");
    let about_a_secret = format!("{} --json --about passphrase", approval("stop-5.json", "op-1"));
    desk.refuses(&about_a_secret, 1, "does not hold the expected order, or JSON output of");
    stop("stop-6.json");
    stop("stop-7.json");
    let two = desk.json(&approval("stop-6.json stop-7.json", "op-1"));
    assert_eq!(two.as_array().unwrap().len(), 2, "{two}");
}

#[test]
fn an_offline_officer_reads_the_holder_from_the_order_or_from_an_rsa_import() {
    use warifu_desk::orders::OrderFile;
    use warifu_protocol::{Enrolment, KeyMaking, KeyToDeal, NamedHolder, OrderCommand, Sha256, SubjectFields};

    let desk = Desk::founded();
    desk.must(&format!("credential suspend {} --genesis genesis.toml --order-out stop.json", "ab".repeat(16)));
    let stop = OrderFile::load(&desk.path("stop.json")).unwrap();
    let (credential, holder) = (stop.0.body.command.credential().unwrap(), "dr-1".parse().unwrap());
    let enrolment = Enrolment { credential, holder, subject: SubjectFields::new("JP", None, "Ishi", "77").unwrap() };

    let named = stop.clone().naming(NamedHolder { holder: enrolment.holder.clone(), subject: None });
    named.save_new(&desk.path("named.json")).unwrap();
    desk.write("edited.json", desk.read("named.json").replace("dr-1", "dr-2"));
    desk.refuses(&approval("edited.json", "op-1"), 1, "was not written for the holder that it shows");
    for officer in ["op-1", "op-2"] {
        let said = desk.must(&approval("named.json", officer));
        assert!(said.contains("is of holder dr-1") && !said.contains("NOT CHECKED"), "{said}");
    }

    let (mut import, key) = (stop, Sha256::new([1; 32]));
    let made = KeyMaking::Imported;
    let keys = vec![KeyToDeal { enrolment, key, bits: 2048, made, certificate: None, intermediates: Vec::new() }];
    import.0.body.command = OrderCommand::DealKeys { keys };
    import.save_new(&desk.path("import.json")).unwrap();
    desk.must(&approval("import.json", "so-1"));
    desk.must(&approval("import.json", "so-2"));
    let said = desk.must(&format!("{} --about import.json", approval("stop.json", "op-1")));
    assert!(said.contains("is of holder dr-1, C=JP, CN=Ishi") && !said.contains("NOT CHECKED"), "{said}");
}

const DRY_IMPORT: &str = "credential import --rsa-key dr-1.key --holder dr-1 --common-name A --serial-number 1 \
    --genesis genesis.toml --dry-run";

#[test]
fn the_dry_run_of_an_import_is_unknown_if_no_crl_was_checked() {
    let desk = Desk::founded();
    desk.write_secret("dr-1.key", warifu_testkit::trial_key_der(2));
    let said = ["1 key(s) were read, an unknown number already", "0 problem(s); revocation is NOT CHECKED"];
    assert_says(&desk.ends(DRY_IMPORT, 3).out, &said);
    assert_eq!(desk.ends(&format!("{DRY_IMPORT} --json"), 3).json().unwrap()["crls_not_checked"], true);
}

#[test]
fn an_import_warns_of_a_copy_of_the_key_that_others_can_read() {
    let (desk, key) = (Desk::founded(), warifu_testkit::trial_key_der(2));
    desk.write_secret("dr-1.key", key);
    fs::set_permissions(desk.write("dr-1.pem", key), fs::Permissions::from_mode(0o644)).unwrap();
    let Ended { out, err, .. } = desk.ends(DRY_IMPORT, 3);
    assert_says(&err, &["`dr-1.pem` has a copy of the key in `dr-1.key`"]);
    assert_says(&err, &["`dr-1.pem`: others can read the key (mode 0644)"]);
    assert_says(&out, &["0 problem(s)"]);
}

#[test]
fn holder_list_is_shown_before_approval() {
    let desk = Desk::founded();
    let lines =
        |count: usize| (1..=count).map(|number| format!("h-{number};Holder {number};{number}\r\n")).collect::<String>();
    desk.write("holders.csv", format!("\u{feff}Holders 2027;;\r\nID;Name;Serial number\r\n{}", lines(600)));
    let shown = desk.must("credential enrol --suite ed25519 --csv holders.csv --dry-run --genesis genesis.toml");
    assert_says(&shown, &["header in line 2: holder from `ID`", "600 holders would be enrolled by 3 order(s)"]);
    let preview = desk.json("credential enrol --suite ed25519 --csv holders.csv --dry-run --genesis genesis.toml");
    assert_eq!((&preview["holders"][599]["line"], &preview["holders"][599]["holder"]), (&602.into(), &"h-600".into()));
    assert!(!desk.path("o.json").exists(), "nothing is written");

    let enrol = "credential enrol --suite ed25519 --csv holders.csv --genesis genesis.toml --order-out o.json";
    let said = desk.must(enrol);
    assert!(said.contains("NOT CHECKED whether any listed holder already has a credential"), "{said}");
    assert!(said.contains("officer approve --order o-1.json o-2.json o-3.json"), "{said}");
    let approved = desk.must(&approval("o-1.json o-2.json o-3.json", "op-1"));
    assert_says(&approved, &["ENROL 256 credential(s)", "for holder h-600: C=JP, CN=Holder 600"]);
    desk.write("wrong.csv", "id,name,number\nh-1,A,1.31E+09\nh-2,B,2\nh-2,B,2\n");
    desk.refuses(enrol, 1, "cannot create `o-1.json`");
    let wrong = "credential enrol --csv wrong.csv --genesis genesis.toml";
    desk.refuses(wrong, 1, "2 invalid line(s)");
    desk.refuses(wrong, 1, "line 4: holder h-2 is already listed in line 3");
    desk.refuses(&format!("{wrong} --as-written --skip-existing --order-out w.json"), 2, "`--api`");
}

#[test]
fn retention_orders_state_what_they_erase() {
    let desk = Desk::founded();
    let order = |words: &str| format!("audit {words} --genesis genesis.toml --order-out order.json");
    desk.refuses(&order("retention --log-years 5 --card-years 7"), 2, "longer than the audit log");
    desk.refuses(&order("erase --cards-through 2016-13"), 2, "a year and a month");
    desk.refuses(&order("erase --cards-through 2016-03 --log-through 2016-03"), 2, "cannot be used with");
    desk.refuses(&order("erase"), 2, "--log-through");
    desk.refuses("audit check hpki --genesis genesis.toml", 1, "hpki is not an audit archive");
    assert_says(&desk.must(&order("retention --log-years 10 --card-years 0")), &["DO NOT KEEP", "consent"]);
    fs::remove_file(desk.path("order.json")).unwrap();
    desk.must(&order("erase --log-through 2016-03"));
    desk.refuses(&approval("order.json", "op-1"), 1, "security");
    assert_says(&desk.must(&approval("order.json", "so-1")), &["ERASE THE AUDIT LOG through 2016-03", "be undone"]);
}

#[test]
fn json_output_contains_only_json() {
    let desk = Desk::founded();
    for words in [
        "genesis check genesis.toml",
        "genesis show genesis.toml",
        "officer show --key op-1.key",
        "terminal new-key --out t.key",
        "facility enrol f1 --genesis genesis.toml --order-out o.json",
        "credential enrol --holder h --common-name A --serial-number 1 --genesis genesis.toml --order-out e.json",
    ] {
        desk.json(words);
    }
}

#[test]
fn closed_pipe_is_tolerated_but_full_disk_reported() {
    let desk = Desk::founded();
    let run = |words: &str, output: std::process::Stdio| {
        let Ended { code, err, .. } = Ended::of(warifu(desk.directory.path(), words).stdout(output)).unwrap();
        (code, err)
    };
    for (words, when_full) in [
        ("genesis check genesis.toml", 3),
        ("officer show --key op-1.key", 3),
        ("completions bash", 3),
        ("__node init --id 4 --address h:1 --dir", 1),
    ] {
        let whole = |keys: &str| format!("{words}{}", if words.ends_with("--dir") { keys } else { "" });
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        assert_eq!(run(&whole(" n4"), writer.into()), (Some(0), String::new()), "{words}");
        let full = fs::File::options().write(true).open("/dev/full").unwrap();
        let (code, told) = run(&whole(" n5"), full.into());
        assert!(code == Some(when_full) && told.contains("No space left"), "{words}: {code:?} {told}");
    }
}

#[test]
#[ignore = "needs openssl"]
fn an_https_certificate_for_trials_is_taken_by_a_client_of_its_ca() {
    let desk = Desk::new();
    desk.must("trial-ca https coordinator-1.example.jp 192.0.2.7 --dir https");
    let verify = |name: &str| {
        let mut openssl = Command::new("openssl");
        openssl.args(format!("verify -purpose sslserver -CAfile https-ca.pem {name} https.crt").split(' '));
        openssl.current_dir(desk.path("https")).output().unwrap().status.success()
    };
    assert!(verify("-verify_hostname coordinator-1.example.jp") && verify("-verify_ip 192.0.2.7"));
    assert!(!verify("-verify_hostname coordinator-2.example.jp"));
    desk.refuses("trial-ca https coordinator-1.example.jp --dir https", 1, "https.key");
    desk.refuses("trial-ca https 名前 --dir other", 1, "cannot create a certificate for these names");
    desk.refuses("trial-ca https --dir other", 2, "<NAME>");
}

#[test]
fn an_order_for_a_certificate_waits_until_its_licence_is_compared() {
    let desk = Desk::founded();
    let subject = SubjectFields::new("JP", None, "Hanako Iryo", "1").unwrap();
    let key = warifu_testkit::trial_key_pair(1);
    let certificate =
        Ca::new(AnchorKind::HpkiSigning, "CA").certify(1, key.public_key_raw(), &subject, "Dentist", |_| {});
    desk.write("hers.crt", certificate.as_slice());
    let install = format!("credential install {CREDENTIAL} --certificate hers.crt {OFFLINE} install.json");
    desk.refuses(&install, 3, "--change-licence");
    desk.refuses(&format!("{install} --change-licence"), 0, "NOT COMPARED");
}

#[test]
fn a_prescription_that_is_cut_off_is_refused_before_the_session_is_read() {
    let (desk, data) = (Desk::new(), warifu_document::sample::prescription_data());
    let encoded = |text: &str| BASE64.encode(text);
    let whole = warifu_document::prescription_of_data(data.as_bytes());
    desk.write("cut.xml", whole.replace(&encoded(data), &encoded(&data[..data.len() - 8])));
    desk.refuses("terminal sign cut.xml --session session.json --kind prescription --out signed.xml", 1, "line");
}

#[test]
fn trial_card_lifecycle_ends_in_lockout() {
    let desk = Desk::founded();
    desk.write_secret("pin", "4711");
    desk.write_secret("wrong-pin", "0000");
    desk.must("card new-trial --out card.json --kind mnc --trial-ca jpki --p384 --pin-file pin");
    desk.must("trial-ca new --kind hpki-authentication --dir hpki-auth");
    let hpki = "--kind hpki_card --trial-ca hpki-auth --common-name Ishi --serial-number 1 --role Dentist";
    desk.must(&format!("card new-trial --out hpki-card.json {hpki} --pin-file pin"));
    for card in ["card.json", "hpki-card.json"] {
        assert_says(&desk.must(&format!("card show --card {card}")), &["TRIAL", "3 tries left"]);
    }
    let foreign = format!("--kind hpki_card --card hpki-card.json --pin-file pin {OFFLINE} foreign.json");
    desk.refuses(&format!("credential bind {CREDENTIAL} {foreign}"), 0, "the sites will refuse this card");
    let bind = |pin: &str| {
        format!("credential bind {CREDENTIAL} --kind mnc --card card.json --pin-file {pin} {OFFLINE} bind-{pin}.json")
    };
    desk.must(&bind("pin"));
    let (wrong, right) = (bind("wrong-pin"), bind("pin"));
    desk.refuses(&wrong, 1, "2 tries are left");
    desk.refuses(&wrong, 1, "one try is left");
    desk.refuses(&wrong, 1, "LOCKED");
    desk.refuses(&right, 1, "LOCKED");
    let new = |more: &str| format!("card new-trial --out new.json --pin-file pin {more}");
    let holder = "--common-name I --serial-number 1 --role Dentist";
    desk.refuses(&new("--kind mnc --trial-ca hpki"), 1, "trial CA of this kind");
    desk.refuses(&new("--kind hpki_card --trial-ca hpki-auth"), 2, "--common-name");
    desk.refuses(&new(&format!("--kind hpki_card --trial-ca hpki {holder}")), 1, "trial CA of this kind");
    assert!(!desk.path("bind-wrong-pin.json").exists());
}

#[test]
fn role_without_reserve_officer_gets_warning() {
    const FINAL: &str =
        "security officer has no reserve: 2 officers have it, and some orders need 2. If one key is lost, no officer";
    let desk = Desk::founded();
    desk.refuses("genesis show genesis.toml", 0, FINAL);
    let of_operators = "operator has no reserve: 2 officers have it, and some orders need 2. If one key is lost, such";
    desk.refuses("genesis show genesis.toml", 0, of_operators);
    let mut officers = Genesis::from_toml(&desk.read("genesis.toml")).unwrap().body().officers.clone();
    for (id, role) in [("op-3", "operator"), ("so-3", "security-officer")] {
        let entry = desk.cheap_officer(id, role);
        officers.push(toml::from_str(&entry).unwrap());
        desk.write(&format!("{id}.toml"), entry);
    }
    desk.write_genesis(officers);
    let founded = desk.ends("genesis show genesis.toml", 0);
    assert!(!founded.err.contains("officers have it"), "{founded:?}");
    for id in ["op-1", "op-2", "op-3", "so-1", "so-2", "so-3"] {
        desk.must(&sign_genesis(id));
    }

    desk.write("roster.json", r#"{"orders":[]}"#);
    let offline = "--genesis genesis.toml --roster roster.json --object-version 1 --order-out";
    desk.refuses(&format!("roster remove-officer so-3 {offline} remove.json"), 0, FINAL);
    desk.refuses(&approval("remove.json", "so-1"), 0, FINAL);
    desk.write("auditor.toml", desk.read("so-3.toml").replace("security-officer", "auditor"));
    desk.refuses(&format!("roster put-officer auditor.toml {offline} role.json"), 0, FINAL);
    desk.write("policy.toml", "[approvals.roster]\nrole = \"security-officer\"\ncount = 3\n");
    let set = format!("policy set policy.toml {offline} policy.json");
    desk.refuses(&set, 0, "3 officers have it, and some orders need 3");
}

#[test]
fn names_are_escaped_in_terminal_output() {
    const NAME: &str = "a\u{1b}[2K\u{9b}\u{202e}";
    let desk = Desk::new();
    desk.must("trial-ca new --kind jpki --dir jpki");
    desk.write_secret("pin", "4711");
    for words in [
        format!("card new-trial --kind mnc --p384 --trial-ca jpki --pin-file pin --out {NAME}"),
        format!("card show --card {NAME}"),
        format!("card show --card {NAME} --json"),
        format!("genesis show {NAME}"),
        format!("verify {NAME}.xml"),
        format!("status {NAME}"),
        format!("{NODE_COMMAND} admin --socket {NAME} status"),
    ] {
        let Ended { out, err, .. } = Ended::of(&mut desk.command(&words)).unwrap();
        let said = out + &err;
        assert!(!said.contains(['\u{1b}', '\u{9b}', '\u{202e}']) && said.contains("202e"), "{words:?}: {said:?}");
    }
    let shown = desk.json(&format!("card show --card {NAME}"));
    assert!(shown["location"].as_str().unwrap().ends_with(NAME), "JSON keeps the value: {shown}");
}

#[test]
fn signing_by_the_agent_ignores_the_variables_of_the_desk() {
    for variable in ["WARIFU_GENESIS", "WARIFU_ROSTER"] {
        let desk = Desk::new();
        let mut sign = desk.command("terminal sign in.csv out.xml --holder dr-1 --agent agent.toml");
        assert_says(&Ended::of(sign.env(variable, "file")).unwrap().err, &["cannot read `in.csv`"]);
    }
}

#[test]
fn proxy_comes_from_environment_or_setting() {
    use std::io::{BufRead as _, BufReader};

    let desk = Desk::new();
    write_client(&desk);
    for variable in ["https_proxy", "WARIFU_PROXY", "NO_SUCH_VARIABLE"] {
        // A new one each time, because a killed command may leave further connections behind.
        let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = format!("http://{}", proxy.local_addr().unwrap());
        let more = if variable == "NO_SUCH_VARIABLE" { format!("--proxy {address}") } else { String::new() };
        let status = "status --api https://coordinator.invalid --ca client.pem --cert client.pem --key client.key";
        let mut child = Guarded(desk.command(&format!("{status} {more}")).env(variable, &address).spawn().unwrap());
        proxy.set_nonblocking(true).unwrap();
        let stream = loop {
            match proxy.accept() {
                Ok((stream, _)) => break stream,
                Err(_) => assert!(child.0.try_wait().unwrap().is_none(), "{variable}: the proxy was not called"),
            }
            std::thread::sleep(std::time::Duration::from_millis(10));
        };
        let request = BufReader::new(&stream).lines().next().unwrap().unwrap();
        assert_eq!(request, "CONNECT coordinator.invalid:443 HTTP/1.1", "{variable}");
    }
}

#[test]
fn default_key_is_rsa_generated_at_sites() {
    let desk = Desk::founded();
    let enrol = "credential enrol --holder dr-1 --common-name A --serial-number 1 --genesis genesis.toml --order-out";
    for (file, more, bits) in [("a", "", 2048), ("b", "--at-sites", 2048), ("c", "--suite rsa-3072", 3072)] {
        desk.must(&format!("{enrol} {file} {more}"));
        let order = warifu_desk::orders::OrderFile::load(&desk.path(file)).unwrap();
        assert_eq!(order.0.body.command.generated_bits(), Some(bits), "{more}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_command_that_reads_a_key_has_turned_core_dumps_off_before() {
    use std::io::Write as _;

    let desk = Desk::new();
    let words = "credential import --rsa-key key --genesis /dev/stdin";
    // From the highest limit that this process may set.
    let script = format!("ulimit -c \"$(ulimit -H -c)\"; exec \"$0\" {words}");
    let mut shell = Command::new("sh");
    shell.args(["-c", &script, WARIFU]).current_dir(desk.directory.path());
    let mut child = shell.stdin(std::process::Stdio::piped()).stderr(std::process::Stdio::null()).spawn().unwrap();
    // More than a pipe holds: when this returns, the command is reading its genesis.
    child.stdin.as_mut().unwrap().write_all(&[b' '; 100_000]).unwrap();
    let limits = fs::read_to_string(format!("/proc/{}/limits", child.id())).unwrap();
    child.wait().unwrap();
    let core = limits.lines().find_map(|line| line.strip_prefix("Max core file size")).unwrap();
    assert_eq!(core.split_whitespace().collect::<Vec<_>>(), ["0", "0", "bytes"]);
}

#[test]
fn a_roster_file_is_enough_to_order_a_coordinator_when_none_responds() {
    let desk = Desk::new();
    let genesis = Officers::default().found(|body| body.coordinators.truncate(1));
    desk.write("genesis.toml", genesis.document().to_toml());
    desk.write("roster.json", r#"{"orders":[]}"#);
    desk.refuses("roster show --genesis genesis.toml", 0, "only one coordinator");
    desk.write("spare.toml", desk.must("genesis new-coordinator --id spare --dir spare"));
    let put = "roster put-coordinator spare.toml --genesis genesis.toml";
    desk.refuses(&format!("{put} --roster roster.json"), 0, "no coordinator responds");

    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let identity = "--ca spare/identity.pem --cert spare/identity.pem --key spare/identity.key";
    let dead = format!("--api https://{} {identity} --timeout 1", silent.local_addr().unwrap());
    desk.refuses(&format!("{put} {dead} --roster roster.json --order-out order.json"), 0, "no coordinator responds");
    assert!(desk.path("order.json").exists());
    desk.refuses(&format!("{put} {dead} --roster roster.json --approve-with so-1.key"), 3, "new-coordinator.md");
}

#[test]
fn a_source_of_status_is_shown_and_ordered_by_the_key_of_its_ca() {
    let desk = Desk::new();
    let [old, new, unpinned] = [(); 3].map(|()| Ca::new(AnchorKind::JpkiUserAuthentication, "Cards"));
    let genesis = Officers::default().found(|body| {
        body.make_strict(warifu_protocol::KeyRules::default());
        body.anchors.extend([old.anchor(), new.anchor()]);
        body.status_sources = vec![old.ocsp_source()];
    });
    desk.write("genesis.toml", genesis.document().to_toml());
    desk.write("roster.json", r#"{"orders":[]}"#);
    desk.write("old.der", old.der.as_slice());
    desk.write("unpinned.der", unpinned.der.as_slice());
    let (old_key, new_key) = (old.spki().to_string(), new.spki().to_string());
    for show in ["genesis show genesis.toml", "roster show --genesis genesis.toml"] {
        let shown = desk.must(show);
        assert!(shown.lines().any(|line| line.contains(&old_key) && line.contains("OCSP")), "{shown}");
        let json = desk.json(show);
        let row = json["ca_keys"].as_array().unwrap().iter().find(|row| row["key"] == old_key).unwrap();
        assert_eq!(row["source"], serde_json::json!({ "ocsp": { "responders": [] } }));
    }

    let offline = "--genesis genesis.toml --roster roster.json --order-out";
    let ordered = |words: &str, file: &str| {
        desk.must(&format!("anchors {words} {offline} {file}"));
        warifu_desk::orders::OrderFile::load(&desk.path(file)).unwrap().0.body.command
    };
    let of_old = |source| OrderCommand::SetStatusSources { sources: vec![StatusSource { ca: old.spki(), source }] };
    let by_signer = format!("status old.der --crls --signer {}", &new_key[..12]);
    assert_eq!(ordered(&by_signer, "1.json"), of_old(Source::Crls { signer: new.spki() }));
    let by_responder = format!("status {old_key} --ocsp --responder unpinned.der");
    assert_eq!(ordered(&by_responder, "2.json"), of_old(Source::Ocsp { responders: vec![unpinned.der] }));
    assert_eq!(ordered("status old.der --crls", "3.json"), OrderCommand::SetStatusSources { sources: Vec::new() });
    let accepted =
        OrderCommand::AcceptAnswers { since: warifu_testkit::NOW, roster: warifu_protocol::ObjectVersion(1) };
    assert_eq!(ordered("accept-answers --since 2026-01-01T00:00:00Z", "4.json"), accepted);

    for (words, code, says) in [
        ("status unpinned.der --ocsp", 2, "0 pinned CAs"),
        ("status old.der --crls --signer old.der", 2, "another pinned key"),
        ("status old.der", 2, "--ocsp"),
        ("status old.der --ocsp --signer old.der", 2, "cannot be used with"),
        ("accept-answers --since 2999-01-01", 2, "future"),
    ] {
        desk.refuses(&format!("anchors {words} {offline} refused.json"), code, says);
    }
    assert!(!desk.path("refused.json").exists());
}
