//! Picks one namespace out of the records of a backup, without building the whole state.

use crate::codec::fields::{Encodable, read_extended};
use crate::codec::{DecodeError, Reader};
use crate::config::change::policy::Policy;
use crate::config::entry::Variant;
use crate::durable::changes::store::RecordKey;
use crate::durable::namespace::Namespace;
use crate::durable::{Table, record};
use crate::key::ConfigKey;
use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub struct NamespaceExtract {
    id: String,
    /// `None` if the namespace was never created.
    pub namespace: Option<Namespace>,
    pub configs: Vec<(ConfigKey, Variant)>,
    /// The configs that have gray releases.
    pub gray_releases: BTreeSet<ConfigKey>,
    pub policies: Vec<Policy>,
    /// The IDs of all namespaces that were created or have configs.
    pub available: BTreeSet<String>,
}

impl NamespaceExtract {
    pub fn new(id: &str) -> Self {
        Self { id: id.to_owned(), ..Self::default() }
    }

    pub fn add_record(
        &mut self,
        table: Table,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), DecodeError> {
        match table {
            Table::Config => {
                let name = record::read_config_key(key)?;
                if self.is_wanted(name.namespace) {
                    self.configs.push((ConfigKey::from_valid(name), record::read_config(value)?));
                }
            }
            Table::Gray => {
                let (name, _) = record::read_gray_key(key)?;
                if name.namespace == self.id {
                    self.gray_releases.insert(ConfigKey::from_valid(name));
                }
            }
            Table::Namespace => {
                let (id, namespace) = Namespace::read_record(key, value)?;
                if self.is_wanted(id) {
                    self.namespace = Some(namespace);
                }
            }
            Table::Change => {
                if let RecordKey::Policies { namespace } = RecordKey::read(&mut Reader::new(key))?
                    && namespace == self.id
                {
                    self.policies = read_extended(record::open_value(value)?)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn is_wanted(&mut self, id: &str) -> bool {
        if !self.available.contains(id) {
            self.available.insert(id.to_owned());
        }
        id == self.id
    }
}
