//! `nacre import` of a dump, an archive, a directory or a backup: reads it, and runs the plan.

use super::{Conflict, EnvVars, Error, ImportCommand, read_file};
use crate::cli::remote;
use nacre_admin::archive::{self, ArchiveError};
use nacre_admin::backup_extract;
use nacre_migrate::file::ConfigFile;
use nacre_migrate::side::PUBLIC;
use nacre_migrate::{backup, directory, dump};
use nacre_remote::args::OnConflict;
use nacre_remote::client::Session;
use nacre_remote::import::{Import, Source, SourceKind};
use nacre_remote::output::{Output, note};
use nacre_remote::plan::Origin;
use std::path::Path;

/// Whether the source is no server.
pub fn is_local(source: &str) -> bool {
    let path = Path::new(source);
    let has_extension = path.extension().is_some_and(|it| it == "sql" || it == "zip");
    let looks_like_path = has_extension || source.starts_with(['.', '/']);
    path.is_file() || path.is_dir() || looks_like_path && !source.contains("://")
}

/// Returns the exit code.
pub fn import(
    command: &ImportCommand,
    namespaces: &[String],
    environment: &EnvVars,
) -> Result<u8, Error> {
    let source = read_source(command, namespaces, environment)?;
    let is_directory = source.kind == SourceKind::Directory;
    command.reject_option("--no-validate", command.no_validate && !is_directory, "a directory")?;

    let (options, resolved, login) = command.servers.target.connection(environment)?;
    let context = remote::new_context(login, &resolved);
    let failed = |error: nacre_remote::Error| Error::cannot_run(error.to_string());
    let mut session = Session {
        client: nacre_remote::connect(&options, &context).map_err(failed)?,
        namespace: PUBLIC.to_owned(),
        output: Output { json: command.json },
    };

    let name = Path::new(&command.source).file_name().unwrap_or_default().to_string_lossy();
    let import = Import {
        mode: &command.mode,
        on_conflict: match command.conflict {
            Conflict::Abort => OnConflict::Abort,
            Conflict::Skip => OnConflict::Skip,
            Conflict::Overwrite => OnConflict::Overwrite,
        },
        origin: match is_directory {
            true => Origin::Person((!command.no_validate).then_some(context.check_format)),
            false => Origin::Server(context.check_format),
        },
        comment: &format!("Import {:.64}", name.escape_debug().to_string()),
    };
    import.run(&mut session, source).map_err(failed)
}

fn read_source(
    command: &ImportCommand,
    namespaces: &[String],
    environment: &EnvVars,
) -> Result<Source, Error> {
    let path = Path::new(&command.source);
    let failed = |reason: String| Error::cannot_run(format!("{}: {reason}", path.display()));
    let bytes = (!path.is_dir()).then(|| read_file(path)).transpose()?;
    let is_zip =
        |bytes: &[u8]| bytes.starts_with(b"PK") || path.extension() == Some("zip".as_ref());
    let is_dump = bytes.as_deref().is_some_and(|it| !is_zip(it));
    let is_backup = path.is_dir() && backup_extract::is_backup(path);
    command.reject_option("--database", command.database.is_some() && !is_dump, "an SQL dump")?;
    let is_directory = path.is_dir() && !is_backup;
    command.reject_option("--group", command.group.is_some() && !is_directory, "a directory")?;

    let only_namespace = || match namespaces {
        [] => Ok(PUBLIC),
        [one] => Ok(one.as_str()),
        _ => Err(failed("a file can be imported into only one namespace".to_owned())),
    };
    match bytes {
        Some(bytes) if is_dump => {
            let read = dump::read(&bytes, command.database.as_deref());
            let mut file = read.map_err(|error| failed(error.to_string()))?;
            file.select(namespaces).map_err(failed)?;
            Ok(file.into_source(SourceKind::Migration))
        }
        Some(bytes) => {
            let invalid = |error: ArchiveError| failed(error.to_string());
            let file = ConfigFile::from_archive(&bytes, only_namespace()?).map_err(invalid)?;
            Ok(match archive::is_packed_directory(&bytes).map_err(invalid)? {
                true => directory::from_packed(file).into_source(SourceKind::Directory),
                false => file.into_source(SourceKind::Migration),
            })
        }
        None if is_backup => {
            let [id] = namespaces else {
                return Err(failed("name one namespace of the backup with --namespace".to_owned()));
            };
            let namespace = backup_extract::read_namespace(path, id)?;
            namespace.warnings.lines().for_each(note);
            Ok(backup::to_source(id, namespace))
        }
        None => {
            let namespace = match command.servers.target.default_namespace(environment)? {
                Some(default) if namespaces.is_empty() => default,
                _ => only_namespace()?.to_owned(),
            };
            let file = directory::read(path, &namespace, command.group.as_deref())
                .map_err(|error| Error::cannot_run(error.to_string()))?;

            let groups = Vec::from_iter(file.groups()).join(", ");
            note(&format!("importing into namespace {namespace}, groups: {groups}"));
            Ok(file.into_source(SourceKind::Directory))
        }
    }
}
