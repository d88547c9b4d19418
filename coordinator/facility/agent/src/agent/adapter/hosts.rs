//! The adapter's entry in the hosts file. The file is read as bytes, because its comments may be in any encoding.

use super::HOST;

const ADDRESS: &str = "127.0.0.1";
/// Only a line with this comment is ever removed.
const MARK: &str = "# added by Warifu";

pub(super) fn entry() -> String {
    format!("{ADDRESS} {HOST} {MARK}")
}

/// Returns the file with the entry, or else the number of a line that leads the name elsewhere.
pub(super) fn with_entry(file: &[u8]) -> Result<Vec<u8>, usize> {
    let mut has_entry = false;
    for (line, number) in String::from_utf8_lossy(file).trim_start_matches('\u{feff}').lines().zip(1..) {
        let mut words = line.split('#').next().unwrap_or_default().split_whitespace();
        let address = words.next();
        if words.any(|name| name.eq_ignore_ascii_case(HOST)) {
            if address != Some(ADDRESS) {
                return Err(number);
            }
            has_entry = true;
        }
    }
    if has_entry {
        return Ok(file.to_vec());
    }
    let end = if file.contains(&b'\r') { "\r\n" } else { "\n" };
    let start = if file.is_empty() || file.ends_with(b"\n") { "" } else { end };
    Ok([file, format!("{start}{}{end}", entry()).as_bytes()].concat())
}

pub(super) fn without_entry(file: &[u8]) -> Vec<u8> {
    let lines = file.split_inclusive(|byte| *byte == b'\n');
    lines.filter(|line| line.trim_ascii() != entry().as_bytes()).flatten().copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_entry_is_added_once_and_removed_without_a_trace() {
        let shift_jis = b"# \x8e\xe8\x93\xae\r\n127.0.0.1 localhost\r\n".as_slice();
        for file in [b"".as_slice(), b"::1 localhost\n", shift_jis, format!("# 10.0.0.1 {HOST}\n").as_bytes()] {
            let changed = with_entry(file).expect("no other entry");
            assert!(changed.starts_with(file) && changed.len() > file.len());
            assert_eq!(changed.ends_with(b"\r\n"), file == shift_jis);
            assert_eq!((with_entry(&changed), without_entry(&changed)), (Ok(changed.clone()), file.to_vec()));
        }
        assert_eq!(with_entry(b"::1 localhost"), Ok(format!("::1 localhost\n{}\n", entry()).into()));
    }

    #[test]
    fn the_entries_of_others_stay() {
        let own = format!("\u{feff}127.0.0.1\tother {}\r\n", HOST.to_uppercase()).into_bytes();
        assert_eq!((with_entry(&own), without_entry(&own)), (Ok(own.clone()), own));
        assert_eq!(with_entry(format!("::1 localhost\n192.0.2.7 {HOST}").as_bytes()), Err(2));
    }
}
