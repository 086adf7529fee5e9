//! `nacre config rollback --since`: prints the server's plan, and submits it change by change.

use super::api::{self, Key};
use crate::args::rollback::RollbackArgs;
use crate::change::{proposal, publishing, status_text};
use crate::client::Session;
use crate::error::{Error, format_list};
use crate::namespace::warn_if_unknown;
use crate::output::local_time;
use crate::output::{note, pluralize};
use crate::risk::OnRisk;
use crate::timeline::period::{self, TimeSpec};
use nacre_messages::changes::Change;
use nacre_messages::requests::{PreviewRollback, RollbackParams, SubmitRollback};
use nacre_messages::rollback::{
    KeptGrayRelease, RollbackItem, RollbackPlan, RollbackRequest, RollbackResult, RollbackTarget,
};
use nacre_runtime::clock::wall_ms;
use nacre_shards::config::change::limits::ITEMS_MAX;
use serde_json::json;

struct Rollback<'a> {
    session: &'a Session,
    args: &'a RollbackArgs,
    since_ms: u64,
    /// All pages. After a submission, an item that the server has left alone says so.
    plan: RollbackPlan,
    changes: Vec<Change>,
}

pub fn run(
    session: &Session,
    args: &RollbackArgs,
    since: TimeSpec,
    on_risk: OnRisk,
) -> Result<(), Error> {
    let now_ms = wall_ms();
    let (since_ms, _) =
        period::resolve(Some(since), None, &local_time(now_ms)).map_err(Error::Input)?;
    if since_ms > now_ms {
        return Err(Error::Input(format!("--since: {} is in the future", format_local(since_ms))));
    }
    check_is_not_later_today(since, since_ms, now_ms)?;

    let mut rollback =
        Rollback { session, args, since_ms, plan: RollbackPlan::default(), changes: Vec::new() };
    rollback.fetch_plan()?;
    rollback.check_scope()?;
    rollback.check_dubbo_metadata(if args.yes { on_risk } else { OnRisk::Warn })?;

    let submitted = if args.yes { rollback.submit() } else { Ok(()) };
    rollback.print(submitted.is_ok())?;
    submitted?;
    rollback.outcome()
}

/// A time of day that is still to come means yesterday. Far back, that is more likely a wrong zone.
fn check_is_not_later_today(since: TimeSpec, since_ms: u64, now_ms: u64) -> Result<(), Error> {
    const HALF_DAY_MS: u64 = 12 * 3_600_000;

    let is_yesterday = local_time(since_ms).date() != local_time(now_ms).date();
    let is_time_of_day = matches!(since, TimeSpec::At { date: None, .. });
    if is_time_of_day && is_yesterday && now_ms - since_ms > HALF_DAY_MS {
        let yesterday = format_local(since_ms);
        return Err(Error::Input(format!(
            "--since: that time is still to come today; for yesterday, write '{yesterday}'"
        )));
    }
    Ok(())
}

fn format_local(unix_ms: u64) -> String {
    local_time(unix_ms).strftime("%F %T %:z").to_string()
}

fn key_of(item: &RollbackItem) -> Key {
    Key { group: item.group_name.clone(), data_id: item.data_id.clone() }
}

fn list_users(users: &[String]) -> String {
    let names = users.iter().map(|user| if user.is_empty() { "an anonymous client" } else { user });
    names.collect::<Vec<_>>().join(", ")
}

fn skip_reason(item: &RollbackItem, session: &Session) -> String {
    match (&*item.reason, item.rollout) {
        ("history", _) => "its history does not reach that far".to_owned(),
        ("other-editor", _) => format!("also edited by {}", list_users(&item.other_editors)),
        ("forbidden", _) => "no permission to write it".to_owned(),
        ("rollout", Some(id)) => {
            let command = session.command(&format!("change rollback {id}"));
            format!("change {id} is rolling it out; run: {command}")
        }
        ("modified", _) => "it has changed while the command ran".to_owned(),
        ("too-large", _) => "it exceeds the size of a change; roll it back by its name".to_owned(),
        (other, _) => other.to_owned(),
    }
}

