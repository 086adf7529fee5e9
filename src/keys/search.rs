//! Finds keys by a prefix of their name.

use crate::config::Config;
use crate::error::Error;
use crate::flatten::{Key, PROFILE_KEYS};
use crate::name;
use crate::part::selector;
use crate::report::{self, Masking};
use crate::tree::{DEPTH_MAX, Format, VALUES_MAX};
use memchr::memmem::Finder;
use nacre_messages::keys::KeyEntry;

pub struct Query {
    /// The canonical prefix.
    prefix: String,
    /// The whole name, if it selects an element. `prefix` is then the list.
    part: Option<String>,
    /// The segments that a text with such a key contains.
    words: Vec<Finder<'static>>,
}

/// The text in lower case, without `-` and `_`.
fn fold(text: &str) -> Vec<u8> {
    let mut folded = vec![0; text.len()];
    let mut length = 0;
    for byte in text.bytes() {
        folded[length] = byte.to_ascii_lowercase();
        length += usize::from(byte != b'-' && byte != b'_');
    }
    folded.truncate(length);
    folded
}

/// Whether a text is unusual enough to exceed a limit, which a search must then report.
fn may_exceed_limits(text: &str) -> bool {
    let has_aliases = text.contains(" &") && text.contains('*');
    let nesting = text.bytes().filter(|it| matches!(it, b'[' | b'{')).count();
    let is_deep = nesting >= DEPTH_MAX || text.contains(&" ".repeat(DEPTH_MAX));
    text.len() > 2 * VALUES_MAX || has_aliases || is_deep
}

impl Query {
    /// Matches the keys that begin with `prefix` in any relaxed spelling. A final `*` is ignored.
    pub fn new(prefix: &str) -> Self {
        let name = prefix.trim().trim_end_matches('*');
        let selects = |at: &usize| selector(name::split_first(&name[*at..]).0).is_some();
        let list_end = name::bracket_positions(name).find(selects);
        let part = list_end.map(|_| name.to_owned());
        let prefix = name::canonical(&name[..list_end.unwrap_or(name.len())]);

        // An index is not in the text, and `[true]` may be written `on`.
        let words = prefix.split(['.', '\'']).filter(|word| {
            !word.starts_with(|it: char| it.is_ascii_digit()) && !matches!(*word, "true" | "false")
        });
        let words = words.take(8).map(|word| Finder::new(&fold(word)).into_owned()).collect();
        Self { prefix, part, words }
    }

    /// Whether a text contains the segments of the prefix, in any order.
    pub fn occurs_in(&self, text: &str) -> bool {
        let folded = fold(text);
        self.words.iter().all(|word| word.find(&folded).is_some())
    }

    /// False only if the text has no matching key. This is much faster than parsing it.
    pub fn may_match(&self, text: &str) -> bool {
        text.contains('\\') || self.occurs_in(text) || may_exceed_limits(text)
    }

    /// Parses a text, but omits most keys that do not match. The result must not be edited.
    pub fn parse<'a>(&self, format: Format, text: &'a str) -> Result<Config<'a>, Error> {
        let wanted = |path: &str| {
            let overlaps = |prefix: &str| {
                name::canonical_bytes(path).zip(prefix.bytes()).all(|(left, right)| left == right)
            };
            overlaps(&self.prefix) || PROFILE_KEYS.iter().any(|(name, _)| overlaps(name))
        };
        Config::parse_paths(format, text, &wanted)
    }

    /// Describes what matches in a config.
    pub fn entries(&self, config: &Config<'_>, masking: Masking) -> Vec<KeyEntry> {
        let Some(name) = &self.part else {
            let keys = config.keys().iter().filter(|key| self.matches(key));
            return keys.map(|key| report::entry(key, masking)).collect();
        };

        let parts = config.profiles().into_iter().filter_map(|it| config.find_part(&it, name));
        parts.map(|part| report::part_entry(name, &part, masking)).collect()
    }

    /// A list also matches by the names of its items.
    pub(crate) fn matches(&self, key: &Key) -> bool {
        let has_item = || {
            let leaves = key.value.leaves(&key.name);
            leaves.iter().any(|leaf| name::canonical(&leaf.name).starts_with(&self.prefix))
        };
        key.canonical.starts_with(&self.prefix)
            || name::is_below(&self.prefix, &key.canonical) && has_item()
    }
}
