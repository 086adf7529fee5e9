//! Finds the conflicts with a replaced Nacos server: where Nacos, with the same files and
//! variables, would use other data, other members or stricter authentication.
//!
//! A conflict never changes a setting, or a node would behave differently once it has a store.

use super::keys::{self, Key, KeyLookup};
use super::source::{Origin, SettingError, SettingLayers};
use super::{AuthSettings, Reader, Settings, Sources, image, members, text};
use nacre_auth::token;
use nacre_sql::target::{DatabaseTarget, Password, Platform};
use nacre_storage::raft;
use std::path::Path;

/// The variables whose options reach Nacos' JVM, in ascending precedence.
const JAVA_VARIABLES: [&str; 5] =
    ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "JAVA_OPT", "_JAVA_OPTIONS", "JAVA_OPT_EXT"];

/// The additional properties files of Nacos' images up to 2.1.0.
const EXTRA_FILES: [&str; 3] =
    ["init.d/application.properties", "init.d/custom.properties", "conf/custom.properties"];

/// The variables that reach Nacos only through placeholders in its image's properties file.
const PLACEHOLDER_PREFIXES: [&str; 4] =
    ["MYSQL_", "PGSQL_", "NACOS_AUTH_TOKEN", "NACOS_AUTH_SYSTEM_TYPE"];

/// Spring's further sources of settings, which are not compared.
const SPRING_SOURCES: [&str; 3] =
    ["SPRING_APPLICATION_JSON", "SPRING_CONFIG_LOCATION", "SPRING_CONFIG_IMPORT"];

const OVERRIDE: &str = "NACRE_IGNORE_NACOS_CONFLICTS=true";

/// Reports the conflicts: as one error for a new node, and otherwise as warnings. Returns the alert
/// of a node that already has a store.
pub(super) fn check(
    reader: &mut Reader<'_>,
    sources: &Sources,
    settings: &Settings,
) -> Option<String> {
    let is_overridden = reader.flag(&keys::IGNORE_CONFLICTS);
    if !sources.is_for_node {
        return None;
    }

    let conflicts = find_conflicts(reader.layers, sources, settings);
    if conflicts.is_empty() {
        return None;
    }

    if is_overridden {
        let warnings = conflicts.iter().map(|it| format!("ignoring a conflict with Nacos: {it}"));
        reader.warnings.extend(warnings);
        return None;
    }

    if raft::is_new_store(&settings.data.join(raft::DIR)) {
        reader.push_error(SettingError::general(format!(
            "refusing to start a new node, because Nacos may use other data, members or \
             authentication here:\n  - {}\nTo start anyway, set {OVERRIDE}",
            conflicts.join("\n  - ")
        )));
        return None;
    }

    let alert = format!(
        "Nacos may use other data, members or authentication than this node: {}. Back up the node \
         before you change its storage or members. To keep it as it is, set {OVERRIDE}",
        conflicts.join(". ")
    );
    reader.warnings.push(alert.clone());
    Some(alert)
}

fn find_conflicts(ours: &SettingLayers, sources: &Sources, settings: &Settings) -> Vec<String> {
    let mut comparison =
        Comparison { ours, theirs: SettingLayers::default(), sources, conflicts: Vec::new() };
    let mut has_database = external_platform(ours).is_some();

    // Outside the image, the variables may be meant for any program.
    if let Some(home) = image::home(&sources.environment) {
        comparison.read_as_nacos(home);
        comparison.report_spring_sources();
        comparison.compare_members(home, settings);
        has_database |= comparison.compare_database();
        comparison.compare_authentication(&settings.auth);
    }

    let derby = settings.data.join("derby-data");
    if !has_database && derby.is_dir() {
        comparison.conflicts.push(format!(
            "{} is Nacos' Derby database, which nacre cannot read; copy the data from the running \
             Nacos with `nacre import`, and use a data directory without derby-data",
            derby.display()
        ));
    }
    comparison.conflicts
}

/// Messages name keys and their sources, but no value, which may be a secret.
struct Comparison<'a> {
    ours: &'a SettingLayers,
    /// The settings with the sources that only Nacos reads. Those sources always win here, because
    /// their precedence in Nacos depends on the version of its image.
    theirs: SettingLayers,
    sources: &'a Sources,
    conflicts: Vec<String>,
}

