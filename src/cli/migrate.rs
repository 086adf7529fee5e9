//! The command lines of `nacre import`, `nacre bridge` and `nacre bridge-resolve`.

mod bridge;

use crate::cli::prompt;
use bridge::{BridgeCommand, ResolveCommand};
use clap::{Args, Subcommand, ValueEnum};
use nacre_api::local_admin::wire::CommandError;
use nacre_migrate::configs::Name;
use nacre_migrate::copy_configs::ConflictPolicy;
use nacre_migrate::http::{Auth, ClientLimits, HttpClient, HttpError};
use nacre_migrate::import::{Import, ImportOptions};
use nacre_migrate::parallel::JOBS_MAX;
use nacre_migrate::side::{PUBLIC, Server};
use nacre_migrate::source::{ExportArchive, Source};
use nacre_migrate::state::{StateDirectory, StateError};
use nacre_migrate::users::TargetNode;
use nacre_proto::list;
use nacre_runtime::clock::Epoch;
use nacre_runtime::process::signals::Signals;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const DEFAULT_TARGET: &str = "http://127.0.0.1:8848";

/// Maximum size of an exported file, which is read into memory.
const FILE_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// Request timeout for imports. Fetching a late page of a large database table is slow.
const IMPORT_TIMEOUT: Duration = Duration::from_secs(60);

const DELETIONS_MAX: usize = 10;

/// Tools to move from a running Nacos.
#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum MigrationCommand {
    /// Copy namespaces, configs, persistent services, users and permissions from a running Nacos
    /// 1.x, 2.x or 3.x, or from a zip file of configs, into a running nacre; exit code 0: complete,
    /// 1: an item differs or was rejected, 2: a server is unreachable
    Import(ImportCommand),
    /// Synchronize the old and the new server during a migration, until interrupted: instances and
    /// config changes are copied in both directions; an item changed on both sides is a conflict
    /// and is not modified
    Bridge(BridgeCommand),
    /// List the conflicts of a bridge, or resolve them; exit code 1: conflicts remain
    BridgeResolve(ResolveCommand),
}

fn jobs_parser() -> clap::builder::RangedI64ValueParser<u16> {
    clap::value_parser!(u16).range(1..=JOBS_MAX as i64)
}

fn parse_config_name(text: &str) -> Result<Name, &'static str> {
    let parts: Vec<_> = text.split('/').map(str::to_owned).collect();
    match <[String; 3]>::try_from(parts) {
        Ok(parts) if !parts.iter().any(String::is_empty) => {
            let [namespace, group, data_id] = parts;
            Ok(Name { namespace, group, data_id })
        }
        _ => Err("expected NAMESPACE/GROUP/DATA_ID, such as public/DEFAULT_GROUP/app.yaml"),
    }
}

/// The options of `nacre import`.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct ImportCommand {
    /// Address of the old server, such as http://old:8848, or an exported zip file
    pub source: String,
    #[command(flatten)]
    pub servers: ServerAccess,
    /// List what would and would not be imported, and write nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Action if an item exists with different content; `abort` writes nothing
    #[arg(long, value_enum, default_value_t = Conflict::Abort, ignore_case = true)]
    pub conflict: Conflict,
    /// Only this namespace, or several separated by commas; for a file, the target namespace
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    pub namespace: Vec<String>,
    /// History versions to copy per new config; they are dated with the time of the import
    #[arg(long, value_name = "VERSIONS", default_value_t = 10,
          value_parser = clap::value_parser!(u16).range(0..=500))]
    pub history: u16,
    /// A config that has only a beta release, which no API lists; may be repeated
    #[arg(long, value_name = "NAMESPACE/GROUP/DATA_ID", value_parser = parse_config_name)]
    pub beta: Vec<Name>,
    /// Write nothing if `--conflict overwrite` would delete more items than this
    #[arg(long, value_name = "COUNT", default_value_t = DELETIONS_MAX)]
    pub max_deletions: usize,
    /// Concurrent requests
    #[arg(long, default_value_t = 32, value_parser = jobs_parser())]
    pub jobs: u16,
}

