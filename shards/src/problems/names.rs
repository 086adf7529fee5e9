//! The names that Spring Cloud Alibaba and Dubbo ask for although they need not exist.

const EXTENSIONS: [&str; 10] =
    ["yaml", "yml", "properties", "json", "xml", "toml", "txt", "text", "conf", "html"];

/// The endings of the data IDs of Dubbo's governance rules.
const DUBBO_RULES: [&str; 7] = [
    ".configurators",
    ".condition-router",
    ".tag-router",
    ".script-router",
    ".affinity-router",
    ".migration",
    ".MESHAPPRULE",
];

/// A data ID without the extension of its format.
pub fn stem(data_id: &str) -> &str {
    let is_format = |text: &str| EXTENSIONS.iter().any(|it| it.eq_ignore_ascii_case(text));
    data_id.rsplit_once('.').filter(|(_, it)| is_format(it)).map_or(data_id, |(stem, _)| stem)
}

/// Whether Dubbo asks for the config in every application.
pub fn is_optional_config(group: &str, data_id: &str) -> bool {
    matches!(group, "mapping" | "DUBBO_SERVICEDISCOVERY_MIGRATION")
        || data_id == "dubbo.properties"
        || DUBBO_RULES.iter().any(|ending| data_id.ends_with(ending))
}

/// The interface in a Dubbo service name, `providers:INTERFACE:VERSION:GROUP`. A consumer
/// subscribes to several forms of the name, and providers may register none of them.
pub fn dubbo_interface(service: &str) -> Option<&str> {
    service.strip_prefix("providers:")?.split(':').next()
}

/// How a missing config relates to the configs that its client receives. Spring asks for `shop`,
/// `shop.yaml` and `shop-dev.yaml`, and is content with any of them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Relation {
    #[default]
    Unrelated,
    /// The client receives the config of another profile.
    Profile,
    /// The client receives the same name with another extension, or from another group.
    SameStem,
}

impl Relation {
    pub fn between(missing: &str, received: &str) -> Self {
        let (missing, received) = (stem(missing), stem(received));
        let extends = |long: &str, short: &str| {
            long.strip_prefix(short).is_some_and(|it| it.starts_with('-'))
        };

        if missing == received {
            Self::SameStem
        } else if extends(missing, received) || extends(received, missing) {
            Self::Profile
        } else {
            Self::Unrelated
        }
    }
}
