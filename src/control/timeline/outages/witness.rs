//! On every node: notes the losses and dismissals of a round as evidence for the leader.

use super::observe::observe_services;
use super::state::OutageState;
use crate::context::Context;
use crate::timeline::is_recorded;
use crate::timeline::state::{Round, Timeline};
use nacre_runtime::executor::{for_each, run_blocking};
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_timeline::outages::Dismissal;
use nacre_timeline::outages::evidence::Loss;
use nacre_types::ResourceName;

#[derive(Default)]
struct Changes {
    losses: Vec<(ResourceName, Loss)>,
    recoveries: Vec<ResourceName>,
    dismissals: Vec<(ResourceName, Dismissal)>,
}

/// Returns the dead services that have an available instance again.
pub async fn note_round(cx: &Context, round: &Round) -> Vec<ResourceName> {
    let state = cx.state::<OutageState>();
    let Changes { mut losses, recoveries, dismissals } = find_changes(&state, round).await;
    if losses.is_empty() && recoveries.is_empty() && dismissals.is_empty() {
        return recoveries;
    }

    // If a core does not respond, the leader still finds the subscribers that remain.
    let mut subjects = Vec::new();
    for_each(&losses, |(service, _)| subjects.push((service.clone(), true))).await;
    let observations = observe_services(cx, &subjects).await.unwrap_or_default();

    let now_ms = cx.epoch.unix_ms();
    let timeline = cx.state::<Timeline>();
    run_blocking(move || {
        for ((_, loss), observation) in losses.iter_mut().zip(observations) {
            loss.add_clients(&observation.clients);
        }

        let table = state.table();
        let mut omitted = 0;
        state.edit_evidence(|evidence| {
            recoveries.iter().for_each(|service| evidence.add_recovery(service));
            losses.iter().for_each(|(service, it)| evidence.add_loss(service.clone(), it.clone()));
            dismissals.iter().for_each(|(target, it)| evidence.add_dismissal(target, it, &table));
            omitted = evidence.enforce_limits(now_ms);
        });

        timeline.metrics.omitted_outages.add(omitted);
        recoveries
    })
    .await
}

async fn find_changes(state: &OutageState, round: &Round) -> Changes {
    let table = state.table();
    let evidence = state.evidence();
    let mut changes = Changes::default();

    let levels = round.cores.iter().flat_map(|core| &core.levels);
    for_each(levels.filter(|it| is_recorded(&it.service)), |level| {
        if level.is_loss {
            let loss = Loss {
                since_ms: level.unix_ms,
                previous: level.peak.max(1),
                providers: level.failed,
                ..Loss::default()
            };
            changes.losses.push((level.service.parts().into(), loss));
        } else if level.available > 0 && level.previous.unwrap_or(0) == 0 {
            let service = ResourceName::from(level.service.parts());
            if evidence.contains(&service) || table.record_of(service.parts()).is_some() {
                changes.recoveries.push(service);
            }
        }
    })
    .await;

    for record in round.records.iter().filter(|it| it.action().ends_outages) {
        let dismissal = Dismissal { time: record.time, user: record.user.clone() };
        changes.dismissals.push((record.name.clone(), dismissal));
    }
    changes
}
