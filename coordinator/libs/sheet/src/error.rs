//! The faults of lists and of their rows.

use std::fmt;

use warifu_pages::{Detail, Text, messages};
use warifu_protocol::{CredentialId, Name};

messages! {
    /// An error that makes a whole list unreadable.
    pub enum ListError {
        Encoding =>
            "文字コードが UTF-8、Shift_JIS、BOM 付きの UTF-16 のどれでもなく、パスワードのない .xlsx のブックでもありません。\
             「CSV UTF-8」で保存してください。",
            "its encoding is not UTF-8, Shift_JIS or UTF-16 with a byte order mark, and it is not an .xlsx workbook \
             without a password: save it as `CSV UTF-8`";
        Workbook { reason: Detail } =>
            "Excel のブックとして読めません{reason}。.xlsx か「CSV UTF-8」で保存してください。",
            "it cannot be read as an Excel workbook ({reason}): save it as .xlsx or as `CSV UTF-8`";
        WorkbookTooLarge =>
            "ブックが大きすぎます。シートを「CSV UTF-8」で保存してください。",
            "the workbook is too large: save the sheet as `CSV UTF-8`";
        FormulaWithoutResult { line: usize } =>
            "{line} 行目の数式に計算結果がありません。ブックを Excel で開いて、保存し直してください。",
            "a formula in line {line} has no result: open the workbook in Excel and save it again";
        SeveralSheets { first: String, second: String } =>
            "シート「{first}」と「{second}」の両方に値があります。使わないシートを非表示にするか、削除してください。",
            "both the sheets `{first}` and `{second}` have values: hide or delete those that are not the list";
        Quotation { line: usize } =>
            "{line} 行目の引用符が閉じていないため、後続の行を読めません。",
            "line {line} has an unmatched quotation mark, so the following lines would be lost";
        TooLong { max: usize } =>
            "{max} 行を超えています。ファイルを分けてください。",
            "it has more than {max} lines: split it";
        RowTooLong { line: usize } =>
            "{line} 行目が長すぎます。閉じていない引用符や、余分な列がないか確認してください。",
            "line {line} is too long for a row: look for an unmatched quotation mark, or for surplus columns";
        ColumnMissing { line: usize, missing: &'static str, found: String } =>
            "{line} 行目の見出し（{found}）に必須の列がありません。該当する列の名前を「{missing}」にしてください。",
            "the header in line {line} has no column for {missing}; it has {found}. Name that column `{missing}`";
        ColumnsAlike { line: usize, field: &'static str, found: String } =>
            "{line} 行目の見出しに紛らわしい列があります（{found}）。正しい列の名前を「{field}」にしてください。",
            "the header in line {line} has several columns that may be the {field}: {found}. Name the correct one \
             `{field}`";
        Counter { name: String } =>
            "列「{name}」は行の連番のようです。登録番号の列の名前を「serial_number」にしてください。",
            "the column `{name}` looks like a row counter. Name the column with the serial numbers `serial_number`, \
             even if it is this one";
        HeaderUnknown { line: usize, found: String } =>
            "{line} 行目（{found}）は見出しのようですが、列名を認識できません。列名を「holder」「common_name」\
             「serial_number」にしてください。加入者の行であれば、その上に見出しを追加してください。",
            "line {line} looks like a header with unknown column names ({found}): name its columns `holder`, \
             `common_name` and `serial_number`; if the line is a holder, add such a header above it";
    }
}

messages! {
    /// The reason why a row cannot be used.
    pub enum RowFault {
        Shape =>
            "「holder,common_name,serial_number」の順に値を並べるか、列名の見出しを付けてください。",
            "expected holder,common_name,serial_number[,organization[,country]], or a header that names the columns";
        TooWide { filled: usize, width: usize } =>
            "{width} 列のところに値が {filled} 個あります。すべての列に見出しを付けるか、区切り文字を含む値を引用符で囲んでください。",
            "it has {filled} values under {width} columns: add a header that names the columns, or put quotation \
             marks around a value that contains the separator";
        Joined =>
            "引用符が閉じていないため、後続の行とつながっています。",
            "an unmatched quotation mark joins it with the following lines";
        Missing { column: Text } => "「{column}」が空欄です。", "the {column} is missing";
        SpreadsheetError { column: &'static str, value: String } =>
            "{column} の「{value}」は、表計算ソフトのエラー表示です。",
            "{column} `{value}` is a spreadsheet's error, not a value";
        Placeholder { value: String } =>
            "「{value}」は値ではありません。値を入力するか、任意の項目なら空欄にしてください。",
            "`{value}` is not a value: enter the value, or leave the cell empty if it is optional; if it is correct, \
             accept it as written";
        Damaged { column: Text, value: String, damage: Damage } =>
            "{column} の「{value}」は、{damage}。列の書式を「文字列」にして、入力し直してください。",
            "{column} `{value}` {damage}: format the column as text, enter it again and save the list; if it is \
             correct, accept it as written";
        Holder { value: String, rule: Text } =>
            "「{value}」は加入者 ID に使えません。{rule}", "holder `{value}`: {rule}";
        Subject { value: String, rule: Text } => "「{value}」は証明書に記載できません。{rule}", "{rule}: `{value}`";
        NotLatin { value: String, rule: Text } =>
            "「{value}」は証明書に記載できません。{rule}",
            "{rule}: `{value}`; a certificate needs it in plain Latin letters";
        Repeated { holder: Name, line: usize } =>
            "加入者 {holder} は {line} 行目にもあります。", "holder {holder} is already listed in line {line}";
        Contradicts { holder: Name, line: usize } =>
            "加入者 {holder} は {line} 行目にもあり、氏名、番号または組織が異なります。",
            "holder {holder} is already listed in line {line} with another name, number or organization";
        Enrolled { holder: Name, credential: CredentialId, subject: String, state: String } =>
            "加入者 {holder} は登録済みです（{credential}、{subject}、{state}）。",
            "holder {holder} has credential {credential} already: {subject}, {state}";
    }
}

messages! {
    /// What a spreadsheet seems to have done to an identifier.
    pub enum Damage {
        Shortened => "表計算ソフトが指数表記に縮めた数です", "is a long number that a spreadsheet has shortened";
        Decimals => "小数点以下が付け足されています", "has decimal places that a program has added";
        Grouped => "桁区切りを含んでいます", "contains thousands separators";
        Date => "表計算ソフトが日付に変換した値です", "is a number that a spreadsheet has converted to a date";
        ZerosLost => "先頭の 0 が消えています", "has lost its leading zeros";
        DigitsLost => "Excel が 16 桁目以降を 0 にした値です", "ends in zeros, which Excel writes for every digit after the 15th";
    }
}

impl RowFault {
    /// Returns true if the fault is a suspicion, which reading the list as written overrules.
    #[must_use]
    pub const fn is_suspicion(&self) -> bool {
        matches!(self, Self::SpreadsheetError { .. } | Self::Placeholder { .. } | Self::Damaged { .. })
    }
}

/// An invalid line of a holder list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LineFault {
    /// The row number as a spreadsheet shows it, from 1.
    pub line: usize,
    pub reason: RowFault,
}

impl fmt::Display for LineFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.reason)
    }
}
