//! The guards of all writes: those of the command line, and then the server's dry run.

use super::batches::DryRun;
use super::{Origin, Part, Plan, Route, Write};
use crate::change::{self, proposal};
use crate::client::Session;
use crate::config::api::{self, Key};
use crate::config::content::{ContentValidator, md5_hex};
use crate::error::Error;
use crate::output::note;
use crate::request::Encoded;
use crate::{links, namespace};
use nacre_messages::changes::DraftRequest;
use nacre_messages::requests::ApplyBatch;
use nacre_shards::config::change::limits::ITEMS_MAX;
use serde::de::IgnoredAny;
use std::collections::BTreeSet;

/// Ends the error of a direct write that a policy denies.
pub const PROPOSAL_HINT: &str = "To propose it, add --propose.";

impl Plan<'_> {
    /// Fails unless the whole plan can be applied.
    pub fn check(&self, session: &mut Session) -> Result<(), Error> {
        self.validate()?;
        for part in &self.parts {
            session.namespace.clone_from(&part.namespace);
            self.check_part(session, part)?;
        }

        // A single batch is atomic, so it is its own dry run.
        let is_atomic = self.route == Route::Batch
            && self.request_count() == 1
            && self.parts.iter().all(|part| part.creation.is_none());
        if is_atomic && !self.mode.dry_run { Ok(()) } else { self.ask_server(session) }
    }

    /// Checks the same writes as a proposal.
    pub fn check_as_proposal(self, session: &mut Session) -> Result<(), Error> {
        Self { route: Route::Change, ..self }.ask_server(session)
    }

    /// For a migration: removes what the server would reject, and names it with the reason.
    pub fn leave_out_rejected(&mut self, session: &mut Session) -> Result<Vec<String>, Error> {
        let mut lines = Vec::new();
        for part in &mut self.parts {
            let namespace = &part.namespace;
            session.namespace.clone_from(namespace);
            if let Some(details) = &part.creation
                && let Err(error @ Error::Input(_)) = namespace::create(session, details, true)
            {
                lines.push(format!("namespace {namespace}: {error}"));
                part.creation = None;
            }
            // A change is reviewed as a whole.
            if self.route == Route::Change {
                continue;
            }

            let send = |request: &ApplyBatch, body| send_dry_run(session, request, body);
            let mut rejected = BTreeSet::new();
            for (key, error) in DryRun::new(namespace, &send).find_rejections(&part.writes)? {
                lines.push(format!("config {namespace} {} {}: {error}", key.group, key.data_id));
                rejected.insert(key);
            }
            part.writes.retain(|write| !rejected.contains(&write.key()));
        }
        Ok(lines)
    }

    fn validate(&self) -> Result<(), Error> {
        let mut validator = ContentValidator::default();
        let publishes = self.parts.iter().flat_map(|it| &it.writes).filter(|it| !it.is_deletion());

        for write in publishes.filter(|it| it.item.encrypted_data_key.is_none()) {
            let (key, content) = (write.key(), &write.item.content);
            let config_type = write.item.r#type.as_deref().unwrap_or_default();
            if write.replaces_client_encrypted {
                return Err(api::client_encrypted_error(&key));
            }

            match write.origin {
                Origin::Person(check) => {
                    validator.check(check, &key, write.is_creation(), config_type, content);
                }
                Origin::Server(check) => {
                    if let Some(problem) = check(config_type, content).first() {
                        note(&format!("warning: {key} is invalid {config_type}: {problem}"));
                    }
                }
                Origin::Generated => {}
            }
        }
        validator.finish()
    }

    fn check_part(&self, session: &Session, part: &Part) -> Result<(), Error> {
        let keys = |is_wanted: fn(&Write) -> bool| {
            Vec::from_iter(part.writes.iter().filter(|it| is_wanted(it)).map(Write::key))
        };
        let (created, deleted) = (keys(Write::is_creation), keys(Write::is_deletion));
        match (&part.creation, created.first()) {
            (Some(details), _) => namespace::create(session, details, true)?,
            (None, Some(key)) => require_namespace(session, &key.group)?,
            (None, None) => {}
        }

        for write in &part.writes {
            if let Some(id) = write.rollout
                && !self.repeats_rollout(session, part, id)?
            {
                return Err(rollout_conflict(session, id, &write.key()));
            }
            note_gray_releases(&write.key(), &write.gray_names, write.is_deletion());
        }
        note_orphaned_gray_releases(session, &created);

        match (&created[..], &deleted[..]) {
            ([only], []) => links::note_write(session, only, false),
            ([], [only]) => links::note_write(session, only, true),
            _ => links::note_writes(session, &created, &deleted),
        }
        Ok(())
    }

    /// A repeated `--rollout` finds its own change.
    fn repeats_rollout(&self, session: &Session, part: &Part, id: u64) -> Result<bool, Error> {
        if self.mode.proposal.rollout.is_none() {
            return Ok(false);
        }

        let items = change::get_change(session, id)?.items;
        Ok(items.iter().all(|item| {
            let mut writes = part.writes.iter().map(|write| &write.item);
            writes
                .find(|it| (&it.group_name, &it.data_id) == (&item.group_name, &item.data_id))
                .is_some_and(|it| item.md5.is_empty() || md5_hex(&it.content) == item.md5)
        }))
    }

    fn ask_server(&self, session: &mut Session) -> Result<(), Error> {
        for part in &self.parts {
            session.namespace.clone_from(&part.namespace);
            let send = |request: &ApplyBatch, body| send_dry_run(session, request, body);
            let mut dry_run = DryRun::new(&part.namespace, &send);

            for writes in self.requests(part) {
                match self.route {
                    Route::Change => self.check_draft(session, &self.draft(part, writes))?,
                    Route::Batch => dry_run.check(writes).map_err(|error| {
                        explain_denial(session, writes, error.context("nothing was changed"))
                    })?,
                }
            }
        }
        Ok(())
    }

    /// Also reports what the draft's rollout would watch.
    fn check_draft(&self, session: &Session, draft: &DraftRequest) -> Result<(), Error> {
        let change = proposal::check_draft(session, &self.source, draft)?;
        change.clients.iter().for_each(change::report::note_watched);

        if self.mode.dry_run && change.approvals_missing > 0 {
            let missing = change.approvals_missing;
            note(&format!("in {}, the change would need approvals: {missing}", session.namespace));
        }
        Ok(())
    }
}