/// The new server's address, and credentials for both servers. Passwords are never flags, because
/// every local user can read a command line.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct ServerAccess {
    /// Address of the new server
    #[arg(long, value_name = "ADDRESS", default_value = DEFAULT_TARGET)]
    pub to: String,
    /// User of the old server, an administrator; the password is in NACRE_FROM_PASSWORD, or in the
    /// file of --password-file, or prompted for
    #[arg(long, value_name = "NAME")]
    pub user: Option<String>,
    #[arg(long, value_name = "FILE", requires = "user", help = "File with the password")]
    pub password_file: Option<PathBuf>,
    /// File with a token of the old server, instead of user and password
    #[arg(long, value_name = "FILE", conflicts_with = "user")]
    pub token_file: Option<PathBuf>,
    /// User of the new server; the password is in NACRE_TO_PASSWORD, or in the file of
    /// --to-password-file, or prompted for
    #[arg(long, value_name = "NAME")]
    pub to_user: Option<String>,
    #[arg(long, value_name = "FILE", requires = "to_user", help = "File with the password")]
    pub to_password_file: Option<PathBuf>,
    /// File with a token of the new server, instead of user and password
    #[arg(long, value_name = "FILE", conflicts_with = "to_user")]
    pub to_token_file: Option<PathBuf>,
    /// Directory for the baseline, the list of imported items and the write log [default: one for
    /// each pair of addresses in ~/.local/state/nacre/migration]
    #[arg(long, value_name = "DIRECTORY")]
    pub state: Option<PathBuf>,
}

/// The action for an item that exists on the new server with different content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Conflict {
    /// Write nothing
    Abort,
    /// Keep the new server's version
    Skip,
    /// Replace it with the old server's version
    Overwrite,
}

