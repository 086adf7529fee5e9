//! The settings of a run.

use crate::scenario::Target;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use std::{fmt, io};

/// The environment variable with the password of every application's user.
pub const USER_PASSWORD_VARIABLE: &str = "NACRE_LOADGEN_USER_PASSWORD";

/// Limited by the loopback addresses that instances use.
const PROCESSES_MAX: usize = 1 << 22;

/// The size of a company.
#[derive(Debug, Clone, clap::Args)]
pub struct Shape {
    /// Dubbo applications at scale 1
    #[arg(long, default_value_t = 400)]
    pub dubbo_applications: usize,
    /// Processes of each Dubbo application
    #[arg(long, default_value_t = 35)]
    pub dubbo_replicas: usize,
    /// Interfaces of each Dubbo application; each is a service
    #[arg(long, default_value_t = 50)]
    pub interfaces: usize,
    /// Spring applications at scale 1; each is a service
    #[arg(long, default_value_t = 100)]
    pub spring_applications: usize,
    /// Processes of each Spring application
    #[arg(long, default_value_t = 10)]
    pub spring_replicas: usize,
    /// Namespaces at scale 1
    #[arg(long, default_value_t = 20)]
    pub namespaces: usize,
    /// Subscriptions of each process, if its namespace has that many services
    #[arg(long, default_value_t = 20)]
    pub subscriptions: usize,
    /// Subscribe with this cluster filter. Every instance is in DEFAULT
    #[arg(long)]
    pub clusters: Option<String>,
    /// Configs at scale 1
    #[arg(long, default_value_t = 20_000)]
    pub configs: usize,
    /// Average size of a config
    #[arg(long, default_value_t = 1_024)]
    pub config_bytes: usize,
    /// Config listeners of each process, if its application has that many configs
    #[arg(long, default_value_t = 10)]
    pub listeners: usize,
    /// Replace every metadata value with random text, so that no value repeats
    #[arg(long)]
    pub unique_metadata: bool,
}

impl Shape {
    /// Multiplies the applications, namespaces and configs. No number is rounded down to zero.
    #[must_use]
    pub fn scaled(self, factor: f64) -> Self {
        let scale = |count: usize| ((count as f64 * factor).round() as usize).max(count.min(1));
        Self {
            dubbo_applications: scale(self.dubbo_applications),
            spring_applications: scale(self.spring_applications),
            namespaces: scale(self.namespaces),
            configs: scale(self.configs),
            ..self
        }
    }

    pub(super) fn process_count(&self) -> usize {
        let dubbo = self.dubbo_applications.saturating_mul(self.dubbo_replicas);
        dubbo.saturating_add(self.spring_applications.saturating_mul(self.spring_replicas))
    }

    /// The shape that these command-line arguments select.
    #[cfg(test)]
    pub(super) fn from_arguments(arguments: &str) -> Self {
        use clap::{Args, Command, FromArgMatches};

        let command = Self::augment_args(Command::new("company").no_binary_name(true));
        Self::from_arg_matches(&command.get_matches_from(arguments.split_whitespace())).unwrap()
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{} x {} Dubbo processes with {} interfaces, {} x {} Spring processes, {} namespaces, \
             {} configs of {} B, {} subscriptions and {} listeners each",
            self.dubbo_applications,
            self.dubbo_replicas,
            self.interfaces,
            self.spring_applications,
            self.spring_replicas,
            self.namespaces,
            self.configs,
            self.config_bytes,
            self.subscriptions,
            self.listeners,
        )?;
        if self.unique_metadata {
            out.write_str(", unique metadata")?;
        }
        self.clusters.iter().try_for_each(|clusters| write!(out, ", clusters {clusters}"))
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum LoginMode {
    /// Each user logs in at each node, and then all processes log in together
    #[default]
    Both,
    /// Each user logs in once, and its processes share the token
    PerUser,
    /// All processes log in together, without a first login of each user
    Storm,
}

impl LoginMode {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Both => "both",
            Self::PerUser => "per-user",
            Self::Storm => "storm",
        }
    }
}

#[derive(Clone)]
pub struct Plan {
    pub shape: Shape,
    /// Required if the target has a token, which must be an administrator's.
    pub user_password: Option<String>,
    pub logins: LoginMode,
    /// If set, this many clients log in, and no fleet is started.
    pub only_logins: Option<usize>,
    /// Processes replaced per second.
    pub deploy_rate: usize,
    pub publish_rate: usize,
    pub keepalive: Duration,
    pub settle: Duration,
    pub warmup: Duration,
    pub hold: Duration,
    /// Maximum time without progress.
    pub timeout: Duration,
    pub ready_file: Option<PathBuf>,
    /// The measured time ends early once this file exists.
    pub stop_file: Option<PathBuf>,
    pub allows_disconnects: bool,
    pub retries_unavailable: bool,
    /// Another thread sets this to end the warm-up and the measured time early.
    pub stop: Arc<AtomicBool>,
}

impl Plan {
    /// The users' password; `None` without authentication.
    pub(super) fn password_for(&self, target: &Target) -> Option<&str> {
        target.token.as_ref().and(self.user_password.as_deref())
    }

    pub(super) fn validate(&self, target: &Target) -> io::Result<()> {
        let shape = &self.shape;
        let counts =
            [shape.dubbo_replicas, shape.spring_replicas, shape.interfaces, shape.namespaces];
        let lacks_default = |list: &String| !list.split(',').any(|name| name == "DEFAULT");

        let reason = if target.threads > 1 {
            "company runs on one thread: remove --threads"
        } else if counts.contains(&0) {
            "replicas, interfaces and namespaces must be at least 1"
        } else if !(1..=PROCESSES_MAX).contains(&shape.process_count()) {
            &format!("{} processes: expected 1 to {PROCESSES_MAX}", shape.process_count())
        } else if shape.clusters.as_ref().is_some_and(lacks_default) {
            "--clusters must include DEFAULT, the cluster of every instance"
        } else if target.token.is_some() && self.user_password.is_none() {
            &format!("authentication requires the users' password in {USER_PASSWORD_VARIABLE}")
        } else if target.token.is_none() && self.only_logins.is_some() {
            "--only-logins requires --username"
        } else {
            return Ok(());
        };
        Err(io::Error::other(reason))
    }
}
