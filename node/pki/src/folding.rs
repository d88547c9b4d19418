//! Folding of names, so that the usual spellings of one name compare equal.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use unicode_normalization::UnicodeNormalization as _;
use warifu_protocol::note::is_hidden;

/// Removes the differences of width, case, accents, spacing, katakana and hiragana, small and large kana, and common
/// variants of kanji. The result is for comparison only.
#[must_use]
pub fn fold(text: &str) -> String {
    if text.is_ascii() {
        return text.chars().filter(|character| !is_ignored(*character)).map(|one| one.to_ascii_lowercase()).collect();
    }
    let composed = text.nfkd().filter(|character| !is_ignored(*character)).nfc();
    composed.flat_map(char::to_lowercase).map(hiragana).map(|one| VARIANTS.get(&one).copied().unwrap_or(one)).collect()
}

/// Returns a name without spaces, and with Latin letters in half width. If it has a former surname in brackets, as in
/// 山田［佐藤］花子, it returns the name under each surname.
#[must_use]
pub fn name_forms(name: &str) -> Vec<String> {
    let name: String = name.chars().filter(|one| !one.is_whitespace()).map(half_width).collect();
    match name.split(['[', ']', '(', ')', '〔', '〕']).collect::<Vec<_>>()[..] {
        [present, former, given] if ![present, former, given].contains(&"") => {
            [present, former].map(|surname| format!("{surname}{given}")).into()
        }
        _ => vec![name],
    }
}

/// Returns whether two names are equal once they are folded, under either surname.
#[must_use]
pub fn is_same_name(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|name| Vec::from_iter(name_forms(name).iter().map(|form| fold(form))));
    one.iter().any(|form| other.contains(form))
}

/// As [`is_same_name`], but a placeholder for a rare kanji matches any one character. Use it only to catch mistakes:
/// whoever writes the name can choose placeholders.
#[must_use]
pub fn may_be_same_name(one: &str, other: &str) -> bool {
    let forms = |name: &str| {
        let name = String::from_iter(name.chars().map(|letter| if is_placeholder(letter) { '?' } else { letter }));
        // A conversion from UTF-16 writes two for one character beyond the basic plane, and for a variation selector.
        let readings = [name.replace("??", "?"), name.replace("??", ""), name];
        Vec::from_iter(readings.iter().flat_map(|reading| name_forms(reading)).map(|form| fold(&form)))
    };
    let fits = |one: &String, other: &String| {
        one.chars().count() == other.chars().count()
            && one.chars().zip(other.chars()).all(|(a, b)| a == b || a == '?' || b == '?')
    };
    let others = forms(other);
    forms(one).iter().any(|form| others.iter().any(|other| fits(form, other)))
}

/// Returns true if a name has something to compare: a character that is neither a space nor a placeholder.
#[must_use]
pub fn is_legible(name: &str) -> bool {
    name.chars().any(|letter| !is_ignored(letter) && !is_placeholder(letter))
}

/// Returns true for what software writes in place of a kanji that it lacks, and for the private characters that it uses.
#[must_use]
pub const fn is_placeholder(character: char) -> bool {
    matches!(
        character,
        '?' | '？' | '●' | '■' | '〓' | char::REPLACEMENT_CHARACTER | '\u{e000}'..='\u{f8ff}' | '\u{f0000}'..
    )
}

/// Converts a full-width letter, digit or symbol, as a Japanese keyboard layout types it, to ASCII.
#[must_use]
pub fn half_width(character: char) -> char {
    match character {
        // They are in ASCII order.
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(character) - 0xfee0).unwrap_or(character),
        _ => character,
    }
}

/// As [`fold`], for one word in Latin letters. It also removes the differences between Hepburn and Kunrei, and between
/// the spellings of long vowels.
#[must_use]
pub fn fold_romaji(word: &str) -> String {
    const SPELLINGS: [(&str, &str); 17] = [
        ("shi", "si"),
        ("tch", "tty"),
        ("ch", "ty"),
        ("tyi", "ti"),
        ("sh", "sy"),
        ("tsu", "tu"),
        ("fu", "hu"),
        ("ji", "zi"),
        ("jy", "zy"),
        ("j", "zy"),
        ("du", "zu"),
        ("mb", "nb"),
        ("mm", "nm"),
        ("mp", "np"),
        ("ou", "o"),
        ("oo", "o"),
        ("uu", "u"),
    ];
    let spelled = SPELLINGS
        .iter()
        .fold(fold(word), |word, (from, to)| if word.contains(from) { word.replace(from, to) } else { word });
    let lengthens = |(at, letter): &(usize, char)| {
        *letter == 'h' && spelled[..*at].ends_with('o') && !spelled[at + 1..].starts_with(['a', 'i', 'u', 'e', 'o'])
    };
    spelled.char_indices().filter(|one| !lengthens(one)).map(|(_, letter)| letter).collect()
}

/// Returns a folded number without the 第, 号 and leading zeros with which licences print it.
#[must_use]
pub fn bare_number(folded: &str) -> &str {
    folded.trim_start_matches('第').trim_end_matches('号').trim_start_matches('0')
}

/// Returns true if each word of a search is part of one of the fields.
#[must_use]
pub fn has_words(fields: &[impl AsRef<str>], search: &str) -> bool {
    let forms = |field: &str| [fold(field), field.split(' ').map(fold_romaji).collect()];
    let fields = Vec::from_iter(fields.iter().flat_map(|field| forms(field.as_ref())));
    search.split_whitespace().map(forms).all(|[word, romaji]| {
        fields
            .iter()
            .any(|field| field.contains(&word) || field.contains(&romaji) || bare_number(field) == bare_number(&word))
    })
}

