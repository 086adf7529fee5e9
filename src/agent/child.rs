//! Runs the application as a child process.

use crate::LOG;
use crate::context::{Context, FileState, set, until};
use crate::error::Error;
use crate::limits::ENVIRONMENT_BYTES_MAX;
use crate::process::{self, Process};
use crate::report::{Component, Event, Limit};
use crate::settings::Child;
use crate::settings::value::OnChange;
use crate::signals::Signals;
use crate::store::{self, Key};
use crate::{properties, registration};
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::future::pending;
use std::io::{self, IsTerminal};
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// No event reports that a process has installed a handler, or that its group has become empty.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

type Environment = BTreeMap<String, String>;

/// Runs the child until it exits or the agent is stopped. Returns the agent's exit code.
pub async fn supervise(context: &Context, child: &Child, signals: &Signals) -> Result<u8, Error> {
    let mut environment = tokio::select! {
        environment = prerequisites(context, child) => environment,
        () = signals.stop(1) => return Ok(0),
    };
    loop {
        // The last good environment outlives a deleted config.
        environment = current_environment(context, child).unwrap_or(environment);
        let process = start(context, child, &environment)?;
        let status = tokio::select! {
            biased;
            status = process.wait() => Some(status),
            () = signals.stop(1) => None,
            () = signals.forward(&process) => None,
            () = restart_due(context, child, &process, &environment) => None,
        };
        let leave = async {
            tokio::select! {
                () = registration::drain(context), if status.is_none() => {}
                _ = process.wait() => drop(registration::withdraw(context).await),
            }
        };
        tokio::select! {
            () = leave => {}
            () = signals.stop(2) => {}
        }
        let stopped = stop(child, &process).await;
        if status.is_some() || signals.is_stopping() {
            tracing::info!(target: LOG, status = %stopped, "the child has exited");
            let was_stopped =
                status.is_none() && stopped.signal() == Some(child.stop_signal.as_raw());
            let code = stopped.code().or(stopped.signal().map(|signal| 128 + signal));
            return Ok(if was_stopped { 0 } else { code.unwrap_or(1) as u8 });
        }
    }
}

/// Waits until all files exist and the environment is available.
async fn prerequisites(context: &Context, child: &Child) -> Environment {
    until(&context.files, |states| !states.contains(&FileState::Pending)).await;
    let mut changes = context.store.changes.subscribe();
    if let Some(slot) = child.env.as_ref().map(|key| &context.store.configs[key]) {
        tokio::select! {
            () = until(slot, |entry| entry.as_ref().is_some_and(|entry| !entry.is_cached)) => {}
            () = until(&context.may_fall_back, |may| *may) => {}
        }
    }
    loop {
        if let Some(environment) = current_environment(context, child) {
            return environment;
        }
        let _ = changes.changed().await;
    }
}

/// Reports why there is none.
fn current_environment(context: &Context, child: &Child) -> Option<Environment> {
    let Some(key) = &child.env else { return Some(Environment::new()) };
    let result = variables(context, key, &child.env_prefix);
    match &result {
        Ok(_) => {
            context.report.clear(Component::Environment, &key.to_string());
            if !store::is_cached(&context.store.configs[key]) {
                context.store.accept(context.store.values([key], []));
            }
        }
        Err(error) => context.report.fail(Component::Environment, &key.to_string(), error),
    }
    result.ok()
}

/// The prefix keeps the config's authors from setting `PATH` or `LD_PRELOAD`.
fn variables(context: &Context, key: &Key, prefix: &str) -> Result<Environment, &'static str> {
    let config = store::get(&context.store.configs[key]).ok_or("no server has sent it yet")?;
    let config = config.as_ref().as_ref().ok_or("the config does not exist")?;
    let upper = |it: char| if it.is_ascii_alphanumeric() { it.to_ascii_uppercase() } else { '_' };
    let name = |key: &str| prefix.chars().chain(key.chars().map(upper)).collect::<String>();
    let properties = properties::parse(&config.content).into_iter();
    let variables: Environment = properties.map(|(key, value)| (name(&key), value)).collect();
    // Checked here, because a restart would stop the old child before the new one fails to start.
    let bytes: usize = variables.iter().map(|(name, value)| name.len() + value.len() + 2).sum();
    if bytes > ENVIRONMENT_BYTES_MAX {
        context.report.limit(Limit::EnvironmentBytes);
        return Err("the variables exceed 128 KiB");
    }
    if variables.iter().any(|(name, value)| name.is_empty() || value.contains('\0')) {
        return Err("a key is empty, or a value contains a NUL character");
    }
    Ok(variables)
}

fn start(context: &Context, child: &Child, environment: &Environment) -> Result<Process, Error> {
    let (program, mut command) = (&child.command[0], process::command(&child.command));
    // A background process group that reads from the terminal would be stopped.
    if !io::stdin().is_terminal() {
        command.stdin(Stdio::inherit());
    }
    let process = context.processes.spawn(command.envs(environment));
    let process = process.map_err(|error| Error::Spawn(program.clone(), error))?;
    context.report.event(Event::ChildStarted, program);
    set(&context.is_active, true);
    Ok(process)
}

/// Reacts to changes of the files and of the environment. Completes when a restart is due.
fn restart_due(
    context: &Context,
    child: &Child,
    process: &Process,
    started_with: &Environment,
) -> impl Future<Output = ()> {
    let mut replacements = context.replacements.subscribe();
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
                OnChange::Restart => {
                    return sleep(child.restart_jitter.mul_f64(rand::random())).await;
                }
                OnChange::Signal(signal) if is_file => {
                    // The signal would end a child that has not installed its handler yet.
                    let handler = async {
                        while !process.handles(signal) {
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

/// Stops the child's whole process group, also if the child itself has exited.
async fn stop(child: &Child, process: &Process) -> ExitStatus {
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
        // It may have left its group.
        process.signal(Signal::KILL);
    }
    process.wait().await
}
