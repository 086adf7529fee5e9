//! Compares whole configs from elsewhere with those of a namespace, for copies and imports.

use crate::args::OnConflict;
use crate::client::{JOBS, Session};
use crate::config::api::{self, Config, Key, Metadata};
use crate::config::content::{drop_new_mark, md5_hex, type_by_extension};
use crate::error::Error;
use crate::plan::{Origin, Write};
use crate::{key_text, links, parallel};
use std::collections::{BTreeMap, BTreeSet};

/// The number of differing configs that get a diff.
pub(crate) const DIFFS_MAX: usize = 20;

/// A config that is to be copied.
#[derive(Debug, Clone, Default)]
pub struct Incoming {
    pub content: String,
    pub metadata: Metadata,
    /// Set if the content is a stored form: ciphertext with this key, or plain text if it is empty.
    pub data_key: Option<String>,
    /// Its source has no place for some attributes, so the empty ones stay as they are.
    pub inherits_attributes: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Create,
    Update,
    /// The target differs, and stays.
    Skip,
    Unchanged,
}

impl Action {
    pub fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Skip => "skip",
            Self::Unchanged => "unchanged",
        }
    }
}

#[derive(Default)]
pub struct Comparison {
    pub actions: Vec<(Key, Action)>,
    pub writes: Vec<Write>,
    /// How the first configs differ, with their secrets masked.
    pub diffs: Vec<(Key, String)>,
    /// The number of other configs in the namespace, if the user may list them.
    pub target_only: usize,
}

impl Incoming {
    /// For a dry run by another client. `base_md5` is that of the config that it replaces.
    pub fn to_unchecked_write(&self, key: &Key, base_md5: Option<String>) -> Write {
        let write = self.to_write(key, None, Origin::Generated);
        match base_md5 {
            Some(md5) => write.with_base(md5),
            None => write,
        }
    }

    fn to_write(&self, key: &Key, current: Option<&Config>, origin: Origin) -> Write {
        let write = Write::new(key, current, Some((&self.content, &self.metadata)), origin);
        match &self.data_key {
            Some(data_key) => write.into_stored_form(data_key),
            None => write,
        }
    }

    fn complete_attributes(&mut self, key: &Key, current: Option<&Config>) {
        let inherited = current.filter(|_| self.inherits_attributes).map(|it| it.metadata.clone());
        let mut inherited = inherited.unwrap_or_default();
        for ((_, own), (_, other)) in
            fields(&mut self.metadata).into_iter().zip(fields(&mut inherited))
        {
            if own.is_empty() {
                std::mem::swap(own, other);
            }
        }

        if self.metadata.config_type.is_empty() {
            self.metadata.config_type = type_by_extension(&key.data_id).to_owned();
        }
    }

    fn has_content_of(&self, current: &Config) -> bool {
        // The server has decrypted its own copy.
        self.content == current.content
            || self.data_key.is_some() && md5_hex(&self.content) == current.md5
    }
}

