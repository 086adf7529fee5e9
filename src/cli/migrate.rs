//! The command lines of `nacre import`, `nacre bridge`, `nacre bridge-resolve` and `nacre migrate`.

mod access;
mod bridge;
mod check;
mod files;

use crate::cli::report::to_output;
use access::ServerAccess;
use bridge::{BridgeCommand, ResolveCommand};
use clap::{Args, Subcommand, ValueEnum};
use nacre_admin::commands::wire::CommandError;
use nacre_migrate::configs::Name;
use nacre_migrate::copy_configs::ConflictPolicy;
use nacre_migrate::http::{ClientLimits, HttpError};
use nacre_migrate::import::{Import, ImportOptions, ImportPlan};
use nacre_migrate::parallel::JOBS_MAX;
use nacre_migrate::passwords::PasswordHashes;
use nacre_migrate::state::StateError;
use nacre_proto::charset;
use nacre_proto::list;
use nacre_remote::args::WriteModeArgs;
use nacre_remote::risk::OnRisk;
use nacre_runtime::clock::Epoch;
use nacre_runtime::process::signals::Signals;
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Maximum size of an input file, which is read into memory.
const FILE_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// Request timeout for imports. Fetching a late page of a large database table is slow.
const IMPORT_TIMEOUT: Duration = Duration::from_secs(60);

const DELETIONS_MAX: usize = 10;

/// Tools to move from a running Nacos.
#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum MigrationCommand {
    /// Copy namespaces, configs, persistent services, users and permissions from a running Nacos
    /// 1.x, 2.x or 3.x, or configs from a zip file, an SQL dump, a directory or a backup, into a
    /// running nacre; exit code 0: complete, 1: an item differs or was rejected, 2: a server
    /// is unreachable or the file is unusable
    Import(Box<ImportCommand>),
    /// Synchronize the old and the new server during a migration, until interrupted: instances and
    /// config changes are copied in both directions; an item changed on both sides is a conflict
    /// and is not modified
    Bridge(BridgeCommand),
    /// List the conflicts of a bridge, or resolve them; exit code 1: conflicts remain
    BridgeResolve(ResolveCommand),
    /// Check a migration from Nacos
    #[command(subcommand)]
    Migrate(check::MigrateCommand),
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
    /// Address of the old server, such as http://old:8848, an exported zip file, a MySQL or
    /// PostgreSQL dump, a directory of config files, or a backup
    pub source: String,
    #[command(flatten)]
    pub servers: ServerAccess,
    #[command(flatten)]
    pub mode: WriteModeArgs,
    /// Action if an item exists with different content; `abort` writes nothing
    #[arg(long, value_enum, default_value_t = Conflict::Abort, ignore_case = true)]
    pub conflict: Conflict,
    /// Only this namespace, or several separated by commas; for a file with one namespace, the
    /// target
    #[arg(long, short, value_name = "ID", value_delimiter = ',')]
    pub namespace: Vec<String>,
    /// The database to read, if a dump has several
    #[arg(long, value_name = "NAME")]
    pub database: Option<String>,
    /// The group of the files at the top of a directory [default: DEFAULT_GROUP]
    #[arg(long, short, value_name = "GROUP")]
    pub group: Option<String>,
    /// Skip the checks of the names and the formats of a directory's files
    #[arg(long)]
    pub no_validate: bool,
    /// History versions to copy per new config; they are dated with the time of the import
    #[arg(long, value_name = "VERSIONS", default_value_t = 10,
          value_parser = clap::value_parser!(u16).range(0..=500))]
    pub history: u16,
    /// A config that has only a beta release, which no API lists; may be repeated
    #[arg(long, value_name = "NAMESPACE/GROUP/DATA_ID", value_parser = parse_config_name)]
    pub beta: Vec<Name>,
    /// File with the password hashes that the old server does not reveal: a user name, a tab and a
    /// bcrypt hash on each line
    #[arg(long, value_name = "FILE")]
    pub password_hashes: Option<PathBuf>,
    /// Write nothing if `--conflict overwrite` would delete more items than this
    #[arg(long, value_name = "COUNT", default_value_t = DELETIONS_MAX)]
    pub max_deletions: usize,
    /// Concurrent requests
    #[arg(long, default_value_t = 32, value_parser = jobs_parser())]
    pub jobs: u16,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

impl ImportCommand {
    fn reject_option(&self, name: &str, is_misplaced: bool, place: &str) -> Result<(), Error> {
        match is_misplaced {
            true => {
                Err(Error::cannot_run(format!("{}: {name} applies only to {place}", self.source)))
            }
            false => Ok(()),
        }
    }

