//! Keys and their changes as lines of text.

use crate::output::note;
use nacre_keys::report::{self, Masking};
use nacre_keys::{Config, Error, Format};
use nacre_messages::changes::{ItemContents, ItemVersion};
use nacre_messages::keys::{KeyChange, KeyEntry, KeyFile, KeyItems, KeyValue};
use nacre_reconcile::diff::unified_diff;
use nacre_runtime::escape;

pub fn file_name(file: &KeyFile) -> String {
    let name = format!("{}/{}/{}", file.namespace_id, file.group_name, file.data_id);
    escape::one_line(&name).into_owned()
}

pub fn key_name(profile: &str, key: &str) -> String {
    let key = if key.is_empty() { "(top level)" } else { key };
    if profile.is_empty() { key.to_owned() } else { format!("{key} (profile {profile})") }
}

/// Quotes a value whose ends would be invisible.
pub fn value_text(KeyValue { text, .. }: &KeyValue) -> String {
    if text.is_empty() || text.trim() != text { format!("\"{text}\"") } else { text.clone() }
}

/// The name and the value of a key, or of each element of its list.
pub fn entry_rows(entry: &KeyEntry) -> impl Iterator<Item = (String, &KeyValue)> {
    let whole = entry.elements.is_empty().then_some((&entry.key, &entry.value));
    let elements = entry.elements.iter().map(|it| (&it.key, &it.value));
    elements.chain(whole).map(|(key, value)| (key_name(&entry.profile, key), value))
}

pub fn change_line(change: &KeyChange) -> String {
    format!("  {}\n", escape::one_line(&change_text(change)))
}

fn items_text(items: &KeyItems) -> String {
    let added = items.added.iter().map(|it| format!("+ {}", value_text(it)));
    let removed = items.removed.iter().map(|it| format!("- {}", value_text(it)));
    let order = items.is_reordered.then(|| "the order differs".to_owned());
    Vec::from_iter(added.chain(removed).chain(order)).join("; ")
}

pub fn change_text(change: &KeyChange) -> String {
    let key = key_name(&change.profile, &change.key);
    if let Some(items) = &change.items {
        let remark =
            if change.secret_changed && !items.is_reordered { " (the secret differs)" } else { "" };
        return format!("~ {key}: {}{remark}", items_text(items));
    }

    match (&change.before, &change.after) {
        (Some(old), Some(new)) => {
            let remark = match old.text == new.text {
                _ if change.secret_changed => " (the secret differs)",
                true => " (the type differs)",
                false => "",
            };
            format!("~ {key}: {} -> {}{remark}", value_text(old), value_text(new))
        }
        (None, Some(new)) => format!("+ {key} = {}", value_text(new)),
        (Some(old), None) => format!("- {key} = {}", value_text(old)),
        (None, None) => key,
    }
}

pub fn note_skipped(files: &[KeyFile]) {
    for file in files {
        let reason = file.problem.as_ref().map_or("", |problem| &problem.text);
        note(&format!("skipped {}: {reason}", file_name(file)));
    }
}

/// What one item of a change does to its config.
pub struct Review {
    pub keys: Result<Vec<KeyChange>, Error>,
    /// The unified diff of the texts.
    pub hunks: String,
}

impl Review {
    pub fn new(data_id: &str, contents: &ItemContents, shows_secrets: bool) -> Self {
        let is_encrypted = report::is_encrypted(data_id);
        let parsed = parse(data_id, contents.before.as_ref())
            .and_then(|old| Ok([old, parse(data_id, contents.after.as_ref())?]));

        let texts = [&contents.before, &contents.after]
            .map(|side| side.as_ref().map_or("", |it| it.content.as_str()));
        let masker = report::LineMasker::new(&texts);

        let hunks = match &parsed {
            _ if shows_secrets => unmasked_hunks(contents),
            Ok(configs) => {
                let [old, new] = configs.each_ref().map(|it| report::masked_text(it, is_encrypted));
                mask_lines(&unified_diff(&old, &new), masker, false, |line| {
                    line.trim_start().starts_with(['#', '!', '/'])
                })
            }
            Err(_) => mask_lines(&unmasked_hunks(contents), masker, is_encrypted, |_| true),
        };

        let masking = Masking { shows_secrets, is_encrypted };
        Self { keys: parsed.map(|[old, new]| report::changes(&old, &new, masking)), hunks }
    }

    pub fn summary(&self) -> String {
        match &self.keys {
            Ok(keys) if keys.is_empty() => "  no key changes\n".to_owned(),
            Ok(keys) => keys.iter().map(change_line).collect(),
            Err(reason) => format!("  handled as text: {reason}\n"),
        }
    }
}

/// The diff of two contents of a config, with its secrets masked. If the masks hide a difference,
/// the changed keys follow.
pub fn masked_hunks(data_id: &str, config_type: &str, texts: [&str; 2]) -> String {
    let contents = to_contents(config_type, texts);
    let review = Review::new(data_id, &contents, false);
    let is_masked = review.hunks != unmasked_hunks(&contents);
    if is_masked { format!("{}{}", review.hunks, review.summary()) } else { review.hunks }
}

pub fn to_contents(config_type: &str, texts: [&str; 2]) -> ItemContents {
    let [before, after] = texts.map(|text| {
        let (content, r#type) = (text.to_owned(), config_type.to_owned());
        (!text.is_empty()).then(|| ItemVersion { content, r#type, ..ItemVersion::default() })
    });
    ItemContents { digest: String::new(), before, after }
}

/// The diff alone, for a command with `--show-secrets`. A note says if the masks hide anything.
pub fn reviewed_hunks(data_id: &str, contents: &ItemContents, shows_secrets: bool) -> String {
    let hunks = Review::new(data_id, contents, shows_secrets).hunks;
    note_masks(data_id, contents, &hunks);
    hunks
}

pub fn note_masks(data_id: &str, contents: &ItemContents, hunks: &str) {
    if hunks != unmasked_hunks(contents) {
        note(&format!("masks may hide differences in {data_id}; see --show-secrets"));
    }
}

pub fn unmasked_hunks(ItemContents { before, after, .. }: &ItemContents) -> String {
    let [old, new] = [before, after].map(|side| side.as_ref().map_or("", |it| &it.content));
    unified_diff(old, new)
}

/// Masks the lines of a diff that are no keys: comments, or all lines of a text.
fn mask_lines(
    hunks: &str,
    mut masker: report::LineMasker,
    is_encrypted: bool,
    is_text: fn(&str) -> bool,
) -> String {
    let mask = |line: &str| match line.split_at_checked(1) {
        Some((sign @ (" " | "+" | "-"), text)) if is_text(text) => {
            format!("{sign}{}\n", masker.mask(text, is_encrypted))
        }
        _ => format!("{line}\n"),
    };
    hunks.split_terminator('\n').map(mask).collect()
}

fn parse<'a>(data_id: &str, version: Option<&'a ItemVersion>) -> Result<Config<'a>, Error> {
    let Some(version) = version else { return Config::parse(Format::Yaml, "") };
    if !version.encrypted_data_key.is_empty() && !data_id.starts_with("cipher-aes-") {
        return Err(Error::ClientEncrypted);
    }
    Config::parse(Format::detect(data_id, &version.r#type).ok_or(Error::Format)?, &version.content)
}
