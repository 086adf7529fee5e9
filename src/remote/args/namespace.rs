//! The command line of `nacre namespace`.

use clap::Subcommand;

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

impl NamespaceCommand {
    pub(super) fn is_write(&self) -> bool {
        *self != Self::List
    }
}
