//! Encrypted keys and containers, as written by the tools that CAs use.

use std::process::Command;

use warifu_client::files::ber;

use super::*;

/// Runs a program on the desk.
fn run(desk: &Desk, program: &str, arguments: &str) {
    let mut command = Command::new(program);
    let output = command.args(arguments.split_whitespace()).current_dir(desk.0.path()).output().expect(program);
    assert!(output.status.success(), "{program} {arguments}: {}{}", lossy(&output.stdout), lossy(&output.stderr));
}

fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// A desk with a key, its certificate and its CA's.
fn prepared(key: &Made) -> Desk {
    let desk = Desk::new();
    desk.put("plain.key", pem("PRIVATE KEY", &key.pkcs8));
    desk.put("own.crt", pem("CERTIFICATE", &key.certificate));
    desk.put("ca.crt", pem("CERTIFICATE", CA.der.as_slice()));
    desk
}

/// Runs a program that writes `dr-0.out`, and copies that to a key file that only its owner can read.
fn written_by(desk: &Desk, program: &str, arguments: &str) -> PathBuf {
    run(desk, program, arguments);
    desk.put("dr-0.key", std::fs::read(desk.path("dr-0.out")).expect("written"))
}

#[track_caller]
fn assert_refused(desk: &Desk, openssl_arguments: &str, says: &str) {
    written_by(desk, "openssl", openssl_arguments);
    let refusal = desk.refusal("dr-0.key");
    assert!(refusal.contains(says), "{openssl_arguments}: {refusal}");
}

/// Write the key as PKCS#8, and in OpenSSL's traditional form.
const PKCS8: &str = "pkcs8 -topk8 -in plain.key -out dr-0.out";
const TRADITIONAL: &str = "rsa -traditional -in plain.key -out dr-0.out";

#[test]
#[ignore = "needs openssl"]
fn encrypted_keys_of_openssl_are_read() {
    let key = &KEYS[0];
    let desk = prepared(key);
    for how in [
        "",
        "-v2 aes-128-cbc -v2prf hmacWithSHA512",
        "-v2 des3 -v2prf hmacWithSHA1",
        "-scrypt",
        "-v1 PBE-SHA1-3DES",
        "-v1 PBE-MD5-DES -provider legacy -provider default",
        "-outform DER",
    ] {
        let file = written_by(&desk, "openssl", &format!("{PKCS8} -passout file:.passphrase {how}"));
        assert!(key.is(&desk.one(&file)), "{how}");
    }
    for cipher in ["aes128", "aes256", "des3"] {
        let file = written_by(&desk, "openssl", &format!("{TRADITIONAL} -{cipher} -passout file:.passphrase"));
        assert!(key.is(&desk.one(&file)), "{cipher}");
    }
    for (form, how, says) in [
        (PKCS8, "-passout pass:another", "the passphrase does not open it"),
        (PKCS8, "-passout file:.passphrase -iter 10000001", "key derivation is too expensive"),
        (PKCS8, "-passout file:.passphrase -v2 camellia-256-cbc", "which is not supported"),
        (TRADITIONAL, "-aes256 -passout pass:another", "the passphrase does not open it"),
        (TRADITIONAL, "-camellia128 -passout pass:1234", "`CAMELLIA-128-CBC`, which is not supported"),
    ] {
        assert_refused(&desk, &format!("{form} {how}"), says);
    }
}

#[test]
#[ignore = "needs openssl"]
fn keys_of_other_shapes_are_refused() {
    let desk = Desk::new();
    assert_refused(&desk, "genrsa -primes 3 -out dr-0.out 2048", "more than two primes");
    assert_refused(&desk, "genrsa -traditional -out dr-0.out 1024", "keys of 1024 bits");
}

/// Writes a container of the key and its certificates.
const EXPORT: &str = "pkcs12 -export -name dr-0 -inkey plain.key -in own.crt -certfile ca.crt -out dr-0.out";

#[test]
#[ignore = "needs openssl"]
fn containers_of_openssl_are_read_with_their_certificates() {
    let key = &KEYS[0];
    let desk = prepared(key);
    for how in [
        "",
        "-keypbe AES-128-CBC -certpbe AES-192-CBC -macalg sha512",
        "-keypbe PBE-SHA1-3DES -certpbe PBE-SHA1-3DES -macalg sha1",
        "-keypbe PBE-SHA1-2DES -certpbe NONE -macalg sha384 -nomaciter",
        "-keypbe NONE -certpbe NONE -nomac",
        // The default export of OpenSSL 1.1, Java 8 and Windows.
        "-legacy",
        "-legacy -certpbe PBE-SHA1-RC2-128",
    ] {
        let read = desk.one(&written_by(&desk, "openssl", &format!("{EXPORT} -passout file:.passphrase {how}")));
        assert!(key.is(&read) && is_certified(&read, key), "{how}");
    }
    assert_refused(&desk, &format!("{EXPORT} -passout pass:another"), "`dr-0.key`: the passphrase does not open it");
}

