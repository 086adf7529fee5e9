//! Submits previews as changes. Each item names its base, so no concurrent edit is overwritten.

use crate::args::keys::SubmitArgs;
use crate::change::args::ChangeTarget;
use crate::change::{self, proposal};
use crate::client::{STATE_PATH, Session};
use crate::config::api::{self, BATCH_PATH, Key};
use crate::config::delivery::{self, ExpectedVersion, LongPollSnapshot};
use crate::error::Error;
use crate::http::Method;
use crate::key_text::{change_line, file_name};
use crate::output::{note, pluralize};
use nacre_messages::changes::{Change, DraftRequest, ItemRequest};
use nacre_messages::keys::{KeyEditResult, KeyFile};
use nacre_runtime::escape;
use nacre_shards::config::change::limits::ITEMS_MAX;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// A namespace, and a draft for it.
type Draft = (String, DraftRequest);

/// Writes the previews that have an item, and prints all of them. `comment` is the default one.
pub fn submit(
    session: &mut Session,
    mut previews: Vec<KeyEditResult>,
    skipped: &[KeyFile],
    comment: &str,
    args: &SubmitArgs,
) -> Result<(), Error> {
    let mut text = String::from_iter(previews.iter().map(|it| describe(it, args.mode.dry_run)));
    let drafts = take_drafts(&mut previews, args.comment.as_deref().unwrap_or(comment), args);

    // An external database has no changes. If one is requested, the server says so.
    let state: Value = session.client.get(STATE_PATH, &[])?;
    let is_batch = state["external_database"] == "true" && !args.proposal.is_proposal_requested();
    for (namespace, draft) in &drafts {
        session.namespace.clone_from(namespace);
        check(session, draft, is_batch, args)?;
    }

    let mut changes = Vec::new();
    let mut failures = Vec::new();
    for (namespace, draft) in drafts.iter().filter(|_| !args.mode.dry_run) {
        session.namespace.clone_from(namespace);
        let written = match is_batch {
            true => send_batch(session, draft, false),
            false => submit_change(session, draft, args, &mut changes),
        };

        let Err(error) = written.and_then(|()| wait_for_listeners(session, draft, args)) else {
            continue;
        };
        // A namespace that waits for approvals does not hold the others back.
        let must_stop = !matches!(error, Error::Denied(_));
        failures.push(error);
        if must_stop {
            if drafts.len() > 1 {
                note(&format!("stopped in namespace {namespace}; the rest was not submitted"));
            }
            break;
        }
    }

    for change in &changes {
        let place =
            if drafts.len() > 1 { format!(" in {}", change.namespace_id) } else { String::new() };
        text += &format!("change {}{place}: {}\n", change.id, change::status_text(change));
    }
    let json = json!({
        "configs": previews, "skipped": skipped, "changes": changes, "dryRun": args.mode.dry_run,
    });
    session.output.print(&json, || text)?;

    let last = failures.pop();
    failures.iter().for_each(|error| note(&error.to_string()));
    last.map_or(Ok(()), Err)
}

fn describe(preview: &KeyEditResult, is_dry_run: bool) -> String {
    let name = file_name(&preview.file);
    if let Some(problem) = preview.refused.first() {
        return format!("{name}: refused: {}\n", escape::one_line(&problem.text));
    }
    if preview.item.is_none() {
        return format!("{name}: unchanged\n");
    }

    let suffix = if is_dry_run { " (dry run)" } else { "" };
    format!("{name}{suffix}\n{}", String::from_iter(preview.changes.iter().map(change_line)))
}

