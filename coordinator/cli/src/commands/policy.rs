//! `warifu policy`: showing and changing the cluster policy.

use std::path::PathBuf;

use serde::Serialize;
use warifu_client::cluster::read_toml;
use warifu_client::files;
use warifu_protocol::{KeyApprovers, KeyRule, KeyRules, OrderCommand, Policy, RsaBits};

use super::roster::{current_desk, order_change};
use crate::args::{ConnectionArgs, OrderArgs, RosterPinArg};
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum PolicyCommand {
    /// Print the policy as TOML, in the format that `set` reads
    Show {
        /// Signed genesis file of the cluster
        #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
        genesis: PathBuf,
        /// Roster file from `warifu roster export` [default: a strict cluster's from the coordinator, else the genesis]
        #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
        roster: Option<PathBuf>,
        #[command(flatten)]
        pin: RosterPinArg,
        #[command(flatten)]
        connection: Box<ConnectionArgs>,
    },
    /// Change the policy
    #[command(after_help = "Example:\n  warifu policy show --genesis genesis.toml > policy.toml\n  \
                            warifu policy set policy.toml --genesis genesis.toml --order-out policy.json")]
    Set {
        /// Policy file (TOML); omitted settings and approval rows stay as they are
        file: PathBuf,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Show or change the ways in which a strict cluster takes keys, their default size, and who approves them
    #[command(
        after_help = "The sites may always generate RSA keys. A change needs two security officers and the consent \
        of t sites, and does not affect existing keys.\n\n\
        Examples:\n  \
        warifu policy keys\n  \
        warifu policy keys --rsa-bits 3072 --approve-with so-1.key --inbox\n  \
        warifu policy keys --approvers operators --approve-with so-1.key --inbox\n  \
        warifu policy keys --forbid imports --approve-with so-1.key --inbox"
    )]
    Keys {
        /// Allow imports, dealers or ed25519 (repeatable)
        #[arg(long, value_name = "RULE", value_parser = key_rule, value_delimiter = ',')]
        allow: Vec<KeyRule>,
        /// Forbid imports, dealers or ed25519 (repeatable)
        #[arg(long, value_name = "RULE", value_parser = key_rule, value_delimiter = ',')]
        forbid: Vec<KeyRule>,
        /// Default size of new and next RSA keys: 2048 or 3072
        #[arg(long, value_name = "BITS", value_parser = rsa_bits)]
        rsa_bits: Option<RsaBits>,
        /// Who approves keys that the sites generate: operators (or security officers), or only security-officers
        #[arg(long, value_name = "ROLE", value_parser = approvers)]
        approvers: Option<KeyApprovers>,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
}

/// The JSON output of `show`.
#[derive(Serialize)]
struct Shown<'a> {
    #[serde(flatten)]
    policy: &'a Policy,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_rules: Option<ShownRules>,
}

/// The key rules with their size and approvers, which their signed form may omit.
#[derive(Serialize)]
struct ShownRules {
    imports: bool,
    dealers: bool,
    ed25519: bool,
    rsa_bits: RsaBits,
    approvers: KeyApprovers,
}

impl From<KeyRules> for ShownRules {
    fn from(KeyRules { imports, dealers, ed25519, rsa_bits, approvers }: KeyRules) -> Self {
        Self { imports, dealers, ed25519, rsa_bits, approvers }
    }
}

/// Runs a command on the policy.
pub(crate) async fn run(command: PolicyCommand, console: Console) -> Result<(), CommandError> {
    match command {
        PolicyCommand::Show { genesis, roster, pin, connection } => {
            let local = pin.desk(&genesis, roster.as_deref(), &connection)?;
            let fetched = match local.refreshed().await {
                Err(error) if error.is_refusal() => return Err(error.into()),
                fetched => fetched.ok(),
            };
            let cluster = &fetched.as_ref().unwrap_or(&local).cluster;
            if roster.is_none() && fetched.is_none() && cluster.revision() > 0 {
                console.warn("this is the policy that this machine remembers; it may have changed since");
            } else if roster.is_none() && fetched.is_none() {
                console.warn("this is the policy of the genesis; for later changes, pass --roster with the file of `warifu roster export`");
            }
            let key_rules = cluster.strict.map(|strict| strict.key_rules);
            // They are comments, because `set` reads this text and does not change them.
            let comments =
                key_rules.map(|rules| format!("# {}\n\n", described(rules).join("\n# "))).unwrap_or_default();
            console.data(&Shown { policy: &cluster.policy, key_rules: key_rules.map(Into::into) }, || {
                comments + &policy_text(&cluster.policy)
            });
            Ok(())
        }
        PolicyCommand::Keys { allow, forbid, rsa_bits, approvers, order } => {
            keys(&allow, &forbid, rsa_bits, approvers, &order, console).await
        }
        PolicyCommand::Set { file, order } => {
            let changes = read_toml::<toml::Table>(&file, "policy")?;
            let desk = current_desk(&order).await?;
            let policy = changed(&desk.cluster.policy, changes)
                .map_err(|error| files::malformed(&file, "policy", error.to_string().trim_end()))?;
            let policy = desk.cluster.effective_policy(&policy);
            policy.check(&desk.cluster.officers).map_err(|error| CommandError::Usage(error.to_string()))?;
            order_change(console, &order, &desk, OrderCommand::UpdatePolicy { policy }).await
        }
    }
}

