//! `nacre change`, and the submission of changes by `config apply`.

pub mod admin;
pub mod args;
mod check;
mod following;
pub mod proposal;
pub mod publishing;
pub mod report;

pub use following::follow;

use crate::args::ListScope;
use crate::client::Session;
use crate::error::Error;
use crate::listing::{Listing, Part};
use crate::output::{note, table, time_cell, to_cell};
use crate::{key_text, restarts};
use args::{ChangeCommand, ChangeTarget, RestartArgs, WaitArgs};
use check::Runner;
use nacre_messages::changes::{Change, ChangeEvent, ChangeItem, ItemContents, ItemVersion};
use nacre_messages::requests::{ApplyChangeAction, GetChange, GetChangeItem, ListChanges};
use nacre_messages::to_json;
use nacre_runtime::escape;
use nacre_terminal::colour::{Tone, mark_diff};
use serde_json::json;

pub fn run(session: &mut Session, command: &ChangeCommand) -> Result<(), Error> {
    let change = match command {
        ChangeCommand::List { all, scope } => return list_changes(session, *all, *scope),
        ChangeCommand::Show { id, show_secrets, restart } => {
            return show_change(session, *id, *show_secrets, *restart);
        }
        ChangeCommand::Rollback(target) => return roll_back(session, target),
        ChangeCommand::Publish { target, bypass, wait } => {
            let change = start(session, target, if *bypass { "bypass" } else { "publish" }, wait)?;
            return print_started(session, change, wait);
        }
        ChangeCommand::Retry { target, wait } => return retry(session, target, wait),
        ChangeCommand::Delete(target) => {
            post_action(session, target, "delete")?;
            let json = json!({ "id": target.id, "state": "deleted" });
            return session.output.print(&json, || format!("change {}: deleted\n", target.id));
        }
        ChangeCommand::Approve(target) => send_action(session, target, "approve")?,
        ChangeCommand::Reject(target) => send_action(session, target, "reject")?,
        ChangeCommand::Comment(target) => send_action(session, target, "comment")?,
        ChangeCommand::Pause(target) => send_action(session, target, "pause")?,
        ChangeCommand::Resume { target, wait } => {
            return follow_and_print(session, start(session, target, "resume", wait)?, wait);
        }
        ChangeCommand::Advance(target) => send_action(session, target, "advance")?,
        ChangeCommand::Withdraw(target) => send_action(session, target, "withdraw")?,
    };
    print_outcome(session, &change, Ok(()))
}

pub fn status_text(change: &Change) -> String {
    let Change { state, stage, approvals_missing, .. } = change;
    match approvals_missing {
        1.. => format!("{state} (missing approvals: {approvals_missing})"),
        _ if change.has_rollout() => {
            format!("{state} (stage {stage} of {})", change.stages().len())
        }
        _ => state.clone(),
    }
}

fn marked_status(change: &Change) -> String {
    let is_waiting = change.approvals_missing > 0 || change.state == "paused";
    match change.state.as_str() {
        "rolled-back" | "rejected" => Tone::Bad.mark(status_text(change)),
        _ => Tone::Warning.mark_if(is_waiting, status_text(change)),
    }
}

pub fn get_change(session: &Session, id: u64) -> Result<Change, Error> {
    session.client.send(&GetChange { change: session.change_params(id) })
}

pub fn send_action(
    session: &Session,
    target: &ChangeTarget,
    action: &str,
) -> Result<Change, Error> {
    let change = post_action(session, target, action)?;
    change.ok_or_else(|| Error::Request(format!("change {} no longer exists", target.id)))
}

/// Returns `None` if the action has deleted the change.
fn post_action(
    session: &Session,
    target: &ChangeTarget,
    action: &str,
) -> Result<Option<Change>, Error> {
    // Send the current stage, so that a retry on another node cannot advance a second time.
    let stage = (action == "advance").then(|| get_change(session, target.id)).transpose()?;
    session.client.send(&ApplyChangeAction {
        change: session.change_params(target.id),
        action: action.to_owned(),
        digest: target.digest.clone(),
        stage: stage.map(|change| change.stage),
        comment: target.comment.clone(),
    })
}

