//! Configs: `/v1/cs`, `/v2/cs`, `/v3/client/cs`, `/v3/admin/cs`, `/v3/console/cs` (`http-api.md` 2,
//! 5 to 8). Five APIs for one resource.
//!
//! Reads are answered from the shared tables on the core of the connection; changes and long polls
//! go to the shard.

pub mod archive;
mod batch;
mod capacity;
mod compare;
mod find;
mod gray;
mod history;
mod listeners;
mod metrics;
mod permits;
mod poll;
mod read;
mod reader;
mod review;
mod search;
mod shown;
mod transfer;
mod write;

use super::input::{self, Input};
use super::response;
use super::route::{Label, Version};
use super::{Api, Outcome, Refused};
use archive::Form;
pub(super) use listeners::{Listening, own as own_listeners};
use nacre_node::jobs::JobError;
use nacre_node::telemetry::health::State;
use nacre_proto::code::Code;
use nacre_proto::config::{ConfigPublishRequest, ConfigRemoveRequest};
use nacre_shards::durable::answer as durable;
use nacre_shards::message::answer::{Answer, Reason};
use nacre_shards::message::config::By;
use nacre_shards::message::waiter::Purpose;
use nacre_shards::validate;
use nacre_transport::http1::StatusCode;
use nacre_transport::http1::reply::{self, Reply};
pub(super) use permits::Permits;

/// The operation of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Op {
    /// v1 GET: the content, or another operation selected by a parameter.
    Get,
    /// v1 POST: publish, or another operation selected by a parameter.
    Post,
    /// v1 DELETE: remove, or another operation selected by a parameter.
    Delete,
    /// The content in an envelope.
    Content,
    /// v3 clients: the same data as the gRPC response.
    ClientQuery,
    /// All data of a formal config.
    Detail,
    Catalog,
    Publish,
    /// Changes description and tags only.
    Metadata,
    Remove,
    RemoveIds,
    /// Several conditional publishes and deletions, all or none.
    Batch,
    /// What each source last applied.
    Baselines,
    Beta,
    StopBeta,
    /// A named gray release.
    Gray,
    PublishGray,
    RemoveGray,
    /// One page; patterns match partially unless `search=accurate`.
    List,
    Export,
    Import,
    Clone,
    Poll,
    ConfigListeners,
    ClientListeners,
    /// Which listeners have the newest content.
    Delivery,
    /// Metrics reported by the clients at an address.
    ClientMetrics,
    /// v1: one page, or one row.
    History,
    HistoryList,
    HistoryRow,
    /// The state before and after one change.
    HistoryDetail,
    HistoryPrevious,
    /// The latest changes of all configs of a namespace.
    Recent,
    /// What publishing a text would do.
    Review,
    /// Names and contents in all readable namespaces.
    Find,
    /// What differs between two namespaces.
    Compare,
    /// All configs of a namespace.
    NamespaceConfigs,
    Capacity,
    SetCapacity,
    /// Whether the store accepts writes.
    Health,
    /// Nacos reloads its cache from the database; here there is no separate cache, so nothing is
    /// done.
    LocalCache,
}

impl Op {
    /// Whether the request body contains config contents.
    pub fn has_content(self) -> bool {
        matches!(
            self,
            Op::Post | Op::Publish | Op::PublishGray | Op::Import | Op::Review | Op::Batch
        )
    }
}

/// Why a handler has no regular response.
enum Fail {
    Refused(Refused),
    /// A complete response, in the format of Nacos' web framework.
    Written(Box<Reply>),
}

impl From<Refused> for Fail {
    fn from(refused: Refused) -> Self {
        Fail::Refused(refused)
    }
}

impl From<JobError> for Fail {
    fn from(error: JobError) -> Self {
        Fail::Refused(error.into())
    }
}

type Answered = Result<Reply, Fail>;

/// Handles one request.
pub(super) async fn answer(api: &Api, op: Op, input: &Input<'_>) -> Outcome {
    match answered(api, op, input).await {
        Ok(reply) => Ok(reply),
        Err(Fail::Written(reply)) => Ok(*reply),
        Err(Fail::Refused(refused)) => Err(worded(refused, input.version)),
    }
}

/// Whether the result depends on this node's copy of configs, their history or their quotas.
/// Listeners are exempt: they are notified when the copy changes.
fn reads_configs(op: Op) -> bool {
    match op {
        Op::Get
        | Op::Content
        | Op::ClientQuery
        | Op::Detail
        | Op::Catalog
        | Op::Beta
        | Op::Gray
        | Op::RemoveGray
        | Op::List
        | Op::Export
        | Op::Clone
        | Op::Import
        | Op::Metadata
        | Op::RemoveIds
        | Op::Batch
        | Op::Baselines
        | Op::History
        | Op::HistoryList
        | Op::HistoryRow
        | Op::HistoryDetail
        | Op::HistoryPrevious
        | Op::Recent
        | Op::Review
        | Op::Find
        | Op::Compare
        | Op::NamespaceConfigs
        | Op::Capacity => true,
        Op::Post
        | Op::Delete
        | Op::Publish
        | Op::Remove
        | Op::StopBeta
        | Op::PublishGray
        | Op::SetCapacity
        | Op::Poll
        | Op::ConfigListeners
        | Op::ClientListeners
        | Op::Delivery
        | Op::ClientMetrics
        | Op::Health
        | Op::LocalCache => false,
    }
}