fn send_dry_run(session: &Session, request: &ApplyBatch, body: String) -> Result<(), Error> {
    session.client.send_encoded::<IgnoredAny>(&Encoded::with_encoded_body(request, body)).map(drop)
}

/// Fails if the session's namespace was never created and has no configs, so it may be mistyped.
/// The user must be able to read `group`.
pub fn require_namespace(session: &Session, group: &str) -> Result<(), Error> {
    if session.namespace_exists()? {
        Ok(())
    } else {
        api::list_configs(session, Some(group)).map(drop)
    }
}

pub fn rollout_conflict(session: &Session, id: u64, key: &Key) -> Error {
    let command = session.command(&format!("change rollback {id}"));
    Error::Conflict(format!("change {id} is rolling out {key}; wait for it, or run: {command}"))
}

/// Names `--propose` if a direct write was denied, and a draft would be accepted.
pub(super) fn explain_denial(session: &Session, writes: &[Write], error: Error) -> Error {
    if !matches!(error, Error::Denied(_)) {
        return error;
    }

    let is_accepted = |writes: &[Write]| {
        let items = writes.iter().map(|write| write.item.clone()).collect();
        proposal::check_draft(session, "", &DraftRequest { items, ..Default::default() }).is_ok()
    };
    if writes.chunks(ITEMS_MAX).all(is_accepted) { error.with_hint(PROPOSAL_HINT) } else { error }
}

fn note_gray_releases(key: &Key, names: &[String], is_deletion: bool) {
    match names.join(", ") {
        names if names.is_empty() => {}
        names if is_deletion => note(&format!("deleting {key} ends its gray releases: {names}")),
        names => {
            note(&format!("warning: {key} has gray releases, which are still served: {names}"))
        }
    }
}

/// A user who may only write cannot list them, and still gets the write.
fn note_orphaned_gray_releases(session: &Session, created: &[Key]) {
    let only = match created {
        [] => return,
        [only] => Some(only),
        _ => None,
    };

    for orphan in api::list_gray_names(session, only, true).unwrap_or_default() {
        if created.binary_search(&orphan.key).is_ok() {
            note_gray_releases(&orphan.key, &orphan.gray_names, false);
        }
    }
}