/// Moves the items out of the previews, which are then free of secrets and can be printed.
fn take_drafts(previews: &mut [KeyEditResult], comment: &str, args: &SubmitArgs) -> Vec<Draft> {
    let mut by_namespace: BTreeMap<String, Vec<ItemRequest>> = BTreeMap::new();
    for KeyEditResult { file, item, .. } in previews {
        let Some(item) = item.take() else { continue };
        if file.gray_count > 0 {
            let releases = pluralize(file.gray_count, "gray release");
            note(&format!("warning: {} has {releases}, whose content stays", file_name(file)));
        }

        let item = ItemRequest { comment: Some(comment.to_owned()), ..item };
        by_namespace.entry(file.namespace_id.clone()).or_default().push(item);
    }

    let mut drafts = Vec::new();
    for (namespace, items) in by_namespace {
        if items.len() > ITEMS_MAX {
            note(&format!(
                "{namespace} needs several changes, because one holds {ITEMS_MAX} configs"
            ));
        }
        for items in items.chunks(ITEMS_MAX) {
            let comment = Some(comment.to_owned());
            let plan = proposal::plan(&args.proposal);
            let draft = DraftRequest { items: items.to_vec(), comment, plan, apply: None };
            drafts.push((namespace.clone(), draft));
        }
    }
    drafts
}

fn check(
    session: &Session,
    draft: &DraftRequest,
    is_batch: bool,
    args: &SubmitArgs,
) -> Result<(), Error> {
    if is_batch {
        return send_batch(session, draft, true);
    }

    let change = proposal::check_draft(session, "", draft)?;
    change.clients.iter().for_each(change::report::note_watched);
    if args.mode.dry_run && change.approvals_missing > 0 {
        note(&format!(
            "the change in {} would need approvals: {}",
            session.namespace, change.approvals_missing
        ));
    }
    Ok(())
}

fn send_batch(session: &Session, draft: &DraftRequest, is_dry_run: bool) -> Result<(), Error> {
    let pairs = [("namespaceId", &*session.namespace), ("dryRun", &*is_dry_run.to_string())];
    let body = json!({ "items": draft.items }).to_string();
    session.client.call(|http| http.send_json(Method::Post, BATCH_PATH, &pairs, &body)).map(drop)
}

/// Adds the change to `changes` once it is saved, even if it then fails.
fn submit_change(
    session: &Session,
    draft: &DraftRequest,
    args: &SubmitArgs,
    changes: &mut Vec<Change>,
) -> Result<(), Error> {
    let mut change = proposal::save_draft(session, "", draft)?;
    let result = if args.proposal.propose { Ok(()) } else { publish(session, &mut change, args) };
    changes.push(change);
    result
}

fn publish(session: &Session, change: &mut Change, args: &SubmitArgs) -> Result<(), Error> {
    match proposal::publish(session, change) {
        Ok(published) => *change = published,
        Err(conflict @ Error::Conflict(_)) => {
            // A draft that has lost a race can never be published.
            let target =
                ChangeTarget { id: change.id, digest: Some(change.digest.clone()), comment: None };
            match change::send_action(session, &target, "withdraw") {
                Ok(withdrawn) => *change = withdrawn,
                Err(error) => note(&format!("failed to withdraw change {}: {error}", change.id)),
            }
            return Err(conflict);
        }
        Err(error) => return Err(error),
    }

    if args.mode.wait {
        change::await_rollout(session, change, args.mode.wait_timeout)
    } else {
        Ok(())
    }
}

fn wait_for_listeners(
    session: &Session,
    draft: &DraftRequest,
    args: &SubmitArgs,
) -> Result<(), Error> {
    if !args.mode.wait {
        return Ok(());
    }

    let mut expected = Vec::new();
    for item in &draft.items {
        let key = Key { group: item.group_name.clone(), data_id: item.data_id.clone() };
        // Listeners report the MD5 of the ciphertext.
        let md5 = match key.is_encrypted() {
            true => api::get_config(session, &key)?.map(|stored| stored.md5).unwrap_or_default(),
            false => crate::config::content::md5_hex(&item.content),
        };
        expected.push(ExpectedVersion { key, md5, pollers: LongPollSnapshot::default() });
    }
    delivery::fail_if_undelivered(&delivery::wait_for_delivery(
        session,
        expected,
        args.mode.wait_timeout,
    ))
}
