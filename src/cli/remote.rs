//! Runs the CLI commands that use a server's HTTP API, with credentials and a format checker.

use crate::cli::cluster::{Cluster, NodeResult};
use crate::cli::command::{Command, NodeCommand};
use crate::cli::context::{self, Resolved};
use crate::cli::prompt;
use nacre_admin::commands::status;
use nacre_admin::commands::wire::{CommandError, Request, decode};
use nacre_node::hooks::format;
use nacre_node::jobs::Deadline;
use nacre_remote::args::{ConnectionArgs, RemoteCommand};
use nacre_remote::client::Client;
use nacre_remote::http::Auth;
use nacre_remote::output::note;
use nacre_remote::risk::OnRisk;
use nacre_remote::variable::{self, Environment};
use nacre_remote::{Context, Error, NodeStatuses};
use nacre_runtime::process::failure::FatalError;
use nacre_storage::raft::DIR;
use serde_json::json;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

const FORMAT_TIMEOUT: Duration = Duration::from_secs(30);

/// Short, so that a frozen server does not outlast the timeout of a monitoring job.
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

pub fn run(
    tool: &RemoteCommand,
    command: &Command,
    environment: &Environment,
) -> Result<ExitCode, FatalError> {
    let run = || {
        let resolved = resolve(tool.connection(), command, environment)?;
        let on_risk = OnRisk::select(command.on_risk, environment)?;
        if tool.is_destructive() && tool.connection().server.is_none() {
            resolved.confirm_default_server("--server", on_risk)?;
        }
        if tool.is_write() {
            resolved.announce();
        }
        let needs_password = matches!(tool, RemoteCommand::Login { .. });
        let context = build_context(tool.connection(), needs_password, &resolved)?;
        nacre_remote::run(tool, &context, on_risk)
    };
    into_exit_code(run())
}

/// Returns the environment with which a node command reaches a cluster; `None` if it is for the
/// node in `data`.
///
/// Without an option that selects either, `NACRE_SERVER` or a context selects the cluster. A node
/// in the default data directory takes precedence over the former, and conflicts with the latter.
pub fn select_cluster(
    tool: &NodeCommand,
    command: &Command,
    environment: &Environment,
    data: impl FnOnce() -> Option<PathBuf>,
) -> Result<Option<Resolved>, Error> {
    let Some(connection) = tool.connection() else { return Ok(None) };
    let is_set = |name| variable::get_variable(environment, name).is_some();

    let is_local = tool.is_local() || local_option(command).is_some();

    // Without a login to use it for, the file has the password to set.
    let password_file = connection.password_file.clone().filter(|_| tool.sets_password());
    if password_file.is_some()
        && *connection == (ConnectionArgs { password_file, ..Default::default() })
    {
        if is_local {
            return Ok(None);
        }
        let resolved = resolve(connection, command, environment)?;
        let is_remote = resolved.name.is_some()
            || [variable::SERVER, variable::USER, variable::TOKEN].into_iter().any(is_set);
        return Ok(is_remote.then_some(resolved));
    }

    if let Some(option) = first_option(connection) {
        if tool.is_local() {
            let advice = if local_option(command).is_some() { "" } else { "; use --data" };
            let text =
                format!("{option} does not apply: this command runs on a node's host{advice}");
            return Err(Error::Input(text));
        }
        if let Some(local) = local_option(command) {
            return Err(Error::Input(format!(
                "{local} selects a local node, but {option} is for HTTP; omit one of them"
            )));
        }
        return resolve(connection, command, environment).map(Some);
    }
    if is_local || is_set("NACRE_DATA") {
        return Ok(None);
    }

    let resolved = resolve(connection, command, environment)?;
    let local_node = data().filter(|data| data.join(DIR).is_dir() && !is_set(variable::CONTEXT));
    let is_status = matches!(tool, NodeCommand::Status { .. });

    match (local_node, &resolved.name) {
        (Some(data), Some(context)) => Err(Error::Input(format!(
            "context {context} is selected, but {0} has a node; specify --context {context} or \
             --data {0}",
            data.display()
        ))),
        (Some(data), None) if is_set(variable::SERVER) && !is_status => {
            note(&format!("using the node in {}, not NACRE_SERVER; see --server", data.display()));
            Ok(None)
        }
        (_, context) => Ok((context.is_some() || is_set(variable::SERVER)).then_some(resolved)),
    }
}

/// The option that selects a node on this host, if one is given.
fn local_option(command: &Command) -> Option<&'static str> {
    command.data.as_ref().map(|_| "--data").or(command.settings_file().map(|_| "--config"))
}

