//! Finds the gray releases and links through which clients still receive a replaced text.

use super::scan::Scope;
use super::source::{Job, PageBudget, Source};
use nacre_keys::{Error, Replacement};
use nacre_messages::keys::KeyFile;
use nacre_shards::config::entry::Entry;
use nacre_shards::key::ConfigKey;
use nacre_shards::message::result::CallError;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Begins the cursors of this pass, which follows that of the configs. No namespace contains it.
pub const CURSOR_PREFIX: char = '~';

/// Adds one page of findings to `found`, and returns the next cursor.
pub fn find(
    job: &Job,
    scope: &Scope,
    replacement: &Replacement,
    with_grays: &[Arc<Entry>],
    found: &mut Vec<KeyFile>,
) -> Result<Option<String>, CallError> {
    let rules = job.tables.sharing().rules();
    let linking = rules.linking_namespaces().filter(|it| scope.has_namespace(it));
    let gray_namespaces = with_grays.iter().map(|it| it.key.name().namespace);
    let namespaces = BTreeSet::from_iter(linking.chain(gray_namespaces));
    let from = match scope.from.namespace.strip_prefix(CURSOR_PREFIX) {
        Some(namespace) => [namespace, &*scope.from.group, &*scope.from.name],
        None => [""; 3],
    };

    let mut budget = PageBudget::start();
    let mut has_advanced = false;
    for namespace in namespaces.into_iter().filter(|it| *it >= from[0]) {
        let mut keys = job.tables.linked_configs(&rules, namespace);
        let own = with_grays.iter().filter(|it| it.key.name().namespace == namespace);
        keys.extend(own.map(|it| it.key.clone()));

        let mut keys = Vec::from_iter(keys.iter().filter(|key| scope.covers(job, key)));
        keys.sort_by_key(|key| parts(key));
        for key in keys.into_iter().filter(|key| parts(key) >= from) {
            if std::mem::replace(&mut has_advanced, true) && budget.is_spent() {
                return Ok(Some(format!("{CURSOR_PREFIX}{}", parts(key).join("/"))));
            }
            if let Some((source, reason)) = inspect(job, scope, replacement, key)? {
                budget.charge(&source, 0);
                found.push(job.describe(&source, &Err(reason)));
            }
        }
    }
    Ok(None)
}

fn inspect(
    job: &Job,
    scope: &Scope,
    replacement: &Replacement,
    key: &ConfigKey,
) -> Result<Option<(Source, Error)>, CallError> {
    for entry in job.tables.candidate_configs(key.name()) {
        let origin = entry.key.name().namespace;
        let is_linked = entry.key != *key;
        // A source in the scope is replaced, or reported under its own name.
        if is_linked && (scope.covers(job, &entry.key) || !job.namespaces.may_read_in(origin)) {
            continue;
        }

        let grays = entry.grays.iter().map(|gray| &gray.variant);
        for (at, variant) in grays.chain(entry.formal.as_ref().filter(|_| is_linked)).enumerate() {
            let mut source = Source::from_variant(key.name(), variant)?;
            if !has_match(replacement, &source) {
                continue;
            }

            source.file.linked_from = is_linked.then(|| origin.to_owned());
            let reason = match job.tables.changes().rollout_id(key.name()) {
                _ if is_linked => Error::Linked(origin.to_owned()),
                Some(change) if at >= entry.gray_releases().len() => Error::RollingOut(change),
                _ => Error::GrayRelease,
            };
            return Ok(Some((source, reason)));
        }
    }
    Ok(None)
}

fn has_match(replacement: &Replacement, source: &Source) -> bool {
    replacement.may_match(&source.text)
        && match source.parse() {
            Ok(config) => replacement.apply(&config) != Ok(None),
            Err(_) => replacement.occurs_in(&source.text),
        }
}

fn parts(key: &ConfigKey) -> [&str; 3] {
    let name = key.name();
    [name.namespace, name.group, name.data_id]
}
