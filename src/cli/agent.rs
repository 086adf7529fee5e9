//! Runs `nacre agent`.

use crate::cli::command::Command;
use nacre_agent::{LogWriter, Options};
use nacre_node::telemetry::log;
use nacre_remote::variable::{self, Environment};
use nacre_runtime::process::failure::{Failure, exit};
use std::process::ExitCode;

const DEFAULT_LOG_FILTER: &str = "warn,nacre::agent=info";

pub const HELP: &str = "\
Examples:
  nacre agent --service orders --port 8080 --check http://127.0.0.1:8080/health \\
          --file orders.yaml=./app.yaml -- ./orders
      Write the config, run the application, and register it while it is healthy.
  nacre agent --watch orders --template upstreams.j2=/etc/nginx/conf.d/orders.conf \\
          --reload 'nginx -s reload'
      Keep nginx's upstreams up to date.
  nacre agent --file orders.yaml=/config/app.yaml --once
      Write the config and exit, as an init container.

Exit codes:
  0    graceful shutdown, or --once has written all files
  1    --once or --dry-run did not complete
  2    invalid command line
  3    invalid setting, or another agent registers the same instance
  6    cannot listen on an address
  126  the child cannot be executed
  127  the child's program was not found
Otherwise the child's exit code, or 128 plus the signal that ended it.
";

/// Runs the agent until it is stopped or its child exits.
///
/// # Errors
/// See [`nacre_agent::Error`].
pub fn run(
    options: &Options,
    command: &Command,
    environment: &Environment,
) -> Result<ExitCode, Failure> {
    if command.data.is_some() {
        return Err(Failure::new(exit::SETTINGS, "the agent has no data directory; use --cache"));
    }
    let filter = variable::get(environment, "NACRE_LOG").unwrap_or(DEFAULT_LOG_FILTER);
    log::init_with(Some(filter), false, || LogWriter)
        .map_err(|error| Failure::new(exit::SETTINGS, format!("NACRE_LOG: {error}")))?;
    let result = nacre_agent::run(options.clone());
    result.map(ExitCode::from).map_err(|error| Failure::new(error.exit_code(), error.to_string()))
}
