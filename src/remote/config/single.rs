//! Writes one whole config, for `put`, `delete` and `rollback`.

use super::api::{self, Config, Key, Metadata};
use super::content::md5_hex;
use super::delivery::{self, ExpectedVersion};
use crate::args::WriteModeArgs;
use crate::client::Session;
use crate::error::Error;
use crate::links;
use crate::output::note;
use crate::write::{self, Route, Submission};
use nacre_messages::changes::ItemRequest;
use serde_json::{Value, json};

pub struct SingleWrite<'a> {
    pub key: &'a Key,
    pub current: Option<&'a Config>,
    /// `None` deletes the config.
    pub new: Option<(&'a str, &'a Metadata)>,
    pub mode: &'a WriteModeArgs,
}

impl SingleWrite<'_> {
    /// Writes, and prints the result. `verb` begins the default comment of a change.
    pub fn run(&self, session: &mut Session, verb: &str) -> Result<(), Error> {
        let Self { key, current, new, mode } = *self;
        // A repeated `--rollout` finds its own change, and the server rejects any other.
        if let Some(id) = current.and_then(|config| config.rollout)
            && (self.is_unchanged() || !self.continues_rollout(session, id)?)
        {
            return Err(Error::Conflict(format!(
                "change {id} is rolling out {key}; wait for it, or run: {}",
                session.command(&format!("change rollback {id}"))
            )));
        }
        if self.is_unchanged() {
            if mode.comment.is_some() {
                note(&format!("{key} is unchanged, so the comment is not stored"));
            }
            return self.write_directly(session);
        }

        match current {
            Some(config) => config.warn_about_gray_releases(),
            None => api::warn_about_orphaned_gray_releases(session, key),
        }
        if new.is_none() || current.is_none() {
            links::note_write(session, key, new.is_none());
        }

        // Only a change can hold the comment of a deletion.
        if mode.proposal.is_proposal_requested() || new.is_none() && mode.comment.is_some() {
            return self.submit_change(session, verb);
        }
        self.write_directly(session)
            .map_err(|error| write::explain_denial(session, &[self.item()], error))
    }

    fn continues_rollout(&self, session: &Session, id: u64) -> Result<bool, Error> {
        if self.mode.proposal.rollout.is_none() {
            return Ok(false);
        }
        let items = crate::change::get_change(session, id)?.items;
        Ok(matches!(&items[..], [only] if Some(&only.md5) == self.new_md5().as_ref()))
    }

    fn is_unchanged(&self) -> bool {
        self.current.map(|config| (&*config.content, &config.metadata)) == self.new
    }

    fn base_md5(&self) -> Option<&str> {
        self.current.map(|config| &*config.md5)
    }

    fn new_md5(&self) -> Option<String> {
        self.new.map(|(content, _)| md5_hex(content))
    }

    fn item(&self) -> ItemRequest {
        api::item_request(self.key, self.new, self.base_md5())
    }

    fn submit_change(&self, session: &mut Session, verb: &str) -> Result<(), Error> {
        let mut submission = Submission::new(session, self.mode, Route::Change)?;
        submission.add(
            &session.namespace,
            vec![self.item()],
            &format!("{verb} {}", self.key.data_id),
        );
        submission.check(session)?;

        let result = submission.send(session);
        if result.is_ok() || !submission.changes.is_empty() {
            let (mut json, line) = self.describe(self.new_md5(), &[]);
            json["changes"] = json!(submission.changes);
            session.output.print(&json, || line + &submission.summary())?;
        }
        result
    }

    /// Uses Nacos' own routes.
    fn write_directly(&self, session: &Session) -> Result<(), Error> {
        let Self { key, new, mode, .. } = *self;
        let replaces = self.base_md5();

        match new {
            _ if self.is_unchanged() => {}
            _ if mode.dry_run => api::dry_run_write(session, &self.item())?,
            Some((content, metadata)) => {
                api::publish(session, key, content, metadata, replaces, mode.comment.as_deref())?
            }
            None => api::delete_config(session, key)?,
        }

        let mut md5 = self.new_md5();
        if key.is_encrypted() && new.is_some() && !mode.dry_run {
            // Fetch the stored config's MD5, because listeners report the MD5 of the ciphertext.
            md5 = api::get_config(session, key)?.map(|stored| stored.md5);
        }
        let mut pending = Vec::new();
        if mode.wait {
            let expected =
                ExpectedVersion { key: key.clone(), md5: md5.clone().unwrap_or_default() };
            pending = delivery::wait_for_delivery(session, vec![expected], mode.wait_timeout);
        }

        let (json, line) = self.describe(md5, &pending);
        session.output.print(&json, || line)?;
        delivery::fail_if_undelivered(&pending)
    }

    fn describe(&self, md5: Option<String>, pending: &[String]) -> (Value, String) {
        let action = match (self.current, self.new) {
            _ if self.is_unchanged() => "unchanged",
            (None, _) => "create",
            (_, None) => "delete",
            _ => "update",
        };
        let json = json!({
            "group": self.key.group,
            "dataId": self.key.data_id,
            "action": action,
            "md5": md5,
            "dryRun": self.mode.dry_run,
            "pending": pending,
        });

        let suffix = if self.mode.dry_run { " (dry run)" } else { "" };
        (json, format!("{action} {}{suffix}\n", self.key))
    }
}
