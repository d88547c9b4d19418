//! Batches of keys: their holders and their faults.

use std::os::fd::AsRawFd as _;
use std::process::Command;

use der::Encode as _;
use der::asn1::UintRef;
use pkcs1::RsaPrivateKey;

use super::*;
use crate::Remedy;
use crate::rsa_keys::KeyStore;

/// Holder and whether the certificate is theirs, for each key.
fn holders(read: &[KeyToImport]) -> Vec<(&str, bool)> {
    read.iter().zip(&*KEYS).map(|(one, key)| (one.holder.as_str(), key.is(one) && is_certified(one, key))).collect()
}

#[test]
fn a_directory_gives_each_holder_the_key_that_is_called_so() {
    let desk = Desk::new();
    for (number, key) in KEYS.iter().enumerate() {
        desk.put(&format!("DR-{number}.key"), &key.pkcs8);
        desk.put(&format!("dr-{number}.{}", ["crt", "cer", "pem"][number]), pem("CERTIFICATE", &key.certificate));
    }
    desk.put("issuer.crt", CA.der.as_slice());
    desk.put("readme.txt", "from the CA");
    let expected = [("dr-0", true), ("dr-1", true), ("dr-2", true)];
    assert_eq!(holders(&desk.read("./").unwrap_or_else(|error| panic!("{error}"))), expected);

    desk.put(
        "holders.csv",
        "識別子;氏名;番号\ndr-2;HANAKO IRYO 2;123452\ndr-0;Hanako Iryo 0;123450\ndr-1;Hanako Iryo 1;123451\n",
    );
    let read = desk.read("./ holders.csv").unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(holders(&read), expected);
    assert_eq!(read[2].subject, subject(2), "as the certificate has it");
}

#[test]
fn a_list_names_holders_whose_keys_have_no_certificate() {
    let desk = Desk::new();
    desk.put("dr-0.key", &KEYS[0].pkcs8);
    assert!(desk.refusal("dr-0.key").contains("no certificate was found for this key"));
    desk.put("holders.csv", "dr-0,Hanako Iryo 0,123450\n");
    let read = desk.read("dr-0.key holders.csv").unwrap_or_else(|error| panic!("{error}"));
    assert_eq!((read[0].holder.as_str(), &read[0].subject), ("dr-0", &subject(0)));
}

#[test]
fn all_that_is_wrong_is_named_at_once() {
    let desk = Desk::new();
    desk.put("dr-0.key", &KEYS[0].pkcs8);
    desk.put("dr-0.crt", &KEYS[1].certificate);
    desk.put("dr-1.key", &KEYS[1].pkcs8);
    desk.put("dr-1.crt", &KEYS[1].certificate);
    desk.put("dr-2.key", &KEYS[2].pkcs8[..99]);
    desk.put("dr-3.p8", &KEYS[1].pkcs8);
    desk.put("dr-4.key", &KEYS[2].pkcs8);
    desk.put(
        "list.csv",
        "dr-0,Hanako Iryo 0,123450\ndr-1,Taro Yaku,123451\ndr-2,C,3\ndr-3,D,4\ndr-3,D,4\ndr-5,E,5\ndr-6,F\n",
    );
    let refusal = desk.refusal("./ list.csv");
    for says in [
        "`dr-0.key`: the certificate beside the key belongs to another key",
        "`dr-1.key`: its certificate names `C=JP, CN=Hanako Iryo 1, serialNumber=123451`, \
         but line 2 of the holder list has `C=JP, CN=Taro Yaku",
        "`dr-2.key`: its DER is damaged",
        "`dr-3.p8`: it has the same key as `dr-1.key`",
        "`dr-4.key`: the file is named after holder `dr-4`, but no valid line of `list.csv` has that holder",
        "`list.csv` line 5: holder dr-3 is already listed in line 4",
        "`list.csv` line 6: holder dr-5 has no key file",
        "`list.csv` line 7: ",
        "`dr-1.key`: it has the same key as `dr-3.p8`",
        "9 fault(s) in the keys",
    ] {
        assert!(refusal.contains(says), "{says}\n{refusal}");
    }
}

