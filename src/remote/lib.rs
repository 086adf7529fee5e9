//! Clients of the HTTP API: `nacre config`, `service`, `instance`, `namespace`, `login` and `status
//! --server`.
//!
//! [`run`] executes one command of [`args`] with the blocking client in [`http`], outside any node.
//! Every publish is a compare-and-set, so it can be retried on another node.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

mod access;
mod app;
pub mod args;
mod change;
pub mod client;
mod config;
mod diagnosis;
mod drain;
pub mod duration;
mod enforcement;
mod error;
mod explain;
mod group_hint;
pub mod http;
pub mod import;
mod key_text;
mod keys;
mod links;
mod listing;
pub mod names;
mod namespace;
mod outage;
pub mod output;
pub mod parallel;
mod pasted;
pub mod plan;
pub mod request;
pub mod resolver;
mod restarts;
pub mod risk;
mod service;
mod sharing;
mod site;
mod status;
mod sync;
pub mod timeline;
pub mod transfer;
pub mod variable;
mod watch;

use args::{CommonArgs, ConfigCommand, ConnectionArgs, RemoteCommand, ServiceCommand};
use change::admin::run_policy_command;
use client::{Client, Session};
pub use config::api::{Key, Metadata};
pub use config::content::{FormatCheck, is_backup_copy, type_by_extension};
use config::edit::Edit;
use config::editor::Editor;
use error::SUCCESS;
pub use error::{EXIT_DENIED, Error};
use http::Auth;
pub use key_text::masked_hunks;
use nacre_messages::health::ClusterHealth;
use nacre_shards::key::PUBLIC;
use output::Output;
use risk::OnRisk;
use serde_json::json;
pub use status::{NodeStatuses, fetch_health};
use std::time::Duration;
use variable::Environment;

pub struct Context<'a> {
    pub environment: &'a Environment,
    /// The saved context that has supplied the environment.
    pub name: Option<&'a str>,
    pub login: Auth,
    pub check_format: FormatCheck,
    pub read_text: site::ReadText,
}

pub fn run(command: &RemoteCommand, context: &Context<'_>, on_risk: OnRisk) -> Result<u8, Error> {
    match command {
        RemoteCommand::Config { options, command } => {
            return run_config_with_hint(options, command, context, on_risk);
        }
        RemoteCommand::Change { options, command } => {
            with_session(options, false, context, |session| change::run(session, command))?;
        }
        RemoteCommand::Policy { options, command } => {
            with_session(options, false, context, |session| run_policy_command(session, command))?;
        }
        RemoteCommand::Token { json, connection, command } => {
            let client = connect(connection, context)?;
            change::admin::run_token(&client, Output { json: *json }, command)?;
        }
        RemoteCommand::Service { options, command } => run_service(options, command, context)?,
        RemoteCommand::Drain { args, scope, connection } => {
            drain::run(connection, context, scope, args)?;
        }
        RemoteCommand::Undrain { address, scope, connection } => {
            drain::undrain(&connect(connection, context)?, scope, address)?;
        }
        RemoteCommand::Sharing { options, command } => {
            with_session(options, false, context, |it| sharing::run(it, command, on_risk))?;
        }
        RemoteCommand::Site { json, connection, command } => {
            let (client, output) = (connect(connection, context)?, Output { json: *json });
            return site::run(&client, output, command, context.read_text, on_risk);
        }
        RemoteCommand::Instance { options, command } => {
            with_session(options, false, context, |it| service::run_instance_command(it, command))?;
        }
        RemoteCommand::Namespace { json, connection, command } => {
            let client = connect(connection, context)?;
            namespace::run(client, Output { json: *json }, command, context, on_risk)?;
        }
        RemoteCommand::Problems { namespace, client, json, connection } => {
            let (namespace, output) = (namespace.clone(), Output { json: *json });
            let server = connect(connection, context)?;
            return diagnosis::list_problems(server, output, namespace, client.as_deref());
        }
        RemoteCommand::App { options, command } => {
            with_session(options, false, context, |session| app::run(session, command))?;
        }
        RemoteCommand::Outage { options, command } => {
            let session = new_session(options, Duration::ZERO, context)?;
            return outage::run(&session, options.namespace.is_some(), command.as_ref());
        }
        RemoteCommand::Explain { options, command } => {
            return diagnosis::explain(&new_session(options, Duration::ZERO, context)?, command);
        }
        RemoteCommand::Role { json, connection, command } => {
            access::run_role(&connect(connection, context)?, Output { json: *json }, command)?;
        }
        RemoteCommand::Permission { json, connection, command } => {
            let client = connect(connection, context)?;
            access::run_permission(client, Output { json: *json }, command, on_risk)?;
        }
        RemoteCommand::Auth { json, connection, command } => {
            let client = connect(connection, context)?;
            return enforcement::run(&client, Output { json: *json }, command);
        }
        RemoteCommand::Login { connection, json } => {
            print_token(connection, Output { json: *json }, context)?;
        }
    }
    Ok(SUCCESS)
}

