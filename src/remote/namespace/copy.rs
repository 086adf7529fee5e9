//! `nacre namespace copy`: copies whole configs of any format, with their attributes.

use crate::args::{CopyArgs, OnConflict};
use crate::client::{JOBS, Session};
use crate::config::api::{self, Config, Key};
use crate::config::content::FormatCheck;
use crate::error::{Error, format_list};
use crate::output::note;
use crate::parallel;
use crate::plan::{NamespaceDetails, Origin, Plan, Route};
use crate::transfer::{self, Action, Comparison, Incoming};
use nacre_shards::config::class::ConfigClass;
use serde_json::json;
use std::collections::BTreeMap;

/// The session begins in the source namespace.
pub fn run(session: &mut Session, args: &CopyArgs, check_format: FormatCheck) -> Result<(), Error> {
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

    let configs = configs.into_iter().map(|(key, config)| (key, to_incoming(config))).collect();
    let Comparison { actions, writes, .. } =
        transfer::compare(session, configs, args.conflict, Origin::Server(check_format))?;
    if args.conflict == OnConflict::Abort {
        reject_conflicts(&actions)?;
    }

    let mut plan = Plan::new(session, &args.mode, Route::Batch)?;
    plan.add(&args.to, writes, Some(&format!("Copy from namespace {}", args.id)));
    if is_new {
        plan.create_namespace(NamespaceDetails { name: args.to.clone(), ..Default::default() });
    }
    plan.check(session)?;

    let result = plan.apply(session);
    if result.is_err() && plan.changes.is_empty() {
        note("the same command continues with the configs that are still missing");
        return result;
    }
    let result = result.and_then(|()| plan.wait(session));

    let rows = actions.iter().map(|(key, action)| json!({ "group": key.group, "dataId": key.data_id, "action": action.name() }));
    let json = json!({
        "id": args.id, "to": args.to, "configs": Vec::from_iter(rows),
        "changes": plan.changes, "dryRun": args.mode.dry_run,
    });
    session.output.print(&json, || {
        let suffix = if args.mode.dry_run { " (dry run)" } else { "" };
        let creation = is_new.then(|| format!("create namespace {}{suffix}\n", args.to));
        let lines =
            actions.iter().map(|(key, action)| format!("{} {key}{suffix}\n", action.name()));
        creation.into_iter().chain(lines).chain([plan.describe_changes()]).collect()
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

/// The server encrypts again what it has decrypted. Any other content is copied as it is stored.
fn to_incoming(config: Config) -> Incoming {
    let is_decrypted = !config.is_ciphertext && !config.encrypted_data_key.trim().is_empty();
    Incoming {
        content: config.content,
        metadata: config.metadata,
        data_key: (!is_decrypted).then_some(config.encrypted_data_key),
        inherits_attributes: false,
    }
}

fn reject_conflicts(actions: &[(Key, Action)]) -> Result<(), Error> {
    let skipped = actions.iter().filter(|(_, action)| *action == Action::Skip);
    let skipped = Vec::from_iter(skipped.map(|(key, _)| key.to_string()));
    if skipped.is_empty() {
        return Ok(());
    }

    let heading = "nothing was copied, because the target has other contents or attributes for";
    let remedy = "--conflict skip keeps them, and --conflict overwrite replaces them";
    Err(Error::Conflict(format!("{}\n{remedy}", format_list(heading, &skipped))))
}
