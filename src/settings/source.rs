//! The sources of settings and their precedence: file, then environment, then command line.

use crate::settings::keys::{self, Key, KeyLookup, ValueType};
use crate::settings::text::{self, escape_invisible, is_invisible};
use crate::settings::{image, placeholder};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fmt;
use std::path::{Path, PathBuf};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    Default,
    File {
        path: PathBuf,
        /// The 1-based line number; 0 means the whole file.
        line: usize,
    },
    Environment {
        name: String,
    },
    /// The flag as typed, `--port` or `-D nacos.server.main.port`.
    Flag {
        text: String,
    },
}

impl fmt::Display for Origin {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Default => write!(out, "default"),
            Origin::File { path, line: 0 } => write!(out, "{}", path.display()),
            Origin::File { path, line } => write!(out, "{} line {line}", path.display()),
            Origin::Environment { name } => write!(out, "environment variable {name}"),
            Origin::Flag { text } => write!(out, "{text} on the command line"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingError {
    /// The name of the invalid key; empty if the whole file is invalid.
    pub key: String,
    pub value: String,
    pub origin: Origin,
    pub reason: String,
}

impl SettingError {
    /// An error that belongs to no single key or file.
    pub fn general(reason: String) -> Self {
        Self { key: String::new(), value: String::new(), origin: Origin::Default, reason }
    }
}

impl fmt::Display for SettingError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.key.is_empty() && self.origin == Origin::Default {
            return out.write_str(&self.reason);
        }
        if self.key.is_empty() {
            return write!(
                out,
                "failed to load the settings file {}: {}",
                self.origin, self.reason
            );
        }
        let (key, value) = (escape_invisible(&self.key), escape_invisible(&self.value));
        write!(out, "{key} = \"{value}\" ({}): {}", self.origin, self.reason)
    }
}

/// Shown instead of the value of a secret, or of a value that may be one.
pub const NOT_SHOWN: &str = "(not shown)";

/// A value as the operator wrote it, with unresolved placeholders.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RawValue {
    pub raw: String,
    pub origin: Origin,
    /// (source, name rank). A later source wins; within a source, the canonical name beats aliases.
    precedence: (u8, isize),
}

impl RawValue {
    /// Returns `name` for display. Hides any part that may be a secret: a value that became part of
    /// the name through a wrong separator, or by wrapping onto its own line.
    pub fn redacted_name(&self, name: &str) -> String {
        let is_in_key =
            |it: char| it.is_ascii_alphanumeric() || "._-[]".contains(it) || is_invisible(it);
        let end = name.char_indices().find(|(_, character)| !is_in_key(*character));
        let has_value = !self.raw.trim().trim_matches('=').is_empty();
        match (end, &self.origin) {
            (Some((at, separator)), _) if name[..at].contains('.') => {
                format!("{}{separator}{NOT_SHOWN}", &name[..at])
            }
            (_, Origin::File { line, .. })
                if !has_value && keys::lookup(name) == KeyLookup::Unknown =>
            {
                format!("line {line} without a value {NOT_SHOWN}")
            }
            _ => name.to_owned(),
        }
    }
}

#[derive(Debug)]
pub struct Assignment {
    pub name: String,
    pub lookup: KeyLookup,
    pub value: RawValue,
}

const FILE_LAYER: u8 = 1;
const ENV_LAYER: u8 = 2;
const FLAG_LAYER: u8 = 3;

/// The values from the settings file, the environment and the command line, before validation.
#[derive(Debug, Default)]
pub struct SettingLayers {
    values: HashMap<&'static str, RawValue>,
    assignments: Vec<Assignment>,
    /// The keys whose values the server has read, and which therefore have an effect.
    active: RefCell<HashSet<&'static str>>,
    /// The source and raw value of every name, even an unknown one, used to resolve placeholders.
    names: HashMap<String, (u8, String)>,
    unknown: BTreeMap<String, RawValue>,
    /// Keys of unsupported features. They matter only if their value enables the feature.
    unsupported: BTreeMap<&'static str, (ValueType, RawValue)>,
    /// Invalid values of keys that are accepted but have no effect yet, as `name=value`.
    pub invalid_unused: BTreeSet<String>,
    /// Lines of the file that look like an entry, but continue the value of the previous line.
    pub continuation_lines: Vec<usize>,
    /// The line numbers of entries whose value continues on one of `continuation_lines`.
    joined_lines: Vec<usize>,
}