#[test]
fn a_fault_carries_its_remedy() {
    let desk = Desk::new();
    desk.put("dr-0.key", &KEYS[0].pkcs8);
    desk.put("Key 7.pem", &KEYS[1].pkcs8);
    desk.put("dr-2.p12", KEPT[0].0);
    for (file, remedy) in [
        ("dr-0.key", Remedy::ProvideCertificate),
        ("Key 7.pem", Remedy::SpecifyHolder),
        ("dr-2.p12", Remedy::ProvidePassphrase),
    ] {
        let faults = desk.files(vec![desk.path(file)]).read(None, None, &[], &Silent).expect("read").faults;
        assert_eq!(faults.iter().map(|fault| fault.remedy).collect::<Vec<_>>(), [Some(remedy)], "{file}");
    }
}

#[test]
fn two_keys_with_one_prime_are_refused() {
    let [first, second] = [0, 1].map(|number| RsaPrivateKey::try_from(KEYS[number].pkcs1()).expect("PKCS#1"));
    let modulus = product(first.prime1.as_bytes(), second.prime2.as_bytes());
    let mut weak = first.clone();
    (weak.modulus, weak.prime2) = (UintRef::new(&modulus).expect("a number"), second.prime2);
    let desk = Desk::new();
    desk.put("dr-0.key", &KEYS[0].pkcs8);
    desk.put("dr-1.key", weak.to_der().expect("DER"));
    desk.put("list.csv", "dr-0,A,1\ndr-1,B,2\n");
    let refusal = desk.refusal("./ list.csv");
    assert!(refusal.contains("`dr-1.key`: its key shares a prime factor with the key in `dr-0.key`"), "{refusal}");
    assert!(refusal.contains("`dr-0.key`: its key shares a prime factor with the key in `dr-1.key`"), "{refusal}");

    // The other key is in the cluster.
    let moduli = [first.modulus.as_bytes().to_vec()];
    let shares = |file| desk.batch(&format!("{file} list.csv"), &moduli).expect("read").keys[0].shares_prime_with;
    assert_eq!((shares("dr-0.key"), shares("dr-1.key")), (None, Some(0)));
}

/// Big-endian numbers, multiplied as on paper.
fn product(one: &[u8], other: &[u8]) -> Vec<u8> {
    let mut sum = vec![0; one.len() + other.len()];
    for (i, a) in one.iter().rev().enumerate() {
        let mut carry = 0;
        for (j, b) in other.iter().rev().chain(&[0]).enumerate() {
            let place = sum.len() - 1 - i - j;
            let digit = u32::from(sum[place]) + u32::from(*a) * u32::from(*b) + carry;
            (sum[place], carry) = (digit.to_le_bytes()[0], digit >> 8);
        }
    }
    sum
}

#[test]
fn a_holder_is_said_for_one_key_alone() {
    let (desk, holder) = (Desk::new(), "dr-0".parse().expect("a name"));
    let read = || desk.files(vec![desk.path("")]).read(Some(&holder), None, &[], &Silent).and_then(faultless);
    desk.put("Key 7.pem", KEYS[0].with_certificate());
    assert!(desk.refusal("./").contains("`Key 7.pem`: the file name is not a holder identifier"));
    assert_eq!(read().unwrap_or_else(|error| panic!("{error}"))[0].holder, holder);
    desk.put("dr-1.key", &KEYS[1].pkcs8);
    assert!(matches!(read(), Err(RsaKeyError::OneHolder { keys: 2, has_list: false })));
}

#[test]
fn a_key_whose_certificate_or_line_is_in_doubt_has_a_fault_of_its_own() {
    let desk = Desk::new();
    desk.put("dr-0.key", &KEYS[0].pkcs8);
    desk.put("dr-0.crt", &KEYS[0].certificate[..99]);
    desk.put("dr-1.key", &KEYS[1].pkcs8);
    desk.put("list.csv", "dr-0,A,1\ndr-1,B,2\ndr-1,C,3\n");
    desk.put("a\nb.key", "");
    let refusal = desk.refusal("./ list.csv");
    for says in [
        "`dr-0.key`: `dr-0.crt` may belong to it",
        "`dr-1.key`: the holder list has its holder more than once",
        "`a\\u{a}b.key`",
    ] {
        assert!(refusal.contains(says), "{says}\n{refusal}");
    }
}