impl From<Conflict> for ConflictPolicy {
    fn from(conflict: Conflict) -> Self {
        match conflict {
            Conflict::Abort => Self::Abort,
            Conflict::Skip => Self::Skip,
            Conflict::Overwrite => Self::Overwrite,
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Server(#[from] HttpError),
    #[error(transparent)]
    State(#[from] StateError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("{}", .0.text)]
    Command(CommandError),
}

impl Error {
    /// The error for a command that is valid but was rejected.
    fn rejected(text: impl Into<String>) -> Self {
        Self::Command(CommandError::rejected(text))
    }

    fn cannot_run(text: impl Into<String>) -> Self {
        Self::Command(CommandError::cannot_run(text))
    }
}

impl From<CommandError> for Error {
    fn from(error: CommandError) -> Self {
        Self::Command(error)
    }
}

impl From<Error> for CommandError {
    fn from(error: Error) -> Self {
        match error {
            Error::Command(inner) => inner,
            other => Self::cannot_run(other.to_string()),
        }
    }
}

type EnvVars = [(String, String)];

/// Runs a migration tool. `data` is the data directory of a local node, if there is one.
pub fn run(
    migration: &MigrationCommand,
    data: &Path,
    environment: &EnvVars,
) -> Result<(String, u8), Error> {
    match migration {
        MigrationCommand::Import(command) => import(command, data, environment),
        MigrationCommand::Bridge(command) => bridge::run_bridge(command, data, environment),
        MigrationCommand::BridgeResolve(command) => bridge::resolve_conflicts(command),
    }
}

fn import(
    command: &ImportCommand,
    data: &Path,
    environment: &EnvVars,
) -> Result<(String, u8), Error> {
    let clock = Epoch::now();
    let limits = ClientLimits { connections: usize::from(command.jobs), timeout: IMPORT_TIMEOUT };
    let namespaces =
        command.namespace.iter().flat_map(|ids| list::words_or_whole_input(ids)).map(str::to_owned);
    let options = ImportOptions {
        policy: command.conflict.into(),
        dry_run: command.dry_run,
        namespaces: namespaces.collect(),
        jobs: usize::from(command.jobs),
        history: usize::from(command.history),
        beta_only: command.beta.clone(),
        deletions_max: command.max_deletions,
    };
    let source = match Path::new(&command.source).is_file() {
        true => Source::File(read_archive(Path::new(&command.source), &options.namespaces)?),
        false => {
            let login = command.servers.source_login(environment)?;
            Source::Server(Server::connect(HttpClient::new(&command.source, login, limits, clock))?)
        }
    };
    let login = command.servers.target_login(environment)?;
    let target = Server::connect(HttpClient::new(&command.servers.to, login, limits, clock))?;
    let node = TargetNode::find_by_data_directory(data, target.http.base_url());
    let from = source.as_server().map_or("file", |side| side.http.base_url());
    let bases = [from, target.http.base_url()];
    let state = match command.servers.state_directory(bases, data, environment, options.dry_run) {
        // Go on without a state directory (e.g. in a read-only container); the plan mentions it.
        Err(_) if command.servers.state.is_none() => None,
        state => Some(state?),
    };
    let (source, target, options, state) = (&source, &target, &options, state.as_ref());
    let import = Import { source, target, options, node, state, is_stopped: &|| false, clock };
    let plan = import.plan()?;
    print!("{}", nacre_runtime::escape::multiline(&import.render_plan(&plan)));
    if plan.has_conflicts() && options.policy == ConflictPolicy::Abort {
        let text = "nothing was written: --conflict skip keeps what the new server has, --conflict \
                    overwrite replaces it\n";
        return Ok((text.to_owned(), 1));
    }
    let deletions = plan.deletion_count();
    if options.policy == ConflictPolicy::Overwrite && deletions > options.deletions_max {
        let text = format!(
            "nothing was written: {deletions} items would be deleted on the new server; confirm \
             with --max-deletions {deletions}\n"
        );
        return Ok((text, 1));
    }
    if options.dry_run {
        let text = "nothing was written: this was a dry run\n";
        return Ok((text.to_owned(), u8::from(plan.has_failures())));
    }
    // From here on, SIGINT and SIGTERM take effect only once a config's history is fully copied.
    let (signals, stopped) = (Signals::install()?, AtomicBool::new(false));
    let is_stopped = &|| {
        stopped.fetch_or(signals.take_pending(), Ordering::Relaxed);
        stopped.load(Ordering::Relaxed)
    };
    let (report, is_complete) = Import { is_stopped, ..import }.run(&plan)?;
    Ok((report, u8::from(!is_complete)))
}

/// Reads an exported zip file into a single namespace, `public` by default.
fn read_archive(path: &Path, namespaces: &[String]) -> Result<ExportArchive, Error> {
    let failed = |reason: String| Error::cannot_run(format!("{}: {reason}", path.display()));
    let namespace = match namespaces {
        [] => PUBLIC,
        [one] => one,
        _ => return Err(failed("a file can be imported into only one namespace".to_owned())),
    };
    let bytes = fs::metadata(path).map_err(|error| failed(error.to_string()))?.len();
    if bytes > FILE_BYTES_MAX {
        return Err(failed(format!("the file has {bytes} bytes; the limit is {FILE_BYTES_MAX}")));
    }
    let bytes = fs::read(path).map_err(|error| failed(error.to_string()))?;
    ExportArchive::read(&bytes, namespace).map_err(|error| failed(error.to_string()))
}

impl ServerAccess {
    /// The state directory for two base URLs: that of `--state`, or the first default that exists
    /// or can be created. A dry run creates none.
    fn state_directory(
        &self,
        [old, new]: [&str; 2],
        data: &Path,
        environment: &EnvVars,
        dry_run: bool,
    ) -> Result<StateDirectory, StateError> {
        let create = |it: StateDirectory| if dry_run { Ok(it) } else { it.create().map(|()| it) };
        if let Some(path) = &self.state {
            return create(StateDirectory(path.clone()));
        }
        let roots = [("XDG_STATE_HOME", "nacre"), ("HOME", ".local/state/nacre")];
        let root = |(variable, below): &(&str, &str)| {
            let (_, value) = environment.iter().find(|(name, _)| name == variable)?;
            Some(Path::new(value).join(below)).filter(|path| path.is_absolute())
        };
        let below = |root: &Path| StateDirectory::new(&root.join("migration"), old, new);
        let defaults: Vec<_> = roots.iter().filter_map(root).map(|root| below(&root)).collect();
        let existing = defaults.iter().cloned().chain([below(data)]).find(|it| it.0.is_dir());
        let created = || defaults.into_iter().find_map(|it| create(it).ok());
        existing.or_else(created).map_or_else(|| create(below(data)), Ok)
    }

    fn source_login(&self, environment: &EnvVars) -> Result<Auth, Error> {
        let files = (self.password_file.as_deref(), self.token_file.as_deref());
        login(self.user.as_deref(), files, "NACRE_FROM_PASSWORD", "the old server", environment)
    }

    fn target_login(&self, environment: &EnvVars) -> Result<Auth, Error> {
        let files = (self.to_password_file.as_deref(), self.to_token_file.as_deref());
        login(self.to_user.as_deref(), files, "NACRE_TO_PASSWORD", "the new server", environment)
    }
}

fn login(
    user: Option<&str>,
    (password, token): (Option<&Path>, Option<&Path>),
    variable: &str,
    server: &str,
    environment: &EnvVars,
) -> Result<Auth, Error> {
    if let Some(token) = token {
        return Ok(Auth::Token(read_secret(token)?));
    }
    let Some(user) = user else { return Ok(Auth::None) };
    let from_env = environment.iter().find(|(name, _)| name == variable);
    let password = match (password, from_env) {
        (Some(file), _) => read_secret(file)?,
        (None, Some((_, password))) => password.clone(),
        (None, None) => {
            prompt::prompt_existing_password(&format!("{user} on {server}")).map_err(|error| {
                Error::cannot_run(format!("failed to read the password of {user}: {error}"))
            })?
        }
    };
    Ok(Auth::Password { user: user.to_owned(), password })
}

fn read_secret(path: &Path) -> Result<String, Error> {
    prompt::read_secret_file(path).map_err(Error::cannot_run)
}
