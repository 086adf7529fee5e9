//! The `nacre config` commands that act on a single config.

pub mod api;
pub mod content;
pub mod delivery;
pub mod edit;
pub mod editor;
pub mod gray;
mod revert;
pub mod since;
mod single;
mod write_options;

use crate::args::rollback::RollbackArgs;
use crate::args::{ConditionalWriteArgs, ConfigName, HistoryArgs, ListFilter, PutArgs};
use crate::client::Session;
use crate::error::Error;
use crate::links;
use crate::listing::{Listing, Part};
use crate::output::{note, table, time_cell};
use crate::plan::Origin;
use api::{Config, HistoryEntry, Key, Metadata};
use content::{ContentValidator, FormatCheck};
use nacre_shards::key::DEFAULT_GROUP;
use serde_json::{Value, json};
use single::SingleWrite;
use std::fs::File;
use std::io;
use std::path::Path;

pub fn print_config(session: &Session, name: &ConfigName, linked: bool) -> Result<(), Error> {
    let key = Key::from(name);
    match api::get_config(session, &key)? {
        Some(config) => session.output.print_content(&json!(config), &config.content),
        None if linked => print_linked_config(session, &key),
        None => Err(not_found_error(session, &key)),
    }
}

/// Prints the content that clients receive through a link.
fn print_linked_config(session: &Session, key: &Key) -> Result<(), Error> {
    let sources = links::config_sources(session, key)?;
    let active = sources.sources.iter().find(|source| source.active);
    let Some((active, content)) = active.zip(sources.content.as_ref()) else {
        return Err(not_found_error(session, key));
    };

    note(&format!("{key} is linked from {}", links::describe_source(&active.source, &key.group)));
    let json = json!({
        "group": key.group, "dataId": key.data_id, "content": content, "md5": active.md5,
        "type": sources.r#type, "source": active.source, "link": sources.link,
    });
    session.output.print_content(&json, content)
}

pub fn print_config_list(session: &mut Session, filter: &ListFilter) -> Result<(), Error> {
    let fetch = &|session: &Session| {
        let mut all = api::list_visible_configs(session, filter.group.as_deref())?;
        all.retain(|it| it.key.data_id.contains(filter.name.as_deref().unwrap_or_default()));

        let json = json!(all);
        let rows = all.into_iter().map(|it| {
            let modified = time_cell(it.modify_time);
            [it.key.group, it.key.data_id, it.config_type, it.app, modified, it.md5]
        });
        Ok(Part::new(json, rows))
    };

    let header = &["GROUP", "DATA ID", "TYPE?", "APPLICATION?", "MODIFIED (UTC)?", "MD5?"];
    Listing { noun: &filter.describe("configs"), header, fetch }.print(session, filter.scope)
}

pub fn put(session: &mut Session, put: &PutArgs, check_format: FormatCheck) -> Result<(), Error> {
    let key = Key::from(&put.name);
    let content = match put.file == Path::new("-") {
        true => content::read_content(io::stdin().lock()),
        false => {
            File::open(&put.file).map_err(|error| error.to_string()).and_then(content::read_content)
        }
    };
    let mut content = content.map_err(|reason| Error::for_file(&put.file, reason))?;
    let check_format = (!put.no_validate).then_some(check_format);
    // The server rejects even a read of an illegal name, so prefer the validator's clearer error.
    let current = match read_config_and_check_md5(session, &key, &put.write) {
        Err(error @ Error::Request(_)) => {
            let mut validator = ContentValidator::default();
            validator.check(check_format, &key, true, "text", &content);
            return validator.finish().and(Err(error));
        }
        result => result?,
    };
    content::drop_new_mark(&mut content, |it| {
        current.as_ref().is_some_and(|old| old.content == it)
    });

    let mut metadata = match &current {
        Some(_) if put.if_absent => return Err(Error::Conflict(format!("{key} already exists"))),
        Some(current) => current.metadata.clone(),
        None => default_metadata(&key),
    };
    for (field, value) in [
        (&mut metadata.config_type, &put.config_type),
        (&mut metadata.description, &put.description),
        (&mut metadata.tags, &put.tags),
        (&mut metadata.app, &put.app),
    ] {
        if let Some(value) = value {
            field.clone_from(value);
        }
    }

    let (new, origin) = (Some((&*content, &metadata)), Origin::Person(check_format));
    SingleWrite { key: &key, current: current.as_ref(), new, origin, mode: &put.write.mode }
        .run(session, "Publish")
}

pub fn delete(
    session: &mut Session,
    name: &ConfigName,
    write: &ConditionalWriteArgs,
) -> Result<(), Error> {
    let key = Key::from(name);
    let current = read_config_and_check_md5(session, &key, write)?
        .ok_or_else(|| not_found_error(session, &key))?;
    let origin = Origin::Generated;
    SingleWrite { key: &key, current: Some(&current), new: None, origin, mode: &write.mode }
        .run(session, "Delete")
}

pub fn history(session: &Session, args: &HistoryArgs) -> Result<(), Error> {
    match (args.id, &args.key) {
        (Some(id), _) => print_history_content(session, &args.name, id),
        (_, Some(key)) => crate::keys::history::run(session, args, key),
        _ => list_history(session, &args.name, args.limit),
    }
}

