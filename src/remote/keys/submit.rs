//! Prints the previews of edits, and submits their items.

use crate::args::keys::SubmitArgs;
use crate::client::Session;
use crate::config::api::{self, Key};
use crate::error::Error;
use crate::key_text::{change_line, file_name};
use crate::plan::{Origin, Plan, Route, Write};
use nacre_messages::keys::{KeyEditResult, KeyFile};
use nacre_runtime::escape;
use serde_json::json;
use std::collections::BTreeMap;

/// Writes the previews that have an item, and prints all of them. `comment` is the default one.
pub fn submit(
    session: &mut Session,
    mut previews: Vec<KeyEditResult>,
    skipped: &[KeyFile],
    comment: &str,
    args: &SubmitArgs,
) -> Result<(), Error> {
    let text = String::from_iter(previews.iter().map(|it| describe(it, args.mode.dry_run)));
    let mut plan = Plan::new(session, &args.mode, Route::Change)?;
    for (namespace, writes) in take_writes(session, &mut previews)? {
        plan.add(&namespace, writes, Some(comment));
    }
    plan.check(session)?;
    let result = plan.apply(session).and_then(|()| plan.wait(session));

    let json = json!({
        "configs": previews, "skipped": skipped, "changes": plan.changes,
        "dryRun": args.mode.dry_run,
    });
    session.output.print(&json, || text + &plan.describe_changes())?;
    result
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
fn take_writes(
    session: &mut Session,
    previews: &mut [KeyEditResult],
) -> Result<BTreeMap<String, Vec<Write>>, Error> {
    let mut by_namespace: BTreeMap<String, Vec<Write>> = BTreeMap::new();
    for KeyEditResult { file, item, .. } in previews {
        let Some(item) = item.take() else { continue };

        // The preview has only the number of the gray releases, and has refused a rollout.
        session.namespace.clone_from(&file.namespace_id);
        let key = Key { group: file.group_name.clone(), data_id: file.data_id.clone() };
        let current = if file.gray_count > 0 { api::get_config(session, &key)? } else { None };

        let write = Write::from_item(item, current.as_ref(), Origin::Generated);
        by_namespace.entry(file.namespace_id.clone()).or_default().push(write);
    }
    Ok(by_namespace)
}