impl Rollback<'_> {
    /// The parameters of both requests.
    fn params(&self) -> RollbackParams {
        let namespace = self.session.namespace_param();
        RollbackParams { namespace, since: self.since_ms, user: self.args.by.clone() }
    }

    fn fetch_plan(&mut self) -> Result<(), Error> {
        loop {
            let request = PreviewRollback {
                rollback: self.params(),
                group_name: self.args.group.clone(),
                from: self.plan.next.clone(),
            };
            let page = self.session.client.send(&request)?;

            let plan = &mut self.plan;
            plan.items.extend(page.items);
            plan.gray_releases.extend(page.gray_releases);
            plan.unchanged += page.unchanged;
            plan.editors.extend(page.editors);
            plan.deletions_unknown_before =
                plan.deletions_unknown_before.max(page.deletions_unknown_before);
            plan.is_partial = page.is_partial;
            plan.next = page.next;
            if plan.next.is_none() {
                plan.editors.sort();
                plan.editors.dedup();
                return Ok(());
            }
        }
    }

    /// Fails if the namespace, the group or the user matches nothing.
    fn check_scope(&self) -> Result<(), Error> {
        let RollbackPlan { items, unchanged, editors, is_partial, .. } = &self.plan;
        let is_unwritten = items.is_empty() && *unchanged == 0;
        if is_unwritten && !self.session.namespace_exists()? {
            // Listing fails if the namespace is unknown and has no configs.
            api::list_visible_configs(self.session, None)?;
        }
        warn_if_unknown(self.session);

        if *is_partial {
            note("warning: this covers only the configs that you may read");
        }
        if let Some(group) = self.args.group.as_ref().filter(|_| is_unwritten) {
            if api::list_visible_configs(self.session, Some(group))?.is_empty() {
                return Err(Error::Input(format!("group {group} has no configs")));
            }
            note(&format!("no config of group {group} was written since then"));
        }
        if let Some(user) = self.args.by.as_ref().filter(|user| !editors.contains(user)) {
            let others = match editors.is_empty() {
                true => String::new(),
                false => format!("; there are edits by {}", list_users(editors)),
            };
            return Err(Error::Input(format!("found no edit by {user} since then{others}")));
        }
        Ok(())
    }

    /// Providers publish their metadata only when they start, so it would stay missing.
    fn check_dubbo_metadata(&self, on_risk: OnRisk) -> Result<(), Error> {
        let removed = Vec::from_iter(self.writes().filter(|item| item.removes_dubbo_metadata));
        let Some(first) = removed.first() else { return Ok(()) };

        let risk = format!(
            "this removes what Dubbo's providers have published in {}, such as {}, so consumers \
             that start may not find them",
            pluralize(removed.len(), "config"),
            key_of(first)
        );
        on_risk.confirm(&risk, "narrow the rollback with --group or --by")
    }

    /// The option with which a later run selects the same time. A duration would move on.
    fn since_option(&self) -> String {
        format!("--since {}", local_time(self.since_ms).strftime("%FT%T%.f%:z"))
    }

    fn submit(&mut self) -> Result<(), Error> {
        let items = &self.plan.items;
        let mut order: Vec<_> = (0..items.len()).filter(|at| !items[*at].is_skipped()).collect();
        // Delete first, so that a full quota has room for the configs that return.
        order.sort_by_key(|at| items[*at].action != "delete");

        let mut remaining = &order[..];
        while !remaining.is_empty() {
            let chunk = &remaining[..remaining.len().min(ITEMS_MAX)];
            let result = self.submit_chunk(chunk).map_err(|error| {
                let count = pluralize(remaining.len(), "config");
                let since = self.since_option();
                note(&format!(
                    "{count} not submitted; the command with {since} continues with them"
                ));
                error.context("failed to submit a change")
            })?;

            for skipped in result.skipped {
                let is_same = |at: &&usize| key_of(&self.plan.items[**at]) == key_of(&skipped);
                if let Some(at) = chunk.iter().find(is_same) {
                    self.plan.items[*at] = skipped;
                }
            }
            if let Some(mut change) = result.change {
                // `outcome` reports the drafts that wait for approvals.
                let completed = match change.approvals_missing {
                    0 => publishing::complete(self.session, &mut change, &self.args.write.mode),
                    _ => Ok(()),
                };
                self.changes.push(change);
                completed?;
            }
            remaining = &remaining[result.handled.clamp(1, chunk.len())..];
        }
        Ok(())
    }

    /// Submits the plan's items at these positions.
    fn submit_chunk(&self, positions: &[usize]) -> Result<RollbackResult, Error> {
        let targets = positions.iter().map(|at| {
            let RollbackItem { group_name, data_id, base_md5, .. } = self.plan.items[*at].clone();
            RollbackTarget { group_name, data_id, base_md5 }
        });
        let mode = &self.args.write.mode;
        let request = RollbackRequest {
            items: targets.collect(),
            comment: mode.comment.clone(),
            propose: mode.proposal.is_proposal_requested(),
            plan: proposal::plan(&mode.proposal),
        };

        self.session.client.send_with_body(&SubmitRollback { rollback: self.params() }, &request)
    }

    fn writes(&self) -> impl Iterator<Item = &RollbackItem> {
        self.plan.items.iter().filter(|item| !item.is_skipped())
    }

    fn print(&self, is_finished: bool) -> Result<(), Error> {
        let changes = self.changes.iter().map(|change| {
            let Change { id, state, approvals_missing, .. } = change;
            json!({ "id": id, "state": state, "approvalsMissing": approvals_missing })
        });
        let json = json!({
            "namespaceId": self.session.namespace,
            "since": self.since_ms,
            "dryRun": !self.args.yes,
            "items": self.plan.items,
            "grayReleases": self.plan.gray_releases,
            "deletionsUnknownBefore": self.plan.deletions_unknown_before,
            "isPartial": self.plan.is_partial,
            "changes": changes.collect::<Vec<_>>(),
        });
        self.session.output.print(&json, || self.text())?;

        for item in self.writes().filter(|it| it.has_gray_releases && it.action != "delete") {
            note(&format!("warning: {} has gray releases, which are still served", key_of(item)));
        }
        if !self.plan.gray_releases.is_empty() {
            let list = self.session.command("config gray list");
            note(&format!("warning: a rollback leaves gray releases alone; see `{list}`"));
        }
        if !self.args.yes && self.writes().any(|item| item.has_policy) {
            note("an approval policy covers some of these configs");
        }
        if !self.args.yes && self.writes().next().is_some() {
            note(&format!("this is a preview; to submit it, use {} --yes", self.since_option()));
        }
        if is_finished && self.changes.iter().any(|change| change.state == "completed") {
            note(&format!("to roll back a change: {}", self.session.command("change rollback ID")));
        }
        Ok(())
    }

    fn text(&self) -> String {
        let (namespace, time) = (&self.session.namespace, format_local(self.since_ms));
        let mut text = format!("rollback of namespace {namespace} to {time}\n");
        for item in &self.plan.items {
            text += &format!("{} {}\n", item.action, key_of(item));
        }

        for KeptGrayRelease { group_name, data_id, name } in &self.plan.gray_releases {
            text += &format!("keep gray release {name} of {group_name}/{data_id}\n");
        }

        let count = |action| self.plan.items.iter().filter(|item| item.action == action).count();
        let [created, updated, deleted, skipped] =
            ["create", "update", "delete", "skip"].map(count);
        text += &match self.plan.items.is_empty() {
            true => "nothing to roll back\n".to_owned(),
            false => format!(
                "{created} to create, {updated} to update, {deleted} to delete, {skipped} skipped\n"
            ),
        };

        for change in &self.changes {
            text += &format!("change {}: {}\n", change.id, status_text(change));
        }
        text
    }

    /// Fails unless every config is back, or would be.
    fn outcome(&self) -> Result<(), Error> {
        let mut problems = Vec::new();
        let skipped = self.plan.items.iter().filter(|item| item.is_skipped());
        let skipped: Vec<_> = skipped
            .map(|item| format!("{}: {}", key_of(item), skip_reason(item, self.session)))
            .collect();
        if !skipped.is_empty() {
            problems.push(format_list("these configs are left alone", &skipped));
        }
        if let Some(time) = self.plan.deletions_unknown_before.map(format_local) {
            problems.push(format!(
                "the history does not reach that far: configs that were deleted before {time} \
                 may be missing"
            ));
        }
        let is_incomplete = !problems.is_empty();

        let drafts = self.changes.iter().filter(|change| change.is_draft());
        let drafts: Vec<_> = drafts.map(|change| change.id.to_string()).collect();
        if !drafts.is_empty() && !self.args.write.mode.proposal.propose {
            problems.push(format!(
                "these changes need approval: {}; after `nacre change approve`, publish them with \
                 `nacre change publish`, or run this command again with {}",
                drafts.join(", "),
                self.since_option()
            ));
        }

        match problems.join("\n") {
            text if text.is_empty() => Ok(()),
            text if is_incomplete => Err(Error::Conflict(text)),
            text => Err(Error::Denied(text)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_of_day_that_is_about_to_come_is_not_taken_for_yesterday() {
        const HOUR_MS: u64 = 3_600_000;
        let now_ms = wall_ms();
        let check = |text, ago_ms: u64| {
            check_is_not_later_today(TimeSpec::parse(text).unwrap(), now_ms - ago_ms, now_ms)
        };

        assert!(check("14:00", 25 * HOUR_MS).is_err());
        assert!(check("14:00", 11 * HOUR_MS).is_ok());
        assert!(check("2026-05-17 14:00", 25 * HOUR_MS).is_ok());
    }
}
