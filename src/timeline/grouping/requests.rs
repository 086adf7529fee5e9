//! Makes one row of a request and its effect, if the selection has both.

use super::{BURST_PAUSE_MS, Group};
use crate::action::CHANGE_COMPLETED;
use crate::record::{DEREGISTERED, Kind, Position, Record, Scope, host_of};
use ahash::{AHashMap, AHashSet};
use nacre_types::ResourceName;
use std::collections::BTreeMap;

/// What both a request and its effect name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Subject<'a> {
    Host(&'a [u8]),
    Service(&'a ResourceName),
    /// A namespace, and the ID of a change.
    Change(&'a str, u64),
}

/// The records that a request may have caused, with the indexes of their rows.
struct Effects<'a>(BTreeMap<(Subject<'a>, Position), (&'a Record, Vec<usize>)>);

/// Removes each request whose effects have rows, and notes it in those. Requests are oldest first.
pub fn absorb<'a>(groups: Vec<Group<'a>>) -> Vec<Group<'a>> {
    let (actions, mut rows): (Vec<Group<'a>>, Vec<Group<'a>>) =
        groups.into_iter().partition(|it| it.first().kind == Kind::OperatorAction);
    if actions.is_empty() {
        return rows;
    }
    let (completions, requests): (Vec<Group<'a>>, Vec<Group<'a>>) =
        actions.into_iter().partition(|it| it.first().details.operation == CHANGE_COMPLETED);

    let effects = Effects::new(&rows, &completions);
    let caused: Vec<Vec<usize>> = requests.iter().map(|it| effects.rows_of(it)).collect();

    let mut users = AHashMap::<usize, AHashSet<&'a str>>::new();
    for (request, indexes) in requests.iter().zip(&caused) {
        for at in indexes {
            users.entry(*at).or_default().insert(request.first().user.as_str());
        }
    }

    for (request, indexes) in requests.into_iter().zip(caused) {
        // A row that several users have caused names none of them.
        if indexes.is_empty() || indexes.iter().any(|at| users[at].len() > 1) {
            rows.push(request);
        } else {
            for at in indexes {
                rows[at].request = Some(request.first());
            }
        }
    }
    rows
}

impl<'a> Effects<'a> {
    fn new(rows: &[Group<'a>], completions: &[Group<'a>]) -> Self {
        let mut effects = BTreeMap::new();
        let mut writes = AHashMap::<(&'a str, u64), Vec<usize>>::new();

        for (at, row) in rows.iter().enumerate().filter(|(_, it)| !it.is_deployment && !it.is_flood)
        {
            let first = row.first();
            if matches!(first.kind, Kind::ConfigPublished | Kind::ConfigRemoved) {
                writes.entry((first.name.namespace.as_str(), first.time)).or_default().push(at);
            }
            for record in row.records() {
                if let Some(subject) = subject_of(record) {
                    effects.insert((subject, record.position()), (record, vec![at]));
                }
            }
        }

        for record in completions.iter().map(|it| it.first()) {
            let written = writes.remove(&(record.name.namespace.as_str(), record.time));
            if let Some((subject, indexes)) = change_of(record).zip(written) {
                effects.insert((subject, record.position()), (record, indexes));
            }
        }
        Self(effects)
    }

    /// Returns the rows of a request's effects, or none unless each of its records has some.
    fn rows_of(&self, request: &Group<'a>) -> Vec<usize> {
        let found: Vec<Vec<usize>> = request.records().map(|it| self.find(it)).collect();
        if found.iter().any(Vec::is_empty) { Vec::new() } else { found.concat() }
    }

    fn find(&self, request: &'a Record) -> Vec<usize> {
        if let Some(change) = change_of(request) {
            return self.nearest(request, change, |effect| effect.user == request.user);
        }

        let mut rows = self.nearest(request, Subject::Service(&request.name), |_| true);
        for address in request.details.action.iter().flat_map(|it| &it.addresses) {
            let host = host_of(address.as_bytes());
            rows.extend(self.nearest(request, Subject::Host(host), |effect| {
                (effect.address == *address || host == address.as_bytes())
                    && (request.scope != Scope::Service || effect.name == request.name)
            }));
        }
        rows
    }

    fn nearest(
        &self,
        request: &Record,
        subject: Subject<'a>,
        is_named: impl Fn(&Record) -> bool,
    ) -> Vec<usize> {
        let from = (subject, (request.time.saturating_sub(BURST_PAUSE_MS), 0));
        let to = (subject, (request.time.saturating_add(BURST_PAUSE_MS), u64::MAX));

        self.0
            .range(from..=to)
            .map(|(_, effect)| effect)
            .filter(|effect| may_cause(request, effect.0) && is_named(effect.0))
            .min_by_key(|effect| effect.0.time.abs_diff(request.time))
            .map(|effect| effect.1.clone())
            .unwrap_or_default()
    }
}

fn change_of(record: &Record) -> Option<Subject<'_>> {
    Some(Subject::Change(record.name.namespace.as_str(), record.details.change_id?))
}

fn subject_of(effect: &Record) -> Option<Subject<'_>> {
    match effect.kind {
        Kind::RolloutStep => change_of(effect),
        Kind::ServiceRetired => Some(Subject::Service(&effect.name)),
        _ if effect.scope == Scope::Service && !effect.address.is_empty() => {
            Some(Subject::Host(host_of(effect.address.as_bytes())))
        }
        _ => None,
    }
}

fn may_cause(request: &Record, effect: &Record) -> bool {
    let fields = request.action();
    let is_by_operator = effect.details.cause == "operator";

    match (request.details.operation.as_str(), effect.kind) {
        ("instance.register", Kind::Registered) => true,
        ("instance.deregister", Kind::Removed) => effect.details.cause == DEREGISTERED,
        ("instance.set_health", Kind::Healthy) => is_by_operator && fields.healthy == Some(true),
        ("instance.set_health", Kind::Unhealthy) => is_by_operator && fields.healthy == Some(false),
        ("instance.update", Kind::Enabled) => is_by_operator && fields.enabled == Some(true),
        ("instance.update", Kind::Disabled) => is_by_operator && fields.enabled == Some(false),
        ("instance.update", Kind::Weight) => {
            let weight = fields.weight.map(|it| (it as f32).to_string());
            is_by_operator && weight.is_some_and(|it| it == effect.details.text)
        }
        ("instance.reset", Kind::Enabled | Kind::Disabled | Kind::Weight)
        | ("service.retire", Kind::ServiceRetired) => is_by_operator,
        // Maintenance disables and enables instances as an operator's edit does.
        ("instance.drain" | "host.drain", Kind::Disabled) => {
            is_by_operator || effect.details.cause == "drain"
        }
        ("instance.undrain" | "host.undrain", Kind::Enabled) => {
            is_by_operator || effect.details.cause == "drain-ended"
        }
        ("change.create" | "change.publish" | "change.bypass" | "change.revert", _) => {
            [CHANGE_COMPLETED, "started"].contains(&effect.details.operation.as_str())
        }
        _ => false,
    }
}