fn run_config_with_hint(
    options: &CommonArgs,
    command: &ConfigCommand,
    context: &Context<'_>,
    on_risk: OnRisk,
) -> Result<u8, Error> {
    let is_watch = matches!(command, ConfigCommand::Watch { .. });
    with_session(options, is_watch, context, |session| {
        let result = run_config(session, options, command, context, on_risk);
        result.map_err(|error| match command.existing_config() {
            Some((group, id)) => group_hint::for_config(session, group, id, error),
            None => error,
        })
    })
}

fn run_service(
    options: &CommonArgs,
    command: &ServiceCommand,
    context: &Context<'_>,
) -> Result<(), Error> {
    let is_watch = matches!(command, ServiceCommand::Watch { .. });
    with_session(options, is_watch, context, |session| match command {
        ServiceCommand::List(filter) => service::list_services(session, filter),
        ServiceCommand::Get(name) => service::print_instances(session, name),
        ServiceCommand::Watch { name, count } => watch::service(session, name, *count),
    })
}

fn print_token(
    connection: &ConnectionArgs,
    output: Output,
    context: &Context<'_>,
) -> Result<(), Error> {
    if !matches!(context.login, Auth::Password { .. }) {
        return Err(Error::Input("login needs --user or NACRE_USER".to_owned()));
    }

    let token = connect(connection, context)?.login_token()?;
    output.print(&json!({ "accessToken": token }), || format!("{token}\n"))
}

/// Runs `nacre status --server`. `nodes` reads each node's status, if the user is allowed to.
pub fn status(
    client: &Client,
    json: bool,
    nodes: impl FnOnce() -> Option<NodeStatuses>,
) -> Result<ClusterHealth, Error> {
    status::run(client, Output { json }, nodes)
}

fn run_config(
    session: &mut Session,
    options: &CommonArgs,
    command: &ConfigCommand,
    context: &Context<'_>,
    on_risk: OnRisk,
) -> Result<u8, Error> {
    let check = context.check_format;
    match command {
        ConfigCommand::Get { name, linked } => config::print_config(session, name, *linked)?,
        ConfigCommand::Put(put) => config::put(session, put, check)?,
        ConfigCommand::Edit(args) => {
            let editor = Editor::select(context.environment)?;
            Edit { args, editor, check_format: check }.run(session)?;
        }
        ConfigCommand::Delete { name, write } => config::delete(session, name, write)?,
        ConfigCommand::List(filter) => config::print_config_list(session, filter)?,
        ConfigCommand::History(args) => config::history(session, args)?,
        ConfigCommand::Rollback(args) => match args.since {
            Some(since) => config::since::run(session, args, since, on_risk)?,
            None => config::rollback_config(session, args, check)?,
        },
        ConfigCommand::Watch { name, count } => watch::watch_config(session, name, *count)?,
        ConfigCommand::Pull(pull) => sync::pull(session, pull)?,
        ConfigCommand::Diff { changes, show_secrets } => {
            return sync::diff(session, changes, *show_secrets, check);
        }
        ConfigCommand::Apply(apply) => sync::apply(session, apply, check)?,
        ConfigCommand::Gray(command) => config::gray::run(session, command)?,
        ConfigCommand::Key(it) => return keys::run(session, it, options.namespace.is_some()),
    }
    Ok(SUCCESS)
}

/// Validates the options, and returns a client that connects with its first request.
pub fn connect(connection: &ConnectionArgs, context: &Context<'_>) -> Result<Client, Error> {
    Client::new(connection, context, Duration::ZERO)
}

fn new_session(
    options: &CommonArgs,
    hold: Duration,
    context: &Context<'_>,
) -> Result<Session, Error> {
    let inherited = variable::get_variable(context.environment, variable::NAMESPACE);
    let session = Session {
        client: Client::new(&options.connection, context, hold)?,
        namespace: options.namespace.as_deref().or(inherited).unwrap_or(PUBLIC).to_owned(),
        output: Output { json: options.json },
    };
    namespace::check_session_namespace(&session)?;
    Ok(session)
}

fn with_session<T>(
    options: &CommonArgs,
    is_watch: bool,
    context: &Context<'_>,
    command: impl FnOnce(&mut Session) -> Result<T, Error>,
) -> Result<T, Error> {
    let hold = if is_watch { watch::POLL_TIMEOUT } else { Duration::ZERO };
    let mut session = new_session(options, hold, context)?;
    if is_watch {
        // Connect first, or both the namespace check and the command would try a wrong password.
        session.client.fetch_cluster_id()?;
        namespace::warn_if_unknown(&session);
    }
    command(&mut session).map_err(|error| namespace::add_namespace_hint(&session, error))
}
