//! The route through which a runner reports a rollout's check, and learns what to test.

use super::{json, open_session};
use crate::controllers::control;
use nacre_api::changes::parse_digest;
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Json;
use nacre_control::rollout::survey;
use nacre_messages::changes::{CheckInstance, CheckRequest, CheckResponse, CheckTarget};
use nacre_messages::requests::ReportCheck;
use nacre_node::jobs;
use nacre_proto::code::Code;
use nacre_shards::auth::Action;
use nacre_shards::config::change::Change;
use nacre_shards::config::change::check::{CheckAction, CheckReport};
use nacre_shards::config::change::finding::{Finding, FindingCode};
use nacre_shards::config::change::limits::{
    CHECK_INSTANCES_MAX, CHECK_OUTPUT_BYTES_MAX, NAME_BYTES_MAX, SELECTED_MAX,
};
use nacre_shards::config::change::observation::Observation;
use nacre_shards::durable::changes::request::ChangeRef;
use nacre_shards::message::result::{CallError, ErrorKind};
use std::collections::BTreeMap;

pub async fn report(
    api: &Api,
    input: &Input<'_>,
    ReportCheck { change }: ReportCheck,
) -> Result<Json<CheckResponse>, CallError> {
    let session = open_session(api, input, &change.namespace, Action::Write).await?;
    let request = input.json_body::<CheckRequest>()?;
    let report = parse_report(&request)?;
    let target = ChangeRef { id: change.id, digest: parse_digest(&request.digest)? };
    let stored = session.get_for_check(target).await?;

    let CheckRequest { name, failure, output, .. } = &request;
    let mut targets = Vec::new();
    let finding = match report.action {
        CheckAction::Require | CheckAction::Attach | CheckAction::Heartbeat => None,
        CheckAction::Start => {
            targets = find_targets(api, stored.change.clone(), report.stage).await?;
            Some(Finding::new(FindingCode::CheckStarted, &[name, &targets.len()]))
        }
        CheckAction::Pass => Some(Finding::new(FindingCode::CheckPassed, &[name])),
        CheckAction::Fail => Some(Finding::new(FindingCode::CheckFailed, &[name, failure])),
    };

    let stored = session.report_check(&stored, report, finding, output).await?;
    Ok(Json::new(&CheckResponse { change: json::detail(&session, &stored.change), targets }))
}

fn parse_report(request: &CheckRequest) -> Result<CheckReport, CallError> {
    let action = CheckAction::from_name(&request.action).ok_or_else(|| {
        let names: Vec<_> = CheckAction::ALL.iter().map(|action| action.name()).collect();
        CallError::invalid(format!("invalid action: expected one of {}", names.join(", ")))
    })?;
    if request.runner == 0 {
        return Err(CallError::invalid("invalid runner: expected a random number above 0"));
    }

    for (field, text, bytes_max) in [
        ("name", &request.name, NAME_BYTES_MAX),
        ("failure", &request.failure, NAME_BYTES_MAX),
        ("output", &request.output, CHECK_OUTPUT_BYTES_MAX),
    ] {
        if text.len() > bytes_max {
            return Err(CallError::invalid(format!("the {field} exceeds {bytes_max} bytes")));
        }
    }
    Ok(CheckReport { action, runner: request.runner, stage: request.stage })
}

/// Fails with a conflict unless the check of `stage` is due.
async fn find_targets(
    api: &Api,
    change: Change,
    stage: u32,
) -> Result<Vec<CheckTarget>, CallError> {
    let (observed, gate) = survey::observe(control(api), &change).await;
    let is_due = change.progress.stage == stage && gate.is_some_and(|it| it.check_due);

    let targets = jobs::run("review", move || list_targets(&change, &observed)).await?;
    if is_due && !targets.is_empty() {
        return Ok(targets);
    }
    let text = format!("the check of stage {stage} is not due");
    Err(CallError::new(ErrorKind::Conflict, Code::ResourceConflict, text))
}

/// The selected clients that have the new content, in the order of the rollout.
fn list_targets(change: &Change, observed: &Observation) -> Vec<CheckTarget> {
    let clients = observed.clients.iter();
    let mut targets: BTreeMap<_, _> = clients
        .filter(|(_, client)| client.has_new_content() && change.selects(&client.id))
        .take(SELECTED_MAX)
        .map(|(position, client)| {
            let ip = client.instance_ips.first().unwrap_or(&client.id.address).clone();
            (position, CheckTarget { ip, instances: Vec::new() })
        })
        .collect();

    for subject in &observed.subjects {
        for share in &subject.shares {
            let Some(target) = targets.get_mut(&share.position) else { continue };
            let instances = share.addresses.iter().map(|(ip, port)| CheckInstance {
                service: subject.name.clone(),
                ip: ip.clone(),
                port: *port,
            });
            target.instances.extend(instances.take(CHECK_INSTANCES_MAX - target.instances.len()));
        }
    }
    targets.into_values().collect()
}
