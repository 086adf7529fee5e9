//! Reads single settings without validating the others: the secrets that a running node reloads,
//! and what a tool needs to open a node's files.

use super::source::{Origin, SettingError, SettingLayers};
use super::text::read_bounded;
use super::{Reader, Settings, Sources, auth, database, file_error, keys, ldap, unsupported};
use nacre_auth::keys::ConfiguredKeys;
use nacre_auth::ldap::{BindCredentials, LdapServer};
use nacre_auth::password::Password;
use nacre_node::kms::Kms;
use nacre_runtime::process::cores::HostResources;
use nacre_sql::target::DatabaseTarget;
use std::fmt;
use std::path::{Path, PathBuf};

/// The environment and the flags of a process, which override its properties file.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Overrides {
    pub environment: Vec<(String, String)>,
    /// As in [`Sources::flags`].
    pub flags: Vec<(String, String, String)>,
}

/// The sources with which a node has started, against which a changed properties file is checked.
#[derive(Clone, PartialEq, Eq)]
pub struct StartupSources {
    pub overrides: Overrides,
    /// The [`SecretLine::text`]s of the file.
    pub secrets: Vec<(String, String)>,
    file: Option<(PathBuf, Vec<u8>)>,
    member_files: Vec<(PathBuf, String)>,
    cpus: Vec<u16>,
}

impl fmt::Debug for StartupSources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StartupSources(…)")
    }
}

impl StartupSources {
    pub(super) fn new(sources: &Sources, layers: &SettingLayers) -> Self {
        Self {
            secrets: secret_lines(layers).into_iter().map(|it| it.text).collect(),
            overrides: Overrides {
                environment: sources.environment.clone(),
                flags: sources.flags.clone(),
            },
            file: sources.file.clone(),
            member_files: sources.member_files.clone(),
            cpus: sources.cpus.clone(),
        }
    }

    /// Checks that the node would start with its properties file as it is now. Blocks on DNS.
    pub fn validate_file(&self) -> ReadResult<()> {
        let Some((path, initial)) = &self.file else { return Ok(()) };
        let bytes =
            read_bounded(path).map_err(|error| vec![file_error(path, &error.to_string())])?;
        if bytes == *initial {
            return Ok(());
        }

        let Self { overrides: Overrides { environment, flags }, member_files, cpus, .. } =
            self.clone();
        let host = HostResources::detect(cpus.len());
        let file = Some((path.clone(), bytes));
        let sources =
            Sources { flags, environment, file, member_files, cpus, host, ..Sources::default() };
        match Settings::read_classified(&sources) {
            Err(error) if !error.awaits_dns => Err(error.errors),
            _ => Ok(()),
        }
    }
}

/// A line of the properties file that sets a secret.
pub struct SecretLine {
    /// The name as it is written, and the value.
    pub text: (String, String),
    /// The source whose other value applies instead.
    pub overridden_by: Option<Origin>,
}

type ReadResult<T> = Result<T, Vec<SettingError>>;

/// The sources of a node's settings, as they are now.
pub struct PartialSettings(SettingLayers);

impl PartialSettings {
    pub fn load(file: Option<&Path>, overrides: &Overrides) -> ReadResult<Self> {
        let mut layers = SettingLayers::default();
        if let Some(path) = file {
            let failed = |reason: String| vec![file_error(path, &reason)];
            unsupported::reject_yaml(path)?;
            let bytes = read_bounded(path).map_err(|error| failed(error.to_string()))?;
            layers.add_file(path, &bytes).map_err(failed)?;
        }

        layers.add_environment(&overrides.environment);
        for (name, value, text) in &overrides.flags {
            layers.add_flag(name, value, text);
        }
        Ok(Self(layers))
    }

    fn read<T>(&self, read: impl FnOnce(&mut Reader<'_>) -> T) -> ReadResult<T> {
        let mut reader = Reader::new(&self.0);
        let value = read(&mut reader);
        if reader.errors.is_empty() { Ok(value) } else { Err(reader.errors) }
    }

    pub fn secret_lines(&self) -> Vec<SecretLine> {
        secret_lines(&self.0)
    }

    /// `None` if no source names one.
    pub fn data_directory(&self) -> ReadResult<Option<PathBuf>> {
        self.read(|reader| reader.valid_value(&keys::DATA).map(|(path, _)| path.into()))
    }

    pub fn key_service(&self) -> ReadResult<Option<Kms>> {
        self.read(|reader| reader.read_kms())
    }

    /// Fails on a misspelt name too: without the accepted key, a swap would revoke all tokens.
    pub fn token_keys(&self) -> ReadResult<ConfiguredKeys> {
        self.read(|reader| {
            unsupported::reject_misspelt_protective_keys(reader);
            auth::read_token_keys(reader)
        })
    }

    /// The servers of the directory, and the search account that is meant for them.
    pub fn ldap_account(&self) -> ReadResult<(Vec<LdapServer>, BindCredentials)> {
        self.read(|reader| {
            let dn = reader.text(&keys::LDAP_BIND_DN).0;
            let password = Password(reader.text(&keys::LDAP_PASSWORD).0);
            (ldap::read_servers(reader, &keys::LDAP_URL), BindCredentials { dn, password })
        })
    }

    /// The issuer and the client ID, and the secret that is meant for them.
    pub fn oidc_client(&self) -> ReadResult<([String; 2], Password)> {
        self.read(|reader| {
            let issuer = reader.text(&keys::OIDC_ISSUER).0.trim_end_matches('/').to_owned();
            let client_id = reader.text(&keys::OIDC_CLIENT).0;
            ([issuer, client_id], Password(reader.text(&keys::OIDC_SECRET).0))
        })
    }

    pub fn database_targets(&self) -> ReadResult<Vec<DatabaseTarget>> {
        self.read(|reader| database::read(reader, true).map(|it| it.targets).unwrap_or_default())
    }
}

fn secret_lines(layers: &SettingLayers) -> Vec<SecretLine> {
    let mut lines = Vec::new();
    for line in layers.assignments() {
        let keys::KeyLookup::Used { key, .. } = line.lookup else { continue };
        let value = layers.substitute(&line.value.raw).unwrap_or_default();
        if value.is_empty()
            || !key.is_sensitive("")
            || !matches!(line.value.origin, Origin::File { .. })
        {
            continue;
        }

        let winner = layers.overriding_value(key, &line.value);
        let winner = winner.filter(|it| layers.substitute(&it.raw).is_ok_and(|it| it != value));
        let overridden_by = winner.map(|it| it.origin.clone());
        lines.push(SecretLine { text: (line.name.clone(), value), overridden_by });
    }
    lines
}