fn is_ignored(character: char) -> bool {
    let is_accent = matches!(character, '\u{300}'..='\u{36f}');
    let is_variation_selector = matches!(character, '\u{fe00}'..='\u{fe0f}' | '\u{e0100}'..='\u{e01ef}');
    let is_separator = character.is_whitespace() || matches!(character, ',' | '、' | '・');
    is_separator || is_accent || is_variation_selector || is_hidden(character)
}

fn hiragana(character: char) -> char {
    match character {
        'ァ'..='ヶ' => char::from_u32(u32::from(character) - KATAKANA_OFFSET).unwrap_or(character),
        _ => character,
    }
}

const KATAKANA_OFFSET: u32 = 'ァ' as u32 - 'ぁ' as u32;

static VARIANTS: LazyLock<BTreeMap<char, char>> = LazyLock::new(|| {
    let mut variants = BTreeMap::new();
    for group in GROUPS.split_whitespace() {
        let mut characters = group.chars();
        if let Some(usual) = characters.next() {
            variants.extend(characters.map(|variant| (variant, usual)));
        }
    }
    variants
});

/// Each group is a usual character and its variants: old and popular forms that occur in family registers. Unicode
/// normalization already covers the compatibility ideographs, except 﨑.
const GROUPS: &str = "\
    -‐‒–—− '‘’ あぁ いぃゐ うぅ えぇゑ おぉ かゕ けゖ つっ やゃ ゆゅ よょ わゎ じぢ ずづ 高髙 崎﨑嵜碕 辺邊邉 斉斎齋齊 \
    吉𠮷 沢澤 浜濱濵 島嶋嶌 広廣 国國 桜櫻 徳德 恵惠 栄榮 真眞 竜龍 滝瀧 関關 黒黑 瀬瀨 柳栁 桑桒 富冨 峰峯 \
    舘館 野埜 淵渕渊 薮藪籔 桧檜 蔵藏 寿壽 実實 学學 会會 円圓 万萬 与與 亜亞 伝傳 仏佛 来來 児兒 内內 剣劍劔 \
    勲勳 薫薰 厳嚴 塩鹽 増增 寛寬 将將 巌巖 巣巢 弥彌 彦彥 恒恆 慎愼 戸戶 晋晉 暁曉 条條 楽樂 横橫 権權 \
    歩步 浅淺 渋澁 満滿 清淸 礼禮 禄祿 稲稻 穂穗 穣穰 糸絲 経經 継繼 緑綠 緒緖 縄繩 聡聰 芦蘆 荘莊 薬藥 \
    豊豐 賛贊 頼賴 郎郞 郷鄕 鉄鐵 静靜 青靑 顕顯 鶴靏靍 麦麥 黄黃 亀龜 槙槇 尭堯 遥遙 瑶瑤 凛凜 曽曾 秋穐龝 \
    松枩 杉杦 岡崗 土圡𡈽 丈𠀋 橋𣘺 原厡 今𫝆 船舩 栃杤 宝寶 当當 医醫 団團 対對 県縣 双雙 昇曻 脇𦚰 熙煕凞 \
    鷗鴎 鯵鰺 篭籠 蛍螢 壮壯 乗乘 従從 応應 涼凉";

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn the_usual_spellings_of_a_name_are_equal() {
        for (one, other) in [
            ("髙橋　花子", "高橋花子"),
            ("山﨑", "山崎"),
            ("渡邉 齋藤", "渡辺斉藤"),
            ("𠮷田", "吉田"),
            ("葛\u{e0100}西", "葛西"),
            ("\u{fa19}田", "神田"),
            ("ﾀｶﾊｼ ｼﾞｭﾝｺ", "たかはしじゅんこ"),
            ("キヨウコ", "きょうこ"),
            ("ツヅキ", "つす\u{3099}き"),
            ("ＳＡＴＯ，Ｙｕｋｏ", "Satō Yūko"),
            ("ＤＲ－１２", "dr-12"),
        ] {
            assert_eq!(fold(one), fold(other), "{one}");
        }
        for (one, other) in [("はしだ", "はした"), ("高橋", "高端"), ("dr-1", "dr1")] {
            assert_ne!(fold(one), fold(other), "{one}");
        }
    }

    #[test]
    fn a_placeholder_matches_one_character() {
        for name in ["●田 花子", "?田花子", "\u{e001}田花子", "〓田花●", "??田花子", "吉??田花子", "●田［佐藤］花子"]
        {
            assert!(may_be_same_name(name, "𠮷田　花子") && may_be_same_name("吉田花子", name), "{name}");
        }
        for name in ["●田太郎", "●花子", "●吉田花子", "山田花子"] {
            assert!(!may_be_same_name(name, "吉田花子"), "{name}");
        }
        assert_eq!(["●田", "?? ●", ""].map(is_legible), [true, false, false]);
    }

    #[test]
    fn romanizations_of_a_name_are_equal() {
        for names in
            ["Sato Satou Satoh Satō", "Ono Ohno Oono", "Tsuji tuji Tuzi", "Junichi Jyunichi Zyuniti", "Homma Honma"]
        {
            let folded = Vec::from_iter(names.split(' ').map(fold_romaji));
            assert!(folded.iter().all(|one| *one == folded[0]), "{folded:?}");
        }
        assert_eq!(fold_romaji("Ohashi"), "ohasi");
    }

    #[test]
    fn no_character_is_in_two_groups() {
        let mut seen = std::collections::BTreeSet::new();
        for character in GROUPS.chars().filter(|character| !character.is_whitespace()) {
            assert!(seen.insert(character), "{character}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_folded_text_has_no_line_break_that_could_join_two_fields(text in "(?s).{0,12}") {
            prop_assert!(!fold(&text).contains('\n'));
        }
    }
}
