//! The verdict on a prescription at `/v1/verify`, before a dispensing record is signed, and in `warifu verify`.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};

use warifu_api::Problem;
use warifu_client::clock::now;
use warifu_client::files::files_in;
use warifu_document::{Prescriber, SignaturePlace, XmlDocument};
use warifu_protocol::{DocumentKind, Fault, UnixMillis};
use warifu_testkit::{DAY, HOUR, ensure_contains, ensure_eq, eventually, http, set_validity};
use warifu_trial::pki::{TimestampAuthority, signing_validity};

use super::hospital::{Hospital, Served};
use super::*;
use crate::cluster::lies::relay::{Answer, Relay};
use crate::offline::verify::support::{
    Ca, PRESCRIPTION_ID, PRODUCTION_POLICY, TEST_POLICY, carrying, set_policies, signed_prescription,
};

#[tokio::test(flavor = "multi_thread")]
async fn a_pharmacy_gets_one_verdict_on_a_prescription() -> anyhow::Result<()> {
    let mut run = crate::cluster::running_under(patient()).await?;
    let relay = Relay::for_client(&run.cluster, LocalCluster::CLIENT_CLINIC)?;
    let (pharmacist, hospital) =
        (run.holder("ph", "Pharmacist").await?, Hospital::configure(&run, "hospital", &relay.url())?);
    let (_machine, gateway) = (hospital.start_machine()?, hospital.start_gateway()?);
    run.record_name(pharmacist.credential, "試験 薬剤師").await?;
    hospital.log_in("ph", &pharmacist)?;
    let gateway = other_cas(&run, &hospital, gateway)?;
    let own = another_doctor_or_facility(&run, &hospital, &gateway).await?;
    let timestamps = TimestampAuthority::new(now())?;
    ended_doctors_and_test_cards(&hospital, &gateway, &timestamps)?;
    let is_busy = AtomicBool::new(true);
    relay.behave(move |request, forward| {
        let busy = Answer { status: 429, body: json!(Problem::new(429, "rate-limited", Fault::Request, "wait")) };
        let is_refused = request.path.ends_with("/signers") && is_busy.swap(false, Ordering::SeqCst);
        if is_refused { Some(busy) } else { forward(request) }
    });
    hospital.must_judge(&own, "passed ")?;

    let doctor = run.holder("dr-2", "Medical Doctor").await?;
    let mut session = run.log_in(&doctor, "dr.session", 5).await?;
    let revoked = session.sign(sample::new_prescription_on(now()), DocumentKind::Prescription).await?;
    let stamped = timestamps.stamp(&revoked.xml, now())?;
    // Only the cluster has this CA's CRLs.
    for (number, since, with_timestamp, without) in [
        (2, now().plus(1000), "passed revoked-later", "not_checked prescription-unverified"),
        (3, now().minus(HOUR), "failed prescription-unverified", "failed prescription-unverified"),
    ] {
        let crl = run.cluster.hpki.crl(number, &[*revoked.certificate.serial()], since, now().plus(DAY))?;
        run.load_crl(&crl).await?;
        eventually(async || hospital.must_judge(&stamped, with_timestamp)).await?;
        eventually(async || hospital.must_judge(&revoked.xml, without)).await?;
    }
    run.log_in(&pharmacist, "ph.session", 5).await?;
    run.write("record", sample::new_dispensing(&revoked.xml)?)?;
    let dispense = |code, options: &str| {
        let line = format!("terminal sign record out --session ph.session --kind dispensing {options}");
        run.warifu_at(pharmacist.client, &line).ends(code)
    };
    dispense(1, "--accept-unverified-prescription")?.err_has("is revoked")?;
    let of_unknown_ca = signed_prescription(&Ca::new("Home").rsa_doctor(1, "試験 医師"));
    run.write("record", sample::new_dispensing(&of_unknown_ca)?)?;
    dispense(3, "")?.err_has("waive: unverified")?;
    run.write("record", sample::new_dispensing(&of_unknown_ca.replace("U0ox", "U0oy"))?)?;
    dispense(1, "--waive signature,chain,role,revocation")?.err_has("Nobody can waive")?;
    run.write("record", sample::new_dispensing(&not_valid_yet(&run)?)?)?;
    dispense(1, "")?.err_has("cannot be verified")?;
    dispense(0, "--waive chain,revocation")?.err_has("were waived")?;

    run.cluster.kill_coordinator(0);
    hospital.must_judge(&revoked.xml, "failed prescription-unverified")?;
    let (_, report) = hospital.ask("POST /v1/verify", &json!({ "xml": BASE64.encode(own) }))?;
    must_contain(&report.to_string(), &["Revocation was not checked"])
}