/// Handles frequent operations directly; the others are boxed, to keep the future small.
async fn answered(api: &Api, op: Op, input: &Input<'_>) -> Answered {
    let is_client_read = || match op {
        Op::Get => !is_variant(input),
        other => matches!(other, Op::ClientQuery | Op::Content | Op::Poll),
    };
    let readiness = &api.facts.readiness;
    if readiness.get() == State::Impaired && readiness.has_stale_store() && is_client_read() {
        // HTTP clients do not check readiness, but they try the next server after a 503.
        return Err(Refused::busy("this node is not ready; use another node").into());
    }
    if let Some(barrier) = &api.read_barrier
        && barrier.is_active()
        && reads_configs(op)
    {
        Box::pin(barrier.wait()).await.map_err(Refused::from)?;
    }
    match op {
        Op::Get if !is_variant(input) => read::content(api, input),
        Op::ClientQuery => read::client_query(api, input),
        Op::Poll => poll::poll(api, input).await,
        rarer => input.tenant().scope(Box::pin(answered_rarer(api, rarer, input)).as_mut()).await,
    }
}

async fn answered_rarer(api: &Api, op: Op, input: &Input<'_>) -> Answered {
    match op {
        Op::Get => get(api, input).await,
        Op::Post => post(api, input).await,
        Op::Delete => delete(api, input).await,
        Op::Content => read::content(api, input),
        Op::ClientQuery => read::client_query(api, input),
        Op::Detail => gray::detail(api, input),
        Op::Catalog => gray::catalog(api, input),
        Op::Publish => write::publish(api, input).await,
        Op::Metadata => write::metadata(api, input).await,
        Op::Remove => write::remove(api, input).await,
        Op::RemoveIds => search::remove_ids(api, input).await,
        Op::Batch => batch::apply(api, input).await,
        Op::Baselines => batch::baselines(api, input).await,
        Op::Beta => gray::beta(api, input),
        Op::StopBeta => gray::stop_beta(api, input).await,
        Op::Gray => gray::query(api, input),
        Op::PublishGray => gray::publish(api, input).await,
        Op::RemoveGray => gray::remove(api, input).await,
        Op::List => search::list(api, input, input.get("search") == Some("accurate")).await,
        Op::Export => transfer::export(api, input, Form::New).await,
        Op::Import => transfer::import(api, input).await,
        Op::Clone => transfer::clone(api, input).await,
        Op::Poll => poll::poll(api, input).await,
        Op::ConfigListeners => listeners::of_config(api, input).await,
        Op::ClientListeners => listeners::of_client(api, input).await,
        Op::Delivery => listeners::delivery(api, input).await,
        Op::ClientMetrics => metrics::of_clients(api, input).await,
        Op::History => history::v1(api, input).await,
        Op::HistoryList => history::list(api, input).await,
        Op::HistoryRow => history::row(api, input).await,
        Op::HistoryDetail => history::detail(api, input).await,
        Op::HistoryPrevious => history::previous(api, input).await,
        Op::Recent => history::recent(api, input).await,
        Op::Review => review::review(api, input).await,
        Op::Find => find::find(api, input).await,
        Op::Compare => compare::compare(api, input).await,
        Op::NamespaceConfigs => search::of_namespace(api, input).await,
        Op::Capacity => capacity::show(api, input).await,
        Op::SetCapacity => capacity::set(api, input).await,
        Op::Health => Ok(reply::text(StatusCode::OK, "UP")),
        Op::LocalCache => Ok(match input.version {
            Version::V1 => reply::text(StatusCode::OK, "200"),
            _ => response::result(b"\"Local cache updated from store successfully!\""),
        }),
    }
}

/// Whether a v1 GET is for something other than the content.
fn is_variant(input: &Input<'_>) -> bool {
    let names = ["search", "show", "beta", "export", "exportV2"];
    input.form.iter().any(|(name, _)| names.contains(&name))
}

/// v1 has several operations on this path, selected by a parameter. They have their own
/// compatibility label.
async fn get(api: &Api, input: &Input<'_>) -> Answered {
    let is = |name: &str, value: &str| input.get(name) == Some(value);
    if is("search", "accurate") || is("search", "blur") {
        labelled(api, input)?;
        return search::list(api, input, is("search", "accurate")).await;
    }
    if is("show", "all") {
        labelled(api, input)?;
        return gray::detail(api, input);
    }
    if is("beta", "true") {
        labelled(api, input)?;
        return gray::beta(api, input);
    }
    if is("export", "true") || is("exportV2", "true") {
        labelled(api, input)?;
        let form = if is("export", "true") { Form::Old } else { Form::New };
        return transfer::export(api, input, form).await;
    }
    read::content(api, input)
}

