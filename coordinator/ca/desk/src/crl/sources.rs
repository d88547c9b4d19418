//! Files that name the sources of CRLs.

use std::path::Path;

use warifu_client::files::{self, END_OF_FILE, FileError};

/// Reads a file with one URL or path on each line, or a table with a URL in each row.
pub fn read_sources(path: &Path) -> Result<Vec<String>, FileError> {
    let found = sources_in(&files::read_text(path, "list of sources", SOURCES_BYTES_MAX)?);
    if found.is_empty() { Err(files::malformed(path, "list of sources", "it contains no source")) } else { Ok(found) }
}

/// Returns the source on each line. In a table that a spreadsheet saved, this is the URL in the row.
fn sources_in(text: &str) -> Vec<String> {
    let lines = text.split(['\r', '\n', END_OF_FILE]).map(str::trim);
    let mut lines: Vec<&str> = lines.filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    let is_address = |line: &&str| line.contains("://");
    let header = lines.first().filter(|first| !is_address(first) && lines.iter().any(is_address)).copied();
    let header = header.filter(|first| !Path::new(first.trim_matches('"')).exists());
    if header.is_some() {
        lines.remove(0);
    }
    let separator = header.and_then(|header| header.chars().find(|letter| SEPARATORS.contains(letter)));
    lines.into_iter().map(|line| source_in(line, separator).to_owned()).collect()
}

/// Extracts the source from a line. A URL may contain a comma, so a separator ends it only if the header or an earlier
/// cell of the row uses that separator.
fn source_in(line: &str, separator: Option<char>) -> &str {
    let Some(colon) = line.find("://") else { return line.trim_end_matches(SEPARATORS) };
    let (before, address) =
        line.split_at(line[..colon].trim_end_matches(|letter: char| letter.is_ascii_alphanumeric()).len());
    let separator = separator.or_else(|| before.chars().rfind(|letter| SEPARATORS.contains(letter)));
    let end = address.find('"').or_else(|| address.find(separator?));
    address[..end.unwrap_or(address.len())].trim_end_matches(SEPARATORS).trim_end()
}

/// The separators that spreadsheets write.
const SEPARATORS: [char; 3] = [',', ';', '\t'];
/// Ten thousand addresses of a hundred characters.
const SOURCES_BYTES_MAX: usize = 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_is_found_in_each_line_of_a_list_or_a_table() {
        let [one, other] = ["http://ca.example/a.crl", "https://ca.example/cn=A,o=B.crl"];
        for text in [
            format!("# cities\r\n{one}\r\n\r\n \"{other}\" \r\n\u{1a}"),
            format!("URL\n{one},\n{other}\n"),
            format!("code,city,URL\n011002,札幌市,{one}\n\"012025\",\"函館市\",\"{other}\"\n"),
            format!("札幌市;{one};x\n函館市\t{other}\t"),
            format!("URL\t市\n{one}\t札幌市\n{other}\t函館市"),
        ] {
            assert_eq!(sources_in(&text), [one, other], "{text}");
        }
        assert_eq!(sources_in("lists/a.crl\nlists/b.crl;"), ["lists/a.crl", "lists/b.crl"]);
        assert_eq!(sources_in("#\n\n"), Vec::<String>::new());
    }
}