fn roll_back(session: &Session, target: &ChangeTarget) -> Result<(), Error> {
    let is_completed = get_change(session, target.id)?.state == "completed";
    let change = send_action(session, target, if is_completed { "revert" } else { "rollback" })?;
    print_outcome(session, &change, Ok(()))?;
    if change.state != "draft" {
        return Ok(());
    }
    Err(Error::Conflict(format!(
        "nothing was rolled back yet: draft {} needs a review, because the change is itself a \
         rollback or its configs have changed since",
        change.id
    )))
}

/// Sends an action that lets a rollout run. With `--check`, one that already runs is taken over.
fn start(
    session: &Session,
    target: &ChangeTarget,
    action: &str,
    wait: &WaitArgs,
) -> Result<Change, Error> {
    if wait.check.check.is_none() {
        return send_action(session, target, action);
    }

    let mut change = get_change(session, target.id)?;
    change.digest = target.digest.clone().unwrap_or(change.digest);
    let is_offered = change.actions.iter().any(|offered| offered == action);
    if is_offered || change.has_rollout() {
        Runner::new(session, &change, &wait.check).iter().try_for_each(Runner::require)?;
    }

    // A rollout that only lacks its check resumes by itself.
    let pause = change.events.iter().flatten().rfind(|event| event.r#type == "paused");
    let lacks_check = pause.is_some_and(|event| event.reason == "no-check");
    if change.has_rollout() && (!is_offered || lacks_check) {
        return Ok(change);
    }

    send_action(session, &ChangeTarget { digest: Some(change.digest), ..target.clone() }, action)
}

fn follow_and_print(session: &Session, mut change: Change, wait: &WaitArgs) -> Result<(), Error> {
    let result = follow(session, &mut change, wait.wait.then_some(wait.wait_timeout), &wait.check);
    print_outcome(session, &change, result)
}

fn print_started(session: &Session, change: Change, wait: &WaitArgs) -> Result<(), Error> {
    if change.has_rollout() {
        report::note_watched(&report::fetch_clients(session, &change));
    }
    follow_and_print(session, change, wait)
}

fn retry(session: &Session, target: &ChangeTarget, wait: &WaitArgs) -> Result<(), Error> {
    let change = start(session, target, "retry", wait)?;
    if change.state != "draft" {
        return print_started(session, change, wait);
    }

    print_outcome(session, &change, Ok(()))?;
    Err(Error::Denied(format!("change {} is a draft again, and needs new approvals", target.id)))
}

fn list_changes(session: &mut Session, all: bool, scope: ListScope) -> Result<(), Error> {
    let row = |it: &Change| {
        let (id, configs) = (it.id.to_string(), it.items.len().to_string());
        let modified = time_cell(it.modify_time.unwrap_or(0));
        [id, marked_status(it), it.author.clone(), configs, modified, it.comment.clone()]
    };
    let fetch = &|session: &Session| {
        let changes = session
            .client
            .send(&ListChanges { namespace: session.namespace_param(), open: !all })?;
        crate::namespace::warn_if_unknown(session);
        Ok(Part::new(to_json(&changes), changes.iter().map(row)))
    };

    let header = &["ID", "STATE", "AUTHOR", "CONFIGS?", "MODIFIED (UTC)?", "COMMENT"];
    let noun = if all { "changes" } else { "open changes" };
    Listing { noun, header, fetch }.print(session, scope)
}

fn show_change(
    session: &Session,
    id: u64,
    show_secrets: bool,
    restart: RestartArgs,
) -> Result<(), Error> {
    let mut change = get_change(session, id)?;
    let contents = change.items.iter().map(|item| fetch_item(session, &change, item));
    let contents = contents.collect::<Result<Vec<_>, _>>()?;
    if (change.has_rollout() || change.is_draft()) && change.plan.is_some() {
        change.clients = Some(report::fetch_clients(session, &change));
    }

    let starts = restarts::of_change(session, &change, restart);

    let mut json = to_json(&change);
    json["restarts"] = to_json(&starts);
    let mut summary = String::new();
    let mut diffs = String::new();
    for (index, (item, contents)) in change.items.iter().zip(&contents).enumerate() {
        let review = key_text::Review::new(&item.data_id, contents, show_secrets);
        summary += &format!("{}/{}\n{}", item.group_name, item.data_id, review.summary());
        diffs += &item_diff(item, contents, &mark_diff(&review.hunks));
        key_text::note_masks(&item.data_id, contents, &review.hunks);

        json["items"][index]["diff"] = item_diff(item, contents, &review.hunks).into();
        json["items"][index]["keys"] = to_json(&review.keys.ok());
    }

    session.output.print(&json, || {
        let mut text = format!("change {id}: {}\n", marked_status(&change));
        for (label, value) in [
            ("namespaceId", &change.namespace_id),
            ("author", &change.author),
            ("comment", &change.comment),
            ("digest", &change.digest),
            (
                "failed applications",
                &change.failed_applications.map(|it| it.to_string()).unwrap_or_default(),
            ),
            ("plan", &to_cell(&to_json(&change.plan))),
        ] {
            text.extend(
                (!value.is_empty()).then(|| format!("{label}: {}\n", escape::one_line(value))),
            );
        }
        text.extend(proposal::describe_rejection(&change).map(|line| line + "\n"));
        if let Some(clients) = &change.clients {
            let lines =
                report::stage_line(clients).into_iter().chain(report::watched_lines(clients));
            text.extend(lines.map(|line| line + "\n"));
        }
        text += &report::observations(&change);

        let events = change.events.iter().flatten().cloned().map(event_row);
        let header = ["TIME (UTC)", "EVENT", "USER", "REASON", "DETAILS"];
        let starts = starts.as_ref().map(restarts::describe).unwrap_or_default();
        format!("{text}\n{summary}\n{}\n{diffs}{starts}", table(header, events))
    })?;

    restarts::require(&change, starts.as_ref(), restart)
}

fn event_row(event: ChangeEvent) -> [String; 5] {
    let details = match &event.finding {
        Some(finding) if event.is_of_check() => finding.text.clone(),
        _ => event.text,
    };
    // The stored reason reads as "safe". The observations say what has passed.
    let reason = if event.reason == "gates-passed" { String::new() } else { event.reason };
    [time_cell(event.time), event.r#type, event.user, reason, details]
}

fn fetch_item(
    session: &Session,
    change: &Change,
    item: &ChangeItem,
) -> Result<ItemContents, Error> {
    let id = change.id;
    let contents = session.client.send(&GetChangeItem {
        change: session.change_params(id),
        group_name: item.group_name.clone(),
        data_id: item.data_id.clone(),
    })?;
    if contents.digest != change.digest {
        return Err(Error::Conflict(format!("change {id} was edited while it was read")));
    }
    Ok(contents)
}

/// Returns the unified diff of one item of a change, followed by its modified attributes.
fn item_diff(
    item: &ChangeItem,
    ItemContents { before, after, .. }: &ItemContents,
    hunks: &str,
) -> String {
    let label = |side: &Option<ItemVersion>| match side {
        None => "/dev/null".to_owned(),
        Some(_) => format!("{}/{}", item.group_name, item.data_id),
    };
    let stale = if item.stale { " (stale: the config has changed since)" } else { "" };
    let mut text = format!("--- {}{stale}\n+++ {}\n", label(before), label(after));
    text += hunks;

    let (before, after) = (to_json(before), to_json(after));
    for (name, new) in after.as_object().into_iter().flatten() {
        if name != "content" && to_cell(new) != to_cell(&before[name]) {
            text += &format!("# {name}: {} -> {new}\n", before[name]);
        }
    }
    text
}

/// Prints the state of a change, and returns `result`, which is that of [`follow`].
pub fn print_outcome(
    session: &Session,
    change: &Change,
    result: Result<(), Error>,
) -> Result<(), Error> {
    // The error of a rollback already has the number.
    if let Some(count) =
        change.failed_applications.filter(|_| !change.has_rollout() && result.is_ok())
    {
        note(&format!("failed applications: {count}"));
    }

    let line = || format!("change {}: {}\n", change.id, status_text(change));
    session.output.print(&to_json(change), line)?;
    result
}
