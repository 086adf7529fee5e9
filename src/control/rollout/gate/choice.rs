//! Chooses the clients of a stage, so that each kind of application is reached early.

use nacre_shards::config::change::limits::SELECTED_MAX;
use nacre_shards::config::change::observation::Observation;
use nacre_shards::config::change::selection::{ALL_CLIENTS, Selection};
use std::collections::BTreeMap;

/// The clients that listen to the same configs and have instances of the same services.
#[derive(Default)]
struct Cohort {
    total: u32,
    selected: u32,
    has_instances: bool,
    /// The position and the number of applications of each unselected client, last to choose first.
    candidates: Vec<(u64, u32)>,
}

impl Cohort {
    /// Orders cohorts by their need of another client: the smallest selected share comes first, and
    /// then one whose instances can be watched.
    fn rank(&self) -> (u64, bool, Option<u64>) {
        let share = (u64::from(self.selected) << 32) / u64::from(self.total.max(1));
        (share, !self.has_instances, self.candidates.last().map(|(position, _)| *position))
    }
}

fn cohorts(observed: &Observation, selection: &Selection) -> Vec<Cohort> {
    let mut all = BTreeMap::<&[usize], Cohort>::new();
    for (position, client) in observed.clients.iter().rev() {
        let cohort = all.entry(&client.subjects).or_default();
        cohort.total += client.applications;
        cohort.has_instances = !client.instance_ips.is_empty();
        match selection.contains(*position) {
            true => cohort.selected += client.applications,
            false if client.is_drained => {}
            false => cohort.candidates.push((*position, client.applications)),
        }
    }
    all.into_values().collect()
}

/// The number of listening applications that `selection` contains.
pub fn selected_applications(observed: &Observation, selection: &Selection) -> u32 {
    let selected = observed.clients.iter().filter(|(position, _)| selection.contains(**position));
    selected.map(|(_, client)| client.applications).sum()
}

/// Adds clients until `target` applications are selected. It never selects more, so it falls short
/// if the remaining applications are drained, or share their IDs.
pub fn extend(observed: &Observation, selection: &mut Selection, target: u32) {
    let mut missing = target.saturating_sub(selected_applications(observed, selection));
    let mut cohorts = cohorts(observed, selection);

    while missing > 0 && selection.positions.len() < SELECTED_MAX {
        let open = cohorts.iter_mut().filter(|cohort| !cohort.candidates.is_empty());
        let Some(cohort) = open.min_by_key(|cohort| cohort.rank()) else { return };
        let (position, applications) = cohort.candidates.pop().expect("filtered above");
        if applications <= missing {
            selection.insert(position);
            cohort.selected += applications;
            missing -= applications;
        }
    }

    // The list is full. Among so many clients, a threshold selects an even sample.
    for (position, client) in observed.clients.range(selection.threshold..) {
        if selection.contains(*position) {
            continue;
        }
        let Some(rest) = missing.checked_sub(client.applications) else { break };
        missing = rest;
        selection.threshold = position + 1;
    }
}

/// Selects every client, also those that connect later.
pub fn everyone() -> Selection {
    Selection { threshold: ALL_CLIENTS, positions: Vec::new() }
}
