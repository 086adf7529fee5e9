//! Publishes a saved change and follows it, as `--propose`, `--rollout` and `--wait` say.

use crate::args::WriteModeArgs;
use crate::change::args::ChangeTarget;
use crate::change::{self, proposal};
use crate::client::Session;
use crate::config::api::Key;
use crate::config::delivery::{self, ExpectedVersion};
use crate::error::Error;
use crate::output::note;
use nacre_messages::changes::Change;

/// Publishes a saved change and waits for it, as far as the options say.
pub fn complete(session: &Session, change: &mut Change, mode: &WriteModeArgs) -> Result<(), Error> {
    publish(session, change, mode)?;
    follow(session, change, mode)
}

/// Publishes a draft, or starts its rollout, unless it is only proposed.
pub fn publish(session: &Session, change: &mut Change, mode: &WriteModeArgs) -> Result<(), Error> {
    let id = change.id;
    if change.plan.is_none() && mode.proposal.rollout.is_some() {
        note(&format!("change {id} has no stages, because it only creates or deletes configs"));
    }
    if mode.proposal.propose || !change.is_draft() {
        return Ok(());
    }

    let result = proposal::publish(session, change).map(|published| *change = published);
    // A draft that has lost a race can never be published.
    let is_stale =
        || change::get_change(session, id).is_ok_and(|it| it.items.iter().any(|it| it.stale));
    if matches!(result, Err(Error::Conflict(_))) && is_stale() {
        let target = ChangeTarget { id, digest: Some(change.digest.clone()), comment: None };
        match change::send_action(session, &target, "withdraw") {
            Ok(withdrawn) => *change = withdrawn,
            Err(error) => note(&format!("failed to withdraw change {id}: {error}")),
        }
    }
    result
}

/// Runs the check of a rollout and waits for its end, as far as the options say.
pub fn follow_rollout(
    session: &Session,
    change: &mut Change,
    mode: &WriteModeArgs,
) -> Result<(), Error> {
    if !mode.proposal.propose {
        let wait_seconds = mode.wait.then_some(mode.wait_timeout);
        return change::follow(session, change, wait_seconds, &mode.proposal.check);
    }

    if change.is_draft() && change.plan.as_ref().is_some_and(|plan| plan.check) {
        let publish = session.command(&format!("change publish {} --check COMMAND", change.id));
        note(&format!("the command is not saved: use `{publish}`"));
    }
    Ok(())
}

/// Follows a published change to the end of its rollout, and to its listeners.
fn follow(session: &Session, change: &mut Change, mode: &WriteModeArgs) -> Result<(), Error> {
    follow_rollout(session, change, mode)?;
    if !mode.wait {
        return Ok(());
    }

    let versions = change.items.iter().map(|item| ExpectedVersion {
        key: Key { group: item.group_name.clone(), data_id: item.data_id.clone() },
        md5: item.md5.clone(),
    });
    let pending = delivery::wait_for_delivery(session, versions.collect(), mode.wait_timeout);
    delivery::fail_if_undelivered(&pending)
}
