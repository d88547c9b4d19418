//! Measures searches for holders through a coordinator, among a tenth of the holders and then among all.
//!
//! The holders are copies of one real RSA credential under other identifiers and names, written into the registries of
//! the stopped nodes. The copies are revoked, so that the nodes do not try to repair their shares.

use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use clap::Parser;
use serde::Serialize;
use warifu_api::ApiClient;
use warifu_core::registry::{CredentialRecord, HolderNames, encode, key, table};
use warifu_desk::directory::{Search, find};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{SubjectFields, UnixMillis};
use warifu_testkit::{Wait, node};
use warifu_trial::cluster::LocalCluster;

use crate::command::{ClusterOptions, Outcome, Progress};
use crate::copies::{Pairs, add_copies, copy_id};
use crate::fixture::{Fixture, NODES};

const PROGRESS: Progress = Progress("find-holders");
/// The time for the nodes to start and index, on a busy machine.
const DEADLINE: Duration = Duration::from_secs(1_800);
/// The goals: the growth of a search's median time with ten times the holders, and its longest time.
const RATIO_MAX: f64 = 3.0;
const MILLIS_MAX: f64 = 1_000.0;
/// The rows that a search returns. Each row takes time to read, so a page must be full among 10,000 holders too, where
/// 20 have the same full name.
const ROWS: u16 = 20;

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

/// Measure the time of searches among many holders, and compare it with that among a tenth of them.
#[derive(Debug, Parser)]
#[command(name = "find-holders", version)]
pub struct Options {
    /// Number of holders.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(100..=899_999))]
    pub holders: u32,
    /// Number of times that each search is timed.
    #[arg(long, default_value_t = 51, value_parser = clap::value_parser!(u32).range(1..))]
    pub rounds: u32,
    #[command(flatten)]
    pub cluster: ClusterOptions,
}

/// The measurements among a tenth of the holders, and among all.
#[derive(Debug, Serialize)]
pub struct Report {
    few: Measurement,
    many: Measurement,
}

#[derive(Debug, Serialize)]
struct Measurement {
    holders: u32,
    /// From the start of the nodes until a search is answered.
    ready_seconds: f64,
    searches: Vec<Timing>,
}

#[derive(Debug, Serialize)]
struct Timing {
    search: &'static str,
    matches: u64,
    median_millis: f64,
    longest_millis: f64,
}

pub async fn run(options: &Options) -> anyhow::Result<Report> {
    let directory = options.cluster.common.working_directory(PROGRESS)?;
    let mut fixture = Fixture::set(directory.path(), &options.cluster.program()?).await?;
    fixture.take_rsa_doctor().await?;
    let few = measure(&mut fixture, 0, options.holders / 10, options.rounds).await?;
    let many = measure(&mut fixture, few.holders, options.holders, options.rounds).await?;
    Ok(Report { few, many })
}

async fn measure(fixture: &mut Fixture, present: u32, holders: u32, rounds: u32) -> anyhow::Result<Measurement> {
    PROGRESS.tell(&format!("loading {holders} holders"))?;
    add_copies(fixture, |record| holders_like(record, present..holders)).await?;
    let wait = Wait::at_most(DEADLINE).every(Duration::from_millis(200));
    for number in 1..=NODES {
        fixture.cluster.start_node(node(number))?;
    }
    fixture.cluster.wait_ready(DEADLINE).await?;
    let client = fixture.cluster.client(LocalCluster::CLIENT_CA, Duration::from_secs(15))?;
    while let Err(error) = find(&client, &Search::default(), None, 1).await {
        wait.pause().await.with_context(|| format!("no search is answered: {error}"))?;
    }
    let ready_seconds = wait.elapsed().as_secs_f64();
    let text = |text: &str| Search { text: text.to_owned(), ..Search::default() };
    let ending = Search { states: vec![CredentialState::Revoked], ends_before: Some(UnixMillis(u64::MAX)), ..text("") };
    let mut searches = Vec::new();
    for (name, search) in [
        ("identifier", text("dr-000007")),
        ("registration number", text("100007")),
        ("family name in kanji", text("高橋")),
        ("full name in kanji", text("高橋花子")),
        ("part of the name in kana", text("かはし")),
        ("name in Latin letters", text("takahashi hana")),
        ("filters that all holders pass", ending),
    ] {
        searches.push(time(&client, name, &search, rounds).await?);
    }
    Ok(Measurement { holders, ready_seconds, searches })
}

