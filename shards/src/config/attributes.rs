//! The attributes that a publish sets, and their conversion to and from Nacos' `additionMap`.

use crate::naming::check::is_blank;
use nacre_proto::text::Pairs;

/// One `T` for each attribute of a config (`config.md` 3.1): its value, or its name in a format.
///
/// A publish clears most attributes that it omits, so a writer that keeps them passes the whole
/// struct. A conversion to or from another format names every field, without `..`, so that a new
/// attribute does not compile until each format handles it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ConfigAttributes<T> {
    pub config_type: T,
    pub encrypted_data_key: T,
    pub app_name: T,
    pub tags: T,
    pub description: T,
    pub usage: T,
    pub effect: T,
    pub schema: T,
}

/// The keys in Nacos' `additionMap`, which are also the parameters of the v1 HTTP API.
pub const KEYS: ConfigAttributes<&str> = ConfigAttributes {
    config_type: "type",
    encrypted_data_key: "encryptedDataKey",
    app_name: "appName",
    tags: "config_tags",
    description: "desc",
    usage: "use",
    effect: "effect",
    schema: "schema",
};

/// The parameters of the later HTTP APIs.
pub const PARAMETERS: ConfigAttributes<&str> = ConfigAttributes { tags: "configTags", ..KEYS };

impl<T> ConfigAttributes<T> {
    pub fn map<U>(self, convert: impl Fn(T) -> U) -> ConfigAttributes<U> {
        ConfigAttributes {
            config_type: convert(self.config_type),
            encrypted_data_key: convert(self.encrypted_data_key),
            app_name: convert(self.app_name),
            tags: convert(self.tags),
            description: convert(self.description),
            usage: convert(self.usage),
            effect: convert(self.effect),
            schema: convert(self.schema),
        }
    }

    /// Pairs each field with the same field of `other`.
    pub fn zip<U>(self, other: ConfigAttributes<U>) -> ConfigAttributes<(T, U)> {
        ConfigAttributes {
            config_type: (self.config_type, other.config_type),
            encrypted_data_key: (self.encrypted_data_key, other.encrypted_data_key),
            app_name: (self.app_name, other.app_name),
            tags: (self.tags, other.tags),
            description: (self.description, other.description),
            usage: (self.usage, other.usage),
            effect: (self.effect, other.effect),
            schema: (self.schema, other.schema),
        }
    }

    /// Returns all fields. No stored or exchanged format may depend on their order.
    pub fn into_fields(self) -> impl Iterator<Item = T> {
        let Self {
            config_type,
            encrypted_data_key,
            app_name,
            tags,
            description,
            usage,
            effect,
            schema,
        } = self;
        [config_type, encrypted_data_key, app_name, tags, description, usage, effect, schema]
            .into_iter()
    }
}

impl<T: AsRef<str>> ConfigAttributes<T> {
    /// Replaces blank values with `None`.
    pub fn non_blank(self) -> ConfigAttributes<Option<T>> {
        self.map(|value| if is_blank(value.as_ref()) { None } else { Some(value) })
    }
}

impl<'a> ConfigAttributes<Option<&'a str>> {
    /// Reads the attributes of a publish, without validation. Omitted ones are `None`.
    pub fn from_addition_map(map: &'a Pairs<'_>) -> Self {
        KEYS.map(|key| map.get(key))
    }
}

impl<T: Into<String>> ConfigAttributes<Option<T>> {
    /// Builds the map of a publish, which omits the attributes that are `None`.
    pub fn into_addition_map(self) -> Pairs<'static> {
        let mut pairs = Vec::new();
        for (key, value) in KEYS.zip(self).into_fields() {
            if let Some(value) = value {
                let value: String = value.into();
                pairs.push((key.into(), value.into()));
            }
        }
        Pairs(pairs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::details::{Details, PackedDetails};

    #[test]
    fn every_attribute_survives_storage_and_the_map() {
        let stored = PackedDetails::new(&Details::new(KEYS, "alice", "::1"));
        let map = stored.unpack().attributes().map(Some).into_addition_map();

        assert!(map.iter().all(|(key, value)| key == value), "{map:?}");
        assert_eq!(ConfigAttributes::from_addition_map(&map), KEYS.map(Some));
    }

    #[test]
    fn an_empty_attribute_differs_from_an_omitted_one() {
        let attributes = ConfigAttributes { tags: Some(""), ..ConfigAttributes::default() };
        let map = attributes.into_addition_map();

        assert_eq!(Vec::from_iter(map.iter()), [("config_tags", "")]);
        assert_eq!(ConfigAttributes::from_addition_map(&map), attributes);
    }
}
