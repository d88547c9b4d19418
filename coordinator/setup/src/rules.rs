//! The contradictions that a set-up file may have, and the choices that deserve a warning.

use std::collections::BTreeMap;

use warifu_client::clock::now;
use warifu_client::files;
use warifu_coordinator::config::ClientRole;
use warifu_core::coordinator_reserve;
use warifu_core::officer_reserve::{self, Shortage};
use warifu_desk::genesis::{LEGACY_GENESIS, no_key_generation};
use warifu_pages::{Language, Text, text};
use warifu_protocol::description::terms;
use warifu_protocol::{
    AnchorEntry, AnchorKind, CommandClass, GenesisError, Name, NodeId, OfficerRole, PolicyError, UnixMillis,
};
use warifu_threshold::rsa::{Members, SiteSet};

use crate::entries::Entries;
use crate::error::SetupError;
use crate::file::Setup;
use crate::person::Duty;

/// The names that the output directory uses for other purposes, and names whose entry would replace another file.
const RESERVED: [&str; 11] = [
    "entries",
    "replies",
    "prometheus",
    "doctor",
    "passphrase",
    "trial-hpki",
    "trial-jpki",
    "trial-jpki-signature",
    "genesis",
    "coordinator",
    "https-ca",
];
/// The extensions of the files beside the people's directories.
const RESERVED_EXTENSIONS: [&str; 4] = [".toml", ".md", ".pem", ".new"];
/// The first port that a daemon without capabilities can bind.
const UNPRIVILEGED_PORT_MIN: u16 = 1024;
/// The policy that stands for all policies (RFC 5280).
const ANY_POLICY: &str = "2.5.29.32.0";

impl Setup {
    pub(crate) fn check(&self) -> Result<(), SetupError> {
        if self.strict == Some(false) {
            return Err(self.refuse("strict", "a legacy cluster can no longer be founded", "remove this line"));
        }
        self.check_names()?;
        self.check_addresses()?;
        self.check_cas()?;
        self.check_clients()
    }

    /// Refuses sites that cannot generate RSA keys, unless the file waives that or lets officers deal the keys.
    pub(crate) fn check_key_generation(&self) -> Result<(), SetupError> {
        let is_dealt = self.key_rules().dealers && self.no_rsa_keys().is_none();
        match self.no_key_generation() {
            Some(problem) if !self.allow_no_key_generation && !is_dealt => {
                let remedy = "choose 2 of 3, 3 of 5 or 4 of 7 sites, or set `allow_no_key_generation = true`";
                Err(self.refuse("threshold", problem, remedy))
            }
            _ => Ok(()),
        }
    }

    /// Refuses what a real cluster could not mend after its founding, or only by an order. One that exists gets warnings.
    pub(crate) fn check_founding(&self) -> Result<(), SetupError> {
        if self.is_trial {
            return Ok(());
        }
        // Loopback addresses reach no other machine, so they can only be a rehearsal.
        if let Some((id, problem)) =
            self.shared_hosts().into_iter().find(|(id, _)| !self.sites[id].address.is_loopback())
        {
            return Err(self.refuse(
                format!("sites.{id}.address"),
                problem,
                "give each site its own machine, or set up a trial",
            ));
        }
        let shortages = officer_reserve::shortages(&self.policy.effective(true), &Entries::placeholders(self).officers);
        // An invitation founds with the fewest officers. They are warned before they sign, and add the reserve by order.
        let shortage = shortages.into_iter().find(|shortage| shortage.is_final && !self.is_invited);
        if let Some(Shortage { role, needed, .. }) = shortage {
            let problem = format!(
                "the role {role} has no reserve, so one lost key would freeze the roster and the policy for good"
            );
            return Err(self.refuse("officers", problem, format!("name {}", needed + 1)));
        }
        match self.cas.keys().zip(&self.anchors).find_map(|(name, anchor)| Some((name, expiry(anchor)?))) {
            Some((name, at)) => Err(self.refuse(
                format!("cas.{name}.certificate"),
                format!("it expired at {at}"),
                "ask the CA for its current one",
            )),
            None => Ok(()),
        }
    }

