//! What all commands that write an order have in common.

use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_client::clock::now;
use warifu_client::cluster::{load_cluster, load_genesis};
use warifu_client::error::chain;
use warifu_client::files;
use warifu_client::keys::{OfficerKey, OfficerKeyFile};
use warifu_core::describe;
use warifu_protocol::{
    Approval, ClusterId, ClusterRecord, Genesis, ImportPacket, KeyImport, KeyToDeal, ObjectVersion, OfficerRole,
    OrderCommand, OrderId, limits,
};

use super::about::Register;
use super::file::{OrderError, OrderFile};
use super::stop::StopArgs;
use super::submit::{Enclosed, Submitted, submit_all};
use crate::args::ConnectionArgs;
use crate::args::PassphraseArgs;
use crate::console::Console;
use crate::credential::KeyStore;
use crate::error::{Exit, api_exit};

/// Where an order goes: to a file for the officers, or through their approvals straight to the cluster.
#[derive(clap::Args, Clone, Debug)]
#[command(next_help_heading = "Order")]
pub struct OrderArgs {
    /// The cluster's signed genesis.toml
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    pub genesis: PathBuf,

    /// The orders that changed the cluster since, as `warifu roster export` writes them; needed when sites, officers
    /// or approvals have changed
    #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
    pub roster: Option<PathBuf>,

    /// Where to write the order for the officers to approve; `order-<id>.json` unless given
    #[arg(long, value_name = "FILE", conflicts_with = "approve_with")]
    pub order_out: Option<PathBuf>,

    /// Hours for which the order may be submitted
    #[arg(long, value_name = "HOURS", default_value_t = VALID_HOURS, value_parser = clap::value_parser!(u64).range(1..=VALID_HOURS_MAX))]
    pub valid_hours: u64,

    /// Version of the object that the order changes; without it the coordinator is asked
    #[arg(long, value_name = "NUMBER")]
    pub object_version: Option<u64>,

    /// Approve at once with these officers' keys and submit
    #[arg(long, value_name = "KEY", num_args = 1..)]
    pub approve_with: Vec<PathBuf>,

    /// With --approve-with: approve without asking
    #[arg(long)]
    pub yes: bool,

    /// What to do when it stops somebody
    #[command(flatten)]
    pub stop: StopArgs,

    /// The key's passphrase
    #[command(flatten)]
    pub passphrase: PassphraseArgs,

    /// How to reach the coordinator
    #[command(flatten)]
    pub connection: ConnectionArgs,
}

/// The cluster that orders are written for.
#[derive(Clone, Debug)]
pub struct OrderContext {
    /// Its genesis.
    pub genesis: Genesis,
    /// How it stands, as far as the roster file leads.
    pub cluster: ClusterRecord,
    /// How to talk to the person.
    pub console: Console,
}

/// What a command that writes an order says in JSON.
#[derive(Serialize)]
struct Written {
    order: OrderId,
    file: Option<PathBuf>,
    submitted: Option<Submitted>,
}

impl OrderArgs {
    /// Reads the genesis.
    ///
    /// # Errors
    /// [`OrderError::Cluster`].
    pub fn context(&self, console: Console) -> Result<OrderContext, OrderError> {
        let genesis = load_genesis(&self.genesis)?;
        let cluster = load_cluster(&genesis, self.roster.as_deref())?;
        Ok(OrderContext { genesis, cluster, console })
    }

    /// Writes the order to its file, or has it approved and submits it.
    ///
    /// # Errors
    /// See [`OrderError`].
    pub async fn dispatch(
        &self,
        context: &OrderContext,
        command: OrderCommand,
        crl: Option<&[u8]>,
    ) -> Result<(), OrderError> {
        let version = self.version(&command).await?;
        let order = OrderFile::draft(context.cluster.cluster, command, version, now(), self.life_millis(context));
        self.send(context, vec![order], crl.map_or(Enclosed::Nothing, Enclosed::Crl)).await
    }

