//! What keeps a node's webhooks from delivering. No finding affects the verdict.

use futures_lite::future;
use nacre_messages::health::{Check, HealthFinding};
use nacre_messages::reason;
use nacre_messages::reasons::Reason;
use nacre_node::hooks::webhook::{self, Format, Settings, Webhooks};
use nacre_node::reactor::shard_client::ShardClient;
use nacre_runtime::executor::sleep;
use nacre_shards::auth::resource::matches_wildcards;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::query::{StateQuery, StateReply};
use nacre_shards::message::call::Call;
use nacre_shards::message::result::CallResult;
use std::time::Duration;

/// Well below the timeout of a peer's query, which would make the verdict unknown.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);

struct Namespace {
    id: Box<str>,
    name: String,
}

pub(super) async fn check(
    webhooks: &Webhooks,
    tables: &Tables,
    shard_client: &ShardClient,
) -> Vec<HealthFinding> {
    let finding = |check, reason| HealthFinding::from_reason(check, reason);
    let mut findings = Vec::new();
    for queue in &webhooks.0 {
        if let Some(error) = queue.delivery_problem() {
            let number = queue.settings.number.unwrap_or_default();
            let receiver = queue.settings.address.authority();
            let reason = reason!(WebhookFailing, "{error}", number, receiver, error);
            findings.push(finding(Check::WebhookDelivery, reason));
        }
        if let Some(note) = format_note(&queue.settings) {
            findings.push(HealthFinding::new(Check::WebhookFormat, note));
        }
    }

    let has_filter = webhooks.0.iter().any(|it| !it.settings.events.namespaces().is_empty());
    if !has_filter || !tables.is_ready() {
        return findings;
    }

    let Some(created) = list_namespaces(shard_client).await else {
        let reason =
            reason!(FilterUnchecked, "not checked, because the namespaces could not be read");
        findings.push(finding(Check::WebhookFilter, reason));
        return findings;
    };
    for queue in &webhooks.0 {
        for pattern in queue.settings.events.namespaces() {
            let problem = filter_problem(&queue.settings, pattern, &created, tables);
            findings.extend(problem.map(|it| finding(Check::WebhookFilter, it)));
        }
    }
    findings
}

/// Compares the format with the URL. Only a note, because the path of a URL may be a coincidence.
fn format_note(settings: &Settings) -> Option<String> {
    let expected = Format::Chat(settings.address.robot()?);
    let name = webhook::name(settings.number);
    let format = settings.format.name();
    if settings.is_format_inferred {
        return Some(format!(
            "{name} has no format set, so its URL selects {format}, and its default events \
             include every config write"
        ));
    }

    let is_custom = settings.template.is_some() && !matches!(settings.format, Format::Chat(_));
    let differs = settings.format != expected && !is_custom;
    differs.then(|| format!("{name} has the format {format}, but a URL of {}", expected.name()))
}

fn filter_problem(
    settings: &Settings,
    pattern: &str,
    created: &[Namespace],
    tables: &Tables,
) -> Option<Reason> {
    let matches = |text: &str| matches_wildcards(pattern, text);
    if created.iter().any(|it| matches(&it.id)) {
        return None;
    }

    let number = settings.number.unwrap_or_default();
    let subject = format!("in the filter of {}, '{pattern}'", webhook::name(settings.number));
    if let Some(Namespace { id, .. }) = created.iter().find(|it| matches(&it.name)) {
        return Some(reason!(
            FilterMatchesName,
            "{subject} matches the name of a namespace; use its ID {id}",
            number,
            pattern,
            id
        ));
    }

    // Clients can use a namespace that was never created.
    let is_used = tables.budget().usage().namespaces().iter().any(|id| matches(id));
    (!is_used)
        .then(|| reason!(FilterMatchesNothing, "{subject} matches no namespace", number, pattern))
}

async fn list_namespaces(shard_client: &ShardClient) -> Option<Vec<Namespace>> {
    let query = Call::ReadState(Box::new(StateQuery::Namespaces));
    let response = async { Some(shard_client.call(query).await) };
    let timeout = async {
        sleep(LOOKUP_TIMEOUT).await;
        None
    };

    let CallResult::StateReply(reply) = future::or(response, timeout).await? else { return None };
    let StateReply::Namespaces(all) = *reply else { return None };
    Some(all.into_iter().map(|(id, it, _)| Namespace { id, name: it.name.to_string() }).collect())
}
