//! The command line: a few flags as short forms of common keys, and `-D` for every key.

use crate::boot::moving::Moving;
use crate::boot::settings::keys;
use crate::boot::version;
use crate::local_admin::wire::ROWS;
use clap::{Args, Parser, Subcommand};
use clap_complete::Shell;
use std::path::PathBuf;

/// The parsed command line. See [`crate::boot::start::settings`] for how it is used.
#[derive(Debug, Parser)]
#[command(
    name = "nacre",
    version,
    long_version = version::long(),
    about = "A service registry that speaks the Nacos wire.",
    long_about = "A service registry that speaks the Nacos wire.\n\n\
        Without arguments: one node for this machine alone, HTTP on 127.0.0.1:8848, gRPC on \
        127.0.0.1:9848, data in ./data, all CPUs.",
    after_help = "--help tells more: examples, every key, exit codes.",
    after_long_help = long_help(),
    args_conflicts_with_subcommands = true
)]
pub struct Command {
    /// Run a tool instead of the server
    #[command(subcommand)]
    pub instead: Option<Tool>,

    /// Address to listen on, or several separated by commas (server.address)
    #[arg(long, value_name = "ADDRESS")]
    pub host: Option<String>,

    /// HTTP port; gRPC listens on this + 1000 (nacos.server.main.port)
    #[arg(long, value_name = "PORT")]
    pub port: Option<String>,

    /// Data directory (nacre.data)
    #[arg(long, value_name = "DIRECTORY", global = true)]
    pub data: Option<String>,

    /// CPUs to run on, one thread each, such as 0,1 or 0-3 (nacre.cores)
    #[arg(long, value_name = "CPUS")]
    pub cores: Option<String>,

    /// Properties file [default: DATA/conf/application.properties, if it exists]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// Set any key; overrides environment and file
    #[arg(short = 'D', value_name = "KEY=VALUE", value_parser = key_value)]
    pub define: Vec<(String, String)>,
}

/// Tools for operators.
#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum Tool {
    #[command(flatten)]
    AboutNode(AboutNode),
    #[command(flatten)]
    Moving(Box<Moving>),
    /// Create a new node, in a new cluster, from a backup. The directory given by --data must be
    /// empty, except for conf
    Restore {
        /// Directory of the backup
        directory: PathBuf,
    },
    /// Make a test authority, and certificates by it for a server and a client, and print the
    /// settings that use them
    Tls {
        /// Target directory; must be empty or not exist yet
        directory: PathBuf,
        /// Host names and addresses by which clients reach the server, beside this machine's own
        /// name and localhost
        #[arg(long = "name", value_name = "HOST", value_delimiter = ',')]
        names: Vec<String>,
    },
    /// Print this host's settings, what this number of clients needs, why, and how to change it;
    /// exit code 1 if something should be changed
    Tuning {
        /// Clients connected at the same time
        #[arg(long, default_value_t = 10_000)]
        clients: u64,
        /// Cores the node runs on [default: all that this process may use]
        #[arg(long)]
        cores: Option<u64>,
    },
    /// Print the completions of this command line for a shell
    Completions { shell: Shell },
    /// Write the manual pages of this command and its tools
    Man {
        /// Target directory; pages of the same names are replaced
        directory: PathBuf,
    },
}

/// Tools for one node, which is identified by its data directory. They ask the running node through
/// its socket there, or read the files of a stopped one.
#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum AboutNode {
    /// Show the state of a running node: what it serves, its store, its limits; exit code 0: fine,
    /// 1: needs attention, 2: no running node
    Status {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Show services, clients or configs; without a subcommand the contents of the store's files:
    /// log, vote, members, sizes, ids
    Inspect {
        #[command(subcommand)]
        what: Option<Inspect>,
        /// Print JSON
        #[arg(long, global = true)]
        json: bool,
    },
    /// Show which clients were notified of what and when, and which have acknowledged it
    Trace {
        #[command(subcommand)]
        what: Trace,
        /// Print JSON
        #[arg(long, global = true)]
        json: bool,
    },
    /// Print each change of an instance or a config as it happens, until the command is ended
    Events {
        /// Only this namespace; may be repeated
        #[arg(long = "namespace", value_name = "NAMESPACE")]
        namespaces: Vec<String>,
        /// Only this kind, such as instance-removed; may be repeated
        #[arg(long = "kind", value_name = "KIND")]
        kinds: Vec<String>,
        /// Go on after this `resume` of an earlier output with --json, at most a minute old
        #[arg(long, value_name = "RESUME", default_value = "")]
        after: String,
        /// Print JSON, one value a line
        #[arg(long)]
        json: bool,
    },
    /// Add and remove users, set passwords
    User {
        #[command(subcommand)]
        what: User,
    },
    /// Manage the members and the leader of the cluster, or recover it from quorum loss
    Cluster {
        #[command(subcommand)]
        what: Cluster,
    },
    /// Manage the Kubernetes sync; run it on the leader
    Kubernetes {
        #[command(subcommand)]
        what: Kubernetes,
    },
    /// Copy everything stored to a new directory, complete and consistent; the node may be running
    Backup {
        /// Target directory; must be empty or not exist yet
        directory: PathBuf,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Check every page and checksum of a stopped node's files; exit code 0: fine, 1: damaged, 2:
    /// cannot be checked
    Verify,
}

/// The lists.
#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum Inspect {
    /// Services, with their instances and subscribers (running node)
    Services(Rows),
    /// Connected clients (running node)
    Clients(Rows),
    /// Configs
    Configs(Rows),
}