fn list_history(session: &Session, name: &ConfigName, limit: u32) -> Result<(), Error> {
    let key = Key::from(name);
    let mut entries = api::get_history(session, &key, limit as usize + 1)?;
    if entries.len() > limit as usize {
        entries.pop();
        note(&format!("{key} has more than {limit} history entries; raise --limit to list them"));
    }
    if entries.is_empty() {
        return Err(Error::NotFound(format!("{key} has no history")));
    }
    session.output.print(&entries.iter().map(history_entry_json).collect(), || {
        let rows = entries.into_iter().map(|it| {
            let operation = operation_name(&it).to_owned();
            [
                it.id,
                time_cell(it.modify_time),
                operation,
                it.publish_type,
                it.src_user,
                it.src_ip,
                it.md5,
                it.comment,
            ]
        });
        let header = [
            "ID",
            "TIME (UTC)",
            "OPERATION",
            "RELEASE?",
            "USER",
            "ADDRESS?",
            "STORED MD5?",
            "COMMENT",
        ];
        table(header, rows)
    })
}

fn print_history_content(session: &Session, name: &ConfigName, id: u64) -> Result<(), Error> {
    let entry = api::history_entry(session, &name.into(), &id.to_string())?;
    session
        .output
        .print_content(&history_entry_json(&entry), entry.content.as_deref().unwrap_or_default())
}

pub fn rollback_config(
    session: &mut Session,
    args: &RollbackArgs,
    check_format: FormatCheck,
) -> Result<(), Error> {
    let RollbackArgs { data_id, group, to, write, .. } = args;
    let key = Key {
        group: group.as_deref().unwrap_or(DEFAULT_GROUP).to_owned(),
        data_id: data_id.clone().unwrap_or_default(),
    };

    let current = read_config_and_check_md5(session, &key, write)?;
    let is_formal = |entry: &HistoryEntry| entry.publish_type == "formal";
    let is_previous = |entry: &HistoryEntry| {
        is_formal(entry) && current.as_ref().is_none_or(|config| config.md5 != entry.md5)
    };
    let id = match to {
        Some(id) => id.to_string(),
        None => {
            api::find_in_history(session, &key, &is_previous)?
                .ok_or_else(|| {
                    Error::NotFound(format!("{key} has no earlier content in its history"))
                })?
                .id
        }
    };
    let entry = api::history_entry(session, &key, &id)?;
    if !is_formal(&entry) {
        let text = format!("history entry {id} is a gray release, which is not for all clients");
        return Err(Error::Input(text));
    }
    let data_key = entry.encrypted_data_key.as_deref().unwrap_or_default();
    if api::is_client_encrypted(&key, data_key, entry.is_ciphertext) {
        return Err(api::client_encrypted_error(&key));
    }
    let stored = entry.ext_info.and_then(|json| serde_json::from_str::<Metadata>(&json).ok());
    let stored = Metadata { app: entry.app_name, ..stored.unwrap_or_default() };
    // Restore the config type too, because it describes the content.
    let metadata = match &current {
        Some(config) if stored.config_type.is_empty() => config.metadata.clone(),
        Some(config) => Metadata { config_type: stored.config_type, ..config.metadata.clone() },
        None => stored,
    };
    let content = entry.content.unwrap_or_default();

    let (new, origin) = (Some((&*content, &metadata)), Origin::Server(check_format));
    let write =
        SingleWrite { key: &key, current: current.as_ref(), new, origin, mode: &write.mode };
    write.run(session, "Roll back").map_err(|error| {
        let Error::Denied(text) = &error else { return error };
        match revert::offer(session, &key, &entry.md5) {
            Ok(Some(offer)) => Error::Denied(format!("{text}\n{offer}")),
            _ => error,
        }
    })
}

pub fn default_metadata(key: &Key) -> Metadata {
    Metadata { config_type: content::type_by_extension(&key.data_id).into(), ..Metadata::default() }
}

fn read_config_and_check_md5(
    session: &Session,
    key: &Key,
    write: &ConditionalWriteArgs,
) -> Result<Option<Config>, Error> {
    match (api::get_config(session, key)?, &write.if_md5) {
        (None, Some(_)) => Err(Error::Conflict(format!("{key} does not exist"))),
        (Some(config), Some(md5)) if config.md5 != *md5 => {
            Err(Error::Conflict(format!("{key} has MD5 {}, not {md5}", config.md5)))
        }
        (current, _) => Ok(current),
    }
}

fn not_found_error(session: &Session, key: &Key) -> Error {
    let text = format!("config {key} does not exist in namespace {}", session.namespace);
    let sources = links::config_sources(session, key).unwrap_or_default();
    Error::NotFound(match links::active_source(&sources) {
        Some(source) => {
            let source = links::describe_source(source, &key.group);
            format!("{text}; its clients receive the config of {source} (config get --linked)")
        }
        None => text,
    })
}

fn operation_name(entry: &HistoryEntry) -> &str {
    match entry.op_type.trim() {
        "I" => "create",
        "U" => "update",
        "D" => "delete",
        other => other,
    }
}

fn history_entry_json(entry: &HistoryEntry) -> Value {
    let mut json = json!({
        "id": entry.id,
        "time": entry.modify_time,
        "operation": operation_name(entry),
        "release": entry.publish_type,
        "user": entry.src_user,
        "address": entry.src_ip,
        "md5": entry.md5,
        "comment": entry.comment,
    });
    if let Some(content) = &entry.content {
        json["content"] = content.as_str().into();
    }
    json
}
