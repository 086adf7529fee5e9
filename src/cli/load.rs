//! Loads the settings from the command line, environment variables and settings files.

use crate::cli::command::{Command, Tool};
use crate::settings::partial::{Overrides, PartialSettings};
use crate::settings::source::SettingError;
use crate::settings::text::read_bounded;
use crate::settings::{self, Settings, Sources, decode_member_list, image, keys, unread};
use crate::startup::data::DataDirError;
use crate::startup::{address_server, host, late_dns};
use nacre_node::kms::Kms;
use nacre_runtime::process::failure::{FatalError, exit};
use std::io;
use std::path::{Path, PathBuf};

fn settings_error(errors: Vec<SettingError>) -> FatalError {
    let lines: Vec<_> = errors.iter().map(SettingError::to_string).collect();
    FatalError::new(exit::SETTINGS, lines.join("\n"))
}

const DEFAULT_FILE: &str = "application.properties";

/// The name of Nacos' member list file, which is in the same directory as its properties file.
const MEMBERS_FILE: &str = "cluster.conf";

pub fn load_settings(
    command: &Command,
    environment: Vec<(String, String)>,
) -> Result<Settings, FatalError> {
    Ok(read_sources_and_settings(command, environment, false)?.1)
}

/// Like [`load_settings()`], for a starting node: also fetches the members from an address server.
pub fn load_settings_for_node(
    command: &Command,
    environment: Vec<(String, String)>,
) -> Result<Settings, FatalError> {
    let (mut sources, settings) = read_sources_and_settings(command, environment, true)?;
    let Some(server) = &settings.address_server else { return Ok(settings) };
    let url = server.url();
    let (list, is_cached) =
        address_server::fetch_members(server, &settings.data).map_err(|error| {
            let text = format!(
                "failed to fetch the member list from {url}: {error}; set nacos.member.list instead"
            );
            FatalError::new(exit::SETTINGS, text)
        })?;
    let files =
        std::mem::replace(&mut sources.member_files, vec![(url.clone().into(), list.clone())]);
    let mut settings = read_settings(command, &sources)?;
    let ignored = |(path, _): &(PathBuf, _)| {
        format!("{} is ignored: the address server takes precedence", path.display())
    };
    settings.warnings.extend(files.iter().map(ignored));
    if is_cached {
        let text = format!("{url} is unavailable; using the member list of the previous start");
        settings.warnings.push(text);
    }
    settings.address_server_list = Some(list);
    Ok(settings)
}

fn starts_node(command: &Command) -> bool {
    matches!(command.subcommand, None | Some(Tool::Serve(_)))
}

fn read_settings(command: &Command, sources: &Sources) -> Result<Settings, FatalError> {
    let read = if starts_node(command) { late_dns::read_settings } else { Settings::read };
    read(sources).map_err(settings_error)
}

fn read_sources_and_settings(
    command: &Command,
    environment: Vec<(String, String)>,
    is_for_node: bool,
) -> Result<(Sources, Settings), FatalError> {
    let mut sources = Sources {
        flags: command.flags(),
        environment,
        is_for_node,
        cpus: host::allowed_cpus(),
        ..Sources::default()
    };
    sources.host = nacre_runtime::process::cores::HostResources::detect(sources.cpus.len());
    let data = Settings::data_directory(&sources).map_err(settings_error)?;
    let mut directories = vec![data.join("conf")];
    directories.extend(image::conf_directory(&sources.environment));
    let file = match command.settings_file() {
        Some(given_path) => Some(given_path.clone()),
        None => directories.iter().map(|conf| conf.join(DEFAULT_FILE)).find(|path| path.exists()),
    };
    if let Some(path) = file {
        let bytes = read_bounded(&path).map_err(|error| {
            settings_error(vec![settings::file_error(&path, &error.to_string())])
        })?;
        directories.extend(path.parent().map(Path::to_owned));
        sources.file = Some((path, bytes));
    }
    let file = sources.file.as_ref().map(|(path, _)| path.as_path());
    // Without a settings file, search `./conf` too: this may be a Nacos installation.
    let working = file.is_none().then(|| PathBuf::from("conf"));
    let searched: Vec<_> = directories.iter().cloned().chain(working).collect();
    sources.unread_files = unread::find_ignored_files(&searched, file);
    let unread = match read_cluster_confs(directories) {
        Ok(files) => {
            sources.member_files = files;
            None
        }
        Err(failure) => Some(failure),
    };
    let mut settings = read_settings(command, &sources)?;
    if let Some(failure) = unread {
        // `cluster.conf` may be half-written; that is only a warning if the settings list members.
        if settings.cluster.is_none() {
            return Err(data_access_error(command, &data).unwrap_or(failure));
        }
        settings.warnings.push(failure.text);
    }
    if command.settings_file().is_none() && settings.data != data {
        let text = format!(
            "nacre.data = \"{}\": a file inside the data directory {} cannot move it; specify \
             the file with --config, or the directory with --data",
            settings.data.display(),
            data.display()
        );
        return Err(FatalError::new(exit::SETTINGS, text));
    }
    Ok((sources, settings))
}

/// The error of a starting node that may not even enter its data directory.
fn data_access_error(command: &Command, data: &Path) -> Option<FatalError> {
    let error = data.join("conf").symlink_metadata().err()?;

    (starts_node(command) && error.kind() == io::ErrorKind::PermissionDenied)
        .then(|| FatalError::new(exit::DATA, DataDirError::unreadable(data, &error).0))
}

pub fn data_directory(
    command: &Command,
    environment: Vec<(String, String)>,
) -> Result<PathBuf, FatalError> {
    Ok(named_data_directory(command, environment)?
        .unwrap_or_else(|| keys::DATA.default.to_string().into()))
}