    /// Fails for an option that would have no effect, unless that depends on the kind of file.
    fn check_options(&self, is_local: bool) -> Result<(), Error> {
        let WriteModeArgs { comment, wait, proposal, .. } = &self.mode;
        let for_servers = [
            ("--beta", !self.beta.is_empty()),
            ("--password-hashes", self.password_hashes.is_some()),
        ];
        let for_files = [
            ("--database", self.database.is_some(), "an SQL dump"),
            ("--group", self.group.is_some(), "a directory"),
            ("--no-validate", self.no_validate, "a directory"),
            ("--comment", comment.is_some(), "files"),
            ("--wait", *wait, "files"),
            ("--propose or --rollout", proposal.is_proposal_requested(), "files"),
        ];

        for (name, is_given) in for_servers {
            self.reject_option(name, is_given && is_local, "a server")?;
        }
        for (name, is_given, place) in for_files {
            self.reject_option(name, is_given && !is_local, place)?;
        }
        match self.servers.source.has_login() && is_local {
            true => Err(Error::cannot_run(
                "--user and --token-file are for the old server; use --to-user or --to-token-file",
            )),
            false => Ok(()),
        }
    }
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
    on_risk: Option<OnRisk>,
) -> Result<(String, u8), Error> {
    match migration {
        MigrationCommand::Import(command) => {
            if command.conflict == Conflict::Overwrite && !command.mode.dry_run {
                command.servers.target.confirm_default_server(on_risk, environment)?;
            }
            import(command, data, environment)
        }
        MigrationCommand::Bridge(command) => bridge::run_bridge(command, data, environment),
        MigrationCommand::BridgeResolve(command) => bridge::resolve_conflicts(command),
        MigrationCommand::Migrate(command) => check::run(command, data, environment),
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
        dry_run: command.mode.dry_run,
        namespaces: namespaces.collect(),
        jobs: usize::from(command.jobs),
        history: usize::from(command.history),
        beta_only: command.beta.clone(),
        deletions_max: command.max_deletions,
    };
    let is_local = files::is_local(&command.source);
    command.check_options(is_local)?;
    if is_local {
        return Ok((String::new(), files::import(command, &options.namespaces, environment)?));
    }

    let hashes =
        &command.password_hashes.as_deref().map(read_hashes).transpose()?.unwrap_or_default();
    let source =
        command.servers.source.remote(&command.source, environment)?.connect(limits, clock)?;
    let target = command.servers.target.remote(environment)?.connect(limits, clock)?;
    let bases = [source.http.base_url(), target.http.base_url()];
    let state = match command.servers.state_directory(bases, data, environment, options.dry_run) {
        // Go on without a state directory (e.g. in a read-only container); the plan mentions it.
        Err(_) if command.servers.state.is_none() => None,
        state => Some(state?),
    };
    let (source, target, options, state) = (&source, &target, &options, state.as_ref());
    let import = Import { source, target, options, hashes, state, is_stopped: &|| false, clock };
    let mut plan = import.plan()?;
    import.plan_rejections(&mut plan)?;

    let plan_text = import.render_plan(&plan);
    if !command.json {
        print!("{}", nacre_runtime::escape::multiline(&plan_text));
    }

    let (text, exit) = execute_plan(import, &plan)?;
    let value = json!({
        "complete": exit == 0,
        "dryRun": options.dry_run,
        "plan": plan.to_json(),
        "report": Vec::from_iter(plan_text.lines().chain(text.lines())),
    });
    Ok((to_output(command.json, &value, || text), exit))
}

/// Copies the data, unless the plan or the options forbid it. Returns a report and the exit code.
fn execute_plan(import: Import<'_>, plan: &ImportPlan) -> Result<(String, u8), Error> {
    let options = import.options;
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
        return Ok((text.to_owned(), u8::from(plan.predicts_failure())));
    }
    // From here on, SIGINT and SIGTERM take effect only once a config's history is fully copied.
    let (signals, stopped) = (Signals::install()?, AtomicBool::new(false));
    let is_stopped = &|| {
        stopped.fetch_or(signals.take_pending(), Ordering::Relaxed);
        stopped.load(Ordering::Relaxed)
    };
    let (report, is_complete) = Import { is_stopped, ..import }.run(plan)?;
    Ok((report, u8::from(!is_complete)))
}

fn read_hashes(path: &Path) -> Result<PasswordHashes, Error> {
    let bytes = read_file(path)?;
    let text = charset::decode(&bytes).map_err(|error| error.to_string());
    let hashes = text.and_then(|text| PasswordHashes::parse(&text));
    hashes.map_err(|reason| Error::cannot_run(format!("{}: {reason}", path.display())))
}

fn read_file(path: &Path) -> Result<Vec<u8>, Error> {
    let failed = |reason: String| Error::cannot_run(format!("{}: {reason}", path.display()));
    let bytes = fs::metadata(path).map_err(|error| failed(error.to_string()))?.len();
    if bytes > FILE_BYTES_MAX {
        return Err(failed(format!("the file has {bytes} bytes; the limit is {FILE_BYTES_MAX}")));
    }
    fs::read(path).map_err(|error| failed(error.to_string()))
}
