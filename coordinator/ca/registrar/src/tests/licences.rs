//! The register file, the licence command, and the settings.

use encoding_rs::SHIFT_JIS;
use warifu_application::{Doubt, LicenceVerdict, Reason};
use warifu_testkit::{DAY, NOW};
use warifu_trial::pki::Resident;

use super::fixture::{JPKI, Office, REGISTER, certified, resident};
use crate::licences::Licences;
use crate::register::{Entry, Register};

fn read(bytes: &[u8]) -> Result<Vec<String>, String> {
    let describe = |Entry { licence, number, name, birth_date, registration_date, is_withdrawn, .. }| {
        format!("{licence} {number} {name} {birth_date} {registration_date} {is_withdrawn}")
    };
    Ok(Register::parse(bytes.to_vec())?.entries.into_iter().map(describe).collect())
}

#[test]
fn a_register_is_read_as_excel_saves_it() {
    let expected =
        ["physician 12345 髙橋 花子 1985-04-12 2019-05-01 false", "pharmacist 7 試験 太郎 1970-01-02 1995-03-31 true"];
    let text = "資格名簿,,,,,,\r\n,,,,,,\r\n氏名,資格,登録番号,生年月日,登録年月日,状態,備考\r\n\
        髙橋　花子,医師,第０１２３４５号,昭和６０年４月１２日,令和元年5月1日,有効,\"異動, 2027\"\r\n\
        試験 太郎,薬剤師,7,1970/1/2,H7.3.31,取消,\r\n,,,,,,\r\n";
    let tabs = format!("\u{feff}{}", text.replace(',', "\t"));
    let forms: [Vec<u8>; 4] = [
        SHIFT_JIS.encode(text).0.into_owned(),
        format!("\u{feff}{text}").into(),
        text.replace(',', ";").into(),
        tabs.encode_utf16().flat_map(u16::to_le_bytes).collect(),
    ];
    for form in forms {
        assert_eq!(read(&form).unwrap(), expected);
    }
}

#[test]
fn register_columns_are_read_for_each_profession() {
    let register = |number: &str, status: &str| {
        let header = format!("番号,資格,{number},氏名,生年月日,登録年月日,状態");
        read(format!("{header}\n1,歯科医師,77,試験 太郎,1970-01-02 00:00:00.000,平成31年5月10日,{status}\n").as_bytes())
    };
    for (number, status) in [("歯科医籍登録番号", "歯科医業停止"), ("薬剤師名簿登録番号", "免許取消")]
    {
        assert_eq!(register(number, status).unwrap(), ["dentist 77 試験 太郎 1970-01-02 2019-05-10 true"]);
    }
    assert!(register("備考", "有効").unwrap_err().contains("registration_number"));
}

#[test]
fn a_formatted_number_is_read_unless_it_is_ambiguous() {
    let header = "資格,登録番号,氏名,生年月日,登録年月日,状態";
    let register = |number: &str| read(format!("{header}\n医師,\"{number}\",A,1970/1/2,1995/3/31,有効\n").as_bytes());
    for number in ["123,000", "123000.0", "123,000.00"] {
        assert_eq!(register(number).unwrap(), ["physician 123000 A 1970-01-02 1995-03-31 false"]);
    }
    for number in ["123.000", "123,0", "1234,567", "123.5", "1.23E+05"] {
        assert!(register(number).unwrap_err().contains("line 2"), "{number}");
    }
}

#[test]
fn every_wrong_line_is_named_without_its_birth_date() {
    let wrong = "nurse,1,A,1985-04-12,2010-04-20,valid\ndentist,1.2E+11,A,1985-04-12,2010-04-20,valid\n\
        dentist,2,A,4/12/1985,2010-04-20,valid\ndentist,3,A,1985-04-12,2010-04-20,\ndentist,4,A,1985-04-12,2010-04-20,maybe\n\
        dentist,100,高橋 花子,1985-04-12,2010-04-20,withdrawn\ndentist,100,高橋 花子,1985-04-12,2010-04-20,valid\n";
    let error = read(format!("{REGISTER}{wrong}").as_bytes()).unwrap_err();
    let lines: Vec<&str> = error.lines().skip(1).filter_map(|line| line.split(':').next()).collect();
    assert_eq!(lines, ["line 7", "line 8", "line 9", "line 10", "line 11", "line 12"], "{error}");
    assert!(!error.contains("1985"), "{error}");
    assert!(read(REGISTER.replace(",status", ",remark").as_bytes()).unwrap_err().contains("status"));
    assert!(read(b"").is_err() && read(b"PK\x03\x04").unwrap_err().contains("workbook"));
}

