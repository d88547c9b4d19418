//! The frozen samples in `node/protocol/tests/golden`, and a check that samples cover every variant of a type.

use std::collections::BTreeSet;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Type, hashes and JSON of each sample, those of earlier versions first.
pub fn golden_lines() -> Vec<[String; 3]> {
    let directory = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../protocol/tests/golden")).unwrap();
    let files = BTreeSet::from_iter(directory.map(|file| file.unwrap().path()));
    let text = String::from_iter(files.iter().map(|file| std::fs::read_to_string(file).unwrap()));
    text.lines().map(|line| Vec::from_iter(line.splitn(3, ' ').map(str::to_owned)).try_into().expect(line)).collect()
}

/// The samples of one type.
pub fn golden<T: DeserializeOwned>() -> Vec<T> {
    let name = std::any::type_name::<T>().rsplit("::").next().unwrap();
    let lines = golden_lines().into_iter().filter(|[of, ..]| of == name);
    lines.map(|[.., json]| serde_json::from_str(&json).expect(&json)).collect()
}

/// The names of an enum's variants, which serde tells when it meets another one.
pub fn variants<T: DeserializeOwned>() -> BTreeSet<String> {
    expected(&serde_json::from_value::<T>("surprise".into()).err().expect("a surprise is refused").to_string())
}

/// The names that an error of serde says it expected.
pub(crate) fn expected(error: &str) -> BTreeSet<String> {
    let (_, names) = error.split_once("expected ").filter(|(_, names)| names.contains('`')).expect(error);
    names.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

/// Each variant of `T` stands at this JSON pointer in one of the samples.
#[track_caller]
pub fn assert_each_variant<T: DeserializeOwned>(samples: impl IntoIterator<Item = impl Serialize>, pointer: &str) {
    let mut missing = variants::<T>();
    for sample in samples {
        let sample = serde_json::to_value(sample).unwrap();
        let found = sample.pointer(pointer).unwrap_or(&Value::Null);
        missing.retain(|variant| found != variant && found.get(variant).is_none());
    }
    assert!(missing.is_empty(), "there is no sample of {missing:?}");
}