    /// As [`Self::dispatch`], for several orders that create something: they are approved together, and each has a file
    /// of its own.
    ///
    /// # Errors
    /// See [`OrderError`].
    pub async fn dispatch_all(&self, context: &OrderContext, commands: Vec<OrderCommand>) -> Result<(), OrderError> {
        let (cluster, life) = (context.cluster.cluster, self.life_millis(context));
        let draft = |command| OrderFile::draft(cluster, command, ObjectVersion(0), now(), life);
        self.send(context, commands.into_iter().map(draft).collect(), Enclosed::Nothing).await
    }

    /// As [`Self::dispatch`], for the order under whose identifier a key's shares were sealed.
    ///
    /// # Errors
    /// See [`OrderError`].
    pub async fn dispatch_import(
        &self,
        context: &OrderContext,
        id: OrderId,
        import: KeyImport,
        packets: &[ImportPacket],
    ) -> Result<(), OrderError> {
        let (cluster, command) = (context.cluster.cluster, OrderCommand::Import { import });
        let order = OrderFile::draft_as(id, cluster, command, ObjectVersion(0), now(), self.life_millis(context));
        self.send(context, vec![order], Enclosed::Packets(packets)).await
    }

    /// As [`Self::dispatch_all`], for keys that are in files and that the sites are to be dealt.
    ///
    /// # Errors
    /// See [`OrderError`].
    pub async fn dispatch_dealings(
        &self,
        context: &OrderContext,
        to_deal: &[KeyToDeal],
        keys: &KeyStore,
    ) -> Result<(), OrderError> {
        let draft = |part: &[KeyToDeal]| {
            OrderFile::draft_dealing(&context.cluster, part.to_vec(), now(), self.life_millis(context))
        };
        let orders = to_deal.chunks(limits::DEALING_KEYS_MAX).map(draft).collect();
        self.send(context, orders, Enclosed::Keys(keys, &context.cluster)).await
    }

    /// Whether orders are approved and submitted at once.
    #[must_use]
    pub const fn submits(&self) -> bool {
        !self.approve_with.is_empty()
    }

    pub(super) fn life_millis(&self, context: &OrderContext) -> u64 {
        (self.valid_hours * HOUR_MILLIS).min(context.cluster.policy.order_millis_max)
    }

    async fn send(
        &self,
        context: &OrderContext,
        mut orders: Vec<OrderFile>,
        enclosed: Enclosed<'_>,
    ) -> Result<(), OrderError> {
        let console = context.console;
        let register = Register::new(&self.connection, &[])?;
        for order in &orders {
            describe::order(&order.0.body).iter().for_each(|line| console.say(line));
            register.say(&context.cluster, &order.0.body.command, console).await;
        }
        if self.approve_with.is_empty() {
            return self.write(context, &orders);
        }
        if orders.iter().any(|order| order.0.body.command.class().needs_consent()) {
            let reason = "this order needs the consent of sites before it is submitted: leave --approve-with away and follow the steps";
            return Err(OrderError::Unfit { reason: reason.to_owned() });
        }
        let client = self.connection.client()?;
        console.confirm(&approval_question(orders.len()), self.yes)?;
        for path in &self.approve_with {
            let key = open_key(path, &self.passphrase)?;
            for order in &mut orders {
                check_officer(&context.cluster, &key, order)?;
                order.approve(&key, now())?;
            }
        }
        let outcome = submit_all(&client, &orders, enclosed, &self.stop, console).await;
        let is_open = match &outcome {
            Err(OrderError::Api(error)) => api_exit(error) == Exit::Unknown,
            Err(OrderError::StopIncomplete { .. }) => true,
            _ => false,
        };
        if is_open {
            keep(&orders, enclosed, console);
        }
        print_submitted(console, &orders, outcome?);
        Ok(())
    }

