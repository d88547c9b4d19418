//! What public sources show of the CSV's records. The specification goes to registered vendors only.
//!
//! The counts are those of the service's test data in findex-inc/MediSignVerifier. For prescriptions, the writer of the
//! EHR hangilc/myclinic-ts agrees with them, and adds records 60, 301 and 302.

use warifu_protocol::DocumentKind;

/// Largest data in bytes. The longest prescriptions have some 20 KiB.
pub const DATA_BYTES_MAX: usize = 1024 * 1024;

/// A name in Japanese and in English.
pub(crate) type Names = (&'static str, &'static str);

/// A record's number and name.
pub(crate) type Record = (u16, Names);

/// The format of one kind of data.
pub(crate) struct Format {
    pub(crate) first_record: &'static str,
    /// Each known record with the number of its fields, of which its own number is the first.
    counts: &'static [(u16, usize)],
    pub(crate) fields: &'static [Field],
    /// The patient's record. The law demands a patient and a drug: article 21 of the Medical Practitioners Act's
    /// regulations, and article 16 of the Pharmacists Act's.
    pub(crate) patient: Record,
    /// Data without one of these gets a warning.
    pub(crate) usual: &'static [Record],
    /// The records that every group of drugs has, in their order. Their second field is the group's number.
    pub(crate) group: &'static [Record],
}

/// A field whose content is checked.
pub(crate) struct Field {
    pub(crate) record: u16,
    /// Its place in the record, from 1.
    pub(crate) position: usize,
    pub(crate) names: Names,
    pub(crate) content: Content,
}

/// What a field holds. None of them is empty in any source.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Content {
    Text,
    /// It may be empty if the field at this position has the name's reading.
    PatientName {
        reading: usize,
    },
    DrugName,
    DrugQuantity,
    Number,
    Unit,
    Date,
}

impl Format {
    pub(crate) const fn of(kind: DocumentKind) -> &'static Self {
        match kind {
            DocumentKind::Prescription => &PRESCRIPTION,
            DocumentKind::Dispensing => &DISPENSING,
        }
    }

    pub(crate) fn count_of(&self, record: u16) -> Option<usize> {
        self.counts.iter().find(|(known, _)| *known == record).map(|(_, count)| *count)
    }

    pub(crate) fn fields_of(&self, record: u16) -> impl Iterator<Item = &'static Field> + use<> {
        self.fields.iter().filter(move |field| field.record == record)
    }
}

const fn field(record: u16, position: usize, names: Names, content: Content) -> Field {
    Field { record, position, names, content }
}

const PATIENT: Names = ("患者", "patient");
pub(crate) const DRUG: Record = (201, ("薬品", "drug"));
const PATIENT_NAME: Names = ("患者氏名", "patient's name");
const DOSAGE: Names = ("用法", "dosage");
const DRUG_NAME: Names = ("薬品名称", "drug's name");
const QUANTITY: Names = ("分量", "quantity");
const UNIT: Names = ("単位名", "unit");
const AMOUNT: Names = ("調剤数量", "amount");
const BIRTH: Names = ("生年月日", "date of birth");
const ISSUE: Names = ("交付年月日", "day of issue");
const DISPENSED: Names = ("調剤年月日", "day of dispensing");

#[rustfmt::skip]
const PRESCRIPTION: Format = Format {
    first_record: "SJ1",
    counts: &[
        (1, 5), (2, 3), (3, 4), (4, 4), (5, 4), (11, 4), (12, 2), (13, 2), (14, 2), (21, 2), (22, 2), (23, 5), (24, 3),
        (25, 2), (27, 3), (28, 3), (29, 3), (30, 3), (31, 2), (51, 2), (52, 2), (60, 4), (62, 2), (81, 4), (82, 3),
        (101, 5), (111, 6), (181, 7), (201, 10), (211, 4), (221, 13), (231, 7), (241, 5), (281, 7), (301, 4), (302, 3),
    ],
    fields: &[
        field(11, 3, PATIENT_NAME, Content::PatientName { reading: 4 }),
        field(13, 2, BIRTH, Content::Date),
        field(51, 2, ISSUE, Content::Date),
        field(52, 2, ("使用期限年月日", "last day of use"), Content::Date),
        field(101, 5, AMOUNT, Content::Number),
        field(111, 5, DOSAGE, Content::Text),
        field(201, 7, DRUG_NAME, Content::DrugName),
        field(201, 8, QUANTITY, Content::DrugQuantity),
        field(201, 10, UNIT, Content::Unit),
        field(211, 4, ("単位変換係数", "conversion factor"), Content::Number),
        field(301, 4, ("コメント", "comment"), Content::Text),
        field(302, 3, ("検査値データ等", "test result"), Content::Text),
    ],
    patient: (11, PATIENT),
    usual: &[(13, BIRTH), (51, ISSUE)],
    group: &[(101, ("剤形", "dosage form")), (111, DOSAGE), DRUG],
};

#[rustfmt::skip]
const DISPENSING: Format = Format {
    first_record: "CJ1",
    counts: &[
        (1, 11), (2, 4), (4, 4), (5, 3), (6, 6), (7, 3), (11, 9), (15, 4), (51, 6), (55, 4),
        (201, 8), (281, 4), (291, 4), (301, 9), (311, 4), (391, 4), (401, 3), (411, 4), (501, 3), (511, 3),
    ],
    fields: &[
        field(1, 2, PATIENT_NAME, Content::PatientName { reading: 11 }),
        field(1, 4, BIRTH, Content::Date),
        field(5, 2, DISPENSED, Content::Date),
        field(201, 3, DRUG_NAME, Content::DrugName),
        field(201, 4, QUANTITY, Content::DrugQuantity),
        field(201, 5, UNIT, Content::Unit),
        field(301, 3, DOSAGE, Content::Text),
        field(301, 4, AMOUNT, Content::Number),
        field(301, 5, UNIT, Content::Unit),
        field(511, 3, ("疑義照会の結果", "result of the query"), Content::Text),
    ],
    patient: (1, PATIENT),
    usual: &[(5, DISPENSED)],
    // The dosage has the amount that was dispensed.
    group: &[DRUG, (301, DOSAGE)],
};