impl Comparison<'_> {
    fn read_as_nacos(&mut self, home: &Path) {
        let Sources { file, environment, flags, .. } = self.sources;
        if let Some((path, bytes)) = file {
            // The caller has parsed the same bytes.
            _ = self.theirs.add_file(path, bytes);
        }

        // Nacos' start script skips empty variables, whereas in nacre they restore the default.
        let is_mounted = file
            .as_ref()
            .is_some_and(|(path, _)| *path == home.join("conf/application.properties"));
        let mut variables = environment.clone();
        variables.retain(|(name, value)| {
            let is_replaced =
                is_mounted && PLACEHOLDER_PREFIXES.iter().any(|it| name.starts_with(it));
            !is_replaced && !["", "\"\""].contains(&value.trim())
        });
        self.theirs.add_environment(&variables);
        self.theirs.add_placeholder_values(environment);

        for path in EXTRA_FILES.map(|name| home.join(name)) {
            let is_unread = path.is_file() && file.as_ref().is_none_or(|(read, _)| *read != path);
            if is_unread && let Err(reason) = self.read_extra_file(&path) {
                let path = path.display();
                self.conflicts.push(format!("failed to check {path}: {reason}; fix or remove it"));
            }
        }

        for variable in JAVA_VARIABLES {
            let options = image::variable(environment, variable).unwrap_or_default();
            for (name, value) in image::java_properties(options) {
                let origin = Origin::Environment { name: variable.to_owned() };
                self.theirs.add_override(name, value, origin);
            }
        }

        // The image writes this list to `cluster.conf`, which Nacos prefers to any other.
        if let Some(list) = image::variable(environment, "NACOS_SERVERS") {
            let origin = Origin::Environment { name: "NACOS_SERVERS".to_owned() };
            self.theirs.add_override(keys::MEMBERS.name, list, origin);
        }

        for (name, value, text) in flags {
            if let KeyLookup::Used { key, .. } = keys::lookup(name) {
                self.theirs.add_flag(key.name, value, text);
            }
        }
    }

    fn read_extra_file(&mut self, path: &Path) -> Result<(), String> {
        let bytes = text::read_bounded(path).map_err(|error| error.to_string())?;
        let (_, entries) = text::parse_properties(&bytes)?;

        for line in entries {
            let origin = Origin::File { path: path.to_owned(), line: line.first_line };
            self.theirs.add_override(&line.key, &line.value, origin);
        }
        Ok(())
    }

    fn report_spring_sources(&mut self) {
        let sources = self.sources;
        let variables =
            sources.environment.iter().map(|(name, value)| (name.as_str(), value.as_str()));

        for (name, value) in variables.chain(java_properties(sources)) {
            if !value.is_empty() && SPRING_SOURCES.contains(&variable_name(name).as_str()) {
                self.conflicts.push(format!(
                    "Nacos reads more settings from {name}, and nacre does not; set each as a \
                     variable, such as DB_URL_0 for db.url.0, and remove {name}"
                ));
            }
        }
    }

    fn compare_members(&mut self, home: &Path, settings: &Settings) {
        if is_true(self.ours, &keys::STANDALONE) {
            return;
        }

        let files = self.sources.member_files.iter().map(|(_, text)| text.clone());
        let mut lists = value(self.ours, &keys::MEMBERS).into_iter().chain(files);
        let has_members = settings.address_server.is_some()
            || lists.any(|list| !members::parse(&list).is_ok_and(|it| it.is_empty()));
        if is_true(&self.theirs, &keys::STANDALONE) {
            if has_members {
                self.report(&keys::STANDALONE);
            }
            return;
        }

        self.compare(&keys::MEMBERS, members::parse);
        self.compare(&keys::LOOKUP, |kind| kind.eq_ignore_ascii_case("address-server"));

        let plugin = home.join("plugins/peer-finder");
        if plugin.is_dir() && !has_members {
            self.conflicts.push(format!(
                "Nacos finds its members with {}, which nacre does not run; set \
                 NACOS_SERVERS=HOST:PORT,HOST:PORT,... and NACRE_CLUSTER_SECRET on every node, or \
                 MODE=standalone for a single node",
                plugin.display()
            ));
        }
    }

    /// Returns whether Nacos uses an external database.
    fn compare_database(&mut self) -> bool {
        let mut platform = external_platform(&self.theirs);
        match platform_key(&self.theirs) {
            Some(key) if platform != external_platform(self.ours) => self.report(key),
            None if platform_key(self.ours).is_none() && self.defaults_to_mysql() => {
                platform = Some(Platform::MySql.name().to_owned());
                self.conflicts.push(
                    "a database is configured without a platform, which in Nacos' cluster mode \
                     means MySQL; set SPRING_DATASOURCE_PLATFORM=mysql, or \
                     EMBEDDED_STORAGE=embedded to ignore the database"
                        .to_owned(),
                );
            }
            _ => {}
        }
        if platform.is_none() {
            return false;
        }

        let mut is_other_database = false;
        for key in keys_with_prefix("db.url.") {
            is_other_database |= self.compare(key, database_locations);
        }
        self.compare(&keys::DB_NUM, str::to_owned);

        // Another login for the same database leads to the same data.
        for key in keys_with_prefix("db.user.").chain(keys_with_prefix("db.password.")) {
            if is_other_database || value(self.ours, key).is_none() {
                self.compare(key, str::to_owned);
            }
        }
        true
    }

    /// Nacos' image runs in cluster mode unless `MODE` is `standalone`.
    fn defaults_to_mysql(&self) -> bool {
        let storage = image::variable(&self.sources.environment, "EMBEDDED_STORAGE");
        let is_embedded = storage == Some("embedded")
            || java_properties(self.sources).contains(&("embeddedStorage", "true"));
        let both = [self.ours, &self.theirs];

        !is_embedded
            && !both.iter().any(|layers| is_true(layers, &keys::STANDALONE))
            && both.iter().any(|layers| value(layers, &keys::DB_URL).is_some())
    }

    fn compare_authentication(&mut self, auth: &AuthSettings) {
        let mut is_enabled = auth.is_enabled();
        for (key, is_on) in [
            (&keys::AUTH, auth.clients && !auth.observes),
            (&keys::AUTH_ADMIN, auth.admin),
            (&keys::AUTH_CONSOLE, auth.console),
        ] {
            if is_true(&self.theirs, key) && !is_on && !is_true(self.ours, key) {
                is_enabled = true;
                self.report(key);
            }
        }

        for key in [&keys::TLS, &keys::TLS_MUTUAL, &keys::HTTPS] {
            if is_true(&self.theirs, key) && !is_true(self.ours, key) {
                self.report(key);
            }
        }
        self.compare(&keys::HTTPS_CLIENTS, |mode| mode.eq_ignore_ascii_case("need"));
        if !is_enabled {
            return;
        }

        // Running clients hold tokens that were signed with this key.
        if value(&self.theirs, &keys::TOKEN_KEY).is_some_and(|it| token::decode_key(&it).is_ok()) {
            self.compare(&keys::TOKEN_KEY, token::decode_key);
        }

        self.compare(&keys::AUTH_TYPE, str::to_ascii_lowercase);
        let provider = value(&self.theirs, &keys::AUTH_TYPE).unwrap_or_default();
        let prefix = match provider.to_ascii_lowercase().as_str() {
            "ldap" => "nacos.core.auth.ldap.",
            "oidc" => "nacos.core.auth.plugin.oidc.",
            _ => return,
        };
        for key in keys_with_prefix(prefix) {
            self.compare(key, str::to_owned);
        }
    }

    /// Reports a key whose value for Nacos has another `meaning`. Returns true if it did.
    fn compare<T: PartialEq>(&mut self, key: &Key, meaning: impl Fn(&str) -> T) -> bool {
        let ours = value(self.ours, key).unwrap_or_else(|| key.default.to_string());
        let differs = value(&self.theirs, key).is_some_and(|it| meaning(&it) != meaning(&ours));
        if differs {
            self.report(key);
        }
        differs
    }

    fn report(&mut self, key: &Key) {
        let origin = |layers: &SettingLayers| match layers.peek(key) {
            Ok(Some((_, origin))) => origin.to_string(),
            _ => "the default".to_owned(),
        };
        // Only its letter case distinguishes the template from another key.
        let variable =
            if *key == keys::LDAP_TEMPLATE { key.name.to_owned() } else { variable_name(key.name) };

        self.conflicts.push(format!(
            "{} is set in {}, but nacre uses {}, which differs; copy the value to the variable \
             {variable}, or remove the setting if it is obsolete",
            key.name,
            origin(&self.theirs),
            origin(self.ours)
        ));
    }
}

