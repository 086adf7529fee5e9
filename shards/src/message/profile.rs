//! Client profiles: the data of a connection setup, without the address. Many clients have equal
//! ones, so each is stored once per core (see [`crate::containers::intern`]).

use crate::application;
use crate::limits::PROFILE_BYTES_MAX;
use nacre_proto::link::ConnectionSetupRequest;

const NO_NAME: &str = "-";

/// A longer name in a request's header is ignored.
const NAME_BYTES_MAX: usize = 256;

/// The part of a `ConnectionSetupRequest` that is stored (`grpc-protocol.md` 6.2, 7.1).
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct ClientProfile {
    pub client_version: Box<str>,
    pub tenant: Box<str>,
    /// The client's application name, from its `AppName` label or else a request; `-` if absent.
    pub app: Box<str>,
    pub source: ClientSource,
    pub module: Module,
    /// The labels as sent, truncated to [`PROFILE_BYTES_MAX`].
    pub labels: Box<[(Box<str>, Box<str>)]>,
    pub abilities: Option<Abilities>,
}

pub type Abilities = Box<[(Box<str>, bool)]>;

/// The kind of client, from the `source` label of its connection setup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum ClientSource {
    Sdk,
    Cluster,
    /// The label is missing or has another value. A starting server accepts such a client.
    #[default]
    Other,
}

/// The client type, from the `module` label of its connection setup. Also labels the metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Module {
    Naming,
    Config,
    Lock,
    Ai,
    #[default]
    Other,
}

impl Module {
    /// All modules, in the order of [`crate::counts::Counters::modules`].
    pub const ALL: [Module; 5] =
        [Module::Naming, Module::Config, Module::Lock, Module::Ai, Module::Other];

    /// The module's label value in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Module::Naming => "naming",
            Module::Config => "config",
            Module::Lock => "lock",
            Module::Ai => "ai",
            Module::Other => "other",
        }
    }

    /// Returns true if this module's connections are naming clients (`naming.md` 2.1).
    pub fn is_naming(self) -> bool {
        matches!(self, Module::Naming | Module::Ai)
    }
}

impl ClientProfile {
    pub fn may_read_configs(&self) -> bool {
        !self.module.is_naming() && self.module != Module::Lock
    }

    /// Whether the client's SDK may need more than 30 s to register again after a reconnect.
    pub fn reregisters_slowly(&self) -> bool {
        application::reregisters_slowly(&self.client_version)
    }

    /// Returns the profile with a name, unless it has a label for that or the name is too long.
    pub fn with_name(&self, name: &str) -> Option<Self> {
        let fits = &*self.app == NO_NAME && name.len() <= NAME_BYTES_MAX;
        fits.then(|| Self { app: name.into(), ..self.clone() })
    }

    /// Copies a setup request, dropping what exceeds [`PROFILE_BYTES_MAX`].
    pub fn from_setup(setup: &ConnectionSetupRequest<'_>) -> Self {
        let mut left = PROFILE_BYTES_MAX;
        let label = |name: &str| {
            let found = setup.labels.0.iter().find(|(key, _)| key.0 == name);
            found.map(|(_, value)| value.0.as_ref())
        };
        let source = match label("source") {
            Some("sdk") => ClientSource::Sdk,
            Some("cluster") => ClientSource::Cluster,
            _ => ClientSource::Other,
        };
        let module = match label("module") {
            Some("naming") => Module::Naming,
            Some("config") => Module::Config,
            Some("lock") => Module::Lock,
            Some("ai") => Module::Ai,
            _ => Module::Other,
        };
        let text = |text: &Option<nacre_proto::text::Text<'_>>, left: &mut usize| {
            copy_if_fits(text.as_ref().map_or("", |text| text.0.as_ref()), left)
        };
        let client_version = text(&setup.client_version, &mut left);
        let tenant = text(&setup.tenant, &mut left);
        let app = copy_if_fits(label("AppName").unwrap_or(NO_NAME), &mut left);
        let mut labels = Vec::new();
        for (key, value) in &setup.labels.0 {
            let bytes = key.0.len() + value.0.len();
            if bytes > left {
                break;
            }
            labels.push((copy_if_fits(&key.0, &mut left), copy_if_fits(&value.0, &mut left)));
        }
        let abilities = setup.ability_table.as_ref().map(|table| {
            let mut kept = Vec::new();
            for (name, is_supported) in &table.0 {
                if name.0.len() > left {
                    break;
                }
                kept.push((copy_if_fits(&name.0, &mut left), *is_supported));
            }
            kept.into()
        });
        let labels = labels.into();
        Self { client_version, tenant, app, source, module, labels, abilities }
    }
}

/// Copies the text if it fits into the `left` bytes; otherwise returns an empty string.
fn copy_if_fits(text: &str, left: &mut usize) -> Box<str> {
    if text.len() > *left {
        return "".into();
    }
    *left -= text.len();
    text.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_proto::text::{Flags, Pairs, Text};

    fn text(text: &str) -> Text<'_> {
        Text(text.into())
    }

    #[test]
    fn profile_contains_setup_labels_and_abilities() {
        let setup = ConnectionSetupRequest {
            client_version: Some(text("Nacos-Java-Client:v3.1.1")),
            tenant: None,
            labels: Pairs(vec![
                (text("source"), text("sdk")),
                (text("module"), text("naming")),
                (text("AppName"), text("shop")),
            ]),
            ability_table: Some(Flags(vec![(text("lock"), true)])),
        };
        let profile = ClientProfile::from_setup(&setup);
        assert_eq!((profile.source, profile.module), (ClientSource::Sdk, Module::Naming));
        assert_eq!((&*profile.app, &*profile.tenant), ("shop", ""));
        assert_eq!(profile.labels.len(), 3);
        assert_eq!(profile.abilities.unwrap()[0], ("lock".into(), true));
        assert_eq!(&*ClientProfile::from_setup(&ConnectionSetupRequest::default()).app, "-");
    }

    #[test]
    fn oversized_connection_setup_fields_are_truncated() {
        let value = "x".repeat(PROFILE_BYTES_MAX / 2);
        let labels = (0..5).map(|_| (text("app_x"), text(&value))).collect();
        let setup = ConnectionSetupRequest { labels: Pairs(labels), ..Default::default() };
        assert_eq!(ClientProfile::from_setup(&setup).labels.len(), 1);
    }
}