/// The data directory of `--data`, the environment or the file of `--config`.
pub fn named_data_directory(
    command: &Command,
    environment: Vec<(String, String)>,
) -> Result<Option<PathBuf>, FatalError> {
    let overrides = Overrides { environment, flags: command.flags() };
    let settings = PartialSettings::load(command.settings_file().map(PathBuf::as_path), &overrides);
    settings.and_then(|it| it.data_directory()).map_err(settings_error)
}

/// Reads `nacre.data.kms` alone, because a tool must work although other settings are invalid.
pub fn key_service(
    command: &Command,
    environment: Vec<(String, String)>,
    data: &Path,
) -> Result<Option<Kms>, FatalError> {
    let directories = [data.join("conf")].into_iter().chain(image::conf_directory(&environment));
    let default = directories.map(|conf| conf.join(DEFAULT_FILE)).find(|path| path.exists());
    let file = command.settings_file().cloned().or(default);

    let overrides = Overrides { environment, flags: command.flags() };
    let settings = PartialSettings::load(file.as_deref(), &overrides);
    settings.and_then(|it| it.key_service()).map_err(settings_error)
}

fn is_not_found(kind: io::ErrorKind) -> bool {
    matches!(kind, io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

fn read_cluster_confs(directories: Vec<PathBuf>) -> Result<Vec<(PathBuf, String)>, FatalError> {
    let mut files = Vec::new();
    for directory in directories {
        let path = directory.join(MEMBERS_FILE);
        match read_bounded(&path) {
            Ok(bytes) => match decode_member_list(&bytes) {
                Ok(text) => files.push((path, text)),
                Err(reason) => {
                    let text = format!("{}: {reason}", path.display());
                    return Err(FatalError::new(exit::SETTINGS, text));
                }
            },
            Err(error) if is_not_found(error.kind()) => {}
            Err(error) => {
                let text = format!("failed to read {}: {error}", path.display());
                return Err(FatalError::new(exit::SETTINGS, text));
            }
        }
    }
    files.dedup();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;
    use nacre_proto::properties::FILE_BYTES_MAX;
    use nacre_testkit::server::Directory;

    struct TempDir(Directory);

    impl TempDir {
        fn new(name: &str) -> TempDir {
            let dir = Directory::new(name);
            std::fs::create_dir_all(dir.path().join("data/conf")).unwrap();
            TempDir(dir)
        }

        fn write(&self, path: &str, text: &str) {
            std::fs::write(self.0.path().join(path), text).unwrap();
        }

        fn load_settings(&self, arguments: &[&str]) -> Result<Settings, FatalError> {
            let data = self.0.path().join("data");
            let all = ["nacre", "--data", data.to_str().unwrap()];
            let all = all.iter().chain(arguments);
            load_settings(&Command::try_parse_from(all).unwrap(), Vec::new())
        }
    }

    #[test]
    fn config_flag_overrides_the_default_file() {
        let scratch = TempDir::new("file");
        assert_eq!(scratch.load_settings(&[]).unwrap().http[0].port(), 8848);
        scratch.write("data/conf/application.properties", "server.port=1000");
        assert_eq!(scratch.load_settings(&[]).unwrap().http[0].port(), 1000);
        assert_eq!(scratch.load_settings(&["--port", "3000"]).unwrap().http[0].port(), 3000);
        scratch.write("other.properties", "server.port=2000");
        let other = scratch.0.path().join("other.properties");
        let named = scratch.load_settings(&["--config", other.to_str().unwrap()]).unwrap();
        assert_eq!((named.http[0].port(), named.file), (2000, Some(other)));
    }

    #[test]
    fn unreadable_or_oversized_file_is_an_error() {
        let scratch = TempDir::new("unreadable");
        let failure = scratch.load_settings(&["--config", "/does/not/exist"]).unwrap_err();
        assert_eq!(failure.exit, exit::SETTINGS);
        assert!(failure.text.contains("/does/not/exist"), "{}", failure.text);
        scratch.write("data/conf/application.properties", &"#".repeat(FILE_BYTES_MAX + 1));
        assert!(scratch.load_settings(&[]).unwrap_err().text.contains("exceeds the limit"));
    }

    #[test]
    fn cluster_conf_is_read_next_to_default_or_explicit_config() {
        let scratch = TempDir::new("members");
        scratch.write("data/conf/cluster.conf", "10.0.0.1\n10.0.0.2\n");
        let failure = scratch.load_settings(&[]).unwrap_err();
        assert!(failure.text.contains("requires a shared secret"), "{}", failure.text);
        assert!(scratch.load_settings(&["-D", "nacos.standalone=true"]).is_ok());
        std::fs::remove_file(scratch.0.path().join("data/conf/cluster.conf")).unwrap();
        scratch.write("cluster.conf", "10.0.0.1\n10.0.0.2\n");
        scratch.write("app.properties", "");
        let config = scratch.0.path().join("app.properties");
        assert!(scratch.load_settings(&[]).is_ok());
        assert!(scratch.load_settings(&["--config", config.to_str().unwrap()]).is_err());
    }

    #[test]
    fn only_a_file_passed_with_config_flag_can_change_the_data_directory() {
        let scratch = TempDir::new("moves");
        let text = "nacre.data=/elsewhere";
        scratch.write("data/conf/application.properties", text);
        assert!(scratch.load_settings(&[]).is_ok());
        let path = scratch.0.path().join("data/conf/application.properties");
        let named = Command::try_parse_from(["nacre", "--config", path.to_str().unwrap()]).unwrap();
        assert_eq!(load_settings(&named, Vec::new()).unwrap().data, PathBuf::from("/elsewhere"));
    }
}