async fn time(client: &ApiClient, name: &'static str, search: &Search, rounds: u32) -> anyhow::Result<Timing> {
    let (mut millis, mut matches) = (Vec::new(), 0);
    for _ in 0..rounds {
        let since = Instant::now();
        matches = find(client, search, None, ROWS).await?.total;
        millis.push(since.elapsed().as_secs_f64() * 1e3);
        ensure!(matches > 0, "the search by {name} finds nobody");
    }
    millis.sort_by(f64::total_cmp);
    Ok(Timing {
        search: name,
        matches,
        median_millis: millis[millis.len() / 2],
        longest_millis: millis[millis.len() - 1],
    })
}

/// Returns a holder's name in Latin letters, and in Japanese.
pub(crate) fn names(number: u32) -> (String, HolderNames) {
    let place = number as usize;
    let [first, second, given] = [FIRST[place % 8], SECOND[place / 8 % 8], GIVEN[place / 64 % 8]];
    let japanese = |script: usize| Some(format!("{}{} {}", first[script], second[script], given[script]));
    (format!("{} {}{}", given[2], first[2], second[2]), HolderNames { kanji: japanese(0), kana: japanese(1) })
}

/// Returns the pairs of the registry for these holders.
fn holders_like(mut record: CredentialRecord, numbers: std::ops::Range<u32>) -> anyhow::Result<Pairs> {
    let mut pairs = Vec::new();
    record.state = CredentialState::Revoked;
    for number in numbers {
        let id = copy_id(number);
        let (latin, names) = names(number);
        record.holder = format!("dr-{number:06}").parse()?;
        record.subject = SubjectFields::new("JP", None, latin, (100_000 + number).to_string())?;
        pairs.extend([
            (key(table::CREDENTIAL, &[id.as_ref()]), encode(&record)),
            (key(table::HOLDER, &[record.holder.as_str().as_bytes()]), encode(&id)),
            (key(table::HOLDER_NAMES, &[id.as_ref()]), encode(&names)),
        ]);
    }
    Ok(pairs)
}

impl Report {
    fn pairs(&self) -> impl Iterator<Item = (&Timing, &Timing, f64)> {
        let both = self.few.searches.iter().zip(&self.many.searches);
        both.map(|(few, many)| (few, many, many.median_millis / few.median_millis))
    }
}

impl Outcome for Report {
    fn passes(&self) -> bool {
        self.pairs().all(|(_, many, ratio)| ratio <= RATIO_MAX && many.longest_millis < MILLIS_MAX)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { few, many } = self;
        writeln!(f, "searches for up to {ROWS} rows among {} / {} holders", few.holders, many.holders)?;
        writeln!(f, "  first answer after a start: {:.1} / {:.1} s", few.ready_seconds, many.ready_seconds)?;
        for (few, many, ratio) in self.pairs() {
            writeln!(
                f,
                "  {:30} median {:.1} / {:.1} ms, ratio {ratio:.2}; longest {:.0} ms; {} / {} matches",
                many.search, few.median_millis, many.median_millis, many.longest_millis, few.matches, many.matches
            )?;
        }
        let verdict = if self.passes() { "passed" } else { "FAILED" };
        write!(f, "{verdict}: each ratio must be at most {RATIO_MAX}, and each search shorter than {MILLIS_MAX} ms")
    }
}
