//! The command line of `bench`: the scenarios, and the options that they share.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use clap::{Parser, ValueEnum, value_parser};
use warifu_threshold::rsa::KeySize;

use crate::command::{ClusterOptions, value_name};

/// Measure a cluster of real processes in one scenario.
///
/// The exit code is 1 if a step, a document or a check fails. A goal that depends on the machine is only marked `miss`.
/// Each scenario has its own defaults, which the report begins with, and refuses the sizes that it does not use.
#[derive(Debug, Parser)]
#[command(name = "bench", version)]
#[command(
    after_help = "Examples:\n  chaos bench signing --dir /var/tmp --round-trip 40\n  chaos bench capacity --dir /var/tmp --size 800000"
)]
pub(crate) struct Options {
    pub(super) scenario: Scenario,
    /// Number of holders, CRLs or entries in the cluster.
    #[arg(long, value_parser = value_parser!(u32).range(1..=100_000_000))]
    size: Option<u32>,
    /// Number of keys that are generated or imported.
    #[arg(long, value_parser = value_parser!(u32).range(1..=10_000))]
    keys: Option<u32>,
    /// Number of timed calls or rounds.
    #[arg(long, value_parser = value_parser!(u32).range(1..=9_000))]
    samples: Option<u32>,
    /// Length of a timed period.
    #[arg(long, value_parser = value_parser!(u32).range(1..=86_400))]
    seconds: Option<u32>,
    /// Documents or logins per second, sent on schedule without waiting for earlier ones.
    #[arg(long, value_parser = value_parser!(u32).range(1..=500))]
    rate: Option<u32>,
    /// Length of the RSA keys: 2048 or 3072.
    #[arg(long, value_parser = value_parser!(u32).range(1..))]
    bits: Option<u32>,
    /// Number of nodes, of which a majority signs.
    #[arg(long, value_parser = value_parser!(u32).range(3..=7))]
    nodes: Option<u32>,
    /// Add this round trip between all daemons. Clients stay beside the coordinator.
    #[arg(long, value_name = "MS", value_parser = value_parser!(u32).range(0..=200))]
    pub(super) round_trip: Option<u32>,
    /// The `warifu` binary of release 0.5.0, for the scenarios that compare with it.
    #[arg(long, value_name = "PROGRAM")]
    release: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) cluster: ClusterOptions,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Scenario {
    /// Threshold RSA against an unsplit key, without a cluster
    Arithmetic,
    /// Latency and throughput with Ed25519, RSA-2048 and RSA-3072
    Signing,
    /// Ed25519 at 80 % of its throughput, and with all spare nodes down
    FullLoad,
    /// A document through a clinic's agent, against a direct request
    Agent,
    /// A gateway with --size holders, against one with a single holder
    Gateway,
    /// Logins, signing, the desk, refresh and repair with --size holders, who are copies of --keys RSA keys
    Nation,
    /// Start, signing, backup and a new store with such holders
    Capacity,
    /// A node that is away for --seconds while such holders log in
    Outage,
    /// The console's first page with a row for every tenth of such holders, against every thousandth
    WorkList,
    /// Commands, routes and pages with such holders, against 100
    Commands,
    /// Generation of --size Ed25519 keys, import of --keys RSA keys, repair and refresh, all under load
    Custody,
    /// RSA keys that the nodes generate while nothing is signed
    Generation,
    /// The same beside signing
    GenerationUnderLoad,
    /// The same with round trips of 40 ms, and at 1 Mbit/s
    GenerationOnSlowLinks,
    /// Latency and throughput with RSA, against --release
    SigningBesideRelease,
    /// The cost of a key that the nodes generate, against --release
    GenerationBesideRelease,
    /// A cluster with --size CRLs of 500 entries, against one with two
    Crls,
    /// Days of JPKI's CRLs with --size entries and of --samples logins, while one site is away
    CrlDays,
    /// A login and a signature with cards that go by OCSP, against cards that go by CRLs
    Ocsp,
    /// A backup and a recovery with --size RSA keys, against a tenth of them
    Recovery,
    /// A node with --size audit entries, against a tenth of them
    Audit,
}

