//! Batches: choose files, see what would happen to each line, approve, and watch it.

use std::io::{Cursor, Write as _};
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::get;
use maud::{Markup, html};
use parking_lot::Mutex;
use warifu_client::files::json_bytes;
use warifu_core::origin::default_size;
use warifu_desk::batch::{self, BatchRequest, CsrKey, EnrolmentPlan, Holders, Input, List, Reading, Status};
use warifu_desk::directory::Search;
use warifu_desk::orders::{OrderError, may_deal};
use warifu_desk::{Approvers, IfIncomplete, NewKeys, StopWait};
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::key_directory::KeyFilter;
use warifu_protocol::strict::Unconverted;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{ClusterRecord, CommandClass, CredentialId, Note};
use warifu_threshold::Suite;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::applications::registrar;
use super::{batch_lines, jobs, keys, reasons};
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::jobs::{Done, Job};
use crate::offers::ApprovalOffer;
use crate::page::{Page, Tab};
use crate::posted_form::{PostedForm, no_file};
use crate::widgets::{Tone, banner, english, remarks, select};

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/batches", get(choose)).route("/batches/{kind}", get(ask).post(upload))
}

/// One kind of batch, as its form presents it. Texts are in Japanese and English.
pub(super) struct Kind {
    key: &'static str,
    title: [&'static str; 2],
    help: [&'static str; 2],
    /// The header row of its list; `None` if it takes many files, or none.
    columns: Option<&'static str>,
}

pub(super) const KINDS: [Kind; 13] = [
    Kind {
        key: "enrol",
        title: ["加入者の登録", "Enrol holders"],
        help: ["CSV の全員を登録し、署名用の鍵を作ります。", "Enrol everybody on a list, each with a new signing key."],
        columns: Some("holder, common_name, serial_number, (kanji, kana)"),
    },
    Kind {
        key: "requests",
        title: ["発行要求の書き出し", "Export certificate requests"],
        help: [
            "認証局へ渡す CSR を ZIP にまとめます。CSV を選ばなければ、証明書待ちの全員が対象です。",
            "Save CSRs for the CA in a ZIP file. Without a list, everybody who has no certificate yet is included.",
        ],
        columns: Some("holder"),
    },
    Kind {
        key: "certificates",
        title: ["証明書の登録", "Install certificates"],
        help: [
            "認証局が発行した証明書を、鍵から加入者を特定して登録します。",
            "Install what the CA has issued. Each certificate finds its holder by its key.",
        ],
        columns: None,
    },
    Kind {
        key: "next-keys",
        title: ["次の鍵の生成", "Order next keys"],
        help: [
            "署名を止めずに、証明書の更新や鍵の変更を始めます。CSV か、現在の鍵の条件で加入者を選びます。",
            "Begin a renewal or a change of key, while signing goes on. Choose the holders by a list, or by their present keys.",
        ],
        columns: Some("holder"),
    },
    Kind {
        key: "next-requests",
        title: ["次の鍵の CSR の書き出し", "Export requests of next keys"],
        help: [
            "CSV を選ばなければ、生成済みの次の鍵すべてが対象です。発行された証明書を登録すると、鍵が切り替わります。",
            "Without a list, every generated next key is included. Installing the issued certificates switches the keys.",
        ],
        columns: Some("holder"),
    },
    Kind {
        key: "issued",
        title: ["届いた証明書の登録", "Install issued certificates"],
        help: [
            "登録局が認証局から受け取った、次の鍵の証明書をすべて登録します。鍵が切り替わります。",
            "Install all certificates of next keys that the registrar has got from the CA. That switches the keys.",
        ],
        columns: None,
    },
    Kind {
        key: "cancel-next-keys",
        title: ["次の鍵の取り消し", "Cancel next keys"],
        help: [
            "CSV の全員の次の鍵を廃棄します。現在の鍵は引き続き使えます。",
            "Destroy the next keys of a list. The present keys stay in use.",
        ],
        columns: Some("holder"),
    },
    Kind {
        key: "bindings",
        title: ["カードのひも付け", "Bind cards"],
        help: [
            "窓口でカードが署名したひも付けのファイルを承認します。",
            "Approve the binding files that holders' cards have signed.",
        ],
        columns: None,
    },
    Kind {
        key: "suspend",
        title: ["一括で一時停止", "Suspend holders"],
        help: [
            "CSV の全員の署名を、再開するまで止めます。",
            "Stop everybody on a list from signing until they are resumed.",
        ],
        columns: Some("holder, (reason)"),
    },
    Kind {
        key: "revoke",
        title: ["一括で永久停止", "Revoke holders"],
        help: ["CSV の全員の署名を、永久に止めます。", "Stop everybody on a list from signing, permanently."],
        columns: Some("holder, (reason)"),
    },
    Kind {
        key: "facilities",
        title: ["施設の登録", "Enrol facilities"],
        help: ["医療機関や薬局を登録します。", "Enrol clinics and pharmacies."],
        columns: Some("facility, (name)"),
    },
    Kind {
        key: "terminals",
        title: ["端末の登録", "Enrol terminals"],
        help: ["加入者がログインする端末を登録します。", "Enrol the machines at which holders log in."],
        columns: Some("terminal, public_key, facility, (name)"),
    },
    Kind {
        key: "names",
        title: ["漢字・かな氏名の登録", "Record names"],
        help: [
            "登録済みの加入者を、漢字やかなで検索できるようにします。",
            "Make enrolled holders searchable in kanji and kana.",
        ],
        columns: Some("holder, kanji, kana"),
    },
];

impl Kind {
    fn of(key: &str) -> Result<&'static Self, Failure> {
        KINDS.iter().find(|kind| kind.key == key).ok_or_else(Failure::not_found)
    }

    fn is_for(&self, page: &Page) -> bool {
        page.can(match self.key {
            "enrol" => return page.can_enrol(),
            "requests" | "next-requests" | "certificates" | "issued" => CommandClass::InstallCertificate,
            "next-keys" => CommandClass::NextKey,
            "cancel-next-keys" => CommandClass::Destroy,
            "bindings" => return page.can(CommandClass::BindFirst) || page.can(CommandClass::BindFurther),
            "suspend" => CommandClass::Suspend,
            "revoke" => CommandClass::Revoke,
            "names" => CommandClass::Enrol,
            _ => CommandClass::Facility,
        })
    }

    fn title(&self) -> Text {
        Text::new(self.title[0], self.title[1])
    }
}

async fn choose(State(app): State<Arc<App>>, page: Page) -> Reply {
    let content = html! {
        div.columns {
            @for kind in KINDS.iter().filter(|kind| kind.is_for(&page)) {
                section.card {
                    h2 { a href={ "/batches/" (kind.key) } { (page.say(&kind.title())) } }
                    p.quiet { (page.t(kind.help[0], kind.help[1])) }
                }
            }
        }
        (jobs::recent(&page, &app.jobs.all()))
    };
    Ok(page.show(Tab::Batches, page.t("一括処理", "Batches"), &content))
}

async fn ask(State(app): State<Arc<App>>, page: Page, Path(key): Path<String>) -> Reply {
    let kind = Kind::of(&key)?;
    // Only the enrolment form depends on the key rules, and the forms for stops must open at once.
    let current = if kind.key == "enrol" { app.desk().await.ok() } else { None };
    let content = form(&page, kind, &current.unwrap_or_else(|| app.known_desk()).cluster);
    Ok(page.show(Tab::Batches, kind.title().get(page.language), &content))
}

pub(super) fn form(page: &Page, kind: &Kind, cluster: &ClusterRecord) -> Markup {
    let is_export = ["requests", "next-requests"].contains(&kind.key);
    html! {
        p { (page.t(kind.help[0], kind.help[1])) }
        form.card.narrow method="post" action={ "/batches/" (kind.key) } enctype="multipart/form-data" {
            (page.token())
            @if kind.key != "issued" {
                label.field {
                    @if kind.columns.is_some() { (page.t("表（CSV か Excel のブック）", "List (CSV or Excel workbook)")) } @else { (page.t("ファイル（複数選択できます）", "Files (choose as many as you have)")) }
                    input type="file" name="files" multiple[kind.columns.is_none()] required[!is_export && kind.key != "next-keys"] autofocus;
                }
            }
            @if let Some(columns) = kind.columns {
                p.quiet {
                    (page.t("Excel で保存したままの CSV を使えます。列（括弧内は任意）: ", "Use the CSV as your spreadsheet saves it. Columns, with optional ones in brackets: "))
                    code { (columns) }
                }
            }
            @if kind.key == "enrol" { (key_fields(page, cluster)) }
            @if kind.key == "certificates" { p { (licence_field(page)) } }
            @if kind.key == "next-keys" { (keys::condition_fields(page)) (keys::size_field(page)) }
            @if ["suspend", "revoke"].contains(&kind.key) {
                (reasons::fields(page, page.t("理由（CSV に理由がない行に使います）", "Reason, for lines that give none")))
            }
            @if kind.columns.is_some() {
                p { label { input type="checkbox" name="as-written"; " " (page.t("表計算ソフトが変えたように見える値も、そのまま受け付ける", "Accept values that a spreadsheet seems to have damaged")) } }
            }
            button { @if is_export { (page.t("書き出す", "Export")) } @else { (page.t("内容を確認", "Review")) } }
        }
    }
}

/// Renders the choices that [`start_enrolment`] reads, as far as the key rules allow them.
pub(super) fn key_fields(page: &Page, cluster: &ClusterRecord) -> Markup {
    let mut suites = [("rsa-2048", "RSA-2048"), ("rsa-3072", "RSA-3072"), ("rsa-4096", "RSA-4096")];
    // A browser selects the first.
    suites.sort_by_key(|(suite, _)| suite.parse().ok() != Some(Suite::Rsa(default_size(cluster))));
    let suites = suites.into_iter().chain([(
        ED25519,
        page.t("Ed25519（電子処方箋管理サービスでは使えません）", "Ed25519 (the national service rejects it)"),
    )]);
    let rules = cluster.key_rules();
    let is_dealer = rules.dealers && may_deal(cluster, &page.officer.id);
    let suites = suites.filter(|(suite, _)| match *suite {
        ED25519 => rules.ed25519,
        "rsa-4096" => is_dealer,
        _ => true,
    });
    let by_hand =
        (page.officer.id.to_string(), page.t("この端末で生成して配布", "This machine: it generates and deals them"));
    let at_sites = (
        String::new(),
        page.t("全拠点が共同で生成（完全な鍵は存在しません）", "All sites together: the key is never whole"),
    );
    let makers = [at_sites, by_hand];
    html! {
        @if cluster.check_converted().is_err() { (banner(Tone::Warning, &page.say(&OrderError::from(Unconverted).text()))) }
        (select(page.t("鍵の種類", "Suite"), "suite", &page.query, suites.map(|(value, name)| (value.to_owned(), name))))
        @if is_dealer {
            (select(page.t("RSA 鍵の生成者", "Who generates the RSA keys"), "dealer", &page.query, makers))
        }
    }
}

/// Starts the dry run of an enrolment, which leads to its review.
pub(super) fn start_enrolment(app: &Arc<App>, tab: Tab, list: List, form: &PostedForm) -> Reply {
    let unchosen = |_| Failure::input(text!("鍵の種類を選択してください。", "Choose a suite."));
    let keys = match form.text("suite").parse().map_err(unchosen)? {
        Suite::Ed25519 => NewKeys::Ed25519,
        Suite::Rsa(size) if form.text("dealer").is_empty() => NewKeys::RsaAtSites(size),
        Suite::Rsa(size) => NewKeys::RsaByDealer(size, app.officer.id.clone()),
    };
    let own = Arc::clone(app);
    app.start(tab, Kind::of("enrol")?.title(), move |job| enrol(own, list, keys, job))
}

pub(super) fn licence_field(page: &Page) -> Markup {
    html! { label { input type="checkbox" name="change-licence"; " " (page.t("資格の変更を認める", "Allow a change of licence")) } }
}

/// Reads a form with certificates and a [`licence_field`].
pub(super) fn installation(form: &PostedForm) -> Result<BatchRequest, Failure> {
    let change_licence = !form.text("change-licence").is_empty();
    Ok(BatchRequest::Certificates { files: inputs(form)?, intermediates: Vec::new(), change_licence })
}

async fn upload(State(app): State<Arc<App>>, Path(key): Path<String>, form: PostedForm) -> Reply {
    let (kind, own) = (Kind::of(&key)?, Arc::clone(&app));
    let list = || {
        Ok::<_, Failure>(List { input: inputs(&form)?.swap_remove(0), as_written: !form.text("as-written").is_empty() })
    };
    let request = match kind.key {
        "enrol" => return start_enrolment(&app, Tab::Batches, list()?, &form),
        "requests" => {
            let uncertified = Search { states: vec![CredentialState::Generated], ..Search::default() };
            let holders = if form.files.is_empty() {
                Holders::Found(uncertified, KeyFilter::default())
            } else {
                Holders::List(list()?)
            };
            return app
                .start(Tab::Batches, kind.title(), move |job| export_requests(own, holders, CsrKey::Present, job));
        }
        "next-requests" => {
            let holders = if form.files.is_empty() { Holders::with_next_key(None) } else { Holders::List(list()?) };
            return app.start(Tab::Batches, kind.title(), move |job| export_requests(own, holders, CsrKey::Next, job));
        }
        "next-keys" => {
            let holders = match (keys::selection(&form)?, form.files.is_empty()) {
                (Some(holders), true) => holders,
                (None, false) => Holders::List(list()?),
                _ => {
                    let text =
                        text!("CSV か条件の、どちらか一方を指定してください。", "Choose either a list or conditions.");
                    return Err(Failure::input(text));
                }
            };
            BatchRequest::NextKeys { holders, size: keys::size(&form)? }
        }
        "cancel-next-keys" => BatchRequest::CancelNextKeys(Holders::List(list()?)),
        "certificates" => installation(&form)?,
        "issued" => {
            let none = text!("登録を待っている証明書はありません。", "The registrar has no certificate to install.");
            BatchRequest::issued(&registrar(&app)?.all_ca_requests().await?).ok_or_else(|| Failure::input(none))?
        }
        "bindings" => BatchRequest::Bindings { files: inputs(&form)? },
        "suspend" => BatchRequest::Suspend { holders: Holders::List(list()?), reason: reasons::written(&form)? },
        "revoke" => BatchRequest::Revoke { holders: Holders::List(list()?), reason: reasons::written(&form)? },
        "facilities" => BatchRequest::Facilities(list()?),
        "terminals" => BatchRequest::Terminals(list()?),
        "names" => BatchRequest::Names(list()?),
        _ => return Err(Failure::not_found()),
    };
    prepare(&app, Tab::Batches, kind.title(), request)
}

/// Starts the dry run of a batch, which leads to its review.
pub(super) fn prepare(app: &Arc<App>, tab: Tab, title: Text, request: BatchRequest) -> Reply {
    prepare_for(app, tab, title, request, None)
}

/// As [`prepare`]. With `only`, the batch is refused if it concerns another credential.
pub(super) fn prepare_for(
    app: &Arc<App>,
    tab: Tab,
    title: Text,
    request: BatchRequest,
    only: Option<CredentialId>,
) -> Reply {
    let own = Arc::clone(app);
    app.start(tab, title, move |job| async move {
        let inbox = own.inbox_for(request.is_stopping()).await?;
        let desk = inbox.desk().clone();
        let mut batch = desk.plan_batch(request, &job).await?;
        let is_another = |line: &&batch::Line| only.zip(line.credential).is_some_and(|(only, found)| only != found);
        if let Some(batch::Line { id, name, .. }) = batch.lines.iter().find(is_another) {
            return Err(Failure::input(text!(
                "このファイルは、別の加入者 {id}（{name}）のものです。ファイルを選び直してください。",
                "The file is for another holder, {id} ({name}). Choose this holder's file."
            )));
        }
        batch_lines::simplify(tab, &mut batch.lines);
        if let Some(result) = batch_lines::obstacle(&batch.lines) {
            return Ok(result.details(move |page| reading_view(page, batch.reading.as_ref())));
        }
        let mut classes = batch.plan.orders().iter().map(|order| order.0.body.command.class());
        if !classes.any(|class| desk.cluster.role_approves(own.officer.role, class)) {
            let text = text!(
                "あなたの役割では承認できません。何も実行していません。権限のある担当者に依頼してください。",
                "Your role cannot approve this, so nothing was done. Ask an officer whose role can.",
            );
            return Ok(batch_lines::report(batch.lines, Tone::Warning, text));
        }
        let offer =
            preview(&job, batch.lines.clone(), batch.reading.clone()).orders(&desk, batch.plan.orders()).await?;
        let offer = offer.run(move |key, job| async move {
            let approvers = Approvers { keys: vec![key], if_incomplete: IfIncomplete::Post };
            let report = batch.run(&desk, approvers, StopWait::UntilDone, &job).await?;
            let done = batch_lines::finished(report.lines);
            if report.receipts.is_empty() {
                return Ok(done);
            }
            let receipts = report.receipts.iter().zip(1..);
            let files = receipts.map(|(file, number)| Input {
                name: format!("receipts-{number}.json"),
                bytes: json_bytes(file).to_vec(),
            });
            Ok(done.download("receipts.zip", zip(files)?))
        });
        Ok(Done::forward(own.offers.add(offer).path()))
    })
}

async fn enrol(app: Arc<App>, list: List, keys: NewKeys, job: Job) -> Result<Done, Failure> {
    let (desk, mut plan) = (app.desk().await?, EnrolmentPlan::read(&list)?);
    plan.compare(&desk).await?;
    let requests = plan.requests(keys);
    let EnrolmentPlan { mut lines, reading, warnings, .. } = plan;
    batch_lines::simplify(job.tab, &mut lines);
    if let Some(result) = batch_lines::obstacle(&lines) {
        return Ok(result);
    }
    let offer = preview(&job, lines, (job.tab == Tab::Batches).then_some(reading))
        .details(move |page| remarks(Tone::Warning, page.language, &warnings));
    let offer = offer.requests(&desk, requests).await?;
    Ok(Done::forward(app.offers.add(offer).path()))
}

fn preview(job: &Job, all: Vec<batch::Line>, reading: Option<Reading>) -> ApprovalOffer {
    ApprovalOffer::new(job.tab, job.title.clone()).details(move |page| {
        html! {
            p { (page.t("まだ何も実行していません。承認すると、次のとおり処理します。", "Nothing has been done yet. This is what happens when it is approved.")) " " a href="#orders" { (page.t("署名する内容へ", "Go to the orders")) } }
            (reading_view(page, reading.as_ref()))
            (batch_lines::view(page, &all))
        }
    })
}

pub(super) fn reading_view(page: &Page, reading: Option<&Reading>) -> Markup {
    let Some(reading) = reading else { return html! {} };
    let tone = if reading.ignored.is_empty() { Tone::Info } else { Tone::Warning };
    html! { (remarks(tone, page.language, &reading.remarks())) div.quiet { (english(page.language, [&reading.format])) } }
}

async fn export_requests(app: Arc<App>, holders: Holders, key: CsrKey, job: Job) -> Result<Done, Failure> {
    let reading = holders.reading()?;
    let columns = move |page: &Page| reading_view(page, reading.as_ref());
    let planned = batch::plan_csrs(&app.sites, holders, key, &[]).await?;
    if let Some(result) = batch_lines::obstacle(&planned) {
        return Ok(result.details(columns));
    }
    let files = Mutex::new(Vec::new());
    let save = |file: Input| {
        files.lock().push(file);
        Ok(())
    };
    let report = batch::fetch_csrs(&app.sites, planned, key, &save, &job).await?;
    let is_empty = report.count(Status::Done) == 0;
    let mut done = batch_lines::finished(report.lines).details(columns);
    if !is_empty {
        done = done.download("requests.zip", zip(files.into_inner())?);
    }
    Ok(done)
}

fn zip(files: impl IntoIterator<Item = Input>) -> Result<Vec<u8>, Failure> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for Input { name, bytes } in files {
        archive.start_file(name, SimpleFileOptions::default()).map_err(Failure::other)?;
        archive.write_all(&bytes)?;
    }
    Ok(archive.finish().map_err(Failure::other)?.into_inner())
}

/// Returns the form's files, of which there is at least one.
pub(super) fn inputs(form: &PostedForm) -> Result<Vec<Input>, Failure> {
    let files = form.files.iter().map(|file| Input { name: file.name.clone(), bytes: file.bytes.clone() });
    if form.files.is_empty() { Err(no_file()) } else { Ok(files.collect()) }
}

/// Reads a free text that may be left empty.
pub(super) fn note(form: &PostedForm, field: &str) -> Result<Option<Note>, Failure> {
    Ok(Some(form.text(field)).filter(|text| !text.is_empty()).map(str::parse).transpose()?)
}

const ED25519: &str = "ed25519";