    /// Returns each site whose host an earlier one has too, with a sentence.
    fn shared_hosts(&self) -> Vec<(NodeId, String)> {
        let mut hosts = BTreeMap::new();
        let shared =
            self.sites.iter().filter_map(|(id, machine)| Some((hosts.insert(machine.address.host(), id)?, *id)));
        shared
            .map(|(other, id)| (id, format!("sites {other} and {id} share a host, so they are not independent")))
            .collect()
    }

    fn no_key_generation(&self) -> Option<String> {
        no_key_generation(self.threshold, &Vec::from_iter(self.sites.keys().copied()))
    }

    /// Says why these sites cannot even hold RSA keys that were made elsewhere.
    fn no_rsa_keys(&self) -> Option<String> {
        let sites = self.sites.keys().fold(SiteSet::EMPTY, |set, id| set.with(id.get()));
        let error = Members::new(self.threshold, sites).err()?;
        Some(format!("this cluster cannot have RSA keys, which the national service requires, because {error}"))
    }

    /// Returns a sentence for each choice that is allowed but probably unintended.
    #[must_use]
    pub fn warnings(&self) -> Vec<Text> {
        let no_keys = "この拠点数としきい値では、拠点で RSA 鍵を生成できません。しきい値は後から変更できません。";
        let mut warnings =
            Vec::from_iter(self.no_rsa_keys().or_else(|| self.no_key_generation()).map(|en| Text::new(no_keys, en)));
        warnings.extend(self.is_legacy.then(|| Text::new("これは従来型クラスターのジェネシスです。", LEGACY_GENESIS)));
        if self.is_trial {
            return warnings;
        }
        if !self.is_legacy {
            warnings.extend(self.strict_warnings());
        }
        let policy = self.policy.effective(!self.is_legacy);
        warnings.extend(officer_reserve::shortages(&policy, &Entries::placeholders(self).officers).iter().map(lack));
        let alone = "コーディネーターが 1 台だけです。その停止中は、誰も署名できません。";
        warnings.extend(coordinator_reserve::warning(self.coordinators.len()).map(|en| Text::new(alone, en)));
        warnings.extend(self.cas.keys().zip(&self.anchors).filter_map(|(name, anchor)| doubt(name, anchor)));
        let shared =
            |(id, en)| Text::new(format!("拠点 {id} は、ほかの拠点と同じホストにあるため、独立していません。"), en);
        warnings.extend(self.shared_hosts().into_iter().map(shared));
        for person in self.people() {
            let name = &person.name;
            let addresses = person.machine().into_iter().flat_map(|machine| [&machine.address, &machine.metrics]);
            for address in addresses.filter(|address| address.listen().port() < UNPRIVILEGED_PORT_MIN) {
                warnings.push(text!(
                    "{name} は {address} のポートで待ち受けできません。{UNPRIVILEGED_PORT_MIN} 以上のポートを選んでください。",
                    "the systemd unit of {name} cannot listen on the port of {address}; choose a port from \
                     {UNPRIVILEGED_PORT_MIN} up, or edit its configuration and forward the port"
                ));
            }
        }
        warnings
    }

    fn strict_warnings(&self) -> impl Iterator<Item = Text> {
        let rules = self.key_rules();
        let has_registrar = self.people().iter().any(|person| self.registrar_of(person).is_some());
        let doubts = [
            (
                rules.dealers,
                text!(
                    "`key_rules.dealers` により、担当者のマシンで鍵全体を生成することが許可されています。",
                    "`key_rules.dealers` allows new keys that were whole on an officer's machine"
                ),
            ),
            (
                rules.ed25519,
                text!(
                    "`key_rules.ed25519` により、国のサービスが受け付けない鍵が許可されています。",
                    "`key_rules.ed25519` allows keys that the national service refuses"
                ),
            ),
            (
                self.officers.values().all(|role| *role != OfficerRole::Administrator),
                text!(
                    "管理者の役割の担当者がいないため、CRL の自動登録にオペレーターの鍵が必要になります。`[officers]` に \
                     `crl-loader = \"administrator\"` を追加してください。",
                    "no officer is an administrator, so loading CRLs unattended would need an operator's key; add \
                     `crl-loader = \"administrator\"` under `[officers]`"
                ),
            ),
            (
                self.registrar.is_some() && !self.anchors.iter().any(|ca| ca.kind.is_for_applicants()),
                text!(
                    "申請者の認証局がないため、登録局への申請を承認できません。種類が `applicant-jpki` か `applicant-hpki` の\
                     認証局を追加してください。",
                    "no CA of applicants is pinned, so officers can approve none of the registrar's applications; add a \
                     CA of the kind `applicant-jpki` or `applicant-hpki`"
                ),
            ),
            (
                self.is_invited && self.registrar.is_some() && !has_registrar,
                text!(
                    "登録局が招待されていません。`[clients]` に `registrar = {{ role = \"ca\" }}` を追加してください。",
                    "the registrar is not invited; add `registrar = {{ role = \"ca\" }}` under `[clients]`"
                ),
            ),
        ];
        doubts.into_iter().filter(|(applies, _)| *applies).map(|(_, warning)| warning)
    }

