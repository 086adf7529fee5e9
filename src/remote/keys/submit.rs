//! Prints the previews of edits, and submits their items.

use crate::args::keys::SubmitArgs;
use crate::client::Session;
use crate::error::Error;
use crate::key_text::{change_line, file_name};
use crate::output::{note, pluralize};
use crate::write::{Route, Submission};
use nacre_messages::changes::ItemRequest;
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
    let mut submission = Submission::new(session, &args.mode, Route::Change)?;
    for (namespace, items) in take_items(&mut previews) {
        submission.add(&namespace, items, comment);
    }
    submission.check(session)?;
    let result = submission.send(session);

    let json = json!({
        "configs": previews, "skipped": skipped, "changes": submission.changes,
        "dryRun": args.mode.dry_run,
    });
    session.output.print(&json, || text + &submission.summary())?;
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
fn take_items(previews: &mut [KeyEditResult]) -> BTreeMap<String, Vec<ItemRequest>> {
    let mut by_namespace: BTreeMap<String, Vec<ItemRequest>> = BTreeMap::new();
    for KeyEditResult { file, item, .. } in previews {
        let Some(item) = item.take() else { continue };
        if file.gray_count > 0 {
            let releases = pluralize(file.gray_count, "gray release");
            note(&format!("warning: {} has {releases}, whose content stays", file_name(file)));
        }

        by_namespace.entry(file.namespace_id.clone()).or_default().push(item);
    }
    by_namespace
}