impl SettingLayers {
    pub fn add_file(&mut self, path: &Path, bytes: &[u8]) -> Result<(), String> {
        let (text, lines) = text::parse_properties(bytes)?;
        let normalized = text.replace("\r\n", "\n");
        let physical: Vec<_> = normalized.split(['\n', '\r']).collect();
        for line in lines {
            let is_entry = |number: &usize| {
                let name = physical.get(number - 1).and_then(|text| text.split_once(['=', ':']));
                name.is_some_and(|(name, _)| keys::lookup(name.trim()) != KeyLookup::Unknown)
            };
            for number in (line.first_line + 1..=line.last_line).filter(is_entry) {
                self.continuation_lines.push(number);
                self.joined_lines.push(line.first_line);
            }
            let origin = Origin::File { path: path.to_owned(), line: line.first_line };
            self.add_assignment(FILE_LAYER, &line.key, line.value, origin);
        }
        Ok(())
    }

    /// Adds environment variables. Known keys become settings; placeholders can use any variable.
    pub fn add_environment(&mut self, variables: &[(String, String)]) {
        let is_image = image::home(variables).is_some();
        let database = image::database_settings(variables);
        let has_url = database.iter().any(|(_, key, _)| *key == keys::DB_URL.name);
        let mapped: Vec<_> = database.iter().map(|(name, ..)| name.clone()).collect();
        for (name, key, value) in database {
            self.add_assignment(ENV_LAYER, key, value, Origin::Environment { name });
        }
        for (name, value) in without_service_links(variables) {
            if is_image && name == image::MODE {
                let origin = Origin::Environment { name: name.clone() };
                let value = image::mode_to_standalone_value(value).to_owned();
                self.add_assignment(ENV_LAYER, keys::STANDALONE.name, value, origin);
            }
            let is_dotted = name.starts_with("nacos.") || name.starts_with("nacre.");
            let origin = Origin::Environment { name: name.clone() };
            if is_dotted || keys::lookup(name) != KeyLookup::Unknown || is_intended_as_setting(name)
            {
                self.add_assignment(ENV_LAYER, name, value.clone(), origin);
            } else if !mapped.contains(name) && image::is_nacos_variable(name, value, has_url) {
                let raw_value = RawValue { raw: value.clone(), origin, precedence: (ENV_LAYER, 0) };
                let lookup = KeyLookup::Tolerated(None);
                self.assignments.push(Assignment { name: name.clone(), lookup, value: raw_value });
            }
        }
        self.add_placeholder_values(variables);
    }

    /// Makes environment variables available to placeholders, without setting any key.
    pub(super) fn add_placeholder_values(&mut self, variables: &[(String, String)]) {
        for (name, value) in without_service_links(variables) {
            self.names.insert(name.clone(), (ENV_LAYER, value.clone()));
        }
    }

    /// Whether a trailing backslash joined the next line, perhaps a secret, to this value.
    pub fn has_joined_line(&self, origin: &Origin) -> bool {
        matches!(origin, Origin::File { line, .. } if self.joined_lines.binary_search(line).is_ok())
    }

    /// Adds one flag. `text` is the flag as typed.
    pub fn add_flag(&mut self, name: &str, value: &str, text: &str) {
        self.add_override(name, value, Origin::Flag { text: text.to_owned() });
    }

    /// Adds a value with the precedence of a flag.
    pub(super) fn add_override(&mut self, name: &str, value: &str, origin: Origin) {
        self.add_assignment(FLAG_LAYER, name, value.to_owned(), origin);
    }