    fn check_names(&self) -> Result<(), SetupError> {
        let mut fields = BTreeMap::new();
        for person in self.people() {
            let name = person.name.as_str();
            let problem = if name.starts_with(['.', '-']) || name.ends_with('.') {
                "a name must not begin with `.` or `-`, or end with `.`".to_owned()
            } else if RESERVED.contains(&name) || RESERVED_EXTENSIONS.iter().any(|ending| name.ends_with(ending)) {
                "this name is reserved for another file".to_owned()
            } else if let Some(other) = fields.insert(person.name.clone(), person.field()) {
                format!("`{other}` has the same name")
            } else {
                continue;
            };
            return Err(self.refuse(person.field(), problem, "choose another name"));
        }
        Ok(())
    }

    fn check_addresses(&self) -> Result<(), SetupError> {
        let mut fields = BTreeMap::new();
        let people = self.people();
        for (person, machine) in people.iter().filter_map(|person| Some((person, person.machine()?))) {
            for (name, address) in [("address", &machine.address), ("metrics", &machine.metrics)] {
                let field = format!("{}.{name}", person.field());
                // `localhost` and 127.0.0.1 are one host.
                let socket = if address.is_loopback() { address.listen().to_string() } else { address.to_string() };
                if let Some(other) = fields.insert(socket, field.clone()) {
                    let problem = format!("`{other}` has the same address, {address}");
                    return Err(self.refuse(field, problem, "give each its own host or port"));
                }
            }
            let port = machine.address.listen().port();
            if matches!(person.duty, Duty::Coordinator(_)) && machine.metrics_socket().port() == port {
                let problem = format!("the coordinator already listens on port {port} for its clients");
                return Err(self.refuse(format!("{}.metrics", person.field()), problem, "choose another port"));
            }
        }
        let find = |loopback| self.sites.iter().find(|(_, machine)| machine.address.is_loopback() == loopback);
        if let (Some((local, _)), Some((remote, _))) = (find(true), find(false)) {
            let problem = format!("site {remote} cannot reach a loopback address");
            return Err(self.refuse(format!("sites.{local}.address"), problem, "name the site's host"));
        }
        Ok(())
    }

    /// One root may vouch for both kinds of HPKI certificate, but no CA belongs to both HPKI and JPKI.
    fn check_cas(&self) -> Result<(), SetupError> {
        let cas = self.cas.keys().zip(&self.anchors);
        let (jpki, hpki): (Vec<_>, Vec<_>) =
            cas.partition(|(_, ca)| matches!(ca.kind, AnchorKind::JpkiUserAuthentication | AnchorKind::ApplicantJpki));
        for (name, ca) in jpki {
            if let Some((other, _)) = hpki.iter().find(|(_, other)| other.certificate == ca.certificate) {
                let problem = format!("`cas.{other}` has the same certificate, as a CA of HPKI");
                return Err(self.refuse(format!("cas.{name}.certificate"), problem, "name each CA's own certificate"));
            }
        }
        Ok(())
    }

    fn check_clients(&self) -> Result<(), SetupError> {
        for (name, client) in &self.clients {
            let (problem, remedy) = match (client.role == ClientRole::Platform, client.facilities.is_empty()) {
                (true, true) => ("a platform without facilities can do nothing", "list the facilities that it serves"),
                (false, false) => ("only a platform has facilities", "remove them, or set `role = \"platform\"`"),
                _ => continue,
            };
            return Err(self.refuse(format!("clients.{name}.facilities"), problem, remedy));
        }
        Ok(())
    }

