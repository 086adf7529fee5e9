//! Decides whether a process has started since a given time, without I/O.

use crate::processes::fleet::{Client, Fleet};
use crate::processes::grouping::Process;
use nacre_messages::applications::StartStatus;
use std::collections::BTreeMap;

fn is_older(client: &Client, since: u64) -> bool {
    client.connected_ms.is_some_and(|it| it < since)
}

/// Counts the processes behind `holders` by status. They are some of the clients of `process`.
/// One that has started is unknown unless it `has_content`.
pub(super) fn count_starts(
    fleet: &Fleet,
    process: &Process,
    holders: &[&Client],
    since: u64,
    has_content: &dyn Fn(&Client) -> bool,
) -> BTreeMap<StartStatus, usize> {
    let clients = process.clients.iter().map(|at| &fleet.clients[*at]);
    let mut providers = clients.filter(|it| !it.instances.is_empty()).peekable();
    let has_old_instances = providers.peek().is_some() && providers.all(|it| is_older(it, since));

    let mut by_status = BTreeMap::<_, Vec<_>>::new();
    for &holder in holders {
        let status = match (holder.has_started, has_old_instances) {
            _ if is_older(holder, since) => StartStatus::NotStarted,
            (false, true) => StartStatus::NotStarted,
            (true, false) if has_content(holder) => StartStatus::Started,
            _ => StartStatus::Unknown,
        };
        by_status.entry(status).or_default().push(holder);
    }

    // The connections of one process may differ. The least favourable ones count.
    let mut remaining = count_holders(holders);
    let mut counts = BTreeMap::new();
    for (status, clients) in by_status {
        let count = count_holders(&clients).min(remaining);
        remaining -= count;
        counts.extend((count > 0).then_some((status, count)));
    }
    counts
}

/// A process listens to a config, or reads it, on one connection.
fn count_holders(holders: &[&Client]) -> usize {
    let mut counts = BTreeMap::<_, usize>::new();
    for holder in holders {
        let read = holder.copies.iter().filter(|it| it.latest.is_none()).map(|it| &it.config);
        read.chain(&holder.listens).for_each(|config| *counts.entry(config).or_default() += 1);
    }
    counts.into_values().max().unwrap_or(0)
}
