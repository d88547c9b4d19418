//! A month at a registration authority, with RSA keys. Each week begins with the holders of the weeks before.

use std::fs;

use anyhow::{Context as _, ensure};
use warifu_application::{Dossier, Doubt, Leftover, Licence, OfficerVerdict, SignedDecision, Stage, Task};
use warifu_client::card::{Card as _, SoftwareCard};
use warifu_client::clock::now;
use warifu_desk::Silent;
use warifu_desk::applications::ApprovalBatch;
use warifu_desk::inbox::Inbox;
use warifu_pki::{Certificate, CertificateSerial};
use warifu_protocol::{DocumentKind, OrderCommand};
use warifu_testkit::{ensure_contains, ensure_eq, ensure_lacks, ensure_matches, eventually, until};
use warifu_trial::cluster::Holder;
use warifu_trial::pki::list_times;

use super::{BORN, NAME, OPERATORS, Office, SECURITY_OFFICERS, apply, by, text};
use crate::cluster::commands::Ended;
use crate::cluster::replace_in;
use crate::support::command::must_contain;

const MARRIED: &str = "鈴木花子";

/// A person with one card, and her application.
pub(super) struct Person {
    pub(super) id: String,
    pub(super) holder: Holder,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn only_the_right_people_sign() -> anyhow::Result<()> {
    let mut office = Office::open(7).await?;
    replace_in(&office.files.config_file, "[ca]", "[ca]\nworkers = 8")?;
    office.turn_notices_on().await?;
    let first = facts_change_between_steps(&office).await.context("week 1")?;
    an_impostor_and_a_namesake(&office, &first).await.context("week 2")?;
    a_lost_card(&office, &first).await.context("week 2")?;
    office.crash().await?;
    let married = a_new_name_and_a_new_card(&office, &first).await.context("week 3")?;
    the_register_against_the_holders(&office, &married).await.context("week 4")?;
    lists_from_a_spreadsheet(&office)
}

async fn facts_change_between_steps(office: &Office) -> anyhow::Result<Person> {
    let first = office.applicant("a", 1, "--kana たかはしはなこ --contact own@example.jp")?;
    let [moved, late, held, refused, last] =
        [("b", 2), ("c", 3), ("d", 4), ("e", 5), ("f", 6)].map(|(who, number)| office.applicant(who, number, ""));
    let (moved, late, held, refused, last) = (moved?, late?, held?, refused?, last?);
    let register = fs::read_to_string(&office.files.register_file)?;
    office.replace_register(&format!("{register}dentist,9,A,2001-02-30,2010-04-20,valid\n"))?;
    office.refused(&by(SECURITY_OFFICERS[0], "accept --all"), &["6 application(s)", "no register has confirmed"])?;
    office.replace_register(&register)?;
    let some = office.json(&by(SECURITY_OFFICERS[0], "accept --all --limit 4 --dry-run"))?;
    ensure!(some["waiting"].to_string().contains("2 further application(s)"), "{some}");

    // One applicant has moved house, and another loses her licence while the officer reads.
    office.files.publish_crl(2, &[office.serial("b/card.signature.json")?])?;
    let ((inbox, registrar), key) = (office.parts().await?, &office.run.cluster.officers.keys[SECURITY_OFFICERS[0]]);
    let approval_batch =
        ApprovalBatch::accept_passed(inbox, registrar, office.desk.dossiers(&[Stage::Review]).await?, key.officer())
            .await?;
    office.withdraw(3)?;
    let outcome = approval_batch.run(key, &Silent).await?;
    ensure!(outcome.left_out.iter().map(|one| one.id.to_string()).eq([moved.id, late.id]), "{outcome:?}");
    ensure_eq!(outcome.items[0].credentials().len(), 4);
    ensure_eq!(office.desk.dossiers(&[Stage::Refused]).await?.len(), 2);

    // The order for four keys is written again for three.
    office.withdraw(4)?;
    ensure!(office.signs(SECURITY_OFFICERS[0], "continue")? == 2);
    let orders = office.signs(SECURITY_OFFICERS[1], "continue --limit 1")?;
    ensure!(orders == 1, "the order stays whole: {orders}");
    office.signs(OPERATORS[0], &format!("refuse {} --reason withdrawn", held.id))?;
    ensure!(office.signs(OPERATORS[0], "continue")? == 12);

    // Three bindings wait for the second operator.
    let refuse = format!("refuse {} --reason impostor", refused.id);
    office.refused(&by(SECURITY_OFFICERS[0], &refuse), &["UNFINISHED", "its key must be destroyed"])?;
    let listed = office.json("officer inbox")?;
    ensure!(listed.to_string().matches("an officer has refused its application").count() == 2, "{listed}");
    let ((inbox, registrar), key) = (office.parts().await?, &office.run.cluster.officers.keys[OPERATORS[1]]);
    let approval_batch = ApprovalBatch::resume(inbox, registrar, &[last.id.parse()?], key.officer(), &Silent).await?;
    office.withdraw(6)?;
    ensure!(!approval_batch.is_empty());
    ensure!(approval_batch.run(key, &Silent).await?.items.is_empty());
    let approve = format!("officer inbox approve {} --yes @1", text(&listed["orders"][0], "batch_reference")?);
    office.refused(&approve, &["1 order(s) were left out"])?;
    office.reaches(&first, Stage::Done).await?;
    office.prescribe(&first).await?;
    ensure!(office.prescribe(&refused).await.is_err());
    ensure!(office.prescribe(&last).await.is_err());

    office.signs(OPERATORS[1], "continue")?;
    office.signs(SECURITY_OFFICERS[1], "continue")?;
    let left = office.reaches(&refused, Stage::Withdrawal).await?.findings.leftovers;
    let [Leftover::Certificate { serial }] = &left[..] else { anyhow::bail!("{left:?}") };
    office.revoke_certificate(serial).await?;
    office.reaches(&refused, Stage::Refused).await?;
    ensure_eq!(office.json("credential find たかはし 高橋")?["total"], 1);
    ensure_matches!(office.json("registrar list --all タカハシ")?, serde_json::Value::Array(found) if found.len() == 1);
    Ok(first)
}

async fn an_impostor_and_a_namesake(office: &Office, first: &Person) -> anyhow::Result<()> {
    let register = fs::read_to_string(&office.files.register_file)?;
    office.replace_register(&format!("{register}physician,8,{NAME},{BORN},2010-04-20,valid\n"))?;
    office.refused(&apply("a", 8, "").replace("dentist", "physician"), &["card-in-use", "second licence"])?;
    let impostor = office.applicant("g", 1, "--contact impostor@example.jp")?;
    office.signs(OPERATORS[0], "accept --all")?;
    office.all_continue(&[OPERATORS[1], SECURITY_OFFICERS[0], SECURITY_OFFICERS[1]])?;
    office.reaches(&impostor, Stage::Notice).await?;
    let notices = || fs::read_to_string(office.files.directory.join("notices"));
    until("the holder is told", async || Ok(notices()?.contains(r#""card-requested","to":"holder","contact":"own@"#)))
        .await?;
    let told =
        [r#""application-waiting","to":"officers""#, r#""ready","to":"applicant","contact":"own@"#, r#""refused""#];
    must_contain(&notices()?, &told)?;
    ensure!(office.desk.original(first.id.parse()?).await?.contact.is_none());
    office.signs(OPERATORS[0], &format!("refuse {} --reason not-hers", impostor.id))?;
    ensure_eq!(office.json("credential pending")?, serde_json::json!([]));
    office.prescribe(first).await?;

    // The desk has enrolled somebody else under the number 7.
    let enrol = "credential enrol --holder other --common-name Hanako --serial-number 7 --deal --suite rsa-2048 +2 +3";
    let enrolled = office.run.json(enrol)?;
    let other = text(&enrolled["credentials"][0], "credential")?.parse()?;
    office.run.cluster.certify(other, &["Dentist"]).await?;
    until("she is certified", async || {
        Ok(office.desk.credential_of(Licence::Dentist, &"7".parse()?).await? == Some(other))
    })
    .await?;
    let namesake = office.applicant("h", 7, "")?;
    ensure_eq!(office.reaches(&namesake, Stage::Review).await?.doubts, [Doubt::HolderUncertain]);
    let shown = office.output(&format!("registrar show {}", namesake.id))?.out;
    ensure!(shown.lines().any(|line| line.contains("dentist-7") && line.contains("other")), "{shown}");
    office.signs(OPERATORS[0], &format!("refuse {} --another-person", namesake.id))?;
    let own = office.desk.dossier(&text(&office.json(&apply("h", 7, ""))?, "id")?).await?;
    ensure_eq!(own.task, Task::New);
    ensure!(own.status.credential != other);
    Ok(())
}

async fn a_lost_card(office: &Office, first: &Person) -> anyhow::Result<()> {
    let credential = first.holder.credential;
    let further = office.applicant("j", 1, "--bound-card a/card.json --bound-pin-file a/pin")?;
    office.signs(OPERATORS[0], &format!("accept {}", further.id))?;
    office.signs(OPERATORS[1], "continue")?;
    let card = office.reaches(&further, Stage::Done).await?.application.binding.card;
    office.run.cluster.order(OrderCommand::UnbindAuthenticator { credential, card }, None).await?;
    let (inbox, _) = office.parts().await?;
    until("it is unbound", async || Ok(inbox.sites().cards(credential).await?.len() == 1)).await?;
    let finder = Person { id: text(&office.json(&apply("j", 1, ""))?, "id")?, ..further };
    ensure_eq!(office.reaches(&finder, Stage::Review).await?.doubts, [Doubt::FormerCard]);
    let second = office.applicant("k", 1, "")?;
    let outdone = office.desk.dossier(&finder.id).await?;
    ensure_eq!(outdone.status.stage, Stage::Refused);

    // She loses that card too, while its application is carried out.
    office.signs(OPERATORS[0], &format!("accept {}", second.id))?;
    office.all_continue(&[OPERATORS[1], SECURITY_OFFICERS[0], SECURITY_OFFICERS[1]])?;
    let card = office.reaches(&second, Stage::Notice).await?.application.binding.card;
    office.run.cluster.order(OrderCommand::SuspendBinding { credential, card }, None).await?;
    until("it has stopped", async || Ok(office.desk.fresh_dossier(&second.id).await?.problem.is_some())).await?;
    let third = office.applicant("l", 1, "")?;
    office.refused(&by(OPERATORS[0], &format!("accept {}", third.id)), &["her earlier application"])?;
    let accept = OfficerVerdict::Accept { checked: None };
    let key = &office.run.cluster.officers.keys[OPERATORS[0]];
    let early = SignedDecision::new(outdone.application.cluster, third.id.parse()?, accept, key, now())?;
    ensure!(office.desk.decide(&early).await.is_err());
    office.signs(OPERATORS[0], &format!("refuse {} --reason lost", second.id))?;
    until("it can be accepted", async || Ok(office.desk.dossier(&third.id).await?.has_passed())).await?;
    office.signs(OPERATORS[0], &format!("refuse {} --reason unwanted", third.id)).map(drop)
}

async fn a_new_name_and_a_new_card(office: &Office, first: &Person) -> anyhow::Result<Person> {
    let register = fs::read_to_string(&office.files.register_file)?;
    let register = register.replace(&format!(",1,{NAME},{BORN}"), &format!(",1,{MARRIED},{BORN}"));
    office.replace_register(&register)?;
    let holder = Holder { credential: first.holder.credential, ..office.card("i", MARRIED, 1)? };
    let line = apply("i", 1, "--bound-card a/card.json --bound-pin-file a/pin")
        .replace(NAME, MARRIED)
        .replace("Hanako", "Suzuki");
    let married = Person { id: text(&office.json(&line)?, "id")?, holder };
    let accept = format!("accept {}", married.id);
    office.refused(&by(OPERATORS[0], &accept), &["RENAMES"])?;
    office.signs(OPERATORS[0], &format!("{accept} --checked koseki"))?;

    // A doubt after the acceptance needs a person again.
    office.replace_register("half a file")?;
    ensure!(office.signs(OPERATORS[1], "continue")? == 0);
    office.signs(OPERATORS[1], &format!("{accept} --checked telephoned"))?;
    office.replace_register(&register.replace(BORN, "1950-01-01"))?;
    office.refused(&by(OPERATORS[0], &accept), &["for another person"])?;
    office.replace_register(&register)?;
    office.all_continue(&OPERATORS)?;
    office.reaches(&married, Stage::Done).await?;
    ensure_contains!(office.prescribe(&married).await?.subject().to_string(), "Suzuki");
    ensure_eq!(office.json("credential find 鈴木")?["total"], 1);

    office.revoke_card("a/card.json").await?;
    ensure_eq!(office.json(&format!("registrar status {}", first.id))?["hindrance"], "card-ended");
    office.output("credential show dentist-1")?.out_has("(revoked, until")?;
    let found = office.json("credential find 鈴木")?;
    let counts = ["cards", "ended_cards"].map(|list| found["holders"][0][list].as_array().map(Vec::len));
    ensure_eq!(counts, [Some(2), Some(1)]);
    ensure_eq!(office.json("credential cards")?, serde_json::json!([]));
    ensure_eq!(office.json("credential cards --ends-before 3000d")?[0]["person"]["holder"], "dentist-1");
    Ok(married)
}

async fn the_register_against_the_holders(office: &Office, married: &Person) -> anyhow::Result<()> {
    let register = fs::read_to_string(&office.files.register_file)?;
    let list = |flags: &str| office.output(&format!("registrar withdrawn --csv {flags}"));
    office.replace_register(&register.replace(&format!("{MARRIED},{BORN}"), "別人太郎,1950-01-01"))?;
    office.withdraw(1)?;
    ensure_lacks!(list("")?.out, "dentist-1");
    ensure_contains!(list("--unconfirmed")?.out, "dentist-1");
    office.replace_register("half a file")?;
    ensure!(list("")?.code == Some(3));
    ensure_contains!(office.output("work")?.out, "licence is withdrawn may be missing");
    office.replace_register(&register)?;
    office.withdraw(1)?;
    let found = list("")?;
    ensure!(found.code == Some(1) && found.out.lines().count() == 3, "{}{}", found.out, found.err);
    let first_rows = || {
        let rows = office.json("work")?["rows"].as_array().cloned().unwrap_or_default();
        anyhow::Ok(rows.iter().take_while(|row| row["kind"] == "licence").count())
    };
    until("the work list begins with both", async || Ok(first_rows()? == 2)).await?;
    fs::write(office.path("withdrawn.csv"), found.out)?;
    office.run.json("credential suspend --list withdrawn.csv --no-wait +0")?;
    until("their rows have ended", async || Ok(first_rows()? == 0)).await?;
    ensure!(office.prescribe(married).await.is_err());
    // A stop holds at once, but the registrar sees it only when the log has it.
    eventually(async || {
        let Ended { code, out, err } = list("")?;
        ensure!(code == Some(3), "the other holder has no name in kanji: {code:?} {out}{err}");
        let status = office.json(&format!("registrar status {}", married.id))?;
        ensure!(status["hindrance"] == "credential-suspended", "{status}");
        Ok(())
    })
    .await?;
    let backup = office.json("registrar backup --config cluster/registrar/registrar.toml --out backup")?;
    ensure_eq!(backup["applications"], 14);
    // An order may have the longest life, and an officer may post what only others approve.
    office.run.ends(0, "credential rename dentist-1 --common-name Renamed --inbox --valid-hours 168 --json +0")?;
    office.run.ends(0, "facility enrol 1310000009 --name さくら --inbox --json +2")?;
    Ok(())
}

fn lists_from_a_spreadsheet(office: &Office) -> anyhow::Result<()> {
    fs::write(office.path("new.csv"), "holder,common_name,serial_number\n0771,Taro,A1\n771,Jiro,A2\n")?;
    office.run.json("credential enrol --csv new.csv --as-written --deal --suite rsa-2048 +2 +3")?;
    for (command, list, reason) in [
        ("credential revoke", "holder,氏名\ndentist-1,高橋花子\n", "does not fit holder dentist-1"),
        ("credential revoke", "holder\n771\n", "holder 0771 exists too"),
        ("facility enrol", "facility\n110000001\n", "lost a leading zero"),
    ] {
        fs::write(office.path("list.csv"), list)?;
        office.run.ends(1, &format!("{command} --list list.csv --json +0"))?.says(reason)?;
    }
    Ok(())
}

impl Office {
    pub(super) fn applicant(&self, who: &str, number: usize, more: &str) -> anyhow::Result<Person> {
        let (holder, applied) = (self.card(who, NAME, number)?, self.json(&apply(who, number, more))?);
        let holder = Holder { credential: text(&applied, "credential")?.parse()?, ..holder };
        Ok(Person { id: text(&applied, "id")?, holder })
    }

    /// Turns notices on, which go into the file `notices`.
    pub(super) async fn turn_notices_on(&mut self) -> anyhow::Result<()> {
        let settings = fs::read_to_string(&self.files.config_file)?;
        fs::write(&self.files.config_file, settings + "\n[notices]\ncommand = ['sh', '-c', 'cat >> notices']\n")?;
        self.crash().await
    }

    /// Loads a CRL that lists the authentication certificate of a card.
    pub(super) async fn revoke_card(&self, card: &str) -> anyhow::Result<()> {
        let (from, until) = list_times(now());
        self.run.load_crl(&self.run.cluster.jpki.crl(2, &[self.serial(card)?], from, until)?).await
    }

    pub(super) async fn parts(&self) -> anyhow::Result<(Inbox, warifu_application::RegistrarClient)> {
        let inbox = Inbox::open(&self.run.cluster.desk(std::time::Duration::from_secs(15))).await?;
        Ok((inbox, self.desk.clone()))
    }

    pub(super) fn all_continue(&self, officers: &[usize]) -> anyhow::Result<()> {
        officers.iter().try_for_each(|officer| self.signs(*officer, "continue").map(drop))
    }

    async fn reaches(&self, person: &Person, stage: Stage) -> anyhow::Result<Dossier> {
        eventually(async || {
            let dossier = self.desk.fresh_dossier(&person.id).await?;
            ensure!(dossier.status.stage == stage, "not {stage:?}: {:?}, {:?}", dossier.status, dossier.problem);
            Ok(dossier)
        })
        .await
    }

    /// Logs in and signs. Returns the signature's certificate.
    async fn prescribe(&self, person: &Person) -> anyhow::Result<Certificate> {
        let mut session = self.run.log_in(&person.holder, &format!("session-{}.json", now().0), 10).await?;
        Ok(session.sign(warifu_document::sample::new_prescription(), DocumentKind::Prescription).await?.certificate)
    }

    pub(super) fn serial(&self, card: &str) -> anyhow::Result<CertificateSerial> {
        Ok(*Certificate::parse(&SoftwareCard::open(&self.path(card))?.certificate()?)?.serial())
    }

    /// Has the trial CA list a signing certificate, and loads that CRL.
    pub(super) async fn revoke_certificate(&self, serial: impl std::fmt::Display) -> anyhow::Result<()> {
        self.json(&format!(
            "trial-ca crl --kind hpki --dir cluster/trial-hpki --number 2 --revoke {serial} --out crl"
        ))?;
        self.run.load_crl(pem::parse(fs::read(self.path("crl"))?)?.contents()).await
    }
}
