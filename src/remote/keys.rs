//! The `nacre config` commands that work with keys. The server parses the configs, and masks them.

mod api;
mod compare;
mod edit;
pub mod history;
mod submit;

use crate::args::ConfigName;
use crate::args::keys::{KeyCommand, SecretArgs};
use crate::client::Session;
use crate::error::{Error, SUCCESS};
use crate::key_text::{entry_rows, file_name, note_skipped, value_text};
use crate::output::{pluralize, table};
use nacre_messages::keys::{KeyList, KeySearchResult};
use nacre_messages::requests::{ListKeys, SearchKeys};
use nacre_messages::to_json;

/// Runs a command, which moves the session to each namespace that it writes. `has_namespace` says
/// whether the command line names the session's namespace.
pub fn run(session: &mut Session, command: &KeyCommand, has_namespace: bool) -> Result<u8, Error> {
    match command {
        KeyCommand::Keys { name, secrets } => list_keys(session, name, *secrets)?,
        KeyCommand::Search { key, group, secrets } => {
            let namespace = if has_namespace { &*session.namespace } else { "" };
            search(session, key, [namespace, group.as_deref().unwrap_or_default()], *secrets)?;
        }
        KeyCommand::Compare(args) => return compare::run(session, args),
        KeyCommand::Promote(args) => edit::promote(session, args)?,
        KeyCommand::Set { edit, assignments, json_values } => {
            edit::set(session, edit, assignments, *json_values)?
        }
        KeyCommand::Unset { edit, keys } => edit::unset(session, edit, keys)?,
        KeyCommand::Replace(args) if args.all_namespaces && has_namespace => {
            return Err(Error::Input("specify either --namespace or --all-namespaces".to_owned()));
        }
        KeyCommand::Replace(args) => edit::replace(session, args)?,
    }
    Ok(SUCCESS)
}

fn list_keys(session: &Session, name: &ConfigName, secrets: SecretArgs) -> Result<(), Error> {
    let source = api::source(&session.namespace, &name.group, &name.data_id);
    let list =
        session.client.send_with_body(&ListKeys { show_secrets: secrets.show_secrets }, &source)?;
    api::require_existing(&list.file)?;
    api::require_keys(&list.file)?;

    let rows = list.keys.iter().flat_map(entry_rows);
    let rows = rows.map(|(name, value)| [value.line.to_string(), name, value_text(value)]);
    let absence = list.keys.is_empty().then(|| format!("no keys in {}", file_name(&list.file)));
    session.output.print_list(&to_json(&list), absence, || table(["LINE", "KEY", "VALUE"], rows))
}

fn search(
    session: &Session,
    key: &str,
    [namespace, group]: [&str; 2],
    secrets: SecretArgs,
) -> Result<(), Error> {
    let mut all = KeySearchResult { next: Some(String::new()), ..KeySearchResult::default() };
    while let Some(from) = all.next.take() {
        let page = session.client.send(&SearchKeys {
            key: key.to_owned(),
            namespace_id: Some(namespace.to_owned()),
            group_name: Some(group.to_owned()),
            from: Some(from),
            show_secrets: secrets.show_secrets,
        })?;
        all.configs.extend(page.configs);
        all.skipped.extend(page.skipped);
        all.searched += page.searched;
        all.next = page.next;
    }

    session.output.print(&to_json(&all), || {
        if all.configs.is_empty() && nacre_terminal::is_terminal() {
            return String::new();
        }

        let mut rows = Vec::new();
        for KeyList { file, keys } in &all.configs {
            let entries = keys.iter().flat_map(entry_rows);
            rows.extend(entries.map(|(name, value)| [name, file_name(file), value_text(value)]));
        }
        rows.sort();
        table(["KEY", "CONFIG", "VALUE"], rows.into_iter())
    })?;

    note_skipped(&all.skipped);
    if all.configs.is_empty() {
        let searched = pluralize(all.searched, "config");
        return Err(Error::NotFound(format!(
            "no key begins with {key} in {searched}\nTo find a value, preview its replacement: \
             nacre config replace VALUE x -A"
        )));
    }
    Ok(())
}