/// The numbers of one run. Those that its scenario does not use are zero.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Sizes {
    pub(super) size: u32,
    pub(super) keys: u32,
    pub(super) samples: u32,
    pub(super) seconds: u32,
    pub(super) rate: u32,
    bits: u32,
    pub(super) nodes: u32,
}

impl Scenario {
    fn defaults(self) -> Sizes {
        let five = Sizes { nodes: 5, ..Sizes::default() };
        let three = Sizes { nodes: 3, ..five };
        match self {
            Self::Arithmetic => Sizes { samples: 100, ..five },
            Self::Signing => Sizes { samples: 500, seconds: 6, ..five },
            Self::FullLoad => Sizes { samples: 16, seconds: 3, ..five },
            Self::Agent => Sizes { samples: 500, ..five },
            Self::Gateway => Sizes { size: 200, samples: 600, ..five },
            Self::Nation => Sizes { size: 100_000, keys: 256, samples: 21, seconds: 20, ..five },
            Self::Capacity => Sizes { size: 100_000, keys: 256, ..three },
            Self::Outage => Sizes { size: 100_000, keys: 256, seconds: 600, rate: 110, ..three },
            Self::WorkList => Sizes { size: 100_000, keys: 2, samples: 101, ..three },
            Self::Commands => Sizes { size: 100_000, keys: 2, samples: 3, ..three },
            Self::Custody => Sizes { size: 1_000, keys: 100, seconds: 20, rate: 50, ..five },
            Self::Generation => Sizes { keys: 20, bits: 2_048, ..five },
            Self::GenerationUnderLoad => Sizes { keys: 3, bits: 2_048, seconds: 60, rate: 10, ..five },
            Self::GenerationOnSlowLinks => Sizes { keys: 3, bits: 2_048, ..five },
            Self::SigningBesideRelease => Sizes { samples: 500, seconds: 4, bits: 2_048, ..five },
            Self::GenerationBesideRelease => Sizes { samples: 8, keys: 4, bits: 2_048, ..five },
            Self::Crls => Sizes { size: 2_000, samples: 200, seconds: 60, ..five },
            Self::CrlDays => Sizes { size: 1_000_000, samples: 1_000, ..five },
            Self::Ocsp => Sizes { samples: 300, ..five },
            Self::Recovery => Sizes { size: 10_000, rate: 10, ..five },
            Self::Audit => Sizes { size: 2_000_000, samples: 7, ..five },
        }
    }
}

impl Options {
    /// Returns the sizes of the run, and the command that repeats them.
    pub(super) fn sizes(&self) -> anyhow::Result<(Sizes, String)> {
        let (scenario, mut sizes) = (value_name(self.scenario), self.scenario.defaults());
        let mut command = format!("bench {scenario}");
        for (name, given, value) in [
            ("size", self.size, &mut sizes.size),
            ("keys", self.keys, &mut sizes.keys),
            ("samples", self.samples, &mut sizes.samples),
            ("seconds", self.seconds, &mut sizes.seconds),
            ("rate", self.rate, &mut sizes.rate),
            ("bits", self.bits, &mut sizes.bits),
            ("nodes", self.nodes, &mut sizes.nodes),
        ] {
            ensure!(given.is_none() || *value > 0, "the scenario `{scenario}` does not use --{name}");
            if *value > 0 {
                *value = given.unwrap_or(*value);
                command += &format!(" --{name} {value}");
            }
        }
        command.extend(self.round_trip.map(|millis| format!(" --round-trip {millis}")));
        let compares = matches!(self.scenario, Scenario::SigningBesideRelease | Scenario::GenerationBesideRelease);
        ensure!(compares || self.release.is_none(), "the scenario `{scenario}` does not use --release");
        Ok((sizes, command))
    }

    pub(super) fn release(&self) -> anyhow::Result<&Path> {
        self.release.as_deref().context("give the `warifu` binary of release 0.5.0 as --release")
    }
}

impl Sizes {
    pub(super) fn key_size(self) -> anyhow::Result<KeySize> {
        match self.bits {
            2_048 => Ok(KeySize::Rsa2048),
            3_072 => Ok(KeySize::Rsa3072),
            _ => anyhow::bail!("--bits must be 2048 or 3072"),
        }
    }
}
