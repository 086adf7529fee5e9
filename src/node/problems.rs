//! Records why requests are denied, and logs and counts all client problems.

mod overdue_token;

use crate::telemetry::health::{Readiness, ReadinessState};
use crate::telemetry::shared_counter::{MetricSource, SharedCounter};
use nacre_auth::{Authenticator, Credentials};
use nacre_proto::code::Code;
use nacre_proto::payload::PayloadView;
use nacre_proto::request::{Kind as RequestKind, Request};
use nacre_runtime::heap;
use nacre_shards::auth::{Action, Denial, Resource, ResourceKind};
use nacre_shards::config::table::Tables;
use nacre_shards::durable::answer::CommitError;
use nacre_shards::home::requests::config_batch_listen::required_permissions;
use nacre_shards::key::ConnKey;
use nacre_shards::message::body::Body;
use nacre_shards::problems::{
    Client, Kind, PER_ADDRESS_MAX, Problem, Problems, REQUESTED_MAX, Report,
};
use nacre_shards::shard::Shard;
pub(crate) use overdue_token::check_token_renewal;
use std::sync::Arc;

/// The headers and parameters in which SDKs send an access key.
pub const ACCESS_KEY_NAMES: [&str; 2] = ["spas-accesskey", "ak"];

#[derive(Debug, Clone, Copy)]
pub struct DeniedRequest<'a> {
    pub client: Client<&'a str>,
    pub credentials: Credentials<'a>,
    pub has_access_key: bool,
    /// The permission that the request needs, if it is known.
    pub permission: Option<(Action, Resource<'a>)>,
}

/// Records a denial as a client problem, unless the server is its cause.
#[cold]
pub fn record_denial(
    problems: &Problems,
    authenticator: &Authenticator,
    request: &DeniedRequest<'_>,
    denial: Denial,
) {
    record_denial_with_sdk(problems, authenticator, request, "", denial);
}

fn record_denial_with_sdk(
    problems: &Problems,
    authenticator: &Authenticator,
    request: &DeniedRequest<'_>,
    sdk: &str,
    denial: Denial,
) {
    let DeniedRequest { client, credentials, has_access_key, permission } = *request;
    let Some((kind, user)) = authenticator.classify_denial(&credentials, has_access_key, denial)
    else {
        return;
    };

    let (resource, detail) = match (kind, permission) {
        (Kind::PermissionDenied | Kind::PolicyDenied, Some((action, resource))) => {
            (Some(resource), if action == Action::Read { "r" } else { "w" })
        }
        _ => (permission.map(|(_, resource)| resource), ""),
    };
    let report = Report { kind, client: Client { user: &user, ..client }, resource, detail };
    problems.record_with_sdk(&report, sdk, authenticator.now().unix_ms);
}

/// Records the denial of an SDK's gRPC request, or of some configs of its batch listen.
#[cold]
pub(crate) fn record_sdk_denial(
    shard: &Shard,
    authenticator: &Authenticator,
    (conn, payload): (ConnKey, &[u8]),
    denial: Denial,
) {
    let (Some(client), Ok(view)) = (shard.client(conn), PayloadView::decode(payload)) else {
        return;
    };
    let mut credentials = Credentials::default();
    view.headers().for_each(|(name, value)| credentials.add(name, value));
    let has_access_key = view.headers().any(|(name, value)| {
        !value.is_empty() && ACCESS_KEY_NAMES.iter().any(|it| it.eq_ignore_ascii_case(name))
    });

    let request = parse_again(&view);
    let mut needed: Vec<_> = request.iter().flat_map(required_permissions).map(Some).collect();

    let user = authenticator.denied_user_name(&credentials, denial);
    if denial == Denial::Forbidden && needed.len() > 1 {
        let identities = authenticator.identities().load();
        let granted = identities.permissions_of(&user.as_str().into());
        needed.retain(|it| it.is_some_and(|(action, it)| granted.authorize(action, &it).is_err()));
        needed.truncate(PER_ADDRESS_MAX);
    } else {
        // Each name counts as an occurrence, and a problem lists only a few.
        let names_max = if denial == Denial::PolicyDenied { 1 } else { REQUESTED_MAX };
        needed.resize(needed.len().clamp(1, names_max), None);
    }

    for permission in needed {
        let request = DeniedRequest { client, credentials, has_access_key, permission };
        record_denial_with_sdk(shard.problems(), authenticator, &request, shard.sdk(conn), denial);
    }
}

/// A large body is not parsed again, because that would need a memory reservation.
fn parse_again<'a>(view: &PayloadView<'a>) -> Option<Request<'a>> {
    let body = Some(view.body).filter(|body| body.len() <= heap::UNCHECKED_BYTES)?;
    Request::parse(RequestKind::from_type_name(view.kind), body).ok().flatten()
}

/// The kind of problem that one of Nacos' error codes shows; `None` for an ordinary result.
pub fn rejection_kind(code: i32) -> Option<Kind> {
    const INVALID: [Code; 11] = [
        Code::ClientInvalidParam,
        Code::InvalidParam,
        Code::ParameterMissing,
        Code::ParameterValidateError,
        Code::TenantParamError,
        Code::WeightError,
        Code::InvalidDataId,
        Code::ServiceNameError,
        Code::InstanceMetadataError,
        Code::ServiceMetadataError,
        Code::IllegalNamespace,
    ];
    const LIMITS: [Code; 6] = [
        Code::OverThreshold,
        Code::ContentTooLarge,
        Code::ClusterQuotaReached,
        Code::GroupQuotaReached,
        Code::TenantQuotaReached,
        Code::FuzzyWatchPatternOverLimit,
    ];

    let is_in = |codes: &[Code]| codes.iter().any(|it| it.number() == code);
    is_in(&INVALID).then_some(Kind::InvalidRequest).or(is_in(&LIMITS).then_some(Kind::Limit))
}

