//! The steps of the recovery runbook on a cluster of processes.

use std::fs;

use anyhow::{Context as _, ensure};
use serde_json::Value;
use warifu_document::sample;
use warifu_node::daemon::admin::{AdminReply, AdminRequest, ask};
use warifu_protocol::DocumentKind;
use warifu_testkit::{eventually, http, metric_value, node, until};
use warifu_trial::cluster::{Holder, LocalCluster, NODE_COMMAND};

use crate::cluster::commands::{Ended, until_all_applied};
use crate::cluster::{READY, Running, edit_toml, found_legacy, replace_in};

/// Starts a cluster whose sites have their journals and backups in `vault-N`.
pub(crate) async fn with_journals(nodes: u8, threshold: u8) -> anyhow::Result<Running> {
    let (directory, options) = Running::options(nodes, threshold)?;
    start_with_journals(LocalCluster::found(&options)?, directory).await
}

/// As [`with_journals`], for three sites that have not been converted yet.
pub(crate) async fn legacy_with_journals() -> anyhow::Result<Running> {
    let (directory, options) = Running::options(3, 2)?;
    start_with_journals(found_legacy(&options)?, directory).await
}

async fn start_with_journals(cluster: LocalCluster, directory: tempfile::TempDir) -> anyhow::Result<Running> {
    for site in cluster.genesis().body().nodes.iter().map(|entry| entry.id) {
        for part in ["backup", "keys", "journal"] {
            fs::create_dir_all(directory.path().join(format!("vault-{site}/{part}")))?;
        }
        cluster.configure_node(site, |config| {
            config.node.journal = Some(format!("../../vault-{site}/journal").into());
            config.node.allow_backups_on_data_disk = Some(true);
        })?;
    }
    Running::start(cluster, directory).await
}

/// Founds a cluster without the setting for trials. Each `vault-N` leads into this directory.
pub(super) fn found_with_vaults(vaults: &std::path::Path) -> anyhow::Result<(LocalCluster, tempfile::TempDir)> {
    let (directory, options) = Running::options(3, 2)?;
    let cluster = LocalCluster::found(&options)?;
    for site in 1..=3 {
        let vault = format!("vault-{site}");
        for part in ["backup", "keys", "journal"] {
            fs::create_dir_all(vaults.join(&vault).join(part))?;
        }
        std::os::unix::fs::symlink(vaults.join(&vault), directory.path().join(&vault))?;
        cluster.configure_node(node(site), |config| {
            config.node.journal = Some(vaults.join(vault).join("journal"));
            config.node.allow_backups_on_data_disk = None;
        })?;
    }
    Ok((cluster, directory))
}

impl Running {
    pub(super) fn at(&self, site: u8, code: i32, line: &str) -> anyhow::Result<Ended> {
        self.ends(code, &format!("{NODE_COMMAND} {line} --config cluster/node-{site}/config.toml"))
    }

    pub(super) async fn until_unconfirmed(&self, site: u8, reason: &str) -> anyhow::Result<()> {
        eventually(async || {
            let status = self.admin(site, "status")?["status"].take();
            ensure!(status["confirmed"] == false && status["reasons"].to_string().contains(reason), "{status}");
            Ok(())
        })
        .await
    }

    pub(super) async fn page(&self, site: u8, path: &str) -> anyhow::Result<String> {
        Ok(http::get(self.cluster.node_http(node(site)).context("an address")?, path).await?.text())
    }

    pub(super) async fn until_page_says(&self, site: u8, text: &str) -> anyhow::Result<()> {
        until(text, async || Ok(self.page(site, "/readyz").await.is_ok_and(|page| page.contains(text)))).await
    }

    /// Waits until a site knows a leader, and returns that.
    pub(crate) async fn leader_at(&self, site: u8) -> anyhow::Result<u8> {
        let leader = async || self.cluster.node_status(node(site)).await.and_then(|status| status.leader);
        eventually(async || Ok(leader().await.context("no leader")?.get())).await
    }

    pub(super) fn kek(&self, site: u8) -> anyhow::Result<Value> {
        Ok(self.admin(site, "kek")?["kek"]["kek"].take())
    }

    pub(super) fn back_up(&self, site: u8) -> anyhow::Result<Value> {
        self.at(site, 0, &format!("backup --to vault-{site}/backup --keys-to vault-{site}/keys"))?.json()
    }

    /// Backs up until all these sites have the same point, and it is complete.
    pub(crate) async fn complete_point(&self, sites: &[u8]) -> anyhow::Result<()> {
        eventually(async || {
            let all = sites.iter().map(|site| self.back_up(*site)).collect::<anyhow::Result<Vec<_>>>()?;
            let is_same = all.iter().all(|one| one["point"].is_u64() && one["point"] == all[0]["point"]);
            ensure!(is_same && all.iter().any(|one| !one["recoverable_from"].is_null()), "{all:?}");
            Ok(())
        })
        .await?;
        // So far, only one site need know that it is complete.
        until_all_applied(&self.cluster).await
    }

    pub(super) async fn journalled(&self, sites: &[u8], text: &str) -> anyhow::Result<()> {
        for site in sites {
            until(text, async || Ok(self.journal(*site)?.contains(text))).await?;
        }
        Ok(())
    }

    pub(super) fn journal(&self, site: u8) -> anyhow::Result<String> {
        self.files(&format!("vault-{site}/journal"), ".journal")?
            .iter()
            .map(|path| Ok(fs::read_to_string(path)?))
            .collect()
    }

