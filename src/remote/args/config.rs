//! The command line of `nacre config`.

use super::{ListScope, keys, parse_comment, rollback};
use crate::change::args::ProposalArgs;
use crate::duration::{TIMEOUT_SECONDS_MAX, seconds_in};
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand, value_parser};
use nacre_shards::config::md5::Md5;
use nacre_shards::key::DEFAULT_GROUP;
use std::path::PathBuf;

const TYPES: [&str; 7] = ["text", "yaml", "properties", "json", "xml", "html", "toml"];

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
    #[command(alias = "publish")]
    Put(PutArgs),
    /// Edit a config in $EDITOR, validate it, show the difference, and publish it
    ///
    /// If it cannot be published, your text is kept in a file that only you can read.
    Edit(EditorArgs),
    /// Delete a config and its gray releases
    Delete {
        #[command(flatten)]
        name: ConfigName,
        #[command(flatten)]
        write: ConditionalWriteArgs,
    },
    /// List the configs of a namespace
    List(ListFilter),
    /// List the history of a config. An entry stores the content that was created, replaced or
    /// deleted
    History(HistoryArgs),
    /// Publish an earlier content again, restore a deleted config, or return all configs to an
    /// earlier time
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
    Diff {
        #[command(flatten)]
        changes: DiffArgs,
        /// Print secrets instead of masks
        #[arg(long)]
        show_secrets: bool,
    },
    /// Publish the files of a directory, unless a config has changed since the last pull or diff
    Apply(ApplyArgs),
    /// List and stop gray releases
    #[command(subcommand)]
    Gray(GrayCommand),
    #[command(flatten)]
    Key(keys::KeyCommand),
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum GrayCommand {
    /// List the gray releases of a namespace, also those whose config was deleted
    List(ListFilter),
    /// Stop a gray release, so that its clients receive the config itself
    Stop {
        #[command(flatten)]
        name: ConfigName,
        /// Name of the release [default: the only one]
        release: Option<String>,
    },
}

impl ConfigCommand {
    pub(super) fn is_write(&self) -> bool {
        match self {
            Self::Key(command) => command.is_write(),
            Self::Gray(command) => matches!(command, GrayCommand::Stop { .. }),
            Self::Rollback(it) => it.since.is_none() || it.yes,
            _ => {
                matches!(self, Self::Put(_) | Self::Edit(_) | Self::Delete { .. } | Self::Apply(_))
            }
        }
    }

    /// The group and the data ID of the config that the command expects to exist.
    pub(crate) fn existing_config(&self) -> Option<(&str, &str)> {
        use keys::KeyCommand::{Compare, Keys, Promote, Set, Unset};

        let (group, data_id) = match self {
            Self::Get { name, .. }
            | Self::Delete { name, .. }
            | Self::Edit(EditorArgs { name, .. })
            | Self::History(HistoryArgs { name, .. })
            | Self::Key(Keys { name, .. } | Promote(keys::PromoteArgs { name, .. })) => {
                return Some((&name.group, &name.data_id));
            }
            Self::Key(Set { edit, .. } | Unset { edit, .. }) if !edit.create => {
                return Some((&edit.name.group, &edit.name.data_id));
            }
            Self::Key(Compare(args)) => (&args.group, &args.data_id),
            Self::Rollback(args) => (&args.group, &args.data_id),
            _ => return None,
        };
        Some((group.as_deref().unwrap_or(DEFAULT_GROUP), data_id.as_deref()?))
    }

    pub(super) fn is_destructive(&self) -> bool {
        match self {
            Self::Apply(it) => it.changes.prune && !it.mode.dry_run,
            Self::Rollback(it) => it.yes,
            _ => false,
        }
    }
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
pub struct HistoryArgs {
    #[command(flatten)]
    pub name: ConfigName,
    /// Print the content stored in this entry
    #[arg(long)]
    pub id: Option<u64>,
    /// Show who has changed this key or section, and how
    #[arg(long, conflicts_with = "id", value_parser = NonEmptyStringValueParser::new())]
    pub key: Option<String>,
    /// Maximum number of entries
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u32).range(1..))]
    pub limit: u32,
    #[command(flatten)]
    pub secrets: keys::SecretArgs,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct ListFilter {
    /// Only this group
    #[arg(long, short)]
    pub group: Option<String>,
    /// Only names that contain this text
    #[arg(long, value_name = "TEXT")]
    pub name: Option<String>,
    #[command(flatten)]
    pub scope: ListScope,
}

impl ListFilter {
    /// Describes what is selected of `all`, such as configs.
    pub(crate) fn describe(&self, all: &str) -> String {
        let name = self.name.iter().map(|text| format!(" with {text:?} in their name"));
        let group = self.group.iter().map(|group| format!(" of group {group}"));
        format!("{all}{}", String::from_iter(group.chain(name)))
    }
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
pub struct EditorArgs {
    #[command(flatten)]
    pub name: ConfigName,
    /// Skip the check of the format
    #[arg(long)]
    pub no_validate: bool,
    #[command(flatten)]
    pub secrets: keys::SecretArgs,
    #[command(flatten)]
    pub mode: WriteModeArgs,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct ConditionalWriteArgs {
    /// Fail unless the config has this MD5
    #[arg(long, value_name = "MD5", value_parser = parse_md5)]
    pub if_md5: Option<String>,
    #[command(flatten)]
    pub mode: WriteModeArgs,
}

/// The options of every command that writes configs.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct WriteModeArgs {
    /// Comment for the history, and for the change
    #[arg(long, short = 'm', value_name = "TEXT", value_parser = parse_comment)]
    pub comment: Option<String>,
    /// Validate and report, but change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Wait until every listener has the new version; exit code 6 after the timeout
    #[arg(long, conflicts_with = "dry_run")]
    pub wait: bool,
    /// Timeout of --wait
    #[arg(long, value_name = "DURATION", default_value = "60s", requires = "wait")]
    #[arg(value_parser = seconds_in(1..=TIMEOUT_SECONDS_MAX))]
    pub wait_timeout: u64,
    #[command(flatten)]
    pub proposal: ProposalArgs,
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
    /// ID of the directory's version, which tells a rollback from a rerun [default: its Git commit]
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
    /// Overwrite configs that have changed on the server, and take over those of other sources
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub mode: WriteModeArgs,
}

pub(super) fn parse_md5(text: &str) -> Result<String, &'static str> {
    let text = text.to_ascii_lowercase();
    Md5::parse(&text).map(|_| text).ok_or("expected 32 hexadecimal digits")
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
