//! The command line of `nacre migrate check`.

use super::{EnvVars, Error, IMPORT_TIMEOUT, ServerAccess, jobs_parser};
use clap::{Args, Subcommand, ValueEnum};
use nacre_migrate::check::{self, Question};
use nacre_migrate::http::ClientLimits;
use nacre_runtime::clock::Epoch;
use std::path::Path;

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum MigrateCommand {
    /// Say whether Nacos can move, whether clients can switch and whether Nacos can stop; writes
    /// nothing; exit code 0: yes, 1: no, 2: unknown
    Check(CheckCommand),
}

/// The options of `nacre migrate check`.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct CheckCommand {
    /// Address of any member of the old cluster, such as http://old:8848
    pub source: String,
    #[command(flatten)]
    pub servers: ServerAccess,
    /// Answer only this question [default: all three]
    #[arg(long = "for", value_enum, value_name = "STEP")]
    pub step: Option<Step>,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
    /// Concurrent requests
    #[arg(long, default_value_t = 32, value_parser = jobs_parser())]
    pub jobs: u16,
}

/// The values of `--for`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Step {
    /// Can this installation move?
    Move,
    /// Is it safe to switch clients?
    Switch,
    /// Is it safe to stop Nacos?
    Stop,
}

pub fn run(
    MigrateCommand::Check(command): &MigrateCommand,
    data: &Path,
    environment: &EnvVars,
) -> Result<(String, u8), Error> {
    let (servers, jobs, clock) = (&command.servers, usize::from(command.jobs), Epoch::now());
    let limits = ClientLimits { connections: jobs, timeout: IMPORT_TIMEOUT };
    let old = servers.source.remote(&command.source, environment)?.connect(limits, clock)?;
    let new = servers.target.remote(environment)?.connect(limits, clock)?;
    let bases = [old.http.base_url(), new.http.base_url()];
    let state = servers.state_directory(bases, data, environment, true)?;

    let questions: &[Question] = match command.step {
        None => &Question::ALL,
        Some(Step::Move) => &[Question::Move],
        Some(Step::Switch) => &[Question::Switch],
        Some(Step::Stop) => &[Question::Stop],
    };
    let report = check::run(old, &new, &state, questions, jobs)?;

    let text = if command.json { format!("{:#}\n", report.to_json()) } else { report.to_text() };
    Ok((text, report.answer().exit_code()))
}