    pub(super) fn files(&self, directory: &str, part: &str) -> anyhow::Result<Vec<std::path::PathBuf>> {
        let entries = fs::read_dir(self.path(directory))?.flatten();
        Ok(entries
            .filter(|entry| entry.file_name().to_string_lossy().contains(part))
            .map(|entry| entry.path())
            .collect())
    }

    /// Kills every node, and erases the stores and keys of these sites.
    pub(crate) fn lose(&mut self, sites: &[u8]) -> anyhow::Result<()> {
        self.cluster.kill_all_nodes();
        for site in sites {
            for part in ["data", "keys"] {
                fs::remove_dir_all(self.cluster.node_directory(node(*site)).join(part))?;
            }
        }
        Ok(())
    }

    pub(super) fn recover_at(&self, site: u8, code: i32, line: &str) -> anyhow::Result<Ended> {
        self.at(site, code, &format!("recover {line} --from vault-{site}/backup --keys-from vault-{site}/keys"))
    }

    /// Runs a step at each site, and returns the names of the files with their output.
    pub(crate) fn collect(&self, sites: &[u8], name: &str, line: &str) -> anyhow::Result<String> {
        let step = |site: &u8| {
            self.write(format!("{name}-{site}.json"), self.recover_at(*site, 0, line)?.out)?;
            anyhow::Ok(format!("{name}-{site}.json"))
        };
        Ok(sites.iter().map(step).collect::<anyhow::Result<Vec<_>>>()?.join(" "))
    }

    pub(crate) fn approved_plan(&self, name: &str, arguments: &str) -> anyhow::Result<Value> {
        let plan = self.json(&format!("recover plan {arguments} --out {name}"))?;
        for officer in [2, 2, 3] {
            self.ends(0, &format!("recover approve {name} --yes --json @{officer}"))?;
        }
        Ok(plan)
    }

    pub(crate) fn finish(&self, sites: &[u8], plan: &str) -> anyhow::Result<()> {
        let consents = self.collect(sites, "consent", &format!("consent --yes --plan {plan}"))?;
        self.json(&format!("recover finish {consents} --out final.json")).map(drop)
    }

    /// Takes the sites from their offers to the final plan, and returns that plan.
    pub(crate) fn agree_on_plan(&self, sites: &[u8], name: &str) -> anyhow::Result<Value> {
        let plan = self.approved_plan(name, &self.collect(sites, "offer", "offer")?)?;
        self.finish(sites, name)?;
        Ok(plan)
    }

    /// Applies the final plan, starts the sites and the coordinator, and loads the CRLs that the point had.
    pub(crate) async fn come_back(&mut self, sites: &[u8]) -> anyhow::Result<()> {
        for site in sites {
            self.recover_at(*site, 0, "apply --plan final.json")?;
            self.cluster.start_node(node(*site))?;
        }
        edit_toml(&self.coordinator_file("config.toml"), |config| {
            drop(config.insert("roster".to_owned(), "../../roster.json".into()))
        })?;
        self.cluster.kill_coordinator(0);
        self.cluster.start_coordinator(0)?;
        self.cluster.wait_ready(READY).await?;
        Ok(self.cluster.publish_crls(1).await?)
    }

    /// Brings an absent site back as after a lost disk.
    pub(super) async fn bring_back(&mut self, site: u8, consenting: &[u8]) -> anyhow::Result<()> {
        let address = self.cluster.genesis().body().nodes[usize::from(site) - 1].address.clone();
        let place = format!("cluster/node-{site}");
        let init =
            format!("{NODE_COMMAND} init --replace {place}/data --genesis cluster/genesis.toml --dir {place}/keys");
        let order = format!("replace-{site}.json");
        self.write("entry.toml", self.ends(0, &format!("{init} --id {site} --address {address}"))?.out)?;
        self.json(&format!("roster replace-store entry.toml --order-out {order}"))?;
        self.approve(&order, &[2, 3])?;
        // One by one, because a site refuses to consent twice.
        for other in consenting {
            eventually(async || self.consent(&order, &[*other])).await?;
        }
        self.json(&format!("officer submit --order {order}"))?;
        self.json("roster export --out roster.json")?;
        replace_in(&self.path(place).join("config.toml"), "[node]\n", "[node]\nroster = '../../roster.json'\n")?;
        self.cluster.start_node(node(site))?;
        // A repair is quick, so only close polling meets a count that falls too early.
        let socket = self.cluster.admin_socket(node(site));
        let repaired = async {
            while !matches!(ask(&socket, &AdminRequest::Work).await, Ok(AdminReply::Work(work)) if work.shares_missing == 0)
            {
                tokio::time::sleep(std::time::Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(2 * READY, repaired).await.context("the site is not repaired")?;
        let stored = metric_value(&self.page(site, "/metrics").await?, "warifu_node_shares_stored");
        ensure!(stored >= Some(1.0), "the site says that it misses no share, and has {stored:?}");
        Ok(self.cluster.wait_ready(READY).await?)
    }

    /// Has a holder log in and sign, and saves the document under this name.
    pub(crate) async fn sign_as(&self, holder: &Holder, name: &str) -> anyhow::Result<()> {
        let mut session = self.log_in(holder, &format!("{name}.session"), 5).await?;
        let signed = session.sign(sample::prescription(name), DocumentKind::Prescription).await?;
        Ok(self.write(name, signed.xml)?)
    }

    /// Has the cluster prove a document, and verifies that the evidence is complete.
    pub(crate) async fn proves(&self, name: &str) -> anyhow::Result<()> {
        eventually(async || {
            let _ = fs::remove_file(self.path("evidence"));
            self.audit(0, &format!("prove {name} --out evidence --json"))?;
            self.ends(0, &format!("audit verify evidence --document {name}")).map(drop)
        })
        .await
    }
}