/// Filters and paging of a list.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct Rows {
    /// Only this namespace
    #[arg(long)]
    pub namespace: Option<String>,
    /// Only names that contain this text (for clients: id, address, application)
    #[arg(long, default_value = "")]
    pub name: String,
    /// Largest number of rows
    #[arg(long, default_value_t = ROWS)]
    pub limit: usize,
    /// Continue where the previous list ended
    #[arg(long)]
    pub from: Option<String>,
}

/// Whose notifications to show.
#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum Trace {
    /// Notifications of a service's subscribers
    Service {
        name: String,
        #[arg(long, default_value = "DEFAULT_GROUP")]
        group: String,
        #[arg(long, default_value = "public")]
        namespace: String,
    },
    /// Notifications of a config's listeners
    Config {
        data_id: String,
        #[arg(long, default_value = "DEFAULT_GROUP")]
        group: String,
        #[arg(long, default_value = "public")]
        namespace: String,
    },
}

/// Changes of users. Passwords are read from the terminal without echo, or as a line of standard
/// input. They are never flags, because every user of the machine can read a command line.
#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum User {
    /// Create the first administrator, `nacos`
    Admin(Chosen),
    /// Add a user without permissions
    Add {
        name: String,
        #[command(flatten)]
        chosen: Chosen,
    },
    /// Set a user's password
    Password {
        name: String,
        #[command(flatten)]
        chosen: Chosen,
    },
    /// Remove a user and its roles; administrators cannot be removed
    Remove { name: String },
    /// List all users and their roles
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
}

/// Operations on the Kubernetes sync.
#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum Kubernetes {
    /// Resume the paused deletions of imported and published services that `nacre status` reports
    ConfirmDeletions,
}

/// Changes of the cluster's members.
#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum Cluster {
    /// Show the members, as `nacre status` does
    Status,
    /// Allow a node to join. Start it afterwards with an empty data directory, and a member list
    /// that contains itself and a member
    Add {
        /// Its host and HTTP port
        address: String,
    },
    /// Replace a member by a new node, which is started as after `add`. The old member is removed
    /// when the new one has the data
    Replace {
        /// Host and HTTP port of the member that leaves
        member: String,
        /// Host and HTTP port of the new one
        address: String,
    },
    /// Remove a member or cancel an `add` or `replace`; rejected if the others would have no quorum
    Remove {
        /// Its host and HTTP port, or its id
        address: String,
    },
    /// Make a member the leader
    TransferLeader {
        /// Its host and HTTP port
        address: String,
    },
    /// After permanent quorum loss, make a stopped member the first member of a new cluster, with
    /// its data. Start the other nodes with empty data directories afterwards
    Recover,
}

/// The source of a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Args)]
pub struct Chosen {
    /// Generate a password and print it
    #[arg(long)]
    pub generate: bool,
}

impl Command {
    /// Key, value and flag as typed. `-D` comes first, so that a dedicated flag overrides it.
    pub fn flags(&self) -> Vec<(String, String, String)> {
        let mut flags: Vec<_> = self
            .define
            .iter()
            .map(|(key, value)| (key.clone(), value.clone(), format!("-D {key}")))
            .collect();
        for (value, key, text) in [
            (&self.host, &keys::ADDRESS, "--host"),
            (&self.port, &keys::PORT, "--port"),
            (&self.data, &keys::DATA, "--data"),
            (&self.cores, &keys::CORES, "--cores"),
        ] {
            if let Some(value) = value {
                flags.push((key.name.to_owned(), value.clone(), text.to_owned()));
            }
        }
        flags
    }
}

fn key_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => {
            Ok((key.trim().to_owned(), value.to_owned()))
        }
        _ => Err("write KEY=VALUE, such as -D nacre.connection.idle-ms=30000".to_owned()),
    }
}

