//! A config's string attributes (not content or MD5), packed together as they are rarely read.

use crate::codec::{DecodeError, Reader, Writer};
use crate::config::attributes::ConfigAttributes;

/// The type of a config that was published without a type, or with one unknown to Nacos.
pub const DEFAULT_TYPE: &str = "text";

/// The config type names that Nacos accepts (its `ConfigType` enum).
const TYPES: [&str; 8] =
    ["properties", "xml", "json", DEFAULT_TYPE, "html", "yaml", "toml", "unset"];

pub fn resolve_type(requested: Option<&str>) -> &str {
    requested.filter(|requested| TYPES.contains(requested)).unwrap_or(DEFAULT_TYPE)
}

/// The attributes of a config (`config.md` 2, 3.1), borrowed. Missing ones are empty.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Details<'a> {
    /// Nacos' `type` attribute, such as `yaml`.
    pub config_type: &'a str,
    pub encrypted_data_key: &'a str,
    pub app_name: &'a str,
    /// Nacos' `config_tags` attribute: a comma-separated list of tags.
    pub tags: &'a str,
    /// Nacos' `desc` attribute.
    pub description: &'a str,
    /// Nacos' `use` attribute.
    pub usage: &'a str,
    pub effect: &'a str,
    pub schema: &'a str,
    pub source_user: &'a str,
    pub source_ip: &'a str,
}

impl<'a> Details<'a> {
    pub fn new(
        attributes: ConfigAttributes<&'a str>,
        source_user: &'a str,
        source_ip: &'a str,
    ) -> Self {
        let ConfigAttributes {
            config_type,
            encrypted_data_key,
            app_name,
            tags,
            description,
            usage,
            effect,
            schema,
        } = attributes;
        Self {
            config_type,
            encrypted_data_key,
            app_name,
            tags,
            description,
            usage,
            effect,
            schema,
            source_user,
            source_ip,
        }
    }

    /// Returns everything but the author, which a later publish does not repeat.
    pub fn attributes(&self) -> ConfigAttributes<&'a str> {
        let Self {
            config_type,
            encrypted_data_key,
            app_name,
            tags,
            description,
            usage,
            effect,
            schema,
            source_user: _,
            source_ip: _,
        } = *self;
        ConfigAttributes {
            config_type,
            encrypted_data_key,
            app_name,
            tags,
            description,
            usage,
            effect,
            schema,
        }
    }

    /// Returns the fields in their stored order.
    fn fields(&self) -> [&'a str; 10] {
        let ConfigAttributes {
            config_type,
            encrypted_data_key,
            app_name,
            tags,
            description,
            usage,
            effect,
            schema,
        } = self.attributes();
        [
            config_type,
            encrypted_data_key,
            app_name,
            tags,
            description,
            usage,
            effect,
            schema,
            self.source_user,
            self.source_ip,
        ]
    }

    /// Takes from `current` each user-editable attribute that `self` has not changed from `base`.
    pub fn three_way_merge(self, base: Self, current: Self) -> Self {
        let versions = self.attributes().zip(base.attributes()).zip(current.attributes());
        let mut merged =
            versions.map(|((own, base), current)| if own == base { current } else { own });
        merged.encrypted_data_key = self.encrypted_data_key;

        Self::new(merged, self.source_user, self.source_ip)
    }

    pub fn byte_len(&self) -> usize {
        self.fields().iter().map(|text| text.len()).sum()
    }

    pub(crate) fn write(&self, writer: &mut Writer) {
        self.fields().into_iter().for_each(|text| writer.text(text));
    }

    pub(crate) fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        let mut text = || reader.text();
        Ok(Self {
            config_type: text()?,
            encrypted_data_key: text()?,
            app_name: text()?,
            tags: text()?,
            description: text()?,
            usage: text()?,
            effect: text()?,
            schema: text()?,
            source_user: text()?,
            source_ip: text()?,
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackedDetails(Box<[u8]>);

impl PackedDetails {
    pub fn new(details: &Details<'_>) -> Self {
        let bytes: usize = details.fields().iter().map(|text| text.len() + 1).sum();
        let mut writer = Writer::with_capacity(bytes);
        details.write(&mut writer);
        Self(writer.finish().into_boxed_slice())
    }

    /// Decodes only `config_type` and `encrypted_data_key`, the fields that query responses need.
    pub fn response_fields(&self) -> (&str, &str) {
        let mut reader = Reader::new(&self.0);
        let mut text = || reader.text().expect("only what was written is kept");
        (text(), text())
    }

    pub fn unpack(&self) -> Details<'_> {
        Details::read(&mut Reader::new(&self.0)).expect("only what was written is kept")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_config_type_defaults_to_text() {
        for (requested, stored) in [
            (None, "text"),
            (Some(""), "text"),
            (Some("yaml"), "yaml"),
            (Some("YAML"), "text"),
            (Some("ini"), "text"),
            (Some("unset"), "unset"),
        ] {
            assert_eq!(resolve_type(requested), stored);
        }
    }

    #[test]
    fn packed_details_round_trip() {
        let long = "x".repeat(300);
        let details = Details {
            config_type: "yaml",
            encrypted_data_key: "key",
            app_name: "shop",
            schema: &long,
            source_ip: "::1",
            ..Details::default()
        };
        assert_eq!(PackedDetails::new(&details).unpack(), details);
        assert_eq!(PackedDetails::new(&details).response_fields(), ("yaml", "key"));
    }
}