fn fields(metadata: &mut Metadata) -> [(&'static str, &mut String); 7] {
    let Metadata { config_type, app, tags, description, usage, effect, schema } = metadata;
    [
        ("type", config_type),
        ("application", app),
        ("tags", tags),
        ("description", description),
        ("use", usage),
        ("effect", effect),
        ("schema", schema),
    ]
}

/// One line for each attribute that would change, apart from what the server normalizes.
fn attribute_changes(mut old: Metadata, mut new: Metadata) -> String {
    let normalize = |name, value: &str| match name {
        "type" => nacre_shards::config::details::resolve_type(Some(value)).to_owned(),
        "tags" => {
            let tags =
                BTreeSet::from_iter(value.split(',').map(str::trim).filter(|it| !it.is_empty()));
            Vec::from_iter(tags).join(",")
        }
        _ => value.trim().to_owned(),
    };

    let pairs = fields(&mut old).into_iter().zip(fields(&mut new));
    let changed =
        pairs.filter(|((name, old), (_, new))| normalize(*name, old) != normalize(*name, new));
    changed.map(|((name, old), (_, new))| format!("{name}: {old:?} -> {new:?}\n")).collect()
}

/// Decides about each config for the session's namespace. One that differs in its content or its
/// attributes is written only with [`OnConflict::Overwrite`].
pub fn compare(
    session: &Session,
    configs: BTreeMap<Key, Incoming>,
    on_conflict: OnConflict,
    origin: Origin,
) -> Result<Comparison, Error> {
    let keys = Vec::from_iter(configs.keys());
    let listed = list_keys(session)?;
    let existing = read_existing(session, &keys, listed.as_ref())?;
    let target_only = listed.iter().flatten().filter(|key| !configs.contains_key(key)).count();
    let absent = keys.iter().zip(&existing).filter(|(_, it)| it.is_none()).map(|(key, _)| *key);
    let linked = links::overridden_contents(session, &Vec::from_iter(absent))?;

    let mut comparison = Comparison { target_only, ..Comparison::default() };
    for ((key, mut config), current) in configs.into_iter().zip(existing) {
        config.complete_attributes(&key, current.as_ref());
        if matches!(origin, Origin::Person(_)) {
            let is_known = |text: &str| current.as_ref().is_some_and(|it| it.content == text);
            drop_new_mark(&mut config.content, is_known);
        }

        // A copy would also replace what clients receive through a link.
        let (old, attributes) = match &current {
            Some(it) if config.has_content_of(it) => (Some(&config.content), Some(&it.metadata)),
            Some(it) => (Some(&it.content), Some(&it.metadata)),
            None => (linked.get(&key), None),
        };
        let attributes =
            attributes.map(|it| attribute_changes(it.clone(), config.metadata.clone()));
        let attributes = attributes.unwrap_or_default();

        let action = match old {
            None => Action::Create,
            Some(old) if *old == config.content && attributes.is_empty() => Action::Unchanged,
            Some(_) if on_conflict == OnConflict::Overwrite => Action::Update,
            Some(_) => Action::Skip,
        };
        if let Some(old) =
            old.filter(|_| action != Action::Unchanged && comparison.diffs.len() < DIFFS_MAX)
        {
            let texts = [&**old, &config.content];
            let hunks = key_text::masked_hunks(&key.data_id, &config.metadata.config_type, texts);
            comparison.diffs.push((key.clone(), shorten_diff(&(attributes + &hunks))));
        }

        if matches!(action, Action::Create | Action::Update) {
            comparison.writes.push(config.to_write(&key, current.as_ref(), origin));
        }
        comparison.actions.push((key, action));
    }
    Ok(comparison)
}

/// A list saves the reads of new configs. A user of only some groups gets none.
fn list_keys(session: &Session) -> Result<Option<BTreeSet<Key>>, Error> {
    match api::list_configs(session, None) {
        Ok(all) => Ok(Some(all.into_iter().map(|it| it.key).collect())),
        Err(Error::Input(_)) if !session.namespace_exists()? => Ok(Some(BTreeSet::new())),
        Err(Error::Denied(_)) if session.client.is_connected() => Ok(None),
        Err(error) => Err(error),
    }
}

fn read_existing(
    session: &Session,
    keys: &[&Key],
    listed: Option<&BTreeSet<Key>>,
) -> Result<Vec<Option<Config>>, Error> {
    let read = parallel::map(keys, JOBS, |key| match listed.map(|it| it.contains(*key)) {
        Some(false) => Ok(None),
        _ => api::get_config(session, key),
    });
    read.into_iter().collect()
}

/// Cuts long lines, and only counts those after the first ones.
pub fn shorten_diff(text: &str) -> String {
    const LINES_MAX: usize = 40;
    const LINE_CHARS_MAX: usize = 200;

    let cut = |line: &str| match line.char_indices().nth(LINE_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line.to_owned(),
    };
    let mut lines = text.split_terminator('\n').filter(|line| !line.starts_with("\\ No newline"));
    let mut kept: Vec<_> = lines.by_ref().take(LINES_MAX).map(cut).collect();
    let omitted = lines.count();
    kept.extend((omitted > 0).then(|| format!("and {omitted} more lines")));
    kept.join("\n")
}