/// As `get`, for POST.
async fn post(api: &Api, input: &Input<'_>) -> Answered {
    let is = |name: &str| input.get(name) == Some("true");
    if is("import") {
        labelled(api, input)?;
        return transfer::import(api, input).await;
    }
    if is("clone") {
        labelled(api, input)?;
        return transfer::clone(api, input).await;
    }
    write::publish(api, input).await
}

/// As `get`, for DELETE.
async fn delete(api: &Api, input: &Input<'_>) -> Answered {
    if input.get("delType") == Some("ids") {
        labelled(api, input)?;
        return search::remove_ids(api, input).await;
    }
    if input.get("beta") == Some("true") {
        labelled(api, input)?;
        return gray::stop_beta(api, input).await;
    }
    write::remove(api, input).await
}

/// v1 responds with the exception chain, which begins with `caused:`.
fn worded(mut refused: Refused, version: Version) -> Refused {
    if version == Version::V1 && !refused.plain && refused.reason != Reason::Busy {
        refused.text = format!("caused: {};", refused.text).into();
    }
    refused
}

/// Refuses the additional v1 operations if their compatibility switch is off.
fn labelled(api: &Api, input: &Input<'_>) -> Result<(), Fail> {
    match api.gone(Label::Console, input.path) {
        None => Ok(()),
        Some(gone) => Err(Fail::Written(Box::new(gone))),
    }
}

/// The three parts of a config's name, as sent.
#[derive(Debug, Clone, Copy)]
struct Parts<'a> {
    data_id: &'a str,
    group: &'a str,
    tenant: Option<&'a str>,
}

impl<'a> Parts<'a> {
    /// dataId and group are required.
    fn of(input: &'a Input<'_>) -> Result<Self, Fail> {
        let group = if input.version == Version::V3 { "groupName" } else { "group" };
        Ok(Self {
            data_id: required(input, "dataId", input.get("dataId"))?,
            group: required(input, group, input.either("groupName", "group"))?,
            tenant: input.either("namespaceId", "tenant"),
        })
    }

    fn given(self) -> [Option<&'a str>; 3] {
        [Some(self.data_id), Some(self.group), self.tenant]
    }

    fn publish(self, content: String) -> ConfigPublishRequest<'static> {
        ConfigPublishRequest {
            data_id: Some(self.data_id.to_owned().into()),
            group: Some(self.group.to_owned().into()),
            tenant: self.tenant.map(|tenant| tenant.to_owned().into()),
            content: Some(content.into()),
            ..ConfigPublishRequest::default()
        }
    }

    fn remove(self) -> ConfigRemoveRequest<'static> {
        ConfigRemoveRequest {
            data_id: Some(self.data_id.to_owned().into()),
            group: Some(self.group.to_owned().into()),
            tenant: self.tenant.map(|tenant| tenant.to_owned().into()),
            tag: None,
        }
    }
}

/// A required parameter. In v1, blank values are accepted here and validated by the handler.
fn required<'a>(input: &'a Input<'_>, name: &str, value: Option<&'a str>) -> Result<&'a str, Fail> {
    if let Some(value) = value {
        return Ok(value);
    }
    if input.version != Version::V1 {
        return Err(input::missing(name, input.version).into());
    }
    match input.form.get(name) {
        Some(blank) => Ok(blank),
        None => Err(not_present(input, name)),
    }
}

/// The error of Nacos' web framework for a missing parameter.
fn not_present(input: &Input<'_>, name: &str) -> Fail {
    let text = format!(
        "Required request parameter '{name}' for method parameter type String is not present"
    );
    Fail::Written(Box::new(response::error(StatusCode::BAD_REQUEST, &text, input.path)))
}

/// The source of one of several writes.
fn by_many(input: &Input<'_>) -> By {
    By { purpose: Purpose::OpenMany, ..by(input) }
}

fn by(input: &Input<'_>) -> By {
    let user = input.who.as_ref().map(|who| &*who.user.name);
    By {
        client_ip: input.source.to_string().into(),
        user: user.unwrap_or_default().into(),
        purpose: Purpose::Open,
    }
}

/// `true` in the envelope of the version.
fn done(version: Version) -> Reply {
    response::json_of(version, bytes::Bytes::from_static(b"true"))
}

/// The result of a replicated command.
fn decided(answer: Answer) -> Result<(), Refused> {
    match answer {
        Answer::Proposed(Ok(durable::Answer::Done { .. })) => Ok(()),
        Answer::Proposed(Ok(durable::Answer::Refused(refused))) => {
            Err(validate::read::refused(refused))
        }
        Answer::Proposed(Err(unready)) => Err(Refused::busy(unready.sentence())),
        other => Err(super::unexpected(&other)),
    }
}

fn absent() -> Refused {
    Refused::new(Reason::NotFound, Code::ResourceNotFound, read::ABSENT)
}

/// Adds the headers that Nacos sends with contents.
fn uncached(reply: Reply) -> Reply {
    let reply = reply::and(reply, nacre_transport::http1::header::PRAGMA, "no-cache");
    reply::and(reply, nacre_transport::http1::header::EXPIRES, "Thu, 01 Jan 1970 00:00:00 GMT")
}