    /// Translates a broken rule of the genesis into a field and a remedy.
    pub(crate) fn explain(&self, error: &GenesisError) -> SetupError {
        let (t, n) = (self.threshold, self.sites.len());
        let choose = || match (n / 2 + 1, n - 1) {
            (least, most) if least == most => format!("set it to {least}"),
            (least, most) => format!("choose a threshold from {least} to {most}"),
        };
        match error {
            GenesisError::Threshold { .. } if n < 3 => {
                self.refuse("sites", format!("a cluster needs at least 3 sites, not {n}"), "add sites")
            }
            GenesisError::Threshold { .. } => {
                let problem = format!("a threshold must be at least 2 and below the {n} sites, not {t}");
                self.refuse("threshold", problem, choose())
            }
            GenesisError::MinorityThreshold { .. } => {
                let problem = format!("{t} is not a majority of {n} sites, so two disjoint groups could sign");
                self.refuse("threshold", problem, choose() + ", or set `minority_threshold = true`")
            }
            GenesisError::Liars { liars, .. } => {
                self.refuse("liars", format!("{liars} is not below the threshold, {t}"), "lower it, or remove it")
            }
            GenesisError::Names(problem) => self.refuse("names", problem.to_string(), "correct that line"),
            GenesisError::Missing { .. } => {
                let field = if self.coordinators.is_empty() { "coordinators" } else { "cas" };
                self.refuse(field, error.to_string(), "add one")
            }
            GenesisError::Policy(PolicyError::ApprovalsUnreachable { role, present, .. }) => {
                // The error names the first rule that cannot be met, which need not be the most demanding.
                let policy = self.policy.effective(true);
                let rules = CommandClass::ALL.into_iter().flat_map(|class| policy.rules_for(class));
                let counts = rules.filter(|rule| rule.role == *role).map(|rule| usize::from(rule.count));
                let needed = counts.max().unwrap_or_default();
                let problem =
                    format!("some orders need {needed} officers with the role {role}, and the file names {present}");
                self.refuse("officers", problem, format!("name {}, so that one is in reserve", needed + 1))
            }
            _ => {
                let field = match error {
                    GenesisError::Policy(PolicyError::OutOfRange { field, .. }) => format!("policy.{field}"),
                    _ => "policy.approvals".to_owned(),
                };
                self.refuse(field, error.to_string(), "correct it, or remove it to use the default")
            }
        }
    }
}

/// Returns the end of a CA's certificate, if that has passed.
fn expiry(anchor: &AnchorEntry) -> Option<UnixMillis> {
    Some(files::parse_certificates(anchor.certificate.as_slice()).ok()?.pop()?.not_after()).filter(|end| *end < now())
}

fn lack(shortage: &Shortage) -> Text {
    let role = terms::role(Language::Japanese, shortage.role);
    let consequence = if shortage.is_final {
        "担当者、ノード、ポリシーを二度と変更できません"
    } else {
        "後任が決まるまで一部の指示を出せません"
    };
    Text::new(
        format!("{role}に予備がいません。鍵を 1 つ失うと、{consequence}。{role}を追加してください。"),
        shortage.to_string(),
    )
}

/// Returns a warning if a CA's certificate suggests that the CA would vouch for nobody.
fn doubt(name: &Name, anchor: &AnchorEntry) -> Option<Text> {
    let ca = files::parse_certificates(anchor.certificate.as_slice()).ok()?.pop()?;
    let own: Vec<String> = ca.policies().iter().map(ToString::to_string).collect();
    if let Some(at) = expiry(anchor) {
        Some(text!(
            "`cas.{name}` の証明書は {at} に期限が切れています。現在の証明書を認証局から入手してください。",
            "the certificate of `cas.{name}` expired at {at}; ask the CA for its current one"
        ))
    } else if own.is_empty() || own.iter().any(|policy| policy == ANY_POLICY || anchor.policies.contains(policy)) {
        None
    } else {
        let own = own.join(", ");
        Some(text!(
            "`cas.{name}.policies` に、証明書自身のポリシー（{own}）がありません。認証局に確認してください。",
            "`cas.{name}.policies` has none of the certificate's own policies ({own}); check both with the CA"
        ))
    }
}
