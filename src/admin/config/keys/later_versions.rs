//! Finds the current versions of a config that still have what a completed change wrote.

use super::source::Source;
use nacre_api::changes::published_content;
use nacre_control::applications::contents::ExpectedContent;
use nacre_keys::report::keeps_edit;
use nacre_shards::config::change::ChangeItem;
use nacre_shards::config::change::table::StoredChange;
use nacre_shards::config::entry::Variant;
use nacre_shards::config::table::Tables;
use nacre_shards::key::{ConfigKey, ConfigName};
use nacre_shards::message::result::CallError;

/// What has become of one item of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ItemState {
    InEffect,
    /// The config has the content from before the change.
    Undone,
    /// A later edit has changed the same keys, or the config has no keys to compare.
    Overwritten,
}

/// Compares an item with the regular config and its gray releases. It may parse them, so run it as
/// a job.
pub fn examine(
    tables: &Tables,
    stored: &StoredChange,
    item: &ChangeItem,
) -> Result<(ExpectedContent, ItemState), CallError> {
    let name = stored.change.config_name(item);
    let entry = tables.get(name);
    let formal = entry.as_ref().and_then(|it| it.formal.as_ref());
    let grays = entry.iter().flat_map(|it| &it.grays).map(|gray| &gray.variant);

    let mut accepted = vec![item.md5];
    for variant in formal.into_iter().chain(grays).filter(|it| Some(it.md5) != item.md5) {
        if keeps_item(stored, name, variant)? {
            accepted.push(Some(variant.md5));
        }
    }

    let state = match formal.map(|it| it.md5) {
        current if accepted.contains(&current) => ItemState::InEffect,
        current if current == item.base => ItemState::Undone,
        _ => ItemState::Overwritten,
    };

    // After a deletion, a link may supply the name.
    if item.md5.is_none() && formal.is_none() {
        let linked = tables.config_for_default_client(name);
        accepted.extend(linked.and_then(|it| Some(Some(it.formal.as_ref()?.md5))));
    }
    let key = ConfigKey::new(name)?;
    Ok((ExpectedContent { key, accepted }, state))
}

fn keeps_item(
    stored: &StoredChange,
    name: ConfigName<'_>,
    variant: &Variant,
) -> Result<bool, CallError> {
    let Some((text, details)) = published_content(&stored.batch, name)? else { return Ok(false) };
    let after = Source::new(name, text, details.config_type)?;
    let later = Source::from_variant(name, variant)?;
    if later.text == after.text {
        return Ok(true);
    }

    let replaced = published_content(&stored.undo, name)?.map(|(text, _)| text);
    let before = Source::new(name, replaced.unwrap_or_default(), details.config_type)?;
    Ok(match (before.parse(), after.parse(), later.parse()) {
        (Ok(before), Ok(after), Ok(later)) => keeps_edit([&before, &after], &later),
        _ => false,
    })
}
