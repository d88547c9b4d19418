//! The holders' names, which are spread so that a search finds a known part of them.

use warifu_core::registry::HolderNames;

/// Parts of names in kanji, kana and Latin letters. Two make a family name, so each of these has one holder in 64.
const FIRST: [[&str; 3]; 8] = [
    ["髙", "タカ", "Taka"],
    ["山", "ヤマ", "Yama"],
    ["中", "ナカ", "Naka"],
    ["石", "イシ", "Ishi"],
    ["松", "マツ", "Matsu"],
    ["森", "モリ", "Mori"],
    ["西", "ニシ", "Nishi"],
    ["藤", "フジ", "Fuji"],
];
const SECOND: [[&str; 3]; 8] = [
    ["橋", "ハシ", "hashi"],
    ["田", "タ", "ta"],
    ["村", "ムラ", "mura"],
    ["川", "カワ", "kawa"],
    ["本", "モト", "moto"],
    ["野", "ノ", "no"],
    ["﨑", "サキ", "saki"],
    ["島", "シマ", "shima"],
];
const GIVEN: [[&str; 3]; 8] = [
    ["花子", "ハナコ", "Hanako"],
    ["太郎", "タロウ", "Taro"],
    ["恵", "メグミ", "Megumi"],
    ["誠", "マコト", "Makoto"],
    ["陽子", "ヨウコ", "Yoko"],
    ["健一", "ケンイチ", "Kenichi"],
    ["直美", "ナオミ", "Naomi"],
    ["大輔", "ダイスケ", "Daisuke"],
];

/// Returns a holder's name in Latin letters, and in Japanese.
pub(super) fn names(number: u32) -> (String, HolderNames) {
    let place = number as usize;
    let [first, second, given] = [FIRST[place % 8], SECOND[place / 8 % 8], GIVEN[place / 64 % 8]];
    let japanese = |script: usize| Some(format!("{}{} {}", first[script], second[script], given[script]));
    (format!("{} {}{}", given[2], first[2], second[2]), HolderNames { kanji: japanese(0), kana: japanese(1) })
}