/// Generated from the table of keys, so that it lists only keys that have an effect.
fn long_help() -> String {
    let mut help = String::from(EXAMPLES);
    help.push_str("\nKeys (file, then environment, then command line; later wins):\n");
    for key in keys::USED {
        help.push_str("  ");
        help.push_str(key.name);
        if !key.default.is_empty() {
            help.push_str(" = ");
            help.push_str(key.default);
        }
        help.push_str("\n      ");
        help.push_str(key.help);
        help.push_str(" (");
        help.push_str(&key.shape.allowed());
        help.push_str(")\n");
    }
    help.push_str(SOURCES);
    help.push_str(EXIT_CODES);
    help
}

const EXAMPLES: &str = "\
Examples:
  nacre
      Try it: clients of this machine connect to 127.0.0.1:8848.
  nacre --host 0.0.0.0
      Serve other machines; clients must log in. The first administrator is made on this machine:
      nacre user admin
  nacre --host 0.0.0.0 -D nacos.core.auth.enabled=false
      Serve other machines without logins, where the network itself keeps strangers out.
  nacre --cores 0,1 --data /var/lib/nacre
      Two cores, a data directory of its own.
  nacre --config /opt/nacos/conf/application.properties
      Start with the file of an existing Nacos. What it asks for and is not built yet is told.
  nacre status --data /var/lib/nacre
      How that node is. Likewise: inspect, trace, user, backup.
  NACOS_SERVER_MAIN_PORT=8849 nacre -D nacre.log=info
      Any key from the environment, any key from the command line.
";

const SOURCES: &str = "
In the environment a key may be written exactly, or in upper case with underscores for dots and
dashes: nacos.server.main.port is NACOS_SERVER_MAIN_PORT. Values may hold ${NAME:default}.
Files are UTF-8 or UTF-16; lines in anything else are read as ISO-8859-1, and told.
Other keys of Nacos are understood and ignored while the module they belong to is not built; what
they ask for in vain, and keys nobody knows, are told in a warning. An unknown key below
nacos.core.auth. stops the start: logins may hang on it.
";

const EXIT_CODES: &str = "
Exit codes:
  0  stopped in order
  1  failed while running; the log says why
  2  the command line is not understood
  3  a setting cannot work: key, value, where it came from and what is allowed are printed
  4  the machine lacks something (kernel, io_uring, limits): what, and the remedy, are printed
  5  the data directory cannot be used, or another process uses it
  6  an address cannot be listened on, or another process listens there

Exit codes of the tools (status, inspect, trace, events, user, backup, restore, verify, tuning):
  0  done, or fine
  1  the answer is no: damage was found, a limit or the store needs somebody, there is such a user
  2  could not ask or look: no such directory, no node where one is needed, another process
     holds the directory, a command line that is not understood
  3  a setting cannot work

SIGTERM or SIGINT (Ctrl-C) stops in order: clients are told to go, at most nacre.stop.drain-ms
passes, exit code 0. A second one stops at once.
";

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    fn flags(arguments: &[&str]) -> Vec<(String, String, String)> {
        let all = std::iter::once(&"nacre").chain(arguments);
        Command::try_parse_from(all).unwrap().flags()
    }

    fn flag(key: &str, value: &str, text: &str) -> (String, String, String) {
        (key.to_owned(), value.to_owned(), text.to_owned())
    }

    #[test]
    fn flags_are_keys() {
        assert_eq!(flags(&[]), []);
        assert_eq!(
            flags(&["--port", "1", "-D", "a=b=c", "-Dx=", "--host", "::1", "--cores", "0,1"]),
            [
                flag("a", "b=c", "-D a"),
                flag("x", "", "-D x"),
                flag("server.address", "::1", "--host"),
                flag("nacos.server.main.port", "1", "--port"),
                flag("nacre.cores", "0,1", "--cores"),
            ]
        );
    }

    #[test]
    fn what_is_not_understood() {
        for arguments in [&["-D", "novalue"][..], &["-D", "=x"], &["--prot", "1"], &["serve"]] {
            let all = std::iter::once(&"nacre").chain(arguments);
            assert!(Command::try_parse_from(all).is_err(), "{arguments:?}");
        }
    }

    #[test]
    fn help_names_every_key_and_every_exit_code() {
        Command::command().debug_assert();
        let help = Command::command().render_long_help().to_string();
        for key in keys::USED {
            assert!(help.contains(key.name), "{}", key.name);
        }
        for part in ["Examples:", "Exit codes:", "0.0.0.0 -D nacos.core.auth.enabled=false"] {
            assert!(help.contains(part), "{part}");
        }
    }
}
