//! Writes a plan that has passed its checks, and says what was written if it fails midway.

use super::check::explain_denial;
use super::{Part, Plan, Route, Write, batches};
use crate::change::{proposal, publishing};
use crate::client::Session;
use crate::config::api;
use crate::config::content::md5_hex;
use crate::config::delivery::{self, ExpectedVersion};
use crate::error::{Error, format_list};
use crate::namespace;
use crate::output::{note, pluralize};
use nacre_shards::config::change::limits::ITEMS_MAX;
use nacre_shards::limits::{BATCH_BYTES_MAX, BATCH_ITEMS_MAX};

impl Plan<'_> {
    /// Does nothing in a dry run.
    pub fn apply(&mut self, session: &mut Session) -> Result<(), Error> {
        self.note_division();
        if self.mode.dry_run {
            return Ok(());
        }

        let (parts, mut done) = (std::mem::take(&mut self.parts), Vec::new());
        let result =
            create_namespaces(session, &parts, &mut done).and_then(|()| match self.route {
                Route::Batch => self.send_batches(session, &parts, &mut done),
                Route::Change => self.submit_changes(session, &parts),
            });
        self.parts = parts;

        result.map_err(|error| match done.is_empty() {
            true => error,
            false => error.with_hint(&format_list("This was written before the failure", &done)),
        })
    }

    fn note_division(&self) {
        for part in &self.parts {
            let (namespace, count) = (&part.namespace, self.requests(part).len());
            match self.route {
                _ if count <= 1 => {}
                Route::Batch => note(&format!(
                    "warning: {} changes are too large for one atomic batch ({BATCH_ITEMS_MAX} \
                     configs, {} MiB), so they are applied in {count} batches",
                    part.writes.len(),
                    BATCH_BYTES_MAX >> 20,
                )),
                Route::Change => note(&format!(
                    "{namespace} needs several changes, because one holds {ITEMS_MAX} configs"
                )),
            }
        }
    }

    fn send_batches(
        &mut self,
        session: &mut Session,
        parts: &[Part],
        done: &mut Vec<String>,
    ) -> Result<(), Error> {
        for part in parts {
            session.namespace.clone_from(&part.namespace);
            for writes in self.requests(part) {
                let entry = self.apply_entry.take();
                match batches::send(session, writes, &self.source, entry.as_ref()) {
                    Ok(()) => {}
                    // An earlier attempt may have succeeded, and lost its response.
                    Err(Error::Conflict(_)) if writes.iter().all(|it| is_applied(session, it)) => {}
                    Err(error) => return Err(explain_failure(session, writes, error)),
                }

                done.push(describe_batch(&part.namespace, writes));
                self.written.extend(writes.iter().map(|it| (part.namespace.clone(), it.key())));
            }
        }
        Ok(())
    }

    fn submit_changes(&mut self, session: &mut Session, parts: &[Part]) -> Result<(), Error> {
        let requests =
            parts.iter().flat_map(|it| self.requests(it).into_iter().map(move |w| (it, w)));
        let requests = Vec::from_iter(requests);

        let mut denial: Option<Error> = None;
        for (at, (part, writes)) in requests.iter().enumerate() {
            session.namespace.clone_from(&part.namespace);
            let saved = proposal::save_draft(session, &self.source, &self.draft(part, writes));
            let result = saved.and_then(|mut change| {
                let result = publishing::complete(session, &mut change, self.mode);
                self.changes.push(change);
                result
            });

            let Err(error) = result else { continue };
            denial.take().inspect(|earlier| note(&earlier.to_string()));

            // A namespace that waits for approvals does not hold the others back.
            let rest = requests[at + 1..].iter().map(|(it, w)| describe_batch(&it.namespace, w));
            match (error, Vec::from_iter(rest)) {
                (error @ Error::Denied(_), _) => denial = Some(error),
                (error, rest) if rest.is_empty() => return Err(error),
                (error, rest) => return Err(error.with_hint(&format_list("Not submitted", &rest))),
            }
        }
        denial.map_or(Ok(()), Err)
    }

    /// With `--wait`, waits for the listeners of the batches. A change has waited for its own.
    pub fn wait(&mut self, session: &mut Session) -> Result<(), Error> {
        for part in self.parts.iter_mut().filter(|_| self.mode.wait) {
            session.namespace.clone_from(&part.namespace);
            let mut expected = std::mem::take(&mut part.unchanged);
            for write in part.writes.iter().filter(|_| self.route == Route::Batch) {
                expected
                    .push(ExpectedVersion { md5: stored_md5(session, write)?, key: write.key() });
            }

            if !expected.is_empty() {
                let timeout = self.mode.wait_timeout;
                self.pending.extend(delivery::wait_for_delivery(session, expected, timeout));
            }
        }
        delivery::fail_if_undelivered(&self.pending)
    }
}

fn create_namespaces(
    session: &mut Session,
    parts: &[Part],
    done: &mut Vec<String>,
) -> Result<(), Error> {
    for Part { namespace: id, creation, .. } in parts {
        let Some(details) = creation else { continue };
        session.namespace.clone_from(id);

        let created = namespace::create(session, details, false);
        created.map_err(|error| error.context(format_args!("failed to create namespace {id}")))?;
        done.push(format!("namespace {id}"));
    }
    Ok(())
}

/// Listeners report the MD5 of the ciphertext, which only the server knows.
fn stored_md5(session: &Session, write: &Write) -> Result<String, Error> {
    Ok(match write.key() {
        _ if write.is_deletion() => String::new(),
        key if key.is_encrypted() => {
            api::get_config(session, &key)?.map(|it| it.md5).unwrap_or_default()
        }
        _ => md5_hex(&write.item.content),
    })
}

fn is_applied(session: &Session, write: &Write) -> bool {
    api::get_config(session, &write.key()).is_ok_and(|current| match current {
        None => write.is_deletion(),
        Some(config) => write.has_written(&config),
    })
}

/// The writes are sorted, so the first and the last name identify them all.
fn describe_batch(namespace: &str, writes: &[Write]) -> String {
    let runs = writes.chunk_by(|one, other| one.is_deletion() == other.is_deletion()).map(|run| {
        let verb = if run[0].is_deletion() { "deletion" } else { "publish" };
        match run {
            [first, .., last] => {
                let count = pluralize(run.len(), "config");
                format!("the {verb} of {count}, from {} to {}", first.key(), last.key())
            }
            _ => format!("the {verb} of {}", run[0].key()),
        }
    });
    format!("in {namespace}, {}", Vec::from_iter(runs).join(", and "))
}

fn explain_failure(session: &Session, writes: &[Write], error: Error) -> Error {
    match error {
        Error::Unavailable(_) => error.context(format_args!(
            "{} has an unknown outcome; the batch was applied either completely or not at all",
            describe_batch(&session.namespace, writes)
        )),
        _ => explain_denial(session, writes, error.context("the batch was rejected")),
    }
}