    /// Writes each order to its file: none of them if one of the files exists.
    fn write(&self, context: &OrderContext, orders: &[OrderFile]) -> Result<(), OrderError> {
        let numbered = |place: usize, path: &Path| match orders.len() {
            1 => path.to_owned(),
            count => {
                let (stem, digits) = (path.file_stem().unwrap_or_default().to_string_lossy(), count.to_string().len());
                let extension =
                    path.extension().map(|extension| format!(".{}", extension.to_string_lossy())).unwrap_or_default();
                path.with_file_name(format!("{stem}-{:0digits$}{extension}", place + 1))
            }
        };
        let path = |(place, order): (usize, &OrderFile)| match &self.order_out {
            Some(path) => numbered(place, path),
            None => PathBuf::from(format!("order-{}.json", order.0.body.id)),
        };
        let paths: Vec<PathBuf> = orders.iter().enumerate().map(path).collect();
        if let Some(path) = paths.iter().find(|path| path.exists()) {
            return Err(files::exists(path).into());
        }
        for (order, path) in orders.iter().zip(&paths) {
            order.save_new(path)?;
        }
        if let Some(order) = orders.first() {
            context.console.say_lines(next_steps(&context.cluster, order, &paths));
        }
        let written = orders.iter().zip(paths).map(|(order, path)| Written {
            order: order.0.body.id,
            file: Some(path),
            submitted: None,
        });
        print_all(
            context.console,
            &written.collect::<Vec<_>>(),
            orders.iter().map(|order| format!("order {}", order.0.body.id)),
        );
        Ok(())
    }

    async fn version(&self, command: &OrderCommand) -> Result<ObjectVersion, OrderError> {
        let Some(object) = command.versioned_object() else { return Ok(ObjectVersion(0)) };
        match self.object_version {
            Some(version) => Ok(ObjectVersion(version)),
            None => Ok(self.connection.client()?.object_version(&object).await?),
        }
    }
}

/// Prints what became of orders that were all applied.
pub(super) fn print_submitted(console: Console, orders: &[OrderFile], submitted: Vec<Submitted>) {
    let texts: Vec<String> = orders.iter().zip(&submitted).map(|(order, answer)| applied_text(order, answer)).collect();
    let written = orders.iter().zip(submitted).map(|(order, answer)| Written {
        order: order.0.body.id,
        file: None,
        submitted: Some(answer),
    });
    print_all(console, &written.collect::<Vec<_>>(), texts);
}

/// Writes approved orders whose outcome is unknown to files, so that they can be sent again: new ones would ask for the
/// same twice.
fn keep(orders: &[OrderFile], enclosed: Enclosed<'_>, console: Console) {
    let option = match enclosed {
        Enclosed::Nothing => "",
        Enclosed::Crl(_) => " --crl FILE",
        // What belongs to them is in this process only.
        Enclosed::Packets(_) | Enclosed::Keys(..) => return,
    };
    let mut paths = Vec::new();
    for order in orders {
        let path = PathBuf::from(format!("order-{}.json", order.0.body.id));
        if let Err(error) = order.save_new(&path) {
            return console.say(format!("the approved order could not be kept: {}", chain(&error)));
        }
        paths.push(path.display().to_string());
    }
    console.say(format!(
        "approved, and kept for sending again: warifu officer submit --order {}{option}",
        paths.join(" ")
    ));
}

/// Opens an officer's key with the passphrase that the arguments give.
///
/// # Errors
/// See [`OrderError`].
pub fn open_key(path: &Path, passphrase: &PassphraseArgs) -> Result<OfficerKey, OrderError> {
    let file = OfficerKeyFile::read(path)?;
    let passphrase = passphrase.existing(&format!("officer {} ({})", file.officer.id, path.display()))?;
    Ok(file.open(&passphrase)?)
}