#[test]
#[ignore = "needs openssl"]
fn containers_with_open_lengths_are_read() {
    let key = &KEYS[0];
    let desk = prepared(key);
    // The inner structure may change only if no MAC protects it.
    for (how, is_deep) in [("", false), ("-nomac", true)] {
        run(&desk, "openssl", &format!("{EXPORT} -passout file:.passphrase {how}"));
        let der = std::fs::read(desk.path("dr-0.out")).expect("written");
        let mut open = Vec::new();
        assert!(open_lengths(&der, is_deep, &mut open).is_empty());
        let read = desk.one(&desk.put("dr-0.key", open));
        assert!(key.is(&read) && is_certified(&read, key), "{how}");
    }
}

/// Writes the first element as Bouncy Castle does: with open lengths, and long byte strings in pieces. Returns what
/// follows it.
fn open_lengths<'a>(input: &'a [u8], is_deep: bool, ber: &mut Vec<u8>) -> &'a [u8] {
    const END: [u8; 2] = [0, 0];
    let (tag, first) = (input[0], usize::from(input[1]));
    let count = first.saturating_sub(0x80);
    let length =
        if count == 0 { first } else { input[2..2 + count].iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte)) };
    let (mut content, rest) = input[2 + count..].split_at(length);
    if tag & 0x20 != 0 {
        ber.extend([tag, 0x80]);
        while !content.is_empty() {
            content = open_lengths(content, is_deep, ber);
        }
        ber.extend(END);
    } else if [0x04, 0x80].contains(&tag) && length > 200 {
        let mut inner = Vec::new();
        // Certificates keep the form that was signed.
        if is_deep && ber::to_der(content).is_some() && Certificate::parse(content).is_err() {
            open_lengths(content, is_deep, &mut inner);
            content = &inner;
        }
        ber.extend([tag | 0x20, 0x80]);
        content
            .chunks(100)
            .for_each(|piece| ber.extend([&[4, u8::try_from(piece.len()).expect("short")], piece].concat()));
        ber.extend(END);
    } else {
        ber.extend(&input[..2 + count + length]);
    }
    rest
}

#[test]
#[ignore = "needs openssl and the JDK's keytool"]
fn containers_of_java_are_read() {
    let key = &KEYS[0];
    let desk = prepared(key);
    desk.put(".passphrase", "changeit");
    run(&desk, "openssl", &format!("{EXPORT} -passout file:.passphrase"));
    std::fs::rename(desk.path("dr-0.out"), desk.path("from.p12")).expect("renames");
    for how in ["", "-J-Dkeystore.pkcs12.legacy"] {
        let copy = "-importkeystore -srckeystore from.p12 -srcstorepass:file .passphrase -destkeystore dr-0.out -deststoretype pkcs12 \
                    -deststorepass:file .passphrase";
        let read = desk.one(&written_by(&desk, "keytool", &format!("{copy} {how}")));
        assert!(key.is(&read) && is_certified(&read, key), "{how}");
        std::fs::remove_file(desk.path("dr-0.out")).expect("removes");
    }
}

#[test]
#[ignore = "needs openssl"]
fn shift_jis_passphrase_with_pkcs7_certificates() {
    let key = &KEYS[0];
    let desk = prepared(key);
    desk.put(".typed", encoding_rs::SHIFT_JIS.encode("秘密の鍵").0);
    desk.put(".passphrase", "秘密の鍵");
    written_by(&desk, "openssl", "pkcs12 -export -nocerts -inkey plain.key -out dr-0.out -passout file:.typed");
    for form in ["DER", "PEM"] {
        let arguments = format!("crl2pkcs7 -nocrl -certfile own.crt -certfile ca.crt -outform {form} -out dr-0.p7b");
        run(&desk, "openssl", &arguments);
        let read = desk.read("dr-0.key dr-0.p7b").unwrap_or_else(|error| panic!("{error}"));
        assert!(key.is(&read[0]) && is_certified(&read[0], key), "{form}");
    }
}

#[test]
#[ignore = "needs openssl"]
fn nss_or_passwordless_keys_are_read() {
    let key = &KEYS[0];
    let desk = prepared(key);
    // Its password is absent, which is not the same as empty. Today's tools write that only with 600,000 rounds.
    assert!(key.is(&desk.one(&desk.put("dr-0.key", include_bytes!("files/no-password.p12")))), "as Windows writes it");

    // NSS leaves out the NULL after the function's identifier; its own files have 600,000 rounds, which take long here.
    const HMAC_SHA256_NULL: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x02\x09\x05\x00";
    run(&desk, "openssl", &format!("{PKCS8} -outform DER -passout file:.passphrase"));
    let mut file = Vec::new();
    open_lengths(&std::fs::read(desk.path("dr-0.out")).expect("written"), false, &mut file);
    let place = file.windows(HMAC_SHA256_NULL.len()).position(|part| part == HMAC_SHA256_NULL).expect("the function");
    file.drain(place + 8..place + 10);
    assert!(key.is(&desk.one(&desk.put("dr-0.key", file))), "as NSS writes it");
}