    fn add_assignment(&mut self, source: u8, name: &str, raw: String, origin: Origin) {
        let mut value_set = RawValue { raw: raw.clone(), origin, precedence: (source, 0) };
        let lookup = keys::lookup(name);
        match lookup {
            KeyLookup::Unknown => {
                self.unknown.insert(name.to_owned(), value_set.clone());
            }
            // Validate the value of a key without effect, unless it has a placeholder to resolve.
            KeyLookup::Tolerated(Some(value_type)) => {
                let value = raw.trim();
                if !value.is_empty() && !value.contains("${") && !value_type.accepts(value) {
                    let value =
                        if self.has_joined_line(&value_set.origin) { NOT_SHOWN } else { value };
                    self.invalid_unused.insert(format!("{name}={}", escape_invisible(value)));
                }
            }
            KeyLookup::Tolerated(None) => {}
            KeyLookup::Unsupported(name, value_type) => {
                self.unsupported.insert(name, (value_type, value_set.clone()));
            }
            KeyLookup::Used { key, rank } => {
                // A container image's empty variable (`MEMBER_LIST`) must not hide another alias.
                let is_unset = source == ENV_LAYER && ["", "\"\""].contains(&raw.trim());
                value_set.precedence = (source, if is_unset { isize::MIN } else { -rank });
                match self.values.get(key.name) {
                    Some(older) if older.precedence > value_set.precedence => {}
                    _ => {
                        self.values.insert(key.name, value_set.clone());
                    }
                }
            }
        }
        self.assignments.push(Assignment { name: name.to_owned(), lookup, value: value_set });
        let newer = self.names.get(name).is_none_or(|(older, _)| *older <= source);
        if newer {
            self.names.insert(name.to_owned(), (source, raw));
        }
    }

    fn referenced_names(&self) -> HashSet<String> {
        let referenced = RefCell::new(HashSet::new());
        let find = |name: &str| {
            let (name, value) = self.find_placeholder_value(name)?;
            referenced.borrow_mut().insert(name.to_owned());
            Some(value.to_owned())
        };
        for given in self.values.values() {
            // Errors are ignored here and reported when the value is read.
            _ = placeholder::substitute(&given.raw, &find);
        }
        referenced.into_inner()
    }

    /// Returns all assignments, except those whose name a placeholder in another value refers to.
    pub fn assignments(&self) -> Vec<&Assignment> {
        let referenced = self.referenced_names();
        self.assignments.iter().filter(|it| !referenced.contains(&it.name)).collect()
    }

    pub fn overriding_value(&self, key: &Key, value: &RawValue) -> Option<&RawValue> {
        self.values.get(key.name).filter(|winner| *winner != value)
    }

    pub fn is_key_in_use(&self, key: &Key) -> bool {
        self.active.borrow().contains(key.name)
    }

    /// Marks keys as validated but without effect.
    pub fn mark_keys_unused(&self, keys: &[&Key]) {
        self.active.borrow_mut().retain(|name| keys.iter().all(|key| key.name != *name));
    }

    /// Returns the unknown setting names, except those that a placeholder refers to.
    pub fn unknown_names(&self) -> Vec<(&str, &RawValue)> {
        let referenced = self.referenced_names();
        let unknown = self.unknown.iter().filter(|(name, _)| !referenced.contains(*name));
        unknown.map(|(name, value)| (name.as_str(), value)).collect()
    }

