//! The owned name of a service or a config.

use serde::{Deserialize, Serialize, Serializer};

/// The full name of a service or a config. It is neither validated nor normalized.
///
/// Names are ordered by namespace, group and name, and serialized as an array in that order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Deserialize)]
#[serde(from = "[String; 3]")]
pub struct ResourceName {
    pub namespace: String,
    pub group: String,
    /// The name of a service without its group, or the data ID of a config.
    pub name: String,
}

impl ResourceName {
    pub fn new(namespace: &str, group: &str, name: &str) -> Self {
        Self { namespace: namespace.to_owned(), group: group.to_owned(), name: name.to_owned() }
    }

    /// Returns the namespace, the group and the name.
    pub fn parts(&self) -> [&str; 3] {
        [&self.namespace, &self.group, &self.name]
    }
}

impl<T: Into<String>> From<[T; 3]> for ResourceName {
    fn from([namespace, group, name]: [T; 3]) -> Self {
        Self { namespace: namespace.into(), group: group.into(), name: name.into() }
    }
}

impl Serialize for ResourceName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.parts().serialize(serializer)
    }
}
