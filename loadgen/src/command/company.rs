//! Command-line arguments of the `company` scenario.

use super::{CommonArgs, parse_duration};
use clap::Args;
use nacre_loadgen::scenario::company::{self, LoginMode, Plan, Shape, USER_PASSWORD_VARIABLE};
use std::io;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Args)]
#[command(mut_arg("username", |username| username.help(
    "The administrator, with the password in NACRE_LOADGEN_PASSWORD. It creates the users \
     app-001, app-002, ... with the password in NACRE_LOADGEN_USER_PASSWORD [default: no \
     authentication]"
)))]
pub(super) struct CompanyArgs {
    #[command(flatten)]
    common: CommonArgs,
    /// Multiplies the numbers of applications, namespaces and configs
    #[arg(long, default_value_t = 1.0, value_parser = parse_scale)]
    scale: f64,
    #[command(flatten)]
    shape: Shape,
    /// Which logins to make
    #[arg(long, value_enum, default_value_t)]
    logins: LoginMode,
    /// Run only the logins, with this many clients, which are spread evenly over the users
    #[arg(long, value_name = "CLIENTS", value_parser = clap::value_parser!(u32).range(1..=1 << 20))]
    only_logins: Option<u32>,
    /// Processes that rolling deployments replace per second; 0 for none
    #[arg(long, default_value_t = 1)]
    deploy_rate: usize,
    /// Config changes per second; 0 for none
    #[arg(long, default_value_t = 1)]
    publish_rate: usize,
    /// HealthCheck period of each connection; 0s for none
    #[arg(long, default_value = "5s", value_parser = parse_duration)]
    keepalive: Duration,
    /// Pause before the memory without instances is measured
    #[arg(long, default_value = "2s", value_parser = parse_duration)]
    settle: Duration,
    /// Time under the full load before the measurement
    #[arg(long, default_value = "30s", value_parser = parse_duration)]
    warmup: Duration,
    /// Measured time
    #[arg(long, default_value = "60s", value_parser = parse_duration)]
    hold: Duration,
    /// Timeout without progress while waiting for logins, clients and the final state
    #[arg(long, default_value = "60s", value_parser = parse_duration)]
    patience: Duration,
    /// File to create once every process has its lists and configs
    #[arg(long)]
    ready_file: Option<PathBuf>,
    /// End the measured time once this file exists. Unlike after Ctrl-C, the final state is checked
    #[arg(long)]
    stop_file: Option<PathBuf>,
    /// A disconnect is no fault, because you restart a node
    #[arg(long)]
    allow_disconnects: bool,
    /// Repeat a request that gets 503, as while the cluster has no leader, instead of failing
    #[arg(long)]
    retry_unavailable: bool,
}

fn parse_scale(text: &str) -> Result<f64, String> {
    let scale = text.parse().ok().filter(|scale| *scale > 0.0 && *scale <= 1_000.0);
    scale.ok_or_else(|| "expected a number above 0 and at most 1000".to_owned())
}

impl CompanyArgs {
    pub(super) fn run(self) -> io::Result<bool> {
        let plan = Plan {
            shape: self.shape.scaled(self.scale),
            user_password: std::env::var(USER_PASSWORD_VARIABLE).ok(),
            logins: self.logins,
            only_logins: self.only_logins.map(|clients| clients as usize),
            deploy_rate: self.deploy_rate,
            publish_rate: self.publish_rate,
            keepalive: self.keepalive,
            settle: self.settle,
            warmup: self.warmup,
            hold: self.hold,
            timeout: self.patience,
            ready_file: self.ready_file,
            stop_file: self.stop_file,
            allows_disconnects: self.allow_disconnects,
            retries_unavailable: self.retry_unavailable,
            stop: Default::default(),
        };
        self.common.run_rounds("company", |target, _| company::run(&plan, target))
    }
}