    /// Keys whose value contains an invisible character, which is rarely intended.
    pub fn keys_with_invisible_chars(&self) -> BTreeSet<&'static str> {
        let is_odd = |character: char| character != ' ' && is_invisible(character);
        let has_odd =
            |value: &RawValue| self.substitute(&value.raw).is_ok_and(|text| text.contains(is_odd));
        let odd = self.values.iter().filter(|(_, value)| has_odd(value));
        odd.map(|(name, _)| *name).collect()
    }

    pub fn enabled_unsupported_keys(&self) -> Vec<&'static str> {
        let is_enabled = |(value_type, raw_value): &(ValueType, RawValue)| {
            let value = self.substitute(&raw_value.raw).unwrap_or_default();
            match value_type {
                ValueType::Flag => keys::parse_bool(&value) == Some(true),
                _ => !value.is_empty(),
            }
        };
        let enabled = self.unsupported.iter().filter(|(_, entry)| is_enabled(entry));
        enabled.map(|(name, _)| *name).collect()
    }

    /// The value of a key, with placeholders resolved and without surrounding blanks. `None` if it
    /// is not set or empty. `""` counts as empty, because container images write it.
    pub fn value(&self, key: &Key) -> Result<Option<(String, Origin)>, SettingError> {
        self.active.borrow_mut().insert(key.name);
        self.peek(key)
    }

    /// Like [`SettingLayers::value`], but does not mark the key as active.
    pub fn peek(&self, key: &Key) -> Result<Option<(String, Origin)>, SettingError> {
        let Some(raw_value) = self.values.get(key.name) else { return Ok(None) };

        // A generated password may contain any characters, so its variable is taken literally.
        if key.name == keys::ADMIN_PASSWORD.name && raw_value.precedence.0 == ENV_LAYER {
            let RawValue { raw, origin, .. } = raw_value.clone();
            return Ok((!["", "\"\""].contains(&raw.as_str())).then_some((raw, origin)));
        }

        let value = self.substitute(&raw_value.raw).map_err(|reason| SettingError {
            key: key.name.to_owned(),
            value: if key.is_sensitive(&raw_value.raw) {
                NOT_SHOWN.to_owned()
            } else {
                raw_value.raw.clone()
            },
            origin: raw_value.origin.clone(),
            reason,
        })?;
        Ok((!value.is_empty()).then(|| (value, raw_value.origin.clone())))
    }

    pub(super) fn substitute(&self, raw: &str) -> Result<String, String> {
        let find =
            |name: &str| self.find_placeholder_value(name).map(|(_, value)| value.to_owned());
        let resolved = placeholder::substitute(raw, &find)?;
        let value = resolved.trim_matches(is_invisible);
        Ok(if value == "\"\"" { String::new() } else { value.to_owned() })
    }

    /// Looks up a placeholder's name and value, as written or in environment variable spelling.
    fn find_placeholder_value(&self, name: &str) -> Option<(&str, &str)> {
        let upper = || {
            let form: String = name
                .chars()
                .map(|character| if matches!(character, '.' | '-') { '_' } else { character })
                .collect();
            let upper = self.names.get_key_value(&form.to_ascii_uppercase());
            upper.or_else(|| self.names.get_key_value(&form))
        };
        let (name, (_, value)) = self.names.get_key_value(name).or_else(upper)?;
        Some((name, value))
    }
}

/// Variables of the project's build, tests and load generator, which spawned servers inherit.
const TEST_VARIABLES: [&str; 23] = [
    "NACRE_AVAILABILITY",
    "NACRE_BIN",
    "NACRE_BOUNDARY_ALL",
    "NACRE_BOUNDARY_SEED",
    "NACRE_COMMIT",
    "NACRE_CONSOLE",
    "NACRE_EXPLORER_JOBS",
    "NACRE_EXPLORER_OPERATIONS",
    "NACRE_EXPLORER_SEEDS",
    "NACRE_FAILPOINT_LAG",
    "NACRE_FAILPOINT_PANIC",
    "NACRE_FLIPS",
    "NACRE_FLOOD_SECONDS",
    "NACRE_FUZZ_SECONDS",
    "NACRE_FUZZ_SEED",
    "NACRE_KILLS",
    "NACRE_OLD_BIN",
    "NACRE_POWER_CUTS",
    "NACRE_POWER_SEED",
    "NACRE_SDK_OUT",
    "NACRE_SEED",
    "NACRE_SIM_SEEDS",
    "NACRE_SYNC_FAULT",
];

