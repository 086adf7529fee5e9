//! Describes a row of the timeline in one line.

use crate::output::pluralize;
use nacre_messages::expiry::format_duration;
use nacre_messages::timeline::{TimelineAction, TimelineEvent, TimelineName};
use nacre_shards::key::DEFAULT_GROUP;

/// The names and addresses in a line; `--json` has more.
const LISTED_MAX: usize = 3;

/// Returns the text after the time. The caller escapes it.
pub fn describe(row: &TimelineEvent, with_namespace: bool) -> String {
    let namespace = namespace_prefix(row, with_namespace);
    format!("{:<17}  {namespace}{}", label(row), details(row)).trim_end().to_owned()
}

/// Like [`describe`], but without a column for the label, so that it fits between sentences.
pub fn describe_inline(row: &TimelineEvent, with_namespace: bool) -> String {
    let namespace = namespace_prefix(row, with_namespace);
    format!("{namespace}{}{}", label(row), prefixed(": ", &details(row)))
}

pub(super) fn namespace_prefix(row: &TimelineEvent, with_namespace: bool) -> String {
    let has_namespace = with_namespace && !row.namespace_id.is_empty();
    if has_namespace { format!("[{}] ", row.namespace_id) } else { String::new() }
}

fn label(row: &TimelineEvent) -> String {
    match row.kind.replace('-', " ") {
        _ if row.by_application && row.kind == "operator-action" => "client action".to_owned(),
        label if row.address_count > 1 => label.replace("instance", "instances"),
        label => label,
    }
}

fn details(row: &TimelineEvent) -> String {
    let subject = names(row) + &row.object;
    let addresses = list(row.addresses.iter().cloned(), row.address_count);
    let cause = prefixed(", ", &row.cause.replace('-', " "));
    let user = prefixed(" by ", &row.user);
    let requester = row.action.as_ref().filter(|it| !row.by_application && it.user != row.user);
    let requester = requester.map_or("", |it| it.user.as_str());
    let length_ms = row.duration_ms.unwrap_or(row.end_time.saturating_sub(row.time));
    let length = format_duration(length_ms.saturating_add(500) / 1_000);
    let count = |noun| row.count.map(|it| pluralize(it as usize, noun)).unwrap_or_default();
    let TimelineEvent { operation, detail, node, added, removed, .. } = row;

    match row.kind.as_str() {
        "deployment" => format!("{subject}: {added} added, {removed} removed, in {length}"),
        "service-down" if row.subscribers.is_empty() => {
            format!("{subject}; {}", count("subscriber"))
        }
        "service-down" => format!("{subject}; subscribers: {}", row.subscribers.join(", ")),
        "service-recovered" => format!("{subject}, after {length}"),
        "service-retired" if row.cause == "operator" => {
            format!("{subject}: dismissed{user}, down for {length}")
        }
        "service-retired" => format!("{subject}: no longer needed, down for {length}"),
        "config-published" | "config-removed" => {
            let gray = prefixed(", gray release ", detail);
            let change = row.action.as_ref().map(describe_change).unwrap_or_default();
            let publisher = prefixed(", published by ", requester);
            let listeners = prefixed("; ", &count("listener"));
            format!("{subject}{gray}{user}{change}{publisher}{listeners}")
        }
        "rollout-step" => {
            let [change, stage] = [row.change_id, row.stage].map(Option::unwrap_or_default);
            let reason =
                if matches!(&*row.cause, "user" | "gates-passed") { user } else { user + &cause };
            format!(
                "{subject}: change {change}, stage {stage}: {}{reason}",
                operation.replace('-', " ")
            )
        }
        "operator-action" => format!("{operation} {subject}{user}{}", prefixed("; ", detail)),
        "node-started" => {
            let crash = if row.cause.is_empty() { "" } else { ", after a crash" };
            format!("{node} version {detail}{crash}").trim_start().to_owned()
        }
        "node-overloaded" => format!("{node}: {detail}").trim_start_matches(": ").to_owned(),
        "node-on-time" => format!("{node} after {length}").trim_start().to_owned(),
        "gap" => {
            let place = prefixed(" of ", &subject)
                + &prefixed(" at ", &addresses)
                + &prefixed(" on ", node);
            format!("events{place} are missing for {length}{cause}{}", prefixed(": ", detail))
        }
        kind if kind.starts_with("instance-") => {
            let share = match row.total {
                Some(total) => format!("{} of {total}", row.address_count),
                None => format!("{} in {length}", row.address_count),
            };
            let cause = match requester {
                "" => cause,
                name if row.cause == "operator" => format!(", by {name}"),
                name => format!("{cause} by {name}"),
            };
            format!("{subject}: {share}{}{cause}; {addresses}", prefixed(" to ", detail))
        }
        _ => format!("{subject}{node}"),
    }
}

/// The services and configs of a row.
pub(super) fn names(row: &TimelineEvent) -> String {
    let names = row.services.iter().chain(&row.configs).map(qualified_name);
    list(names, row.service_count + row.config_count)
}

fn qualified_name(TimelineName { group_name, name }: &TimelineName) -> String {
    if group_name == DEFAULT_GROUP { name.clone() } else { format!("{name} (group {group_name})") }
}

pub(super) fn list(items: impl Iterator<Item = String>, count: usize) -> String {
    let listed = Vec::from_iter(items.take(LISTED_MAX)).join(", ");
    match count.saturating_sub(LISTED_MAX) {
        0 => listed,
        more => format!("{listed} and {more} more"),
    }
}

/// Returns the words that name the change of a config's row.
fn describe_change(action: &TimelineAction) -> String {
    let id = &action.name;
    match action.operation.as_str() {
        "change.revert" => format!(", rolling back change {id}"),
        "change.bypass" => format!(", in change {id} without approval"),
        _ => format!(", in change {id}"),
    }
}

fn prefixed(prefix: &str, text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("{prefix}{text}") }
}