fn first_option(connection: &ConnectionArgs) -> Option<&'static str> {
    let ConnectionArgs {
        context,
        server,
        context_path,
        ca_file,
        user,
        password_file,
        token_file,
        timeout,
    } = connection;
    let options = [
        ("--server", server.is_some()),
        ("--context", context.is_some()),
        ("--context-path", context_path.is_some()),
        ("--ca-file", ca_file.is_some()),
        ("--user", user.is_some()),
        ("--password-file", password_file.is_some()),
        ("--token-file", token_file.is_some()),
        ("--timeout", timeout.is_some()),
    ];
    options.into_iter().find_map(|(name, is_given)| is_given.then_some(name))
}

/// Returns a client for a node command that [`select_cluster`] has directed at a cluster.
pub fn connect(tool: &NodeCommand, resolved: &Resolved) -> Result<Client, Error> {
    if tool.is_write() {
        resolved.announce();
    }
    let mut connection = tool.connection().cloned().unwrap_or_default();
    if matches!(tool, NodeCommand::Status { .. }) {
        connection.timeout.get_or_insert(STATUS_TIMEOUT);
    }
    nacre_remote::connect(&connection, &build_context(&connection, false, resolved)?)
}

pub fn run_status(
    client: &Client,
    json: bool,
    ignore_settings: bool,
) -> Result<ExitCode, FatalError> {
    // Only users on call may read the nodes, and only those of this release.
    let nodes = || {
        let results = Cluster(client).send_to_all(&Request::Status);
        let skipped =
            |error: &CommandError| note(&format!("the nodes are not listed: {}", error.text));
        results.inspect_err(skipped).ok().map(summarize_nodes)
    };
    into_exit_code(
        nacre_remote::status(client, json, nodes).map(|it| it.exit_code(ignore_settings)),
    )
}

fn summarize_nodes(nodes: Vec<NodeResult>) -> NodeStatuses {
    // The JSON is passed on as it is, with the fields of each node's release.
    let entry = |(address, result): &NodeResult| match result {
        Ok(status) => json!({ "address": address, "status": status }),
        Err(error) => json!({ "address": address, "error": error.text }),
    };
    let json = nodes.iter().map(entry).collect();

    let read = |(address, result): NodeResult| (address, result.and_then(|it| decode(&it)));
    let statuses: Vec<_> = nodes.into_iter().map(read).collect();
    let text = status::text::format_nodes(&statuses);

    let lists =
        statuses.iter().filter_map(|(node, it)| Some((&**node, &*it.as_ref().ok()?.expiry)));
    let expiry = nacre_messages::expiry::merge(&lists.collect::<Vec<_>>());
    NodeStatuses { expiry, text, json }
}

pub fn into_exit_code(result: Result<u8, Error>) -> Result<ExitCode, FatalError> {
    match result {
        Ok(code) => Ok(code.into()),
        // The reader of the pipe, such as `head`, has exited.
        Err(error @ Error::OutputClosed) => Ok(error.exit_code().into()),
        Err(error) => Err(FatalError::new(error.exit_code(), error.to_string())),
    }
}

fn resolve(
    connection: &ConnectionArgs,
    command: &Command,
    environment: &Environment,
) -> Result<Resolved, Error> {
    if command.data.is_some() {
        let text = "--data selects a local node, but this command uses HTTP; use --server";
        return Err(Error::Input(text.to_owned()));
    }
    context::resolve(connection, environment)
}

fn build_context<'a>(
    connection: &ConnectionArgs,
    needs_password: bool,
    resolved: &'a Resolved,
) -> Result<Context<'a>, Error> {
    Ok(new_context(resolve_login(connection, needs_password, &resolved.environment)?, resolved))
}

/// Fails instead of asking for a password.
pub fn context_without_prompt<'a>(
    connection: &ConnectionArgs,
    resolved: &'a Resolved,
) -> Result<Context<'a>, Error> {
    let login = select_login(connection, false, &resolved.environment, false)?;
    Ok(new_context(login, resolved))
}

pub fn new_context(login: Auth, Resolved { environment, name }: &Resolved) -> Context<'_> {
    Context {
        environment,
        name: name.as_deref(),
        login,
        check_format: find_format_problems,
        read_text: prompt::read_text_file,
    }
}

fn find_format_problems(config_type: &str, content: &str) -> Vec<String> {
    let problems = format::list_problems(config_type, content, Deadline::after(FORMAT_TIMEOUT));
    problems.iter().map(ToString::to_string).collect()
}

pub fn resolve_login(
    connection: &ConnectionArgs,
    needs_password: bool,
    environment: &Environment,
) -> Result<Auth, Error> {
    // Prompt only at a terminal: piped standard input may be the content of a config.
    select_login(connection, needs_password, environment, io::stdin().is_terminal())
}

fn select_login(
    connection: &ConnectionArgs,
    needs_password: bool,
    environment: &Environment,
    may_prompt: bool,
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
        (Some(user), None, None) if may_prompt => {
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