/// TOML has no value for "none", and `set` keeps a setting that its file omits.
const DESTRUCTION: &str = "destroy_after_revocation_millis";
const NEVER: &str = "never";

fn policy_text(policy: &Policy) -> String {
    let never = policy.destroy_after_revocation_millis.is_none().then(|| format!("{DESTRUCTION} = \"{NEVER}\"\n"));
    let text = never.unwrap_or_default() + &toml::to_string_pretty(policy).unwrap_or_default();
    text.replace("refresh_after_millis = 0\n", "# 0 means 90 days.\nrefresh_after_millis = 0\n")
}

/// Returns the policy with the settings and approval rows of `changes`.
fn changed(policy: &Policy, changes: toml::Table) -> Result<Policy, toml::de::Error> {
    let mut settings = toml::Table::try_from(policy).expect("a policy has only values that TOML can hold");
    for (name, value) in changes {
        match (settings.get_mut(&name), value) {
            (Some(toml::Value::Table(rows)), toml::Value::Table(new)) => rows.extend(new),
            (_, value) if name == DESTRUCTION && value.as_str() == Some(NEVER) => drop(settings.remove(&name)),
            (_, value) => drop(settings.insert(name, value)),
        }
    }
    settings.try_into()
}

async fn keys(
    allow: &[KeyRule],
    forbid: &[KeyRule],
    rsa_bits: Option<RsaBits>,
    approvers: Option<KeyApprovers>,
    order: &OrderArgs,
    console: Console,
) -> Result<(), CommandError> {
    if let Some(rule) = allow.iter().find(|rule| forbid.contains(rule)) {
        return Err(CommandError::Usage(format!("pass `{rule}` to either --allow or --forbid, not to both")));
    }
    let desk = current_desk(order).await?;
    if !desk.cluster.is_strict() {
        let reason = "a legacy cluster has no key rules, and takes no new key until its officers run `warifu roster make-strict`";
        return Err(CommandError::Usage(reason.to_owned()));
    }
    let before = desk.cluster.key_rules();
    let allows = |rule| allow.contains(&rule) || (before.allows(rule) && !forbid.contains(&rule));
    let rules = KeyRules {
        imports: allows(KeyRule::Imports),
        dealers: allows(KeyRule::Dealers),
        ed25519: allows(KeyRule::Ed25519),
        rsa_bits: rsa_bits.unwrap_or(before.rsa_bits),
        approvers: approvers.unwrap_or(before.approvers),
    };
    if rules != before {
        return order_change(console, order, &desk, OrderCommand::SetKeyRules { rules }).await;
    }
    if !(allow.is_empty() && forbid.is_empty() && rsa_bits.is_none() && approvers.is_none()) {
        console.print("the rules say so already, so no order was written");
    }
    console.data(&ShownRules::from(rules), || described(rules).join("\n"));
    Ok(())
}

fn described(rules: KeyRules) -> Vec<String> {
    rules.described().into_iter().map(|rule| rule.en).collect()
}

fn rsa_bits(text: &str) -> Result<RsaBits, &'static str> {
    RsaBits::try_from(text.parse().unwrap_or(0))
}

fn approvers(text: &str) -> Result<KeyApprovers, &'static str> {
    let found = KeyApprovers::ALL.into_iter().find(|role| role.to_string().eq_ignore_ascii_case(text.trim()));
    found.ok_or("the approvers are operators or security-officers")
}

fn key_rule(text: &str) -> Result<KeyRule, &'static str> {
    let found = KeyRule::ALL.into_iter().find(|rule| rule.to_string().eq_ignore_ascii_case(text.trim()));
    found.ok_or("the rules are imports, dealers and ed25519")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_changes_only_what_it_names() -> Result<(), toml::de::Error> {
        let set = |policy: &Policy, text: &str| changed(policy, toml::from_str(text)?);
        let first = "refresh_after_millis = 5000\ndestroy_after_revocation_millis = 7\n\
                     approvals.resume = { role = 'operator', count = 3 }";
        let second = "session_signatures_max = 500\napprovals.enrol = { role = 'operator', count = 2 }";
        let policy = set(&set(&Policy::default(), first)?, second)?;
        assert_eq!(policy, toml::from_str(&format!("{first}\n{second}"))?);
        let restored = set(&policy, &policy_text(&Policy::default()))?;
        assert_eq!(restored, Policy { approvals: policy.approvals.clone(), ..Policy::default() });
        assert!(set(&policy, "surprise = 1").is_err() && set(&policy, "refresh_after_millis = 'never'").is_err());
        Ok(())
    }
}
