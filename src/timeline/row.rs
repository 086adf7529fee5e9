//! Converts a group of records to the message of a row.

use crate::action::ChangeRequest;
use crate::filter::DEPLOYMENT;
use crate::grouping::{Group, Step};
use crate::record::{Category, Kind, Record, Scope};
use nacre_messages::timeline::{DeploymentStep, TimelineAction, TimelineEvent, TimelineName};
use nacre_types::ResourceName;
use std::collections::BTreeSet;

const NAMES_MAX: usize = 100;
const STEPS_MAX: usize = 200;
const SUBSCRIBERS_MAX: usize = 20;

pub fn to_name(ResourceName { group, name, .. }: &ResourceName) -> TimelineName {
    TimelineName { group_name: group.clone(), name: name.clone() }
}

/// Returns the first names in alphabetical order, each once.
pub fn first_subscribers<'a>(names: impl Iterator<Item = &'a String>) -> Vec<String> {
    BTreeSet::from_iter(names).into_iter().take(SUBSCRIBERS_MAX).cloned().collect()
}

pub fn to_row(group: &Group<'_>) -> TimelineEvent {
    let first = group.first();
    let details = first.details.clone();
    let names = |scope| {
        let all =
            BTreeSet::from_iter(group.records().filter(|it| it.scope == scope).map(|it| &it.name));
        (all.len(), all.into_iter().take(NAMES_MAX).map(to_name).collect())
    };
    let (service_count, services) = names(Scope::Service);
    let (config_count, configs) = names(Scope::Config);

    let instances = group.records().filter(|it| it.scope == Scope::Service);
    let addresses =
        BTreeSet::from_iter(instances.map(|it| &it.address).filter(|it| !it.is_empty()));
    let total = group.records().filter_map(|it| it.details.total).max();
    let has_one_source = group.records().all(|it| it.source == first.source);
    let request = group.request.or((first.kind == Kind::OperatorAction).then_some(first));

    let mut row = TimelineEvent {
        id: format!("{:x}-{:x}", first.time, first.id),
        time: first.time,
        end_time: group.records().map(|it| it.time).fold(first.time, u64::max),
        kind: first.kind.name().to_owned(),
        cause: details.cause,
        operation: details.operation,
        namespace_id: first.name.namespace.clone(),
        services,
        service_count,
        configs,
        config_count,
        total: total.map(|total| total.max(addresses.len() as u64)),
        address_count: addresses.len(),
        addresses: addresses.into_iter().take(NAMES_MAX).cloned().collect(),
        count: group.records().filter_map(|it| it.details.count).max(),
        subscribers: first_subscribers(group.records().flat_map(|it| &it.details.subscribers)),
        duration_ms: details.duration_ms,
        change_id: details.change_id.or(request.and_then(|it| it.details.change_id)),
        stage: details.stage,
        user: first.user.clone(),
        source: if has_one_source { first.source.clone() } else { String::new() },
        node: node_of(group).to_owned(),
        object: details.object,
        detail: details.text,
        action: details.request.map(|it| to_change_action(*it)).or(request.map(to_action)),
        by_application: request.is_some_and(|it| it.action().by_application),
        permission_namespace_id: first.action().permission_namespace.clone(),
        ..TimelineEvent::default()
    };

    if group.is_flood {
        row.total = None;
    }
    if first.kind.category() == Category::Config {
        row.count = group.records().filter_map(|it| it.details.count).reduce(u64::saturating_add);
    }
    if first.kind.category() == Category::Gap {
        row.end_time = row.end_time.saturating_add(row.duration_ms.take().unwrap_or(0));
    }
    if group.is_deployment {
        row = to_deployment(row, &group.steps);
    }
    row.derive_sentence();
    row
}

fn to_action(record: &Record) -> TimelineAction {
    let fields = record.action().into_owned();
    // Those of a record without fields are all the words of its text.
    let addresses = if record.details.action.is_some() { fields.addresses } else { Vec::new() };

    TimelineAction {
        operation: record.details.operation.clone(),
        user: record.user.clone(),
        name: fields.name,
        value: fields.value,
        access: fields.access,
        address_count: fields.address_count.map_or(addresses.len(), |count| count as usize),
        addresses,
        enabled: fields.enabled,
        healthy: fields.healthy,
        weight: fields.weight,
    }
}

fn to_change_action(request: ChangeRequest) -> TimelineAction {
    let ChangeRequest { change_id, operation, user, .. } = request;
    TimelineAction { operation, user, name: change_id.to_string(), ..TimelineAction::default() }
}

fn node_of<'a>(group: &Group<'a>) -> &'a str {
    let first = group.first();
    if first.scope == Scope::Everyone {
        &first.address
    } else if group.records().all(|it| !it.is_shared && it.node == first.node) {
        &first.node
    } else {
        ""
    }
}

fn to_deployment(row: TimelineEvent, steps: &[Step<'_>]) -> TimelineEvent {
    let count = |kind| steps.iter().filter(|step| step[0].kind == kind).count();
    let shown = steps.iter().take(STEPS_MAX).map(|step| DeploymentStep {
        time: step[0].time,
        kind: step[0].kind.name().to_owned(),
        cause: step[0].details.cause.clone(),
        address: step[0].address.clone(),
    });

    TimelineEvent {
        kind: DEPLOYMENT.to_owned(),
        cause: String::new(),
        total: None,
        steps: shown.collect(),
        added: count(Kind::Registered),
        removed: count(Kind::Removed),
        ..row
    }
}
