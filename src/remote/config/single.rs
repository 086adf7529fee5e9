//! The plan of one whole config, for `put`, `edit`, `delete` and `rollback`.

use super::api::{self, Config, Key, Metadata};
use super::content::md5_hex;
use super::delivery::ExpectedVersion;
use crate::args::WriteModeArgs;
use crate::client::Session;
use crate::error::Error;
use crate::output::note;
use crate::plan::{self, Origin, Plan, Route, Write};
use serde_json::json;

pub struct SingleWrite<'a> {
    pub key: &'a Key,
    pub current: Option<&'a Config>,
    /// `None` deletes the config.
    pub new: Option<(&'a str, &'a Metadata)>,
    pub origin: Origin,
    pub mode: &'a WriteModeArgs,
}

impl<'a> SingleWrite<'a> {
    /// Writes, and prints the result. `verb` begins the default comment of a change.
    pub fn run(&self, session: &mut Session, verb: &str) -> Result<(), Error> {
        let mut plan = self.plan(session, verb)?;
        let result = plan.execute(session);
        if matches!(result, Ok(()) | Err(Error::Undelivered(_))) || !plan.changes.is_empty() {
            self.print(session, &plan)?;
        }
        result
    }

    fn plan(&self, session: &Session, verb: &str) -> Result<Plan<'a>, Error> {
        let Self { key, current, new, origin, mode } = *self;

        // Only a change can hold the comment of a deletion.
        let has_lone_comment = new.is_none() && mode.comment.is_some();
        let usual = if has_lone_comment { Route::Change } else { Route::Batch };
        let mut plan = Plan::new(session, mode, usual)?;

        let Some(unchanged) = current.filter(|_| self.is_unchanged()) else {
            let comment = format!("{verb} {}", key.data_id);
            let comment = (plan.route() == Route::Change).then_some(&*comment);
            plan.add(&session.namespace, vec![Write::new(key, current, new, origin)], comment);
            return Ok(plan);
        };

        if let Some(id) = unchanged.rollout {
            return Err(plan::rollout_conflict(session, id, key));
        }
        if mode.comment.is_some() {
            note(&format!("{key} is unchanged, so the comment is not stored"));
        }
        plan.add(&session.namespace, Vec::new(), None);
        plan.await_unchanged(vec![ExpectedVersion {
            key: key.clone(),
            md5: unchanged.md5.clone(),
        }]);
        Ok(plan)
    }

    fn is_unchanged(&self) -> bool {
        self.current.map(|config| (&*config.content, &config.metadata)) == self.new
    }

    fn print(&self, session: &Session, plan: &Plan<'_>) -> Result<(), Error> {
        let action = match (self.current, self.new) {
            _ if self.is_unchanged() => "unchanged",
            (None, _) => "create",
            (_, None) => "delete",
            _ => "update",
        };

        let is_change = plan.route() == Route::Change && !self.is_unchanged();
        let mut md5 = self.new.map(|(content, _)| md5_hex(content));
        if self.key.is_encrypted() && md5.is_some() && !self.mode.dry_run && !is_change {
            // That of the ciphertext.
            md5 = api::get_config(session, self.key)?.map(|stored| stored.md5);
        }

        let mut json = json!({
            "group": self.key.group,
            "dataId": self.key.data_id,
            "action": action,
            "md5": md5,
            "dryRun": self.mode.dry_run,
            "pending": plan.pending,
        });
        if is_change {
            json["changes"] = json!(plan.changes);
        }

        let suffix = if self.mode.dry_run { " (dry run)" } else { "" };
        session
            .output
            .print(&json, || format!("{action} {}{suffix}\n{}", self.key, plan.describe_changes()))
    }
}