/// Returns a prescription whose certificate the pinned CA did sign, so that only the check of the chain fails.
fn not_valid_yet(run: &Running) -> anyhow::Result<String> {
    let mut doctor = Ca::new("Unused").rsa_doctor(1, "試験 医師");
    doctor.signing_time = UnixMillis(now().plus(3 * DAY).0.next_multiple_of(1000));
    let validity = signing_validity(doctor.signing_time);
    doctor.certificate = run.cluster.hpki.issue_signing_certificate(&doctor.csr(), &["Medical Doctor"], validity)?;
    Ok(signed_prescription(&doctor))
}

fn other_cas(run: &Running, hospital: &Hospital, gateway: Served) -> anyhow::Result<Served> {
    let (ca, file) = (Ca::new("Other"), |name| hospital.directory.join(name));
    let [good, revoked, home_made] = [(&ca, 1), (&ca, 2), (&Ca::new("Home"), 1)]
        .map(|(ca, serial)| signed_prescription(&ca.rsa_doctor(serial, "試験 医師")));
    hospital.must_judge(&good, "not_checked prescription-unverified")?;
    let mut accepted = dispensing(&good)?;
    accepted["accept_unverified_prescription"] = true.into();
    let warned = hospital.send(&hospital.url, &hospital.token("ehr")?, "POST /v1/sign", &[], &accepted)?;
    ensure_eq!(warned.header("warifu-warnings"), Some("issuer-unknown"));
    ensure_contains!(hospital.log(), "chain,revocation");
    let gateway = crls_arrive_by_themselves(run, hospital, gateway)?;

    fs::write(file("other.der"), &ca.der)?;
    hospital.reload(&gateway, |all| all["trust"] = json!({ "anchors": ["other.der"], "crls": ["crls"] }))?;
    gateway.shows("/readyz", 200, "No such file")?;
    hospital.must_judge(&good, "not_checked prescription-unverified")?;
    hospital.must_judge(&home_made, "not_checked prescription-unverified")?;
    fs::create_dir(file("crls"))?;
    fs::write(file("crls/damaged.crl"), "<html>")?;
    fs::write(file("crls/other.der"), ca.issuer.crl(1, now(), &[2]))?;
    hospital.reload(&gateway, |_| {})?;
    hospital.must_judge(&revoked, "failed prescription-unverified")?;
    gateway.shows("/readyz", 200, "damaged.crl")?;
    wait_for("the CRL is stored", || files_in(&file("state/crls"), &["crl"]).ok()?.pop())?;
    fs::write(file("revoked.xml"), &revoked)?;
    run.ends(1, "verify hospital/revoked.xml --trust hospital/other.der --crl hospital/crls/other.der")?
        .out_has("signature passed, chain passed, role passed, revocation FAILED")?;

    fs::remove_dir_all(file("crls"))?;
    drop(gateway);
    let gateway = hospital.start_gateway()?;
    hospital.must_judge(&good, "passed ")?;
    hospital.must_judge(&revoked, "failed prescription-unverified")?;
    ensure_eq!(hospital.codes_if_waived(&revoked)?, "revoked");
    Ok(gateway)
}

