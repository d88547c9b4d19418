//! Notes and reasons that the product itself records. They are stored and compared in English, and translated for display.

use crate::language::Language;

/// The reason for declining the orders of a refused application. Other applications of the same order for keys are not
/// held up by it.
pub const APPLICATION_REFUSED: &str = "an application of this order was refused";
/// Likewise, for an order for keys that is written again without the application.
pub const APPLICATION_HELD: &str = "an application of this order cannot go on";
/// The reason for declining an order that another one has made needless. It objects to no application.
pub const ORDER_SPARE: &str = "this order is no longer needed";

/// Returns a note for a page. An officer's own words stay as they are.
#[must_use]
pub fn shown(language: Language, note: &str) -> String {
    language.pick(japanese(note), None).unwrap_or_else(|| note.to_owned())
}

/// Returns true for the note that voids the binding of a refused application.
#[must_use]
pub fn voids_binding(note: &str) -> bool {
    void_binding(note).is_some()
}

fn japanese(note: &str) -> Option<String> {
    if let Some((
        own @ "同じ番号の別の加入者がいました。もう一度申請してください。",
        "Another holder has the same number. Apply again.",
    )) = note.split_once(' ')
    {
        return Some(own.to_owned());
    }
    Some(match note {
        APPLICATION_REFUSED => "もとになった申請が却下されました".to_owned(),
        APPLICATION_HELD => "もとになった申請を進められません".to_owned(),
        ORDER_SPARE => "この指示は不要になりました".to_owned(),
        _ => stop(note).or_else(|| void_binding(note)).or_else(|| application(note))?,
    })
}

fn stop(note: &str) -> Option<String> {
    match note.split_once(" ordered: ")? {
        ("revocation", reason) => Some(format!("永久停止の理由：{reason}")),
        ("suspension", reason) => Some(format!("一時停止の理由：{reason}")),
        _ => None,
    }
}

fn void_binding(note: &str) -> Option<String> {
    let nonce = note.strip_prefix("an application was refused, and its binding ")?.strip_suffix(" is void")?;
    Some(format!("申請の却下により、ひも付け {} は無効です", short(nonce)?))
}

fn application(note: &str) -> Option<String> {
    let (id, rest) = note.strip_prefix("application ")?.split_once(" (")?;
    let (signature, licence) =
        rest.split_once(" signature; licence: ").filter(|(kind, _)| ["jpki", "hpki"].contains(kind))?;
    let source = match licence {
        "register)" => "資格名簿",
        "command)" => "外部への照会",
        "officer)" => "担当者の審査",
        _ => return None,
    };
    Some(format!("申請 {}（{} の署名、資格は{source}で確認）", short(id)?, signature.to_uppercase()))
}

/// Only an identifier is shortened: an officer could otherwise hide words in a note of this form.
fn short(id: &str) -> Option<&str> {
    id.get(..12).filter(|_| id.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_that_imitates_the_product_is_shown_whole() {
        let note = |id: &str| format!("application {id} (jpki signature; licence: register)");
        assert!(shown(Language::Japanese, &note("0123456789abcdef")).starts_with("申請 0123456789ab（"));
        let imitation = note("0123456789ab and hidden words");
        assert_eq!(shown(Language::Japanese, &imitation), imitation);
    }
}