#[tokio::test(flavor = "multi_thread")]
async fn register_change_or_damage_takes_effect_at_once() {
    let office = Office::new();
    let application = office.application(100);
    let first = office.dossier(&application).await;
    assert!(first.licence.evidence.ends_with(", line 2") && first.note().as_str().ends_with("licence: register)"));
    office.write("register.csv", REGISTER.replace("valid", "suspended"));
    assert_eq!(office.reason(&office.signed(&application)).await, Some(Reason::LicenceWithdrawn));
    office.write("register.csv", "half a file");
    assert_eq!(office.dossier(&application).await.doubts, [Doubt::LicenceUnclear]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_answers_or_else_an_officer_must() {
    let mut office = Office::new();
    let application = office.application(100);
    let failing = r#"echo '{"verdict":"match"}'; echo down >&2; exit 1"#;
    let table: [(&str, LicenceVerdict, &[Doubt], &str); 5] = [
        (r#"grep -q '"1985-04-12"' && echo '{"verdict":"match","case":77}'"#, LicenceVerdict::Match, &[], "77"),
        (r#"echo '{"verdict":"match","name":"鈴木花子"}'"#, LicenceVerdict::Match, &[Doubt::NameDiffers], "鈴木"),
        (r#"echo '{"verdict":"withdrawn"}'"#, LicenceVerdict::Withdrawn, &[], "withdrawn"),
        (failing, LicenceVerdict::Unclear, &[Doubt::LicenceUnclear], "down"),
        ("yes | head -c 1000000", LicenceVerdict::Unclear, &[Doubt::LicenceUnclear], "y\n"),
    ];
    for (script, verdict, doubts, evidence) in table {
        office.licences =
            Licences::Command { words: ["sh", "-c", script].map(str::to_owned).into(), directory: office.path("") };
        let dossier = office.dossier(&application).await;
        assert_eq!((dossier.licence.verdict, dossier.doubts.as_slice()), (verdict, doubts), "{script}");
        assert!(dossier.licence.evidence.contains(evidence) && dossier.licence.evidence.len() < 10_000, "{script}");
    }
    office.licences = Licences::Officer;
    let dossier = office.dossier(&application).await;
    assert!(dossier.doubts == [Doubt::LicenceUnclear] && dossier.note().as_str().ends_with("licence: officer)"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_with_substitutes_goes_to_a_person_if_a_command_does_not_find_it() {
    let mut office = Office::new();
    let words = ["echo", r#"{"verdict":"unknown"}"#].map(str::to_owned).into();
    office.licences = Licences::Command { words, directory: office.path("") };
    let application = office.application(100);
    assert_eq!(office.reason(&office.signed(&application)).await, Some(Reason::LicenceUnknown));
    office.signer = certified(&JPKI, &Resident { substitutes: "高".to_owned(), ..resident() }, NOW.plus(DAY));
    let dossier = office.dossier(&application).await;
    assert_eq!(dossier.status.refusal, None);
    assert_eq!(dossier.doubts, [Doubt::SubstituteCharacters, Doubt::LicenceUnclear]);
}

#[test]
fn configuration_errors_name_the_setting() {
    let office = Office::new();
    let config = office.config(str::to_owned).unwrap();
    assert_eq!((config.application_days, config.crl_hours, config.keys.suite.as_deref()), (7, 72, None));
    for (from, to, named) in [
        ("keep_years = 10", "keep_years = 0", "keep_years"),
        ("keep_years = 10", "", "keep_years"),
        ("keep_years = 10", "keep_years = 10\nkeep_days = 1", "keep_days"),
        ("# suite = \"rsa-3072\"", "suite = \"rsa-1024\"", "keys.suite"),
        ("[licences]", "[licences]\ncommand = ['ask']", "not both"),
        ("[ca]", "[ca]\nworkers = 0", "`ca.workers` must be 1 to 32"),
        ("[ca]", "[ca]\ncommand = ['certify', '{csr}']", "{certificate}"),
    ] {
        let error = office.config(|sample| sample.replace(from, to)).unwrap_err().to_string();
        assert!(error.contains(named), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn namesake_raises_doubt_but_former_surname_does_not() {
    let mut office = Office::new();
    for name in ["鈴木［高橋］ 花子", "高橋［鈴木］ 花子"] {
        office.signer = certified(&JPKI, &Resident { name: name.to_owned(), ..resident() }, NOW.plus(DAY));
        assert_eq!(office.dossier(&office.application(100)).await.doubts, []);
    }
    office.signer = certified(&JPKI, &Resident { name: "山田花子".to_owned(), ..resident() }, NOW.plus(DAY));
    let mut joined = office.application(100);
    joined.name = "山田(高橋)花子".parse().unwrap();
    assert_eq!(office.dossier(&joined).await.doubts, [Doubt::NameDiffers]);

    let office = Office::new();
    office.write("register.csv", format!("{REGISTER}dentist,101,高橋花子,1985-04-12,2010-04-20,valid\n"));
    assert_eq!(office.dossier(&office.application(100)).await.doubts, [Doubt::Namesake]);
}