/// Whether an unknown environment variable was probably meant as a setting. Kubernetes itself sets
/// `NACRE_PORT…` and `NACRE_SERVICE_…` for a service named nacre.
fn is_intended_as_setting(name: &str) -> bool {
    let is_ours = name.starts_with("NACRE_")
        && !name.starts_with("NACRE_PORT")
        && !name.starts_with("NACRE_SERVICE_")
        && !name.starts_with("NACRE_TEST_")
        && !name.starts_with("NACRE_LOADGEN_")
        && name != image::HOME
        && !nacre_remote::variable::ALL.contains(&name)
        && !TEST_VARIABLES.contains(&name);
    is_ours || keys::is_misspelt_variable(name)
}

/// Kubernetes sets `NAME_PORT` to a URL for each Service, also for one named `nacos-console`.
fn without_service_links(
    variables: &[(String, String)],
) -> impl Iterator<Item = &(String, String)> {
    variables.iter().filter(|(name, value)| {
        let is_url = value.starts_with("tcp://") || value.starts_with("udp://");
        !(is_url && name.ends_with("_PORT"))
    })
}

/// This process's environment, without non-UTF-8 variables, which cannot be settings.
pub fn environment() -> Vec<(String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::keys::{AUTH, DATASOURCE, LDAP_PASSWORD, PORT};

    fn layers(file: &str, environment: &[(&str, &str)], flags: &[(&str, &str)]) -> SettingLayers {
        let mut layers = SettingLayers::default();
        layers.add_file(Path::new("a.properties"), file.as_bytes()).unwrap();
        let pairs = environment.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        layers.add_environment(&pairs.collect::<Vec<_>>());
        for (name, value) in flags {
            layers.add_flag(name, value, &format!("-D {name}"));
        }
        layers
    }

    fn port_of(layers: &SettingLayers) -> Option<String> {
        layers.value(&PORT).unwrap().map(|(value, _)| value)
    }

    #[test]
    fn later_sources_override_earlier_and_canonical_names_override_aliases() {
        let own = "nacos.server.main.port=1";
        let both = "nacos.server.main.port=1\nserver.port=2";
        let swapped = "server.port=2\nnacos.server.main.port=1";
        for (file, environment, flags, expected) in [
            (own, &[][..], &[][..], "1"),
            (own, &[("SERVER_PORT", "tcp://10.0.0.1:80")], &[], "1"),
            ("server.port=${A_PORT:1}", &[("A_PORT", "udp://10.0.0.1:53")], &[], "1"),
            (both, &[], &[], "1"),
            (swapped, &[], &[], "1"),
            ("server.port=1\nserver.port=2", &[], &[], "2"),
            (own, &[("SERVER_PORT", "3")], &[], "3"),
            (own, &[("SERVER_PORT", "3"), ("NACOS_SERVER_MAIN_PORT", "4")], &[], "4"),
            (own, &[("NACOS_SERVER_MAIN_PORT", "4"), ("NACOS_APPLICATION_PORT", "5")], &[], "4"),
            (own, &[("nacos.server.main.port", "6")], &[], "6"),
            (own, &[("NACOS_SERVER_MAIN_PORT", "4")], &[("server.port", "7")], "7"),
        ] {
            let layers = layers(file, environment, flags);
            assert_eq!(
                port_of(&layers).as_deref(),
                Some(expected),
                "{file} {environment:?} {flags:?}"
            );
        }
    }

    #[test]
    fn placeholders_resolve_from_environment_and_file() {
        let auth = |environment: &[(&str, &str)]| {
            let layers =
                layers("nacos.core.auth.enabled=${NACOS_AUTH_ENABLE:false}", environment, &[]);
            layers.value(&AUTH).unwrap().map(|(value, _)| value)
        };
        assert_eq!(auth(&[]).as_deref(), Some("false"));
        assert_eq!(auth(&[("NACOS_AUTH_ENABLE", "true")]).as_deref(), Some("true"));
        let layers = layers("base.port=900\nserver.port=${base.port}1", &[], &[]);
        assert_eq!(port_of(&layers).as_deref(), Some("9001"));
        let layers = self::layers("server.port=${my.base-port}", &[("MY_BASE_PORT", "9")], &[]);
        assert_eq!(port_of(&layers).as_deref(), Some("9"));
    }

    #[test]
    fn empty_values_count_as_unset() {
        for file in ["server.port=", "server.port=  ", "server.port=\"\"", "server.port=${X:}", ""]
        {
            assert_eq!(port_of(&layers(file, &[], &[])), None, "{file}");
        }
        let file = "spring.sql.init.platform=${SPRING_DATASOURCE_PLATFORM:\"\"}";
        assert_eq!(layers(file, &[], &[]).value(&DATASOURCE), Ok(None));
    }

    #[test]
    fn unknown_keys_and_invalid_unused_values_are_recorded() {
        let layers = layers(
            "nacos.nonsense=1\nnotifyConnectTimeout=many\nnacos.istio.x=1\nserver.port=1",
            &[
                ("NACRE_CORS", "0"),
                ("NACRE_SERVICE_HOST", "x"),
                ("NACRE_BIN", "target/debug/nacre"),
                ("NACRE_LOADGEN_PASSWORD", "secret"),
                ("NACRE_CONSOLE", "required"),
                ("NACOS_AUTH_ENABLED", "true"),
                ("NACOS_CONFIG_RETENTION_DAY", "3"),
                ("NACOS_AUTH_IDENTITY_KEY", "known"),
                ("NACOS_USERNAME", "a client's"),
                ("NACOS_SERVICE_HOST", "10.0.0.1"),
                ("NACOS_PORT_8848_TCP_ADDR", "10.0.0.1"),
                ("PATH", "/bin"),
                ("nacos.odd", "1"),
            ],
            &[("also.unknown", "1")],
        );
        let unknown: Vec<_> = layers.unknown_names().iter().map(|(name, _)| *name).collect();
        let expected = [
            "NACOS_AUTH_ENABLED",
            "NACOS_CONFIG_RETENTION_DAY",
            "NACRE_CORS",
            "also.unknown",
            "nacos.nonsense",
            "nacos.odd",
        ];
        assert_eq!(unknown, expected);
        assert_eq!(layers.invalid_unused.iter().collect::<Vec<_>>(), ["notifyConnectTimeout=many"]);
    }

    #[test]
    fn keys_used_by_placeholders_are_not_unknown() {
        let layers = layers("base.port=900\nbase.host=h\nserver.port=${base.port}1", &[], &[]);
        assert_eq!(port_of(&layers).as_deref(), Some("9001"));
        assert_eq!(
            layers.unknown_names().iter().map(|(name, _)| *name).collect::<Vec<_>>(),
            ["base.host"]
        );
    }

    #[test]
    fn invisible_characters_are_ignored() {
        for file in [
            "\u{FEFF}server.port=7",
            "server.port\u{200B}=7",
            "server.port=\u{A0}7\u{200B}",
            "\u{3000}server.port=7",
        ] {
            assert_eq!(port_of(&layers(file, &[], &[])).as_deref(), Some("7"), "{file:?}");
        }
    }

    #[test]
    fn setting_errors_name_key_and_origin_but_hide_secrets() {
        let layers = layers("a=1\nserver.port=${NOWHERE}", &[], &[]);
        let error = layers.value(&PORT).unwrap_err().to_string();
        assert_eq!(
            error,
            "nacos.server.main.port = \"${NOWHERE}\" (a.properties line 2): \
             ${NOWHERE} is not set and has no default"
        );
        let layers = self::layers("nacos.core.auth.ldap.password=a${b", &[], &[]);
        assert!(layers.value(&LDAP_PASSWORD).is_ok(), "no placeholder");
        let layers = self::layers("nacos.core.auth.ldap.password=a${b}c", &[], &[]);
        let error = layers.value(&LDAP_PASSWORD).unwrap_err().to_string();
        assert!(error.contains(NOT_SHOWN) && !error.contains("}c"), "{error}");
    }
}