/// Only the root is listed. Its signing CA is known from the documents alone.
fn crls_arrive_by_themselves(run: &Running, hospital: &Hospital, gateway: Served) -> anyhow::Result<Served> {
    let ([root, ca], listener) = (["Root", "Signing"].map(Ca::new), std::net::TcpListener::bind("127.0.0.1:0")?);
    let address = listener.local_addr()?;
    let naming = |name: &'static str| {
        move |params: &mut rcgen::CertificateParams| {
            params.crl_distribution_points =
                vec![rcgen::CrlDistributionPoint { uris: vec![format!("http://{address}/{name}")] }];
        }
    };
    let link = root.link_with(1, &ca, naming("root"));
    let by = |ca: &Ca, serial, name| {
        let xml = signed_prescription(&ca.rsa_doctor_with(serial, "試験 医師", naming(name)));
        carrying(&xml, &[&link], &[])
    };
    let (good, revoked, forged) = (by(&ca, 1, "signing"), by(&ca, 2, "signing"), by(&Ca::new("Signing"), 1, "forged"));
    let (crls, (requests, requested)) =
        ([root.issuer.crl(1, now(), &[]), ca.issuer.crl(1, now(), &[2])], std::sync::mpsc::channel());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let head = http::Message::read(&mut stream).map(|request| request.head).unwrap_or_default();
            let crl = &crls[usize::from(head.contains("/signing"))];
            let _ = requests.send(head);
            let _ = stream.write_all(&http::response(200, &["connection: close"], crl));
        }
    });
    fs::write(hospital.directory.join("root.der"), &root.der)?;
    hospital.reload(&gateway, |all| all["trust"] = json!({ "anchors": ["root.der"], "proxy": "none" }))?;
    hospital.must_judge(&forged, "not_checked prescription-unverified")?;
    ensure!(requested.try_recv().is_err(), "an unverified certificate leads nowhere");
    hospital.must_judge(&good, "passed ")?;
    hospital.must_judge(&revoked, "failed prescription-unverified")?;
    ensure_eq!(requested.try_iter().count(), 2);

    drop(gateway);
    let gateway = hospital.start_gateway()?;
    wait_for("a restart renews them unasked", || requested.try_iter().find(|head| head.contains("/signing")))?;
    for (code, prescription) in [(0, &good), (1, &revoked)] {
        fs::write(hospital.directory.join("other.xml"), prescription)?;
        run.ends(code, "verify hospital/other.xml --trust hospital/root.der")?;
    }
    run.ends(1, "verify hospital/other.xml --trust hospital/root.der --waive revocation")?;
    drop(gateway);
    fs::remove_dir_all(hospital.directory.join("state/crls"))?;
    fs::remove_file(hospital.directory.join("state/crl-addresses.json"))?;
    hospital.start_gateway()
}

