//! The columns of the lists that batches read, with the names that people give them.

use warifu_sheet::{Column, HOLDER_COLUMN, LICENCE_COLUMN, NAME_COLUMN, NUMBER_COLUMN};

use crate::lists::{KANA, KANJI};

const fn identifier(plain: &'static [&'static str], vague: &'static [&'static str]) -> Column {
    Column { plain, vague, is_required: true, is_identifier: true }
}

const fn optional(plain: &'static [&'static str], vague: &'static [&'static str]) -> Column {
    Column { plain, vague, is_required: false, is_identifier: false }
}

pub(super) const HOLDER: Column = HOLDER_COLUMN;
/// The column of a list that names credentials and no holders.
pub(super) const CREDENTIAL: Column = identifier(&["credential", "credential_id"], &[]);
pub(super) const REASON: Column =
    optional(&["reason", "理由", "事由", "失効理由", "失効事由", "停止理由", "永久停止理由", "停止事由"], &[]);
pub(super) const NAME_PART: Column = optional(
    &["surname", "family name", "last name", "given name", "first name", "姓", "氏", "名", "セイ", "メイ"],
    &[],
);
pub(super) const LICENCE: Column = LICENCE_COLUMN;
const OTHER_NAME: Column =
    optional(&["name", "加入者名", "利用者名", "医師名", "歯科医師名", "薬剤師名", "姓名"], &["*氏名"]);
/// The columns that say whom a line means.
pub(super) const PERSON: [&Column; 8] =
    [&CREDENTIAL, &NUMBER_COLUMN, &LICENCE, &OTHER_NAME, &KANJI, &KANA, &NAME_COLUMN, &NAME_PART];

const FACILITY_NAMES: &[&str] = &[
    "facility",
    "facility_id",
    "facility_code",
    "医療機関コード",
    "医療機関等コード",
    "薬局コード",
    "施設コード",
    "施設ID",
];
pub(super) const FACILITY: Column = identifier(FACILITY_NAMES, &["id", "code", "コード"]);
pub(super) const FACILITY_NAME: Column =
    optional(&["name", "facility_name", "医療機関名", "医療機関名称", "薬局名", "施設名"], &["名称", "名前"]);
pub(super) const TERMINAL: Column = identifier(&["terminal", "terminal_id", "端末ID"], &["id", "端末"]);
pub(super) const TERMINAL_KEY: Column = identifier(&["public_key", "公開鍵"], &["key", "鍵"]);
pub(super) const TERMINAL_FACILITY: Column = identifier(FACILITY_NAMES, &[]);
pub(super) const TERMINAL_NAME: Column = optional(&["name", "terminal_name", "端末名"], &["設置場所", "名称", "名前"]);
