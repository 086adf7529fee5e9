//! `nacre config set`, `unset`, `promote` and `replace`: from their arguments to previews.

use super::submit::submit;
use super::{api, compare};
use crate::args::keys::{EditArgs, PromoteArgs, ReplaceArgs, SubmitArgs};
use crate::client::Session;
use crate::error::{Error, format_list};
use crate::key_text::{file_name, key_name, note_skipped};
use crate::output::{note, pluralize};
use nacre_messages::keys::{
    KeyAction, KeyDiff, KeyEdit, KeyEditRequest, KeyEditResult, KeyFile, KeyProblem,
    KeyReplaceRequest, KeyReplacement, KeySource,
};
use nacre_messages::requests::{ListKeys, PreviewKeyEdits, PreviewKeyReplacement};

/// The default comment of a change names its keys if they fit into this many bytes.
const COMMENT_KEYS_BYTES_MAX: usize = 120;

fn new_edit(action: KeyAction, profile: Option<&str>, key: &str) -> KeyEdit {
    KeyEdit {
        action,
        profile: profile.unwrap_or_default().to_owned(),
        key: key.to_owned(),
        value: None,
    }
}

pub fn set(
    session: &mut Session,
    args: &EditArgs,
    assignments: &[String],
    is_json: bool,
) -> Result<(), Error> {
    let action = if is_json { KeyAction::SetJson } else { KeyAction::Set };
    let edits = assignments.iter().map(|assignment| {
        let (key, value) = split_assignment(assignment).filter(|(key, _)| !key.contains(": "))?;
        Some(KeyEdit {
            value: Some(value.to_owned()),
            ..new_edit(action, args.profile.as_deref(), key)
        })
    });

    // The error does not repeat the argument, which may be a password.
    let invalid = || Error::Input("invalid argument: expected KEY=VALUE".to_owned());
    let request = edit_request(session, args, edits.collect::<Option<_>>().ok_or_else(invalid)?);
    edit_config(session, "Set", (&request, &[]), args.create, &args.submit)
}

/// Splits at the first `=` outside brackets, as in `routes[id=orders].uri=lb://orders`.
fn split_assignment(assignment: &str) -> Option<(&str, &str)> {
    let mut is_in_brackets = false;
    assignment.split_once(|it| {
        is_in_brackets = it == '[' || is_in_brackets && it != ']';
        it == '=' && !is_in_brackets
    })
}

pub fn unset(session: &mut Session, args: &EditArgs, keys: &[String]) -> Result<(), Error> {
    let edits = keys.iter().map(|key| new_edit(KeyAction::Remove, args.profile.as_deref(), key));
    let request = edit_request(session, args, edits.collect());
    edit_config(session, "Remove", (&request, &[]), args.create, &args.submit)
}

fn edit_request(session: &Session, args: &EditArgs, edits: Vec<KeyEdit>) -> KeyEditRequest {
    let name = api::source(&session.namespace, &args.name.group, &args.name.data_id);
    KeyEditRequest { target: KeySource { md5: args.if_md5.clone(), ..name }, source: None, edits }
}

pub fn promote(session: &mut Session, args: &PromoteArgs) -> Result<(), Error> {
    let name = [&*args.name.group, &*args.name.data_id];
    let pair = compare::compare_config(session, name, &args.target, args.submit.secrets)?;
    // A text can be copied as a whole, but is never overwritten.
    if !args.keys.is_empty() || pair.before.exists && !pair.same_text {
        api::require_keys(&pair.after)?;
    }
    if pair.after.problem.is_some() && pair.before.exists {
        let unchanged = KeyEditResult { file: pair.before, ..KeyEditResult::default() };
        return submit(session, vec![unchanged], &[], "", &args.submit);
    }

    let profile = args.profile.as_deref();
    if let Some(unknown) = args.profile.as_ref().filter(|it| !pair.after.profiles.contains(it)) {
        return Err(Error::NotFound(format!(
            "{} has no profile {unknown}",
            file_name(&pair.after)
        )));
    }
    let edits = match args.keys.is_empty() {
        true => missing_keys(&pair, profile),
        false => args.keys.iter().map(|key| new_edit(KeyAction::Copy, profile, key)).collect(),
    };

    let source = Some(api::same_version(&pair.after));
    let request = KeyEditRequest { target: api::same_version(&pair.before), source, edits };
    session.namespace.clone_from(&pair.before.namespace_id);
    edit_config(session, "Promote", (&request, &args.keys), args.create, &args.submit)
}