/// Outages have the same status as limits in Nacos' protocols, so only the text tells them apart.
fn is_outage(text: &str) -> bool {
    use CommitError::{
        Database, DatabaseReadOnly, FilesLost, Latched, NoLeader, ReadOnly, Unknown,
    };
    let errors = [Database, DatabaseReadOnly, FilesLost, Latched, NoLeader, ReadOnly, Unknown];
    let mut parts = errors.map(CommitError::message).into_iter().chain([
        "cluster version",
        "quorum",
        "another node",
        "another server",
        "not responding",
    ]);
    parts.any(|part| text.contains(part))
}

/// Records a request or connection that any API has rejected, except for a denial.
#[cold]
pub fn record_rejection(
    problems: &Problems,
    readiness: &Readiness,
    mut report: Report<'_>,
    now_ms: u64,
) {
    // Clients move to another node during a restart.
    if matches!(readiness.state(), ReadinessState::Starting | ReadinessState::Stopping) {
        return;
    }

    let text = report.detail.trim_start_matches("caused: ").trim_end_matches(';');
    let text = text.trim_start_matches("instance format invalid: ");
    let names_parameter =
        ["Param '", "Required ", "the parameter '"].iter().any(|it| text.starts_with(it));
    let is_naming =
        matches!(report.resource, Some(Resource::Item { kind: ResourceKind::Naming, .. }));
    (report.kind, report.detail) = match report.kind {
        Kind::Limit if is_outage(text) => (Kind::Unavailable, text),
        // Metadata may hold passwords, so the text ends before any that it quotes.
        Kind::InvalidRequest if is_naming && !names_parameter => {
            (Kind::InvalidRequest, text.split([':', '{', '[', '"', '=']).next().unwrap_or_default())
        }
        // Other texts may quote a config's content, which must not reach the log.
        Kind::InvalidRequest if !names_parameter => (Kind::InvalidRequest, ""),
        kind => (kind, text),
    };
    problems.record(&report, now_ms);
}

/// Records an SDK's error response. `payload` is its request, if that is still available.
#[cold]
pub(crate) fn record_sdk_rejection(
    shard: &Shard,
    readiness: &Readiness,
    (conn, payload): (ConnKey, Option<&[u8]>),
    response: &Body,
    now_ms: u64,
) {
    let (Some(kind), Some(client)) = (rejection_kind(response.error_code), shard.client(conn))
    else {
        return;
    };
    let json: serde_json::Value =
        serde_json::from_slice(&response.json.chunks().concat()).unwrap_or_default();
    let detail = json["message"].as_str().unwrap_or_default();

    let payload = payload.filter(|_| kind == Kind::InvalidRequest);
    let request = payload.and_then(|it| parse_again(&PayloadView::decode(it).ok()?));
    let names = request.iter().flat_map(required_permissions).map(|(_, resource)| resource);
    // Of a batch, name the config that is most likely the invalid one.
    let resource = names.min_by_key(|resource| match resource {
        Resource::Item { namespace, group, name, .. } => [namespace, group, name]
            .iter()
            .all(|part| part.bytes().all(|it| it.is_ascii_alphanumeric() || b"_-.:".contains(&it))),
        Resource::Named(_) => true,
    });
    record_rejection(
        shard.problems(),
        readiness,
        Report { kind, client, resource, detail },
        now_ms,
    );
}

/// Exports `nacre_client_problems_total`.
#[derive(Debug)]
pub struct ProblemMetrics {
    tables: Arc<Tables>,
    counters: Vec<SharedCounter>,
}

impl ProblemMetrics {
    /// Also starts to log the problems.
    pub fn start(tables: &Arc<Tables>) -> Arc<Self> {
        tables.local().problems().set_logger(log);

        let counter = |kind: &Kind| {
            let help = "Occurrences of client problems, by kind";
            SharedCounter::new("nacre_client_problems", help, [("kind", kind.name())])
        };
        Arc::new(Self { tables: tables.clone(), counters: Kind::ALL.iter().map(counter).collect() })
    }
}

impl MetricSource for ProblemMetrics {
    fn counters(&self) -> Vec<&SharedCounter> {
        for (counter, kind) in self.counters.iter().zip(Kind::ALL) {
            counter.raise_to(self.tables.local().problems().count(*kind));
        }
        self.counters.iter().collect()
    }
}

/// The server-side remedy for clients that have no credentials.
pub const NO_CREDENTIALS_REMEDY: &str = "to serve clients without credentials, start nacre with \
    either NACRE_AUTH_OBSERVE=true (observe mode) or NACOS_AUTH_ENABLE=false";

fn log(problem: &Problem) {
    fn present(text: &str) -> Option<&str> {
        (!text.is_empty()).then_some(text)
    }

    // The port has logged it.
    if problem.kind == Kind::TlsHandshake {
        return;
    }
    let client = &problem.client;
    let target = problem.requested.last().map(|(target, _)| target).or(problem.target.as_ref());
    tracing::warn!(
        target: "nacre::problems",
        kind = problem.kind.name(),
        client = %client.address,
        app = present(&client.app),
        user = present(&client.user),
        namespace = target.and_then(|it| present(&it.namespace)),
        group = target.and_then(|it| present(&it.group)),
        name = target.and_then(|it| present(&it.name)),
        sdk = present(&problem.sdk),
        detail = present(&problem.detail),
        remedy = (problem.kind == Kind::NoCredentials).then_some(NO_CREDENTIALS_REMEDY),
        "{}; see nacre problems",
        problem.kind.summary()
    );
}
