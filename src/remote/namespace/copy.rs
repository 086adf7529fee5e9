//! `nacre namespace copy`: copies whole configs of any format, with their attributes.

use crate::args::{CopyArgs, OnConflict};
use crate::client::{JOBS, Session};
use crate::config::api::{self, Config, Key};
use crate::error::{Error, format_list};
use crate::output::note;
use crate::write::{Route, Submission};
use crate::{links, parallel};
use nacre_messages::changes::ItemRequest;
use nacre_shards::config::class::ConfigClass;
use serde_json::json;
use std::collections::BTreeMap;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Create,
    Update,
    Skip,
    Unchanged,
}

impl Action {
    fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Skip => "skip",
            Self::Unchanged => "unchanged",
        }
    }
}

/// The session begins in the source namespace.
pub fn run(session: &mut Session, args: &CopyArgs) -> Result<(), Error> {
    if args.id == args.to {
        return Err(Error::Input(format!("{} is both source and target", args.id)));
    }
    let configs = read_source(session, args)?;

    session.namespace.clone_from(&args.to);
    super::check_session_namespace(session)?;
    let is_new = !session.namespace_exists()?;
    if let Some(hint) = super::display_name_hint(&session.client, &args.to).filter(|_| is_new) {
        return Err(Error::Input(hint));
    }

    let mut items = Vec::new();
    let actions = plan(session, &configs, args.conflict, &mut items)?;
    let mut submission = Submission::new(session, &args.mode, Route::Batch)?;
    submission.add(&args.to, items, &format!("Copy from namespace {}", args.id));
    submission.check(session)?;

    if is_new {
        let created = super::create(session, &args.to, "", args.mode.dry_run);
        created.map_err(|error| {
            error.context(format_args!("failed to create namespace {}", args.to))
        })?;
    }
    let result = submission.send(session);
    if result.is_err() && submission.changes.is_empty() {
        note("the same command continues with the configs that are still missing");
        return result;
    }

    let rows = actions.iter().map(|(key, action)| json!({ "group": key.group, "dataId": key.data_id, "action": action.name() }));
    let json = json!({
        "id": args.id, "to": args.to, "configs": Vec::from_iter(rows),
        "changes": submission.changes, "dryRun": args.mode.dry_run,
    });
    session.output.print(&json, || {
        let suffix = if args.mode.dry_run { " (dry run)" } else { "" };
        let creation = is_new.then(|| format!("create namespace {}{suffix}\n", args.to));
        let lines =
            actions.iter().map(|(key, action)| format!("{} {key}{suffix}\n", action.name()));
        creation.into_iter().chain(lines).chain([submission.summary()]).collect()
    })?;
    result
}

/// Reads the configs, by the names that they get in the target.
fn read_source(session: &Session, args: &CopyArgs) -> Result<BTreeMap<Key, Config>, Error> {
    super::check_session_namespace(session)?;
    let listed = api::list_configs(session, args.group.as_deref())?;

    let mut configs = BTreeMap::new();
    for config in parallel::map(&listed, JOBS, |it| api::get_config(session, &it.key)) {
        let Some(config) = config? else { continue };
        let mut key = config.key.clone();
        if !ConfigClass::new(&key.group, &key.data_id, &config.metadata.tags).is_user() {
            note(&format!("skipped {key}: it belongs to the AI registry"));
            continue;
        }
        if !config.gray_names.is_empty() {
            note(&format!("the gray releases of {key} are not copied"));
        }

        if let Some((old, new)) = &args.rename {
            key.data_id = renamed(&key.data_id, old, new).unwrap_or(key.data_id);
        }
        if configs.insert(key.clone(), config).is_some() {
            return Err(Error::Input(format!("--rename gives two configs the name {key}")));
        }
    }

    if configs.is_empty() {
        return Err(Error::NotFound(format!("namespace {} has no configs to copy", args.id)));
    }
    if let Some((old, _)) = &args.rename
        && configs.iter().all(|(key, config)| *key == config.key)
    {
        return Err(Error::Input(format!("--rename changes no name: no data ID ends with {old}")));
    }
    Ok(configs)
}

/// Replaces the last word of a data ID, or that before its extension.
fn renamed(data_id: &str, old: &str, new: &str) -> Option<String> {
    [data_id.len()].into_iter().chain(data_id.rfind('.')).find_map(|end| {
        let (name, extension) = data_id.split_at(end);
        let stem = name.strip_suffix(old).filter(|it| it.ends_with(['-', '_', '.']))?;
        Some(format!("{stem}{new}{extension}"))
    })
}

/// Decides about each config, and adds the writes to `items`.
fn plan<'a>(
    session: &Session,
    configs: &'a BTreeMap<Key, Config>,
    on_conflict: OnConflict,
    items: &mut Vec<ItemRequest>,
) -> Result<Vec<(&'a Key, Action)>, Error> {
    let keys = Vec::from_iter(configs.keys());
    let existing = parallel::map(&keys, JOBS, |key| api::get_config(session, key));
    let existing = existing.into_iter().collect::<Result<Vec<_>, _>>()?;
    let absent = keys.iter().zip(&existing).filter(|(_, it)| it.is_none()).map(|(key, _)| *key);
    let linked = links::overridden_contents(session, &Vec::from_iter(absent))?;

    let mut actions = Vec::new();
    for ((key, config), old) in configs.iter().zip(existing) {
        // A copy would replace what clients receive through a link, too.
        let action = match old.as_ref().map(|it| &it.content).or(linked.get(key)) {
            None => Action::Create,
            Some(content) if *content == config.content => Action::Unchanged,
            Some(_) if on_conflict == OnConflict::Overwrite => Action::Update,
            Some(_) => Action::Skip,
        };
        actions.push((key, action));

        if matches!(action, Action::Create | Action::Update) {
            old.iter().for_each(Config::warn_about_gray_releases);
            let new = Some((&*config.content, &config.metadata));
            let mut item = api::item_request(key, new, old.as_ref().map(|it| &*it.md5));
            item.encrypted_data_key =
                config.is_ciphertext.then(|| config.encrypted_data_key.clone());
            items.push(item);
        }
    }

    let skipped = actions.iter().filter(|(_, action)| *action == Action::Skip);
    let skipped = Vec::from_iter(skipped.map(|(key, _)| key.to_string()));
    if on_conflict == OnConflict::Abort && !skipped.is_empty() {
        let list =
            format_list("nothing was copied, because the target has other contents for", &skipped);
        let remedy = "--conflict skip keeps them, and --conflict overwrite replaces them";
        return Err(Error::Conflict(format!("{list}\n{remedy}")));
    }
    Ok(actions)
}
