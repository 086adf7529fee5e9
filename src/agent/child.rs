//! Runs the application as a child process.

mod environment;

use crate::context::{Context, FileState, set_if_changed, wait_for};
use crate::error::Error;
use crate::process::{self, Process};
use crate::report::{Component, Event, Limit};
use crate::settings::ChildSettings;
use crate::settings::value::OnChangeAction;
use crate::signals::Signals;
use crate::store::{self, Key, Origin, WatchedValues};
use crate::{LOG, registration};
use environment::{Environment, EnvironmentError};
use rustix::process::Signal;
use std::future::pending;
use std::io::{self, IsTerminal};
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Interval of polling for the child to install a signal handler, or for its process group to exit.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Runs the child until it exits or the agent is stopped. Returns the agent's exit code.
pub async fn supervise(
    context: &Context,
    child: &ChildSettings,
    signals: &Signals,
) -> Result<u8, Error> {
    let mut environment = tokio::select! {
        environment = wait_for_files_and_env(context, child) => environment,
        () = signals.wait_for_stop_signals(1) => return Ok(0),
    };
    loop {
        // Keep the last good environment if its config was deleted or is invalid.
        environment = current_environment(context, child).unwrap_or(environment);
        let process = spawn_child(context, child, &environment)?;
        let status = tokio::select! {
            biased;
            status = process.wait() => Some(status),
            () = signals.wait_for_stop_signals(1) => None,
            () = signals.forward_to(&process) => None,
            () = wait_for_restart(context, child, &process, &environment) => None,
        };
        let leave = async {
            tokio::select! {
                () = registration::drain_instances(context), if status.is_none() => {}
                _ = process.wait() => drop(registration::deregister_all(context).await),
            }
        };
        tokio::select! {
            () = leave => {}
            () = signals.wait_for_stop_signals(2) => {}
        }
        let stopped = stop_child(child, &process).await;
        if status.is_some() || signals.is_stopping() {
            tracing::info!(target: LOG, status = %stopped, "the child has exited");
            let was_stopped =
                status.is_none() && stopped.signal() == Some(child.stop_signal.as_raw());
            let code = stopped.code().or(stopped.signal().map(|signal| 128 + signal));
            return Ok(if was_stopped { 0 } else { code.unwrap_or(1) as u8 });
        }
    }
}

async fn wait_for_files_and_env(context: &Context, child: &ChildSettings) -> Environment {
    wait_for(&context.files, |states| !states.contains(&FileState::Pending)).await;
    let mut changes = context.store.changes.subscribe();
    if let Some(slot) = child.env.as_ref().map(|key| &context.store.configs[key]) {
        tokio::select! {
            () = wait_for(slot, |it| it.as_ref().is_some_and(|it| it.source != Origin::Cache)) => {}
            () = wait_for(&context.may_fall_back, |may| *may) => {}
        }
    }
    // If the config is deleted or invalid, use the last accepted one, as when the server is down.
    let accepted = || {
        environment_from_config(&context.store.accepted.borrow(), child.env.as_ref()?, child).ok()
    };
    loop {
        if let Some(environment) = current_environment(context, child).or_else(accepted) {
            return environment;
        }
        let _ = changes.changed().await;
    }
}

/// Builds the child's environment from the current config. Reports failures and returns `None`.
fn current_environment(context: &Context, child: &ChildSettings) -> Option<Environment> {
    let Some(key) = &child.env else { return Some(Environment::new()) };
    let values = context.store.snapshot([key], []);
    let result = environment_from_config(&values, key, child);
    match &result {
        Ok(_) => {
            context.report.mark_recovered(Component::Environment, &key.to_string());
            if store::value_source(&context.store.configs[key]) != Some(Origin::Cache) {
                context.store.accept_values(values);
            }
        }
        Err(error) => {
            if matches!(error, EnvironmentError::TooLarge) {
                context.report.count_limit(Limit::EnvironmentBytes);
            }
            context.report.failure(Component::Environment, &key.to_string(), error);
        }
    }
    result.ok()
}

fn environment_from_config(
    values: &WatchedValues,
    key: &Key,
    child: &ChildSettings,
) -> Result<Environment, EnvironmentError> {
    let config = values.configs.get(key).ok_or(EnvironmentError::Unknown)?;
    let config = config.as_ref().as_ref().ok_or(EnvironmentError::Deleted)?;
    environment::config_to_variables(&key.name, config, &child.env_prefix)
}

fn spawn_child(
    context: &Context,
    child: &ChildSettings,
    environment: &Environment,
) -> Result<Process, Error> {
    let (program, mut command) = (&child.command[0], process::build_command(&child.command));
    // A background process group that reads from the terminal would be stopped.
    if !io::stdin().is_terminal() {
        command.stdin(Stdio::inherit());
    }
    let process = context.processes.spawn(command.envs(environment));
    let process = process.map_err(|error| Error::Spawn(program.clone(), error))?;
    context.report.record_event(Event::ChildStarted, program);
    set_if_changed(&context.is_active, true);
    Ok(process)
}

/// Reacts to changes of the files and of the environment. Completes when a restart is due.
fn wait_for_restart(
    context: &Context,
    child: &ChildSettings,
    process: &Process,
    started_with: &Environment,
) -> impl Future<Output = ()> {
    let mut replacements = context.file_replaced.subscribe();
    let mut config = child.env.as_ref().map(|key| context.store.configs[key].subscribe());
    async move {
        loop {
            let environment_changed = async {
                let Some(config) = &mut config else { return pending().await };
                while config.changed().await.is_ok()
                    && current_environment(context, child).is_none_or(|it| it == *started_with)
                {
                }
            };
            let is_file = tokio::select! {
                _ = replacements.changed() => true,
                () = environment_changed => false,
            };
            match child.on_change {
                OnChangeAction::Restart => {
                    return sleep(child.restart_jitter.mul_f64(rand::random())).await;
                }
                OnChangeAction::Signal(signal) if is_file => {
                    // The signal would end a child that has not installed its handler yet.
                    let handler = async {
                        while !process.handles_signal(signal) {
                            sleep(POLL_INTERVAL).await;
                        }
                    };
                    let _ = timeout(context.settings.command_timeout, handler).await;
                    process.signal(signal);
                }
                _ => {}
            }
        }
    }
}

/// Stops the child's whole process group, even if the child itself has already exited.
async fn stop_child(child: &ChildSettings, process: &Process) -> ExitStatus {
    process.signal_group(child.stop_signal);
    let ended = async {
        process.wait().await;
        while !process.is_group_empty() {
            sleep(POLL_INTERVAL).await;
        }
    };
    if timeout(child.stop_timeout, ended).await.is_err() {
        tracing::warn!(target: LOG, timeout = ?child.stop_timeout, "killing the child");
        process.signal_group(Signal::KILL);
        // Also kill the child directly, because it may have left its process group.
        process.signal(Signal::KILL);
    }
    process.wait().await
}