/// Leaves the gateway trusting the timestamp CA, and requiring the production policy of another CA.
fn ended_doctors_and_test_cards(
    hospital: &Hospital,
    gateway: &Served,
    timestamps: &TimestampAuthority,
) -> anyhow::Result<()> {
    let (ca, file) = (Ca::new("Third"), |name| hospital.directory.join(name));
    let (signed_at, end) = (UnixMillis(now().minus(2 * HOUR).0.next_multiple_of(1000)), now().minus(HOUR));
    let [expired, retired, test_card] = [
        ca.rsa_doctor_with(1, "試験 医師", |params| set_validity(params, end.minus(DAY), end)),
        ca.rsa_doctor(2, "試験 医師"),
        ca.rsa_doctor_with(3, "試験 医師", |params| set_policies(params, &[TEST_POLICY])),
    ]
    .map(|mut doctor| {
        doctor.signing_time = signed_at;
        doctor.sign(&sample::new_prescription_on(signed_at), DocumentKind::Prescription)
    });
    let reason = Some(rcgen::RevocationReason::CessationOfOperation);
    fs::write(file("third.crl"), ca.issuer.crl_with(1, end, &[2], |crl| crl.revoked_certs[0].reason_code = reason))?;
    fs::write(file("third.der"), &ca.der)?;
    fs::write(file("timestamps.der"), timestamps.certificate_der())?;

    hospital.reload(gateway, |all| all["trust"] = json!({ "anchors": ["third.der"], "crls": ["third.crl"] }))?;
    gateway.shows("/readyz", 200, "timestamp_anchors")?;
    let in_time = timestamps.stamp(&retired, signed_at)?;
    hospital.must_judge(&in_time, "not_checked prescription-unverified")?;
    // A trial cluster allows test cards.
    hospital.must_judge(&test_card, "passed test-policy")?;

    hospital.reload(gateway, |all| {
        all["trust"]["policies"] = json!([PRODUCTION_POLICY]);
        all["trust"]["timestamp_anchors"] = json!(["timestamps.der"]);
    })?;
    for (prescription, warning) in [
        (&test_card, "test-policy"),
        (&expired, concat!("expired-unproven", "revocation-not-checked")),
        (&retired, "revoked-unproven"),
    ] {
        hospital.must_judge(prescription, "not_checked prescription-unverified")?;
        ensure_eq!(hospital.codes_if_waived(prescription)?, warning);
    }
    hospital.must_judge(&in_time, "passed revoked-later")?;
    hospital.must_judge(&timestamps.stamp(&retired, now())?, "failed prescription-unverified")?;
    hospital.must_judge(&timestamps.stamp(&expired, signed_at)?, "passed ")?;
    hospital.must_judge(&timestamps.stamp(&expired, now())?, "not_checked prescription-unverified")?;
    for version in ["warifu-api-version: 1", "warifu-api-version: 0.5.0"] {
        let (_, report) =
            hospital.call("ehr", "POST /v1/verify", &[version], &json!({ "xml": BASE64.encode(&in_time) }))?;
        ensure_eq!(report["signatures"][0]["timestamps"]["signature"].as_str(), Some("passed"), "{report}");
    }
    Ok(())
}

/// Returns a prescription that fits its signer.
async fn another_doctor_or_facility(run: &Running, hospital: &Hospital, gateway: &Served) -> anyhow::Result<String> {
    let doctor = run.holder("dr-1", "Medical Doctor").await?;
    run.record_name(doctor.credential, "試験 医師").await?;
    hospital.log_in("dr-1", &doctor)?;
    for is_strict in [false, true] {
        hospital.reload(gateway, |all| all["facilities"][0]["refuse_mismatch"] = is_strict.into())?;
        for (from, to, codes) in [
            ("試験　医師", "別人　太郎", ["signer-differs", "document-refused"]),
            ("0000001,13", "0000001,14", ["facility-differs", "document-refused"]),
            ("\n1,1,", "\n1,,", ["", ""]),
            ("\n5,", "\n6,", ["not-compared", "not-compared"]),
            ("試験　医師", "試●　医師", ["", ""]),
            ("", "", ["", ""]),
        ] {
            let csv = BASE64.encode(sample::prescription_data_on(now()).replace(from, to));
            let found =
                hospital.codes(&json!({ "holder": "dr-1", "id": warifu_trial::cluster::document_id(), "csv": csv }))?;
            ensure!(found == codes[usize::from(is_strict)], "{to}: {found}");
        }
    }
    another_prescription_or_patient(hospital)?;
    let both = sample::prescription_data().replace("試験　医師", "別人　太郎").replace("0000001,13", "0000001,14");
    let (_, refusal) = hospital.ask("POST /v1/sign", &json!({ "holder": "dr-1", "csv": BASE64.encode(both) }))?;
    must_contain(&refusal["en"].to_string(), &["record 5", "record 1", "waive: doctor,facility"])?;
    let of_another = signed_prescription(&Ca::new("Home").rsa_doctor(1, "別人 太郎"));
    hospital.reload(gateway, |all| drop(all.as_object_mut().and_then(|all| all.remove("trust"))))?;
    hospital.must_judge(&of_another, "not_checked prescription-unverified")?;
    let own = json!({ "holder": "dr-1", "id": "own", "csv": BASE64.encode(sample::prescription_data_on(now())) });
    Ok(String::from_utf8(signed(&hospital.ask("POST /v1/sign", &own)?)?)?)
}