#[test]
fn a_named_pipe_is_opened_once_whatever_its_mode() {
    let desk = Desk::new();
    let content = KEYS[0].with_certificate();
    let through_pipe = |name: &str, mode: &str| {
        let (path, content) = (desk.path(name), content.clone());
        assert!(Command::new("mkfifo").args(["-m", mode]).arg(&path).status().expect("runs").success());
        let writer = std::thread::spawn(move || std::fs::write(&path, content));
        let batch = desk.batch(name, &[]).expect("read");
        writer.join().expect("ends").expect("writes");
        // A second reading now fails, where it would wait for ever.
        std::fs::remove_file(desk.path(name)).expect("removes");
        batch
    };
    let KeyBatch { keys, store, .. } = through_pipe("dr-0.pem", "600");
    assert!(KEYS[0].is(&keys[0]) && keys[0].holder.as_str() == "dr-0");
    assert_eq!(format!("{:?}", store.load(&[keys[0].enrol()])), "Ok(KeysInMemory(1 keys))");
    let faults = through_pipe("dr-1.pem", "644").faults;
    assert!(faults[0].to_string().contains("chmod"), "{faults:?}");
}

#[test]
fn a_file_descriptor_is_no_holders_name() {
    let desk = Desk::new();
    let path = desk.put("dr-0.pem", KEYS[0].with_certificate());
    let file = std::fs::File::open(&path).expect("opens");
    let files = desk.files(vec![format!("/dev/fd/{}", file.as_raw_fd()).into()]);
    for list in [None, Some(desk.put("list.csv", "holder,name,serial\ndr-0,A,7\n"))] {
        let KeyBatch { keys, faults, .. } =
            KeyFiles { list, ..files.clone() }.read(None, None, &[], &Silent).expect("read");
        assert!(keys.is_empty() && faults[0].to_string().contains("has no file name"), "{faults:?}");
    }
}

#[test]
fn the_key_of_a_regular_file_is_not_kept_in_memory() {
    let desk = Desk::new();
    let path = desk.put("dr-0.pem", KEYS[0].with_certificate());
    let KeyBatch { keys, store, .. } = desk.batch("dr-0.pem", &[]).expect("read");
    std::fs::remove_file(path).expect("removes");
    assert!(store.load(&[keys[0].enrol()]).is_err());
}

#[test]
fn a_list_gives_each_file_its_own_passphrase_for_both_readings() {
    let desk = Desk::new();
    for (number, (file, _)) in KEPT.iter().enumerate() {
        desk.put(&format!("dr-{number}.p12"), file);
    }
    let [(_, first), (_, second)] = KEPT;
    let list = desk.put("list.csv", format!("holder;name;serial;パスワード\ndr-0;A;7;{first}\ndr-1;B;8;{second}\n"));
    let KeyBatch { keys, faults, store } = desk.batch("./ list.csv", &[]).expect("read");
    assert_eq!((keys.len(), faults.len()), (2, 0), "{faults:?}");
    let wanted = keys[1].enrol();
    let loaded = store.load(std::slice::from_ref(&wanted));
    assert_eq!(format!("{loaded:?}"), "Ok(KeysInMemory(1 keys))", "only the order's");

    desk.put("list.csv", format!("holder,passphrase\ndr-0,wrong\ndr-1,{second}\n"));
    let nobody = KeyPassphrase::Prompt(|| Err(std::io::Error::other("nobody to ask")));
    let found = KeyStore::find(&[desk.path("")], Some(&list), nobody, &[&wanted], &Silent);
    let found = found.expect("another file's fault does not matter");
    assert_eq!(found.path(wanted.key), Some(desk.path("dr-1.p12").as_path()));
    assert!(desk.refusal("./ list.csv").contains("`dr-0.p12`: the passphrase does not open it"));

    std::fs::set_permissions(&list, std::os::unix::fs::PermissionsExt::from_mode(0o644)).expect("opens it");
    assert!(desk.refusal("./ list.csv").contains("chmod 600"));
}

#[test]
fn a_list_gives_each_key_its_holders_japanese_names() {
    let desk = Desk::new();
    for (number, (file, _)) in KEPT.iter().enumerate() {
        desk.put(&format!("dr-{number}.p12"), file);
    }
    let [(_, first), (_, second)] = KEPT;
    desk.put(
        "list.csv",
        format!(
            "holder,cn,serial,氏名,フリガナ,passphrase\ndr-0,A,7,髙橋 花子,タカハシ,{first}\ndr-1,B,8,,,{second}\n"
        ),
    );
    let names = Vec::from_iter(desk.read("./ list.csv").expect("read").into_iter().map(|key| key.names));
    assert_eq!(names, [Some(("髙橋 花子".parse().ok(), "タカハシ".parse().ok())), None]);
}
