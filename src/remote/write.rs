//! What `--dry-run`, `--propose`, `--rollout`, `--wait` and `-m` do, for every command that writes
//! configs. Each item names its base, so no concurrent edit is overwritten.

use crate::args::WriteModeArgs;
use crate::change::args::ChangeTarget;
use crate::change::{self, proposal};
use crate::client::{STATE_PATH, Session};
use crate::config::api::{self, Key};
use crate::config::content::md5_hex;
use crate::config::delivery::{self, ExpectedVersion};
use crate::error::Error;
use crate::output::note;
use nacre_messages::changes::{Change, DraftRequest, ItemAction, ItemRequest};
use nacre_messages::requests::ApplyBatch;
use nacre_messages::to_json;
use nacre_shards::config::change::limits::ITEMS_MAX;
use nacre_shards::limits::BATCH_BYTES_MAX;
use serde_json::{Value, json};

/// A change also stores what it replaces, so it takes no further item beyond this size.
const FILL_BYTES_MAX: usize = BATCH_BYTES_MAX / 2;

pub const PROPOSAL_HINT: &str = "To propose it, add --propose.";

/// How a command writes without `--propose` and `--rollout`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Route {
    /// As a change, which can be reverted. Under a policy, it stays a draft.
    Change,
    /// As an atomic batch, which a policy denies.
    Batch,
}

/// The writes of one command, in any number of namespaces.
pub struct Submission<'a> {
    mode: &'a WriteModeArgs,
    route: Route,
    /// Each draft with its namespace.
    drafts: Vec<(String, DraftRequest)>,
    /// The changes that were saved, even if they have then failed.
    pub changes: Vec<Change>,
}

impl<'a> Submission<'a> {
    pub fn new(session: &Session, mode: &'a WriteModeArgs, usual: Route) -> Result<Self, Error> {
        // An external database has no changes. If one is requested, the server says so.
        let state: Value = session.client.get(STATE_PATH, &[])?;
        let route = match mode.proposal.is_proposal_requested() {
            true => Route::Change,
            false if state["external_database"] == "true" => Route::Batch,
            false => usual,
        };
        Ok(Self { mode, route, drafts: Vec::new(), changes: Vec::new() })
    }

    /// Adds the items of a namespace. `comment` applies without `-m`.
    pub fn add(&mut self, namespace: &str, items: Vec<ItemRequest>, comment: &str) {
        let comment = Some(self.mode.comment.as_deref().unwrap_or(comment).to_owned());
        let mut chunks: Vec<(usize, Vec<ItemRequest>)> = Vec::new();
        for mut item in items {
            item.comment = comment.clone().filter(|_| item.action == ItemAction::Publish);
            let size = to_json(&item).to_string().len();
            match chunks.last_mut() {
                Some((bytes, items))
                    if items.len() < ITEMS_MAX && *bytes + size <= FILL_BYTES_MAX =>
                {
                    *bytes += size;
                    items.push(item);
                }
                _ => chunks.push((size, vec![item])),
            }
        }

        if chunks.len() > 1 && self.route == Route::Change {
            note(&format!(
                "{namespace} needs several changes, because one holds {ITEMS_MAX} configs"
            ));
        }
        for (_, items) in chunks {
            let plan = proposal::plan(&self.mode.proposal);
            let draft = DraftRequest { items, comment: comment.clone(), plan, apply: None };
            self.drafts.push((namespace.to_owned(), draft));
        }
    }

    /// Fails if the server would reject any of the writes. Moves the session to their namespaces.
    pub fn check(&self, session: &mut Session) -> Result<(), Error> {
        for (namespace, draft) in &self.drafts {
            session.namespace.clone_from(namespace);
            match self.route {
                Route::Change => check_draft(session, "", draft, self.mode)?,
                Route::Batch => send_batch(session, draft, true)
                    .map_err(|error| explain_denial(session, &draft.items, error))?,
            }
        }
        Ok(())
    }