/// Refuses what every node would refuse: an officer whom the roster does not name, or one of the wrong role, whose
/// approval would spoil the order.
///
/// # Errors
/// [`OrderError::WrongCluster`], [`OrderError::OfficerUnknown`] or [`OrderError::OfficerRole`].
pub fn check_officer(cluster: &ClusterRecord, key: &OfficerKey, order: &OrderFile) -> Result<(), OrderError> {
    check_cluster(cluster, order)?;
    let officer = key.officer();
    if cluster.officer(&officer.id) != Some(officer) {
        return Err(OrderError::OfficerUnknown { officer: officer.id.clone() });
    }
    let rules = cluster.policy.rules_for(order.0.body.command.class());
    match rules.first() {
        Some(first) if rules.iter().all(|rule| rule.role != officer.role) => {
            Err(OrderError::OfficerRole { officer: officer.id.clone(), role: officer.role, needed: first.role })
        }
        Some(_) | None => Ok(()),
    }
}

/// Refuses an order for another cluster.
///
/// # Errors
/// [`OrderError::WrongCluster`].
pub fn check_cluster(cluster: &ClusterRecord, order: &OrderFile) -> Result<(), OrderError> {
    let (found, expected): (ClusterId, ClusterId) = (order.0.body.cluster, cluster.cluster);
    if found == expected { Ok(()) } else { Err(OrderError::WrongCluster { found, expected }) }
}

/// How many approvals an order has and needs, in words.
#[must_use]
pub fn approvals_text(cluster: &ClusterRecord, order: &OrderFile) -> String {
    let of_role = |role: OfficerRole| {
        let approved =
            |approval: &&Approval| cluster.officer(&approval.officer).is_some_and(|officer| officer.role == role);
        order.0.approvals.iter().filter(approved).count()
    };
    let rules = cluster.policy.rules_for(order.0.body.command.class());
    let parts =
        rules.iter().map(|rule| format!("{} of {} approvals (role: {})", of_role(rule.role), rule.count, rule.role));
    parts.collect::<Vec<_>>().join(" and ")
}

/// What an officer is asked who has read so many orders.
#[must_use]
pub fn approval_question(count: usize) -> String {
    if count == 1 { "Approve this order?".to_owned() } else { format!("Approve these {count} orders?") }
}

/// Says that an order is in the log, and where.
#[must_use]
pub fn applied_text(order: &OrderFile, answer: &Submitted) -> String {
    let place = answer.index.map(|index| format!(" at index {index}")).unwrap_or_default();
    format!("order {} was applied{place}", order.0.body.id)
}

/// Prints what became of orders, with a line of text for each. One order gives one JSON value, several give a list.
pub fn print_all<T: Serialize>(console: Console, all: &[T], texts: impl IntoIterator<Item = String>) {
    let text = || texts.into_iter().collect::<Vec<_>>().join("\n");
    match all {
        [one] => console.data(one, text),
        _ => console.data(&all, text),
    }
}

fn next_steps(cluster: &ClusterRecord, order: &OrderFile, paths: &[PathBuf]) -> String {
    let enclosed = match order.0.body.command {
        OrderCommand::UpdateCrl { .. } => " --crl FILE",
        OrderCommand::UpdateCrls { .. } => " --crl FILE|DIR",
        OrderCommand::Import { .. } => " --packets FILE",
        OrderCommand::DealKeys { .. } => " --genesis FILE --rsa-key FILE|DIR",
        _ => "",
    };
    let files = paths.iter().map(|path| path.display().to_string()).collect::<Vec<_>>().join(" ");
    let has = if paths.len() == 1 { "it has" } else { "each has" };
    let consent = if order.0.body.command.class().needs_consent() {
        format!(
            "\nthen at {} sites, each at its own node: warifu-node admin --socket SOCKET consent --order {files}",
            cluster.threshold.0
        )
    } else {
        String::new()
    };
    format!(
        "written to {files}; {has} {}\nnext: warifu officer approve --order {files} --key KEY --genesis FILE{consent}\nthen: warifu officer submit --order {files}{enclosed}",
        approvals_text(cluster, order)
    )
}

const HOUR_MILLIS: u64 = 60 * 60 * 1000;
/// A day: the officers may sit at different places.
const VALID_HOURS: u64 = 24;
const VALID_HOURS_MAX: u64 = limits::ORDER_MILLIS_MAX / HOUR_MILLIS;
