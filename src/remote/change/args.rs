//! The command lines of `nacre change`, `nacre policy` and `nacre token`.

use crate::args::ListScope;
use crate::duration::{TIMEOUT_SECONDS_MAX, parse_duration_seconds, seconds_in};
use clap::{Args, Subcommand};
use nacre_shards::config::change::plan::{Plan, ServiceName, Stage};

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum ChangeCommand {
    /// List the drafts and rollouts of a namespace
    List {
        /// Include closed changes
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        scope: ListScope,
    },
    /// Show a change with its digest, changed keys, events and diff
    Show {
        /// ID of the change
        id: u64,
        /// Print secrets instead of masks. The diff in --json is never masked
        #[arg(long)]
        show_secrets: bool,
        #[command(flatten)]
        restart: RestartArgs,
    },
    /// Approve the version of a change that has this digest
    #[command(mut_arg("digest", |digest| digest.required(true)))]
    Approve(ChangeTarget),
    /// Publish a change, or start its rollout
    Publish {
        #[command(flatten)]
        target: ChangeTarget,
        /// Publish immediately, without approvals or stages; needs a bypass role
        #[arg(long, requires = "comment", conflicts_with = "check")]
        bypass: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Close a change with a reason, and roll it back; it cannot be retried
    #[command(mut_arg("comment", |comment| comment.required(true)))]
    Reject(ChangeTarget),
    /// Add a comment to a change
    #[command(mut_arg("comment", |comment| comment.required(true)))]
    Comment(ChangeTarget),
    /// Roll out a rolled-back change again, with the approvals that it has
    Retry {
        #[command(flatten)]
        target: ChangeTarget,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Roll back a rollout or a completed change
    #[command(alias = "revert")]
    Rollback(ChangeTarget),
    /// Pause a rollout; it is still rolled back if its instances fail
    Pause(ChangeTarget),
    /// Resume a paused rollout, or take over its check
    Resume {
        #[command(flatten)]
        target: ChangeTarget,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Start the next stage of a rollout, regardless of its gate, check and bake time; under a
    /// minimum plan, this is a bypass
    Advance(ChangeTarget),
    /// Close a draft without publishing it
    Withdraw(ChangeTarget),
    /// Delete a closed change, which frees its storage; administrators only
    Delete(ChangeTarget),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Args)]
pub struct RestartArgs {
    /// Exit with 1 until every process that uses its configs has started since the change
    #[arg(long)]
    pub require_restart: bool,
    /// Assume that no process uses those of its configs that have no listener or reader. At least
    /// one must have some
    #[arg(long, requires = "require_restart")]
    pub ignore_unused: bool,
    /// Assume that no process has read its configs before a reconnect, unless it listens to them
    #[arg(long, requires = "require_restart")]
    pub ignore_reconnected: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct ChangeTarget {
    /// ID of the change
    pub id: u64,
    /// Fail unless the change has this digest, which `change show` prints
    #[arg(long)]
    pub digest: Option<String>,
    /// Comment for the change's events and the audit log
    #[arg(long, short = 'm', value_name = "TEXT")]
    pub comment: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct WaitArgs {
    /// Wait until the rollout ends; exit code 1 if it is rolled back, 6 after the timeout
    #[arg(long)]
    pub wait: bool,
    /// Timeout of --wait, in addition to the bake times
    #[arg(long, value_name = "DURATION", default_value = "60s", requires = "wait")]
    #[arg(value_parser = seconds_in(1..=TIMEOUT_SECONDS_MAX))]
    pub wait_timeout: u64,
    #[command(flatten)]
    pub check: CheckArgs,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub struct CheckArgs {
    /// Shell command to run early in each stage and at its end, with the selected applications in
    /// $NACRE_CHECK_ADDRESSES and $NACRE_CHECK_INSTANCES; a failure rolls the change back. Waits
    /// until the rollout ends
    #[arg(long, value_name = "COMMAND", value_parser = parse_command)]
    pub check: Option<String>,
    /// Time that the applications get to apply the content before the check first runs
    #[arg(long, value_name = "DURATION", default_value = "5s", requires = "check")]
    #[arg(value_parser = parse_duration_seconds)]
    pub check_delay: u32,
    /// Time after which a check that is still running has failed
    #[arg(long, value_name = "DURATION", default_value = "5m", requires = "check")]
    #[arg(value_parser = parse_timeout_seconds)]
    pub check_timeout: u32,
}

/// The options of `config apply` that submit a change instead of writing directly.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[command(mut_arg("check", |check| check.requires("rollout")))]
pub struct ProposalArgs {
    /// Submit the differences as a draft, and publish nothing
    #[arg(long, conflicts_with = "wait")]
    pub propose: bool,
    /// Roll out in stages of CLIENTS:BAKE_TIME, such as 1:2m,25%:5m,100%:5m
    #[arg(long, value_name = "STAGES", value_parser = parse_plan)]
    pub rollout: Option<Plan>,
    /// Service whose instances must stay healthy; several are separated by commas
    /// [default: all services of the listening applications]
    #[arg(long, value_name = "[GROUP@@]NAME", value_parser = parse_service, requires = "rollout")]
    pub watch_service: Vec<ServiceName>,
    /// PromQL query and comparison that must hold, such as
    /// 'sum(rate(errors{instance=~"$addresses:.*"}[1m])) < 1'; may be repeated
    #[arg(long, value_name = "CONDITION", requires = "rollout")]
    pub condition: Vec<String>,
    /// Time that an application may take to exit, or to be replaced, such as 3m
    /// [default: 1m after a deregistration, otherwise 10s]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration_seconds, requires = "rollout")]
    pub replace_timeout: Option<u32>,
    #[command(flatten)]
    pub check: CheckArgs,
}

impl ProposalArgs {
    pub fn is_proposal_requested(&self) -> bool {
        self.propose || self.rollout.is_some()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum PolicyCommand {
    /// List the approval policies of a namespace
    List(ListScope),
    /// Create or replace a policy
    #[command(alias = "add")]
    Set(Box<PolicyOptions>),
    /// Delete a policy
    Delete {
        /// Name of the policy
        name: String,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct PolicyOptions {
    /// Name of the policy
    pub name: String,
    /// Groups that the policy covers; * matches any text
    #[arg(long, short, value_name = "PATTERN", default_value = "*")]
    pub group: String,
    /// Data IDs that the policy covers
    #[arg(long, value_name = "PATTERN", default_value = "*")]
    pub data_id: String,
    /// Number of users, other than the editors, who must approve
    #[arg(long, value_name = "COUNT", default_value_t = 1)]
    pub approvals: u32,
    /// Role that may approve; several are separated by commas
    /// [default: any user with read and write permission]
    #[arg(long, value_name = "ROLE")]
    pub approver_role: Vec<String>,
    /// Role that may publish without approval in an emergency; several are separated by commas
    #[arg(long, value_name = "ROLE", default_value = "ROLE_ADMIN")]
    pub bypass_role: Vec<String>,
    /// User who may write directly; several are separated by commas
    #[arg(long, value_name = "NAME")]
    pub exempt_user: Vec<String>,
    /// Stages that a rollout needs at least, such as 1:2m,50%:5m; skipping them is a bypass
    #[arg(long, value_name = "STAGES", value_parser = parse_plan)]
    pub minimum_plan: Option<Plan>,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum TokenCommand {
    /// List the API tokens
    List,
    /// Create an API token and print it; it cannot be shown again
    Create {
        /// Name of the token
        name: String,
        /// Role whose permissions the token has
        #[arg(long)]
        role: String,
        /// Lifetime, such as 12h or 90d
        #[arg(long, value_name = "DURATION", default_value = "90d", value_parser = parse_duration_seconds)]
        ttl: u32,
    },
    /// Revoke an API token
    Revoke {
        /// Name of the token
        name: String,
    },
}

fn parse_timeout_seconds(text: &str) -> Result<u32, String> {
    match parse_duration_seconds(text)? {
        0 => Err("the timeout must be at least 1s".to_owned()),
        seconds => Ok(seconds),
    }
}

/// An empty command, as from an unset variable, would always pass.
fn parse_command(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() { Err("the command is empty") } else { Ok(text.to_owned()) }
}

fn parse_plan(text: &str) -> Result<Plan, String> {
    let stage = |text: &str| {
        let invalid = || format!("invalid stage '{text}': expected a form like 1:30s or 50%:5m");
        let (size, bake) = text.split_once(':').ok_or_else(invalid)?;
        let number = |text: &str| text.trim().parse().map_err(|_| invalid());
        match size.trim().strip_suffix('%') {
            Some(percent) => Stage::new(0, number(percent)?, parse_duration_seconds(bake.trim())?),
            None => Stage::new(number(size)?, 0, parse_duration_seconds(bake.trim())?),
        }
    };
    let stages = text.split(',').map(stage).collect::<Result<_, _>>()?;
    let plan = Plan { stages, ..Plan::default() };
    plan.validate().map(|()| plan)
}

fn parse_service(text: &str) -> Result<ServiceName, &'static str> {
    let (group, name) = text.split_once("@@").unwrap_or(("", text));
    Some(ServiceName::new(group, name)).filter(|it| !it.name.is_empty()).ok_or("the name is empty")
}
