//! A compact in-memory index of a server's configs: 40 bytes per config of one namespace.

use super::configs::{CONFIG_TYPES, ListScope, Name};
use super::http::HttpError;
use super::side::Server;
use nacre_shards::config::md5::Md5;
use std::collections::HashMap;

/// Maximum configs per namespace; an index of this size takes 400 MB.
const CONFIGS_MAX: usize = 10_000_000;

#[derive(Debug, Default)]
pub struct ConfigIndex(HashMap<[u8; 16], [u8; 16]>);

/// The result of comparing a source config with the target's config of the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiffState {
    Missing,
    Equal,
    Differs,
}

impl ConfigIndex {
    /// Builds the index by listing the configs of a namespace.
    ///
    /// # Errors
    /// Fails if the server is unreachable or the namespace has more than [`CONFIGS_MAX`] configs.
    pub fn load(side: &Server, namespace: &str) -> Result<Self, HttpError> {
        let mut index = Self::default();
        side.for_each_config_page(namespace, ListScope::WithInternal, &mut |rows, _| {
            if index.0.len() + rows.len() > CONFIGS_MAX {
                let text = format!("{namespace} has more than {CONFIGS_MAX} configs");
                return Err(HttpError::new(400, text));
            }
            index.0.extend(rows.iter().map(|row| {
                let kind = row.kind.as_deref().unwrap_or_default();
                (hash(&row.name), fingerprint(row.md5, kind))
            }));
            Ok(())
        })?;
        Ok(index)
    }

    /// Compares a config with its index entry and removes the entry, so that in the end only
    /// configs unique to the indexed server remain. If `kind` is `None`, any config type matches.
    pub fn compare_and_remove(&mut self, name: &Name, md5: Md5, kind: Option<&str>) -> DiffState {
        let Some(stored) = self.0.remove(&hash(name)) else { return DiffState::Missing };
        let is_equal = match kind {
            Some(kind) => stored == fingerprint(md5, kind),
            None => CONFIG_TYPES.into_iter().any(|kind| stored == fingerprint(md5, kind)),
        };
        if is_equal { DiffState::Equal } else { DiffState::Differs }
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }
}

fn hash(name: &Name) -> [u8; 16] {
    Md5::digest(&format!("{}\0{}", name.group, name.data_id)).0
}

/// XORs the MD5 of a config's content with the MD5 of its type.
fn fingerprint(md5: Md5, kind: &str) -> [u8; 16] {
    let mut bytes = md5.0;
    for (into, from) in bytes.iter_mut().zip(Md5::digest(kind).0) {
        *into ^= from;
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compare_and_remove_reports_diff_state_and_removes_the_index_entry() {
        let name = |data_id: &str| Name {
            namespace: "public".to_owned(),
            group: "G".to_owned(),
            data_id: data_id.to_owned(),
        };
        let (md5, mut index) = (Md5::digest("x"), ConfigIndex::default());
        for data_id in ["a", "b", "c", "d", "f"] {
            index.0.insert(hash(&name(data_id)), fingerprint(md5, "yaml"));
        }
        assert_eq!(index.compare_and_remove(&name("a"), md5, Some("yaml")), DiffState::Equal);
        assert_eq!(index.compare_and_remove(&name("b"), md5, Some("text")), DiffState::Differs);
        assert_eq!(
            index.compare_and_remove(&name("c"), Md5::digest("y"), Some("yaml")),
            DiffState::Differs
        );
        assert_eq!(index.compare_and_remove(&name("e"), md5, Some("yaml")), DiffState::Missing);
        assert_eq!(index.compare_and_remove(&name("f"), md5, None), DiffState::Equal);
        assert_eq!(index.len(), 1);
    }
}
