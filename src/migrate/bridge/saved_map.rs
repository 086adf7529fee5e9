//! Per-address state of the bridge that survives a restart, in one file of the state directory.

use crate::services::{InstanceKey, ServiceName};
use crate::state::{StateDirectory, StateError};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;

/// The state of one address, of which only a part is saved.
pub trait SavedEntry {
    const FILE: &'static str;
    type Saved: Copy + PartialEq + Serialize + DeserializeOwned;

    fn from_saved(saved: Self::Saved) -> Self;

    /// The part to save, or `None` to omit the address from the file.
    fn to_saved(&self) -> Option<Self::Saved>;
}

/// The content of a file.
pub type Rows<S> = Vec<(ServiceName, InstanceKey, S)>;

pub struct SavedMap<T: SavedEntry> {
    pub entries: BTreeMap<ServiceName, BTreeMap<InstanceKey, T>>,
    saved: Rows<T::Saved>,
}

impl<T: SavedEntry> Default for SavedMap<T> {
    fn default() -> Self {
        Self::from_saved(Vec::new())
    }
}

impl<T: SavedEntry> SavedMap<T> {
    pub fn load(state: &StateDirectory) -> Result<Self, StateError> {
        Ok(Self::from_saved(state.load(T::FILE)?.unwrap_or_default()))
    }

    pub fn from_saved(saved: Rows<T::Saved>) -> Self {
        let mut entries = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (name, key, value) in &saved {
            entries.entry(name.clone()).or_default().insert(key.clone(), T::from_saved(*value));
        }
        Self { entries, saved }
    }

    pub fn rows(&self) -> Rows<T::Saved> {
        let all = self.entries.iter().flat_map(|(name, entries)| {
            entries.iter().filter_map(|(key, it)| Some((name.clone(), key.clone(), it.to_saved()?)))
        });
        all.collect()
    }

    /// Writes the file if its content has changed.
    pub fn save(&mut self, state: &StateDirectory) -> Result<(), StateError> {
        let current = self.rows();
        if current != self.saved {
            state.save(T::FILE, &current)?;
            self.saved = current;
        }
        Ok(())
    }

    pub fn services(&self) -> impl Iterator<Item = &ServiceName> {
        self.entries.keys()
    }

    pub fn get(&self, name: &ServiceName, key: &InstanceKey) -> Option<&T> {
        self.entries.get(name)?.get(key)
    }
}