/// A profile that only the source has usually holds its own addresses, so it must be requested.
fn missing_keys(pair: &KeyDiff, only_profile: Option<&str>) -> Vec<KeyEdit> {
    let is_selected = |profile: &String| match only_profile {
        Some(only) => only == profile,
        None => !pair.before.exists || compare::has_profile(pair, profile),
    };
    for profile in
        pair.after.profiles.iter().filter(|it| only_profile.is_none() && !is_selected(it))
    {
        note(&format!("the target has no profile {profile}; to copy its keys, add --profile"));
    }

    for change in pair.changes.iter().filter(|it| only_profile == Some(&*it.profile)) {
        if change.before.is_some() && change.after.is_some() {
            note(&format!("{} keeps the target's value; to copy it, name the key", change.key));
        }
    }

    for change in &pair.changes {
        if change.items.as_ref().is_some_and(|it| !it.added.is_empty())
            && is_selected(&change.profile)
        {
            let list = key_name(&change.profile, &change.key);
            note(&format!("the list {list} keeps the target's items; to copy it, name the key"));
        }
    }

    let missing = pair.changes.iter().filter(|it| it.before.is_none() && is_selected(&it.profile));
    missing.map(|it| new_edit(KeyAction::Copy, Some(&it.profile), &it.key)).collect()
}

fn edit_config(
    session: &mut Session,
    verb: &str,
    (request, named_keys): (&KeyEditRequest, &[String]),
    may_create: bool,
    args: &SubmitArgs,
) -> Result<(), Error> {
    let result = session
        .client
        .send_with_body(&PreviewKeyEdits { show_secrets: args.secrets.show_secrets }, request)?;
    if !result.file.exists || result.item.is_some() {
        check_creation(&result.file, may_create)?;
    }
    if result.item.is_none() && !request.edits.is_empty() || result.file.exists {
        api::require_keys(&result.file)?;
    }
    check_refusals(&result)?;
    if result.item.as_ref().is_some_and(|item| item.content.trim().is_empty()) {
        return Err(Error::Input("a config cannot be empty; use nacre config delete".to_owned()));
    }
    note_overrides(session, &result, args)?;

    if request.source.is_some() {
        reject_unnamed_secrets(&result, named_keys)?;
    }

    for name in &result.unresolved {
        note(&format!(
            "warning: {} does not define ${{{name}}}; add that key, unless another config or the \
             environment has it",
            file_name(&result.file)
        ));
    }

    for id in &result.duplicate_rule_ids {
        note(&format!(
            "warning: several rules of {} have the same id, {id}, and Sentinel's dashboard keeps \
             only one of them; change it with nacre config set",
            file_name(&result.file)
        ));
    }

    let mut keys = Vec::from_iter(request.edits.iter().map(|edit| &*edit.key)).join(", ");
    if keys.len() > COMMENT_KEYS_BYTES_MAX {
        keys = pluralize(request.edits.len(), "key");
    } else if keys.is_empty() {
        keys.clone_from(&result.file.data_id);
    }
    submit(session, vec![result], &[], &format!("{verb} {keys}"), args)
}

/// Each environment has its own secrets, so a section or an element that holds one is not enough.
fn reject_unnamed_secrets(result: &KeyEditResult, named_keys: &[String]) -> Result<(), Error> {
    let secrets =
        result.changes.iter().filter(|it| it.after.as_ref().is_some_and(|it| it.masked.is_some()));
    let unnamed = secrets.filter(|it| !named_keys.contains(&it.key));
    let names = Vec::from_iter(unnamed.map(|it| key_name(&it.profile, &it.key)));
    if names.is_empty() {
        return Ok(());
    }

    let heading = format!(
        "{} was not changed, because it would get secrets of the source",
        file_name(&result.file)
    );
    let remedy = "Give it its own values with nacre config set, or name each key to copy.";
    Err(Error::Input(format_list(&heading, &names)).with_hint(remedy))
}