    /// Writes, unless this is a dry run. Moves the session to each namespace.
    pub fn send(&mut self, session: &mut Session) -> Result<(), Error> {
        let mode = self.mode;
        let mut failures = Vec::new();
        for (namespace, draft) in self.drafts.iter().filter(|_| !mode.dry_run) {
            session.namespace.clone_from(namespace);
            let written = match self.route {
                Route::Batch => send_batch(session, draft, false)
                    .and_then(|()| wait_for_batch(session, draft, mode)),
                Route::Change => proposal::save_draft(session, "", draft).and_then(|mut change| {
                    let result = complete(session, &mut change, mode);
                    self.changes.push(change);
                    result
                }),
            };

            let Err(error) = written else { continue };
            // A namespace that waits for approvals does not hold the others back.
            let must_stop = !matches!(error, Error::Denied(_));
            failures.push(error);
            if must_stop {
                if self.drafts.len() > 1 {
                    note(&format!("stopped in namespace {namespace}; the rest was not submitted"));
                }
                break;
            }
        }

        let last = failures.pop();
        failures.iter().for_each(|error| note(&error.to_string()));
        last.map_or(Ok(()), Err)
    }

    /// One line for each change.
    pub fn summary(&self) -> String {
        let line = |change: &Change| {
            let place = match self.drafts.len() {
                1 => String::new(),
                _ => format!(" in {}", change.namespace_id),
            };
            format!("change {}{place}: {}\n", change.id, change::status_text(change))
        };
        self.changes.iter().map(line).collect()
    }
}

/// Checks a draft without saving it, and reports what its rollout would watch.
pub fn check_draft(
    session: &Session,
    source: &str,
    draft: &DraftRequest,
    mode: &WriteModeArgs,
) -> Result<(), Error> {
    let change = proposal::check_draft(session, source, draft)?;
    change.clients.iter().for_each(change::report::note_watched);

    if mode.dry_run && change.approvals_missing > 0 {
        let missing = change.approvals_missing;
        note(&format!("in {}, the change would need approvals: {missing}", session.namespace));
    }
    Ok(())
}

/// Names `--propose` if a direct write was denied, and a draft would be accepted.
pub fn explain_denial(session: &Session, items: &[ItemRequest], error: Error) -> Error {
    let Error::Denied(text) = &error else { return error };
    let draft = DraftRequest { items: items.to_vec(), comment: None, plan: None, apply: None };

    match proposal::check_draft(session, "", &draft) {
        Ok(_) => Error::Denied(format!("{text}\n{PROPOSAL_HINT}")),
        Err(_) => error,
    }
}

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
pub fn follow(session: &Session, change: &mut Change, mode: &WriteModeArgs) -> Result<(), Error> {
    follow_rollout(session, change, mode)?;
    if !mode.wait {
        return Ok(());
    }

    let versions = change.items.iter().map(|item| {
        (Key { group: item.group_name.clone(), data_id: item.data_id.clone() }, item.md5.clone())
    });
    wait_for_listeners(session, versions.collect(), mode)
}

fn send_batch(session: &Session, draft: &DraftRequest, is_dry_run: bool) -> Result<(), Error> {
    let request =
        ApplyBatch { namespace: session.namespace_param(), source: None, dry_run: is_dry_run };
    session.client.send_with_body(&request, &json!({ "items": draft.items })).map(drop)
}

fn wait_for_batch(
    session: &Session,
    draft: &DraftRequest,
    mode: &WriteModeArgs,
) -> Result<(), Error> {
    if !mode.wait {
        return Ok(());
    }

    let mut versions = Vec::new();
    for item in &draft.items {
        let key = Key { group: item.group_name.clone(), data_id: item.data_id.clone() };
        let md5 = match item.action {
            ItemAction::Delete => String::new(),
            // Listeners report the MD5 of the ciphertext.
            _ if key.is_encrypted() => {
                api::get_config(session, &key)?.map(|it| it.md5).unwrap_or_default()
            }
            _ => md5_hex(&item.content),
        };
        versions.push((key, md5));
    }
    wait_for_listeners(session, versions, mode)
}

fn wait_for_listeners(
    session: &Session,
    md5s: Vec<(Key, String)>,
    mode: &WriteModeArgs,
) -> Result<(), Error> {
    let version = |(key, md5)| ExpectedVersion { key, md5 };
    let expected = md5s.into_iter().map(version).collect();
    delivery::fail_if_undelivered(&delivery::wait_for_delivery(
        session,
        expected,
        mode.wait_timeout,
    ))
}