fn another_prescription_or_patient(hospital: &Hospital) -> anyhow::Result<()> {
    let id = warifu_trial::cluster::document_id;
    let xml = BASE64.encode(sample::new_prescription_on(now()).replace("<Version ", "<Version id='Dispensing' "));
    ensure_eq!(hospital.codes(&json!({ "holder": "dr-1", "id": id(), "xml": xml }))?, "not-dispensable");
    let prescription = BASE64.encode(signed_prescription(&Ca::new("Third").rsa_doctor(1, "試験 医師")));
    for (from, to, waiver, warning) in [
        (PRESCRIPTION_ID, "rx-2", "prescription", "prescription-differs"),
        ("患者", "別人", "patient", "patient-differs"),
        ("試験　薬剤師", "別人　花子", "pharmacist", "signer-differs"),
        ("薬局,13,1,0000001", "薬局,13,1,7654321", "facility", "facility-differs"),
    ] {
        let mut record = json!({
            "holder": "ph", "kind": "dispensing", "id": id(), "waive": ["chain", "revocation"], "prescription": prescription,
            "csv": BASE64.encode(dispensing_data(now(), PRESCRIPTION_ID).replace(from, to)),
        });
        let (_, mut refusal) = hospital.ask("POST /v1/sign", &record)?;
        ensure_eq!(refusal["code"], "document-refused");
        ensure_eq!(refusal["waive"], json!(["chain", "revocation", waiver]));
        record["waive"] = refusal["waive"].take();
        ensure_contains!(hospital.codes(&record)?, warning);
    }
    Ok(())
}

/// The pharmacist works at the hospital.
fn dispensing_data(day: UnixMillis, prescription_id: &str) -> String {
    sample::dispensing_data_on(day, prescription_id).replace("薬局,13,4,", "薬局,13,1,")
}

/// Returns a record that dispenses the prescription on its day of issue.
fn dispensing(prescription: &str) -> anyhow::Result<Value> {
    let issued = Prescriber::at(&XmlDocument::parse(prescription.as_bytes())?, SignaturePlace::Prescription).issued;
    let data = dispensing_data(issued.context("a day of issue")?, "");
    let xml = BASE64.encode(warifu_document::dispensing_of_data(data.as_bytes(), prescription)?);
    Ok(json!({ "holder": "ph", "kind": "dispensing", "id": warifu_trial::cluster::document_id(), "xml": xml }))
}

impl Hospital {
    /// Returns the code of a document's error, or those of its warnings.
    fn codes(&self, document: &Value) -> anyhow::Result<String> {
        let (_, answer) = self.ask("POST /v1/sign", document)?;
        let all = answer["warnings"].as_array().map_or_else(|| std::slice::from_ref(&answer), Vec::as_slice);
        Ok(all.iter().map(|one| one["code"].as_str().unwrap_or("?")).collect())
    }

    /// Returns the codes after the pharmacist has waived what the refusal names.
    fn codes_if_waived(&self, prescription: &str) -> anyhow::Result<String> {
        let mut record = dispensing(prescription)?;
        record["waive"] = self.ask("POST /v1/sign", &record)?.1["waive"].take();
        self.codes(&record)
    }

    /// Checks what `/v1/verify` says of revocation, followed by the codes of a dispensing record.
    fn must_judge(&self, prescription: &str, expected: &str) -> anyhow::Result<()> {
        let (_, report) = self.ask("POST /v1/verify", &json!({ "xml": BASE64.encode(prescription) }))?;
        let revocation = report["signatures"][0]["checks"]["revocation"].as_str().unwrap_or("?");
        let found = format!("{revocation} {}", self.codes(&dispensing(prescription)?)?);
        ensure!(found == expected, "`{found}` instead of `{expected}`: {report}");
        Ok(())
    }
}
