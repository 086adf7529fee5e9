//! The command lines of the remote commands.

pub mod access;
pub mod auth;
pub mod drain;
pub mod keys;
pub mod outage;
pub mod rollback;
pub mod sharing;
pub mod site;

use crate::change::args::{ChangeCommand, PolicyCommand, ProposalArgs, TokenCommand};
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand, value_parser};
use nacre_shards::config::md5::Md5;
use nacre_shards::key::DEFAULT_GROUP;
use std::net::IpAddr;
use std::path::PathBuf;

const TYPES: [&str; 7] = ["text", "yaml", "properties", "json", "xml", "html", "toml"];

const SECONDS_MAX: u64 = 86_400;

const ACCESS_EXAMPLE: &str = "\
Example:
  nacre user add orders --generate
  nacre role assign shop-apps orders
  nacre permission grant shop-apps --namespace shop --action rw";

/// The commands that use a server's HTTP API.
#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum RemoteCommand {
    /// Read, publish and watch the configs of a server, or keep them in a directory
    Config {
        #[command(flatten)]
        options: CommonArgs,
        #[command(subcommand)]
        command: ConfigCommand,
    },
    /// Review, publish and roll back config changes
    Change {
        #[command(flatten)]
        options: CommonArgs,
        #[command(subcommand)]
        command: ChangeCommand,
    },
    /// Manage the policies that require approval for config changes
    Policy {
        #[command(flatten)]
        options: CommonArgs,
        #[command(subcommand)]
        command: PolicyCommand,
    },
    /// Manage API tokens for pipelines
    Token {
        /// Print JSON
        #[arg(long, global = true)]
        json: bool,
        #[command(flatten)]
        connection: ConnectionArgs,
        #[command(subcommand)]
        command: TokenCommand,
    },
    /// List and watch the services of a server
    Service {
        #[command(flatten)]
        options: CommonArgs,
        #[command(subcommand)]
        command: ServiceCommand,
    },
    /// Enable or disable instances of a service
    Instance {
        #[command(flatten)]
        options: CommonArgs,
        #[command(subcommand)]
        command: InstanceCommand,
    },
    /// List, create and delete the namespaces of a server
    Namespace {
        /// Print JSON
        #[arg(long, global = true)]
        json: bool,
        #[command(flatten)]
        connection: ConnectionArgs,
        #[command(subcommand)]
        command: NamespaceCommand,
    },
    /// Share services and configs between namespaces
    Sharing {
        #[command(flatten)]
        options: CommonArgs,
        #[command(subcommand)]
        command: sharing::SharingCommand,
    },
    /// Mirror the services and configs of other clusters
    #[command(after_help = site::EXAMPLE)]
    Site {
        /// Print JSON
        #[arg(long, global = true)]
        json: bool,
        #[command(flatten)]
        connection: ConnectionArgs,
        #[command(subcommand)]
        command: site::SiteCommand,
    },
    /// List the clients that do not get what they ask for, with the cause and its remedy; exit code
    /// 1 if there are any
    Problems {
        /// Only the problems in this namespace [default: all that you may read]
        #[arg(long, short, value_name = "ID")]
        namespace: Option<String>,
        /// Only the problems of this address, application or client ID
        #[arg(long)]
        client: Option<String>,
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// List the services that are down, or dismiss an outage
    #[command(after_help = outage::EXAMPLE, alias = "outages")]
    Outage {
        #[command(flatten)]
        options: CommonArgs,
        #[command(subcommand)]
        command: Option<outage::OutageCommand>,
    },
    /// Show what a client receives for a config or service, and why; exit code 1 if it is nothing
    Explain {
        #[command(flatten)]
        options: CommonArgs,
        #[command(subcommand)]
        command: ExplainCommand,
    },
    /// Take the instances at an address out of all services, until their application restarts
    #[command(after_help = drain::EXAMPLE)]
    Drain {
        #[command(flatten)]
        args: drain::DrainArgs,
        #[command(flatten)]
        scope: drain::DrainScope,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// End the drains at an address
    Undrain {
        /// The address under which the instances are registered
        #[arg(value_name = "IP[:PORT]", value_parser = drain::parse_address)]
        address: drain::Address,
        #[command(flatten)]
        scope: drain::DrainScope,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Give users roles
    #[command(after_help = ACCESS_EXAMPLE)]
    Role {
        /// Print JSON
        #[arg(long, global = true)]
        json: bool,
        #[command(flatten)]
        connection: ConnectionArgs,
        #[command(subcommand)]
        command: access::RoleCommand,
    },
    /// Let roles read and write namespaces
    #[command(after_help = ACCESS_EXAMPLE)]
    Permission {
        /// Print JSON
        #[arg(long, global = true)]
        json: bool,
        #[command(flatten)]
        connection: ConnectionArgs,
        #[command(subcommand)]
        command: access::PermissionCommand,
    },
    /// Turn authentication on, one namespace at a time
    #[command(after_help = auth::EXAMPLE)]
    Auth {
        /// Print JSON
        #[arg(long, global = true)]
        json: bool,
        #[command(flatten)]
        connection: ConnectionArgs,
        #[command(subcommand)]
        command: auth::AuthCommand,
    },
    /// Log in to a server and print an access token for NACRE_TOKEN
    Login {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

impl RemoteCommand {
    pub fn connection(&self) -> &ConnectionArgs {
        match self {
            Self::Config { options, .. }
            | Self::Change { options, .. }
            | Self::Policy { options, .. }
            | Self::Service { options, .. }
            | Self::Sharing { options, .. }
            | Self::Outage { options, .. }
            | Self::Explain { options, .. }
            | Self::Instance { options, .. } => &options.connection,
            Self::Namespace { connection, .. }
            | Self::Token { connection, .. }
            | Self::Site { connection, .. }
            | Self::Problems { connection, .. }
            | Self::Drain { connection, .. }
            | Self::Undrain { connection, .. }
            | Self::Auth { connection, .. }
            | Self::Role { connection, .. }
            | Self::Permission { connection, .. }
            | Self::Login { connection, .. } => connection,
        }
    }

    /// Whether the command can change something on the server.
    pub fn is_write(&self) -> bool {
        use ConfigCommand::{Apply, Delete, Put, Rollback};
        use sharing::SharingCommand;

        match self {
            Self::Config { command: ConfigCommand::Key(command), .. } => command.is_write(),
            Self::Config { command: Rollback(it), .. } => it.since.is_none() || it.yes,
            Self::Config { command, .. } => matches!(command, Put(_) | Delete { .. } | Apply(_)),
            Self::Change { command, .. } => {
                !matches!(command, ChangeCommand::List { .. } | ChangeCommand::Show { .. })
            }
            Self::Policy { command, .. } => *command != PolicyCommand::List,
            Self::Token { command, .. } => *command != TokenCommand::List,
            Self::Instance { command, .. } => !matches!(command, InstanceCommand::List(_)),
            Self::Namespace { command, .. } => *command != NamespaceCommand::List,
            Self::Sharing { command, .. } => {
                !matches!(command, SharingCommand::List | SharingCommand::Sources(_))
            }
            Self::Site { command, .. } => !matches!(
                command,
                site::SiteCommand::List
                    | site::SiteCommand::Status { .. }
                    | site::SiteCommand::Check { .. }
            ),
            Self::Auth { command, .. } => !matches!(command, auth::AuthCommand::Check { .. }),
            Self::Role { command, .. } => *command != access::RoleCommand::List,
            Self::Permission { command, .. } => {
                !matches!(command, access::PermissionCommand::List { .. })
            }
            Self::Drain { args, .. } => !args.list,
            Self::Outage { command, .. } => {
                matches!(command, Some(outage::OutageCommand::Dismiss(_)))
            }
            Self::Undrain { .. } => true,
            Self::Service { .. } | Self::Problems { .. } => false,
            Self::Explain { .. } | Self::Login { .. } => false,
        }
    }

    /// Whether the command deletes data that it does not name item by item.
    pub fn is_destructive(&self) -> bool {
        match self {
            Self::Config { command: ConfigCommand::Apply(it), .. } => {
                it.changes.prune && !it.mode.dry_run
            }
            Self::Config { command: ConfigCommand::Rollback(it), .. } => it.yes,
            Self::Namespace { command, .. } => {
                matches!(command, NamespaceCommand::Delete { dry_run: false, .. })
            }
            Self::Site { command, .. } => matches!(command, site::SiteCommand::Unmirror { .. }),
            _ => false,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum ExplainCommand {
    /// Show which content clients receive: their own, a link's, a gray release or a rollout
    Config {
        #[command(flatten)]
        name: ConfigName,
        /// IP address of the client
        #[arg(long, value_name = "ADDRESS")]
        client: Option<IpAddr>,
    },
    /// Show which instances clients can use, and why not the others
    Service {
        #[command(flatten)]
        name: ServiceName,
        /// IP address of the client
        #[arg(long, value_name = "ADDRESS")]
        client: Option<IpAddr>,
    },
}

/// How to reach and log in to a server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
#[command(next_help_heading = "Connection")]
pub struct ConnectionArgs {
    /// Context with the servers and the login (NACRE_CONTEXT; default: the selected one)
    #[arg(long, value_name = "NAME", global = true, conflicts_with = "server")]
    pub context: Option<String>,
    /// HOST, HOST:PORT or URL; separate the nodes of one cluster by commas (NACRE_SERVER; default
    /// 127.0.0.1:8848)
    #[arg(long, short, value_name = "ADDRESS", global = true)]
    pub server: Option<String>,
    /// Path prefix for addresses without a path; / for none (NACRE_CONTEXT_PATH; default /nacos)
    #[arg(long, value_name = "PATH", global = true)]
    pub context_path: Option<String>,
    /// Use HTTPS and trust these CAs instead of the system trust store (NACRE_CA_FILE)
    #[arg(long, value_name = "FILE", global = true)]
    pub ca_file: Option<PathBuf>,
    /// User name (NACRE_USER)
    #[arg(long, short, value_name = "NAME", global = true)]
    pub user: Option<String>,
    /// File with the password; otherwise NACRE_PASSWORD or a prompt
    #[arg(long, value_name = "FILE", global = true)]
    pub password_file: Option<PathBuf>,
    /// File with an access token, instead of a user; otherwise NACRE_TOKEN
    #[arg(long, value_name = "FILE", global = true, conflicts_with_all = ["user", "password_file"])]
    pub token_file: Option<PathBuf>,
    /// Timeout of each request (default 30; 10 for status)
    #[arg(long, value_name = "SECONDS", global = true)]
    #[arg(value_parser = value_parser!(u64).range(1..=SECONDS_MAX))]
    pub timeout: Option<u64>,
}

/// The options of all commands on a namespace.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct CommonArgs {
    /// Namespace ID, not its name (NACRE_NAMESPACE; default public)
    #[arg(long, short, value_name = "ID", global = true)]
    pub namespace: Option<String>,
    /// Print JSON
    #[arg(long, global = true)]
    pub json: bool,
    #[command(flatten)]
    pub connection: ConnectionArgs,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum ConfigCommand {
    /// Print a config's content; with --json also its metadata
    Get {
        #[command(flatten)]
        name: ConfigName,
        /// If the namespace does not have the config, print the one that a link supplies
        #[arg(long)]
        linked: bool,
    },
    /// Publish a file as a config. Metadata that is not specified stays unchanged
    Put(PutArgs),
    /// Delete a config
    Delete {
        #[command(flatten)]
        name: ConfigName,
        #[command(flatten)]
        write: ConditionalWriteArgs,
    },
    /// List the configs of a namespace
    #[command(visible_alias = "ls")]
    List(ListFilter),
    /// List the changes of a config. An entry stores the content that was created, replaced or
    /// deleted
    History {
        #[command(flatten)]
        name: ConfigName,
        /// Print the content stored in this entry
        #[arg(long)]
        id: Option<u64>,
        /// Maximum number of entries
        #[arg(long, default_value_t = 20, value_parser = value_parser!(u32).range(1..))]
        limit: u32,
    },
    /// Publish an earlier content again, restore a deleted config, or return all configs to an
    /// earlier time
    #[command(after_help = rollback::EXAMPLE)]
    Rollback(rollback::RollbackArgs),
    /// Print a config as a client on this host receives it, now and after each change
    Watch {
        #[command(flatten)]
        name: ConfigName,
        /// Exit after this many versions, including the first
        #[arg(long, value_parser = value_parser!(u64).range(1..))]
        count: Option<u64>,
    },
    /// Write the configs of a namespace to DIRECTORY/GROUP/DATA_ID, keeping local edits
    Pull(PullArgs),
    /// Show what apply would change, and record the server's versions for it; exit code 1 if there
    /// are differences
    Diff(DiffArgs),
    /// Publish the files of a directory, unless a config has changed since the last pull or diff
    Apply(ApplyArgs),
    #[command(flatten)]
    Key(keys::KeyCommand),
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct ConfigName {
    /// Data ID of the config
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub data_id: String,
    /// Group of the config
    #[arg(long, short, default_value = DEFAULT_GROUP)]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub group: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct ListFilter {
    /// Only this group
    #[arg(long, short)]
    pub group: Option<String>,
    /// Only names that contain this text
    #[arg(long, value_name = "TEXT")]
    pub name: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct PutArgs {
    #[command(flatten)]
    pub name: ConfigName,
    /// File with the content, or - for standard input
    pub file: PathBuf,
    /// Format [default: unchanged; for a new config, by the extension of the data ID]
    #[arg(long = "type", value_name = "TYPE", value_parser = TYPES)]
    pub config_type: Option<String>,
    /// Description
    #[arg(long, value_name = "TEXT")]
    pub description: Option<String>,
    /// Tags, separated by commas
    #[arg(long)]
    pub tags: Option<String>,
    /// Application name
    #[arg(long, value_name = "NAME")]
    pub app: Option<String>,
    /// Comment for the history
    #[arg(long, short = 'm', value_name = "TEXT", value_parser = parse_comment)]
    pub comment: Option<String>,
    /// Fail if the config exists
    #[arg(long, conflicts_with = "if_md5")]
    pub if_absent: bool,
    /// Skip the checks of the name and the format
    #[arg(long)]
    pub no_validate: bool,
    #[command(flatten)]
    pub write: ConditionalWriteArgs,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct ConditionalWriteArgs {
    /// Fail unless the config has this MD5
    #[arg(long, value_name = "MD5", value_parser = parse_md5)]
    pub if_md5: Option<String>,
    #[command(flatten)]
    pub mode: WriteModeArgs,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct WriteModeArgs {
    /// Validate and report, but change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Wait until every listener has the new version; exit code 6 after the timeout
    #[arg(long, conflicts_with = "dry_run")]
    pub wait: bool,
    /// Timeout of --wait
    #[arg(long, value_name = "SECONDS", default_value_t = 60, requires = "wait")]
    #[arg(value_parser = value_parser!(u64).range(1..=SECONDS_MAX))]
    pub wait_timeout: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct DirectoryScope {
    /// Directory with one subdirectory per group
    pub directory: PathBuf,
    /// Only this group
    #[arg(long, short, value_parser = NonEmptyStringValueParser::new())]
    pub group: Option<String>,
    /// Name under which the server records what this directory applied [default: its Git remote and
    /// path, or else its absolute path]
    #[arg(long, value_name = "NAME", value_parser = parse_source)]
    pub source: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct PullArgs {
    #[command(flatten)]
    pub scope: DirectoryScope,
    /// Delete the files of configs that were deleted on the server
    #[arg(long)]
    pub prune: bool,
    /// Discard local edits
    #[arg(long)]
    pub force: bool,
    /// Report, but change nothing
    #[arg(long)]
    pub dry_run: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct DiffArgs {
    #[command(flatten)]
    pub scope: DirectoryScope,
    /// Include the deletion of configs that this source applied or pulled, and that have no file
    #[arg(long)]
    pub prune: bool,
    /// Skip the checks of names and formats
    #[arg(long)]
    pub no_validate: bool,
    /// ID of the directory's version, which tells a revert from a rerun [default: its Git commit]
    #[arg(long, value_name = "ID", value_parser = parse_revision)]
    pub revision: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct ApplyArgs {
    #[command(flatten)]
    pub changes: DiffArgs,
    /// Number of configs that --prune may delete [default: half of this source's]
    #[arg(long, value_name = "COUNT", requires = "prune")]
    pub max_deletions: Option<usize>,
    /// Comment for the history of each published config
    #[arg(long, short = 'm', value_name = "TEXT", value_parser = parse_comment)]
    pub comment: Option<String>,
    /// Overwrite configs that have changed on the server, and take over those of other sources
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub mode: WriteModeArgs,
    #[command(flatten)]
    pub proposal: ProposalArgs,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum ServiceCommand {
    /// List the services of a namespace
    #[command(visible_alias = "ls")]
    List(ListFilter),
    /// List the instances of a service, including disabled ones
    Get(ServiceName),
    /// Print the instances of a service, now and after each change
    Watch {
        #[command(flatten)]
        name: ServiceName,
        /// Exit after this many lists, including the first
        #[arg(long, value_parser = value_parser!(u64).range(1..))]
        count: Option<u64>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct ServiceName {
    /// Service name
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub service: String,
    /// Group of the service
    #[arg(long, short, default_value = DEFAULT_GROUP)]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub group: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum InstanceCommand {
    /// List the instances of a service, including disabled ones
    #[command(visible_alias = "ls")]
    List(ServiceName),
    /// Return instances to the list that clients receive
    Enable(InstanceSelector),
    /// Remove operators' edits, so that the values which the application registers apply again
    Reset {
        #[command(flatten)]
        instances: InstanceSelector,
        /// The fields to reset, separated by commas
        #[arg(long, value_delimiter = ',', default_value = "weight,enabled,metadata")]
        #[arg(value_parser = ["weight", "enabled", "metadata"])]
        fields: Vec<String>,
    },
    /// Remove instances from the list that clients receive; they stay registered
    Disable {
        #[command(flatten)]
        instances: InstanceSelector,
        /// Proceed even if no healthy instance stays enabled
        #[arg(long)]
        force: bool,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct InstanceSelector {
    #[command(flatten)]
    pub name: ServiceName,
    /// Addresses of the instances
    #[arg(value_name = "IP:PORT", required = true, value_parser = parse_address)]
    pub addresses: Vec<(String, u16)>,
    /// Cluster of the instances; required if an address is in several
    #[arg(long, value_name = "NAME")]
    pub cluster: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum NamespaceCommand {
    /// List the namespaces with their IDs and names
    #[command(visible_alias = "ls")]
    List,
    /// Create a namespace; exit code 5 if it exists
    Create {
        /// The ID by which clients and --namespace select it
        id: String,
        /// Display name [default: the ID]
        #[arg(long)]
        name: Option<String>,
        /// Description
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        description: String,
        /// Validate and report, but change nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// Delete a namespace that has no configs and no services
    Delete {
        /// ID of the namespace
        id: String,
        /// Proceed even if it is not empty; its configs and services are kept and still served
        #[arg(long)]
        force: bool,
        /// Validate and report, but change nothing
        #[arg(long)]
        dry_run: bool,
    },
}

fn parse_md5(text: &str) -> Result<String, &'static str> {
    let text = text.to_ascii_lowercase();
    Md5::parse(&text).map(|_| text).ok_or("expected 32 hexadecimal digits")
}

fn parse_address(text: &str) -> Result<(String, u16), &'static str> {
    let parts = text.rsplit_once(':').filter(|(ip, _)| !ip.is_empty());
    parts
        .and_then(|(ip, port)| Some((ip.trim_matches(['[', ']']).to_owned(), port.parse().ok()?)))
        .ok_or("expected IP:PORT, such as 10.0.0.1:8080")
}

fn parse_source(text: &str) -> Result<String, String> {
    use nacre_shards::limits::SOURCE_BYTES_MAX;
    match text.trim().is_empty() || text.len() > SOURCE_BYTES_MAX || text.contains(char::is_control)
    {
        true => Err(format!("expected 1 to {SOURCE_BYTES_MAX} bytes without control characters")),
        false => Ok(text.to_owned()),
    }
}

fn parse_revision(text: &str) -> Result<String, String> {
    const BYTES_MAX: usize = 128;
    match (1..=BYTES_MAX).contains(&text.len()) && text.bytes().all(|it| it.is_ascii_graphic()) {
        true => Ok(text.to_owned()),
        false => Err(format!("expected 1 to {BYTES_MAX} ASCII characters without spaces")),
    }
}

fn parse_comment(text: &str) -> Result<String, String> {
    /// The server's limit on the length of a comment, in UTF-16 units.
    const UNITS_MAX: usize = 512;
    match text.trim().encode_utf16().count() {
        1..=UNITS_MAX => Ok(text.trim().to_owned()),
        length => Err(format!("expected 1 to {UNITS_MAX} characters, not {length}")),
    }
}