fn variable_name(key: &str) -> String {
    key.to_ascii_uppercase().replace(['.', '-'], "_")
}

fn java_properties(sources: &Sources) -> Vec<(&str, &str)> {
    let options =
        JAVA_VARIABLES.iter().filter_map(|name| image::variable(&sources.environment, name));
    options.flat_map(image::java_properties).collect()
}

fn value(layers: &SettingLayers, key: &Key) -> Option<String> {
    layers.peek(key).ok().flatten().map(|(value, _)| value)
}

fn is_true(layers: &SettingLayers, key: &Key) -> bool {
    value(layers, key).is_some_and(|value| keys::parse_bool(&value) == Some(true))
}

fn keys_with_prefix(prefix: &'static str) -> impl Iterator<Item = &'static Key> {
    keys::USED.iter().filter(move |key| key.name.starts_with(prefix))
}

/// The key that selects the storage, if one is set.
fn platform_key(layers: &SettingLayers) -> Option<&'static Key> {
    [&keys::DATASOURCE, &keys::DATASOURCE_OLD].into_iter().find(|key| value(layers, key).is_some())
}

fn external_platform(layers: &SettingLayers) -> Option<String> {
    let name = value(layers, platform_key(layers)?)?.to_ascii_lowercase();
    (name != "derby" && name != "embedded").then_some(name)
}

/// The servers and the database of a JDBC URL, without its connection options.
fn database_locations(url: &str) -> Vec<String> {
    let mut parts = url.split(['?', '&']);
    let base = parts.next().unwrap_or_default();
    let parse = |platform| DatabaseTarget::parse(platform, base, "", &Password(String::new())).ok();

    let mut locations = match parse(Platform::MySql).or_else(|| parse(Platform::PostgreSql)) {
        Some(targets) => targets.iter().map(ToString::to_string).collect(),
        None => vec![base.to_owned()],
    };
    locations.extend(parts.filter(|it| it.starts_with("currentSchema=")).map(str::to_owned));
    locations
}
