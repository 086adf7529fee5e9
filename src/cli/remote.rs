//! Runs the CLI commands that use a server's HTTP API, with credentials and a format checker.

use crate::cli::command::Command;
use crate::cli::prompt;
use nacre_node::hooks::format;
use nacre_node::jobs::Deadline;
use nacre_remote::args::{ConnectionArgs, RemoteCommand};
use nacre_remote::http::Auth;
use nacre_remote::variable::{self, Environment};
use nacre_remote::{Context, Error};
use nacre_runtime::process::failure::FatalError;
use std::io::{self, IsTerminal};
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

const FORMAT_TIMEOUT: Duration = Duration::from_secs(30);

pub fn run(
    tool: &RemoteCommand,
    command: &Command,
    environment: &Environment,
) -> Result<ExitCode, FatalError> {
    let needs_password = matches!(tool, RemoteCommand::Login { .. });
    let context = build_context(tool.connection(), needs_password, command, environment);
    into_exit_code(context.and_then(|context| nacre_remote::run(tool, &context)))
}

/// Returns true if `nacre status` should query remote servers instead of the local node.
pub fn is_remote_status(
    connection: &ConnectionArgs,
    command: &Command,
    environment: &Environment,
) -> bool {
    let is_set = |name| variable::get_variable(environment, name).is_some();
    let is_local = command.data.is_some() || is_set("NACRE_DATA");
    *connection != ConnectionArgs::default() || is_set(variable::SERVER) && !is_local
}

pub fn run_status(
    connection: &ConnectionArgs,
    json: bool,
    command: &Command,
    environment: &Environment,
) -> Result<ExitCode, FatalError> {
    let context = build_context(connection, false, command, environment);
    into_exit_code(context.and_then(|context| nacre_remote::status(connection, json, &context)))
}

fn into_exit_code(result: Result<u8, Error>) -> Result<ExitCode, FatalError> {
    match result {
        Ok(code) => Ok(code.into()),
        // The reader of the pipe, such as `head`, has exited.
        Err(error @ Error::OutputClosed) => Ok(error.exit_code().into()),
        Err(error) => Err(FatalError::new(error.exit_code(), error.to_string())),
    }
}

fn build_context<'a>(
    connection: &ConnectionArgs,
    needs_password: bool,
    command: &Command,
    environment: &'a Environment,
) -> Result<Context<'a>, Error> {
    if command.data.is_some() {
        let text = "--data selects a local node, but this command uses HTTP; use --server";
        return Err(Error::Input(text.to_owned()));
    }
    let login = resolve_login(connection, needs_password, environment)?;
    Ok(Context { environment, login, check_format: find_format_problems })
}

fn find_format_problems(config_type: &str, content: &str) -> Vec<String> {
    let problems = format::list_problems(config_type, content, Deadline::after(FORMAT_TIMEOUT));
    problems.iter().map(ToString::to_string).collect()
}

fn resolve_login(
    connection: &ConnectionArgs,
    needs_password: bool,
    environment: &Environment,
) -> Result<Auth, Error> {
    let get = |name| variable::get_variable(environment, name).map(str::to_owned);
    let read = |path: &Path| prompt::read_secret_file(path).map_err(Error::Input);
    if let Some(path) = &connection.token_file {
        return Ok(Auth::Token(read(path)?));
    }
    let user = connection.user.clone().or_else(|| get(variable::USER));
    let password = connection.password_file.as_deref().map(read).transpose()?;
    let password = password.or_else(|| get(variable::PASSWORD));
    let token = get(variable::TOKEN).filter(|_| !needs_password && connection.user.is_none());
    match (user, password, token) {
        (Some(user), Some(password), _) => Ok(Auth::Password { user, password }),
        (_, _, Some(token)) => Ok(Auth::Token(token)),
        // Prompt only at a terminal: piped standard input may be the content of a config.
        (Some(user), None, None) if io::stdin().is_terminal() => {
            let password = prompt::prompt_existing_password(&user)
                .map_err(|error| Error::Input(format!("failed to read the password: {error}")))?;
            Ok(Auth::Password { user, password })
        }
        (Some(user), None, None) => Err(Error::Input(format!(
            "no password for {user}: use --password-file or NACRE_PASSWORD"
        ))),
        (None, Some(_), None) => {
            Err(Error::Input("a password needs a user: use --user or NACRE_USER".to_owned()))
        }
        (None, None, None) => Ok(Auth::None),
    }
}
