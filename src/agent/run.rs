//! Startup, the three modes (continuous, once, dry run), and shutdown.

use crate::context::{Context, FileState, wait_for};
use crate::error::Error;
use crate::files::render::{self, FileError};
use crate::settings::Settings;
use crate::settings::connection::SelectDefaults;
use crate::settings::options::Options;
use crate::signals::Signals;
use crate::store::Origin;
use crate::{LOG, atomic, cache, check, child, files, local, log, registration, watch};
use std::io::{self, Write};
use std::rc::Rc;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{sleep, timeout};

/// Startup waits this many request timeouts for a server that is reachable but unresponsive.
const STARTUP_TIMEOUTS: u32 = 3;

pub fn run(options: Options, select: SelectDefaults<'_>) -> Result<u8, Error> {
    let settings = Settings::load(options, select).map_err(Error::Settings)?;
    if let Some(path) = settings.cache.as_ref().filter(|path| cache::is_unrelated_file(path)) {
        let path = path.display();
        return Err(Error::Settings(format!(
            "{path} is not a cache; remove it, or choose another"
        )));
    }
    let _claims = registration::claim_instances(&settings)?;
    block_on(run_tasks(settings))
}

pub fn block_on(main: impl Future<Output = Result<u8, Error>>) -> Result<u8, Error> {
    log::start()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = LocalSet::new().block_on(&runtime, main);
    // Do not wait for a DNS lookup or disk I/O that hangs.
    runtime.shutdown_background();
    log::flush();
    result
}

async fn run_tasks(mut settings: Settings) -> Result<u8, Error> {
    if settings.once.is_some() {
        // Ignore the child command and services, so an init container can reuse the app's settings.
        (settings.child, settings.services) = (None, Vec::new());
    }
    let (context, signals) = (Rc::new(Context::new(settings)), Signals::install()?);
    let has_changed = context.store.changes.subscribe();
    start_client(&context)?;
    let settings = &context.settings;
    if let Some(path) = settings.cache.as_ref().filter(|_| !settings.is_dry_run) {
        atomic::remove_stale_temp_files(path);
        spawn_local(cache::save_on_change(context.clone()));
    }
    let result = match settings.once {
        Some(limit) => run_once(&context, limit, &signals).await.map(|()| 0),
        None => run_until_stopped(&context, &signals).await,
    };
    if !settings.is_dry_run && has_changed.has_changed().is_ok_and(|has| has) {
        let _ = timeout(settings.command_timeout, cache::save_cache(&context)).await;
    }
    result
}

fn start_client(context: &Rc<Context>) -> io::Result<()> {
    let connection = &context.settings.connection;
    if connection.exposes_credentials() {
        tracing::warn!(target: LOG, "credentials are sent without TLS");
    }
    // Adopt and reap orphaned processes, so that zombies do not keep a process group alive.
    rustix::process::set_child_subreaper(Some(rustix::process::getpid()))?;
    let (sigchld, shared) = (signal(SignalKind::child())?, context.clone());
    let startup_timeout = connection.timeout * STARTUP_TIMEOUTS;
    cache::load_cache(context);
    watch::start_watches(context);
    spawn_local(async move {
        let fall_back = async {
            let _ = timeout(startup_timeout, wait_for(&shared.client.is_offline, |is| *is)).await;
            shared.may_fall_back.send_replace(true);
        };
        tokio::join!(shared.processes.reap(sigchld), shared.client.stay_connected(), fall_back);
    });
    Ok(())
}

async fn run_until_stopped(context: &Rc<Context>, signals: &Signals) -> Result<u8, Error> {
    local::start_listeners(context)?;
    files::spawn_file_tasks(context);
    for index in 0..context.settings.services.len() {
        spawn_local(check::run_checks(context.clone(), index));
        spawn_local(registration::keep_registered(context.clone(), index));
    }
    if let Some(child) = &context.settings.child {
        return child::supervise(context, child, signals).await;
    }
    signals.wait_for_stop_signals(1).await;
    if !context.settings.keeps_registered {
        tokio::select! {
            () = registration::drain_instances(context) => {}
            () = signals.wait_for_stop_signals(2) => {}
        }
    }
    Ok(0)
}

async fn run_once(context: &Rc<Context>, limit: Duration, signals: &Signals) -> Result<(), Error> {
    let work = async {
        if context.settings.is_dry_run {
            return print_rendered_files(context).await;
        }
        let reloaders = files::spawn_file_tasks(context);
        let is_done = |state: &FileState| matches!(state, FileState::Current | FileState::Cached);
        wait_for(&context.files, |states| states.iter().all(is_done)).await;
        for reloader in reloaders {
            reloader.wait_until_idle().await;
        }
        Ok(())
    };
    let mut text = tokio::select! {
        result = work => return result,
        () = sleep(limit) => format!("the files are not complete after {limit:?}"),
        () = signals.wait_for_stop_signals(1) => "stopped before the files were complete".to_owned(),
    };
    for (file, state) in context.settings.files.iter().zip(&*context.files.borrow()) {
        if *state == FileState::Pending {
            text.push_str(&format!("\n  {} is not written yet", file.path.display()));
        }
    }
    for (component, subject, error) in context.report.problems() {
        text.push_str(&format!("\n  {} {subject}: {error}", component.name()));
    }
    Err(Error::Incomplete(text))
}

async fn print_rendered_files(context: &Context) -> Result<(), Error> {
    let (files, mut changes) = (&context.settings.files, context.store.changes.subscribe());
    for file in files {
        let content = loop {
            if render::least_reliable_source(context, file) != Origin::Cache {
                match render::render_content(context, file, &render::template_inputs(context, file))
                    .await
                {
                    Err(FileError::NotReceived(_)) => {}
                    result => break result,
                }
            }
            let _ = changes.changed().await;
        };
        let path = file.path.display();
        let heading = if files.len() > 1 { format!("==> {path} <==\n") } else { String::new() };
        let print = |content: Vec<u8>| {
            io::stdout().write_all(&[heading.as_bytes(), &content].concat())?;
            Ok(io::stdout().flush()?)
        };
        content.and_then(print).map_err(|error| Error::Incomplete(format!("{path}: {error}")))?;
    }
    Ok(())
}