/// Names the profiles that have their own value for an edited default.
fn note_overrides(
    session: &Session,
    result: &KeyEditResult,
    args: &SubmitArgs,
) -> Result<(), Error> {
    if result.file.profiles.len() < 2 {
        return Ok(());
    }

    let request = ListKeys { show_secrets: args.secrets.show_secrets };
    let list = session.client.send_with_body(&request, &api::same_version(&result.file))?;
    for entry in list.keys.iter().filter(|it| !it.profile.is_empty()) {
        let mut defaults = result.changes.iter().filter(|it| it.profile.is_empty());
        if defaults
            .any(|it| nacre_keys::is_same_name(it.list.as_ref().unwrap_or(&it.key), &entry.key))
        {
            note(&format!("profile {} has its own {}; see --profile", entry.profile, entry.key));
        }
    }
    Ok(())
}

fn check_creation(file: &KeyFile, may_create: bool) -> Result<(), Error> {
    let name = file_name(file);
    match &file.linked_from {
        None if file.exists => Ok(()),
        _ if may_create => Ok(()),
        None => Err(Error::NotFound(format!(
            "config {name} does not exist; to create it, add --create"
        ))),
        Some(source) => Err(Error::NotFound(format!(
            "config {name} is linked from namespace {source}; edit it there, or add --create to \
             override it with a copy"
        ))),
    }
}

fn check_refusals(result: &KeyEditResult) -> Result<(), Error> {
    let describe = |problem: &KeyProblem| {
        let key = problem.key.as_ref().map(|key| format!("{key}: ")).unwrap_or_default();
        let hint = match &*problem.code {
            "is-list" | "no-element" => ", with --json-values",
            "no-key" | "no-profile" if result.file.profiles.iter().any(|it| !it.is_empty()) => {
                "; see --profile"
            }
            _ => "",
        };
        format!("{key}{}{hint}", problem.text)
    };

    let reasons = Vec::from_iter(result.refused.iter().map(describe));
    let text = format_list(&format!("{} was not changed", file_name(&result.file)), &reasons);
    match result.refused.first().map(|problem| &*problem.code) {
        None => Ok(()),
        Some("no-key" | "no-element") => Err(Error::NotFound(text)),
        Some("rolling-out") => Err(Error::Conflict(text)),
        Some(_) => Err(Error::Input(text)),
    }
}

pub fn replace(session: &mut Session, args: &ReplaceArgs) -> Result<(), Error> {
    let mut request = KeyReplaceRequest {
        find: args.old.clone(),
        replacement: args.new.clone(),
        key: args.key.clone().unwrap_or_default(),
        namespace_ids: Vec::from_iter((!args.all_namespaces).then(|| session.namespace.clone())),
        group_name: args.group.clone().unwrap_or_default(),
        from: Some(String::new()),
    };
    let mut all = KeyReplacement::default();
    while request.from.is_some() {
        let show_secrets = args.submit.secrets.show_secrets;
        let page =
            session.client.send_with_body(&PreviewKeyReplacement { show_secrets }, &request)?;
        all.configs.extend(page.configs);
        all.skipped.extend(page.skipped);
        request.from = page.next;
    }
    if all.configs.is_empty() && all.skipped.is_empty() {
        return Err(Error::NotFound(
            "no value contains the text as a whole word; keys and the names in placeholders are \
             not searched, so use --key to narrow a shorter text"
                .to_owned(),
        ));
    }

    note_skipped(&all.skipped);
    let refused = all.configs.iter().filter(|it| !it.refused.is_empty()).count();
    let mut options = args.submit.clone();
    options.mode.dry_run |= !args.yes || refused > 0;
    // The comment names neither text, because both may be passwords.
    submit(session, all.configs, &all.skipped, "Replace a value", &options)?;

    if !args.yes && refused == 0 {
        note("this is a preview; to submit it, add --yes");
    }
    match (refused, all.skipped.len()) {
        _ if !args.yes && !args.submit.mode.dry_run => Ok(()),
        (0, 0) => Ok(()),
        (0, skipped) => Err(Error::Request(format!(
            "{} may still contain the text",
            pluralize(skipped, "config")
        ))),
        _ => Err(Error::Request(format!(
            "nothing was changed, because the edit of {} is refused; to leave those out, narrow \
             the command with -g or --key",
            pluralize(refused, "config")
        ))),
    }
}
