//! Keeps files up to date: debounce, render, validate, replace, reload.

pub mod reload;
pub mod render;
pub mod template;

use crate::atomic::{self, Candidate};
use crate::backoff::Backoff;
use crate::context::{Context, FileState};
use crate::process;
use crate::report::{Component, Event};
use crate::settings::file::File;
use reload::Reloader;
use render::FileError;
use std::ffi::OsStr;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

/// The variable with the candidate's path. As a whole argument, `$NACRE_FILE` is replaced too.
const CANDIDATE_VARIABLE: &str = "NACRE_FILE";

/// Starts a task for each file and for each distinct reload command.
pub fn start(context: &Rc<Context>) -> Vec<Rc<Reloader>> {
    let mut reloaders: Vec<Rc<Reloader>> = Vec::new();
    for (index, file) in context.settings.files.iter().enumerate() {
        atomic::remove_leftovers(&file.path);
        let reloader = file.reload.as_ref().map(|command| {
            reloaders.iter().find(|it| it.command == *command).cloned().unwrap_or_else(|| {
                let subject = file.path.display().to_string();
                let reloader = Rc::new(Reloader::new(command.clone(), subject));
                spawn_local(reloader.clone().maintain(context.clone()));
                reloaders.push(reloader.clone());
                reloader
            })
        });
        let is_due = *context.is_active.borrow() && reload::marker(&file.path).exists();
        if let Some(reloader) = reloader.as_ref().filter(|_| is_due) {
            reloader.request(&file.path);
        }
        let changes = Rc::new(Notify::new());
        forward(context.may_fall_back.subscribe(), &changes);
        for (_, key) in &file.configs {
            forward(context.store.configs[key].subscribe(), &changes);
        }
        for (_, key) in &file.services {
            forward(context.store.services[key].subscribe(), &changes);
        }
        spawn_local(maintain(context.clone(), index, changes, reloader));
    }
    reloaders
}

fn forward<T: 'static>(mut source: watch::Receiver<T>, changes: &Rc<Notify>) {
    let changes = changes.clone();
    spawn_local(async move {
        while source.changed().await.is_ok() {
            changes.notify_one();
        }
    });
}

async fn maintain(
    context: Rc<Context>,
    index: usize,
    changes: Rc<Notify>,
    reloader: Option<Rc<Reloader>>,
) {
    let (file, reloader) = (&context.settings.files[index], reloader.as_deref());
    let (subject, mut backoff) = (file.path.display().to_string(), Backoff::long());
    let mut retry_delay = Duration::MAX;
    loop {
        let has_changed = timeout(retry_delay, changes.notified()).await.is_ok();
        let _update = reloader.map(Reloader::begin_update);
        if has_changed && context.files.borrow()[index] != FileState::Pending {
            debounce(&context, &changes).await;
        }
        retry_delay = Duration::MAX;
        let state = match update(&context, file, reloader).await {
            Ok(FileState::Pending) => continue,
            Ok(state) => {
                context.report.clear(Component::File, &subject);
                backoff = Backoff::long();
                state
            }
            Err(FileError::Unknown(_)) if !*context.may_fall_back.borrow() => continue,
            Err(error) => {
                if matches!(error, FileError::Io(_) | FileError::Validation(_)) {
                    retry_delay = backoff.next_delay();
                }
                context.report.fail(Component::File, &subject, error);
                if file.path.exists() { FileState::Stale } else { FileState::Pending }
            }
        };
        context.files.send_modify(|states| states[index] = state);
    }
}

/// Waits for a quiet period, but at most for the maximum.
async fn debounce(context: &Context, changes: &Notify) {
    let quiet =
        async { while timeout(context.settings.debounce, changes.notified()).await.is_ok() {} };
    if !context.settings.debounce.is_zero() {
        tokio::select! {
            () = quiet => {}
            () = sleep(context.settings.debounce_max) => {}
        }
    }
}

async fn update(
    context: &Context,
    file: &File,
    reloader: Option<&Reloader>,
) -> Result<FileState, FileError> {
    let uses_cache = render::uses_cache(context, file);
    if uses_cache && !*context.may_fall_back.borrow() {
        return Ok(FileState::Pending);
    }
    // The cache is written after the files, so it may be older than they are.
    if uses_cache && file.path.exists() {
        return Ok(FileState::Cached);
    }
    let (configs, services) = (file.configs.iter(), file.services.iter());
    let inputs = context.store.values(configs.map(|it| &it.1), services.map(|it| &it.1));
    let content = render::content(context, file).await?;
    let (path, attributes) = (file.path.clone(), file.attributes);
    let candidate = atomic::unblock(move || Candidate::write(&path, &content, attributes)).await?;
    if let Some(candidate) = candidate {
        validate(context, file, &candidate).await?;
        // A child that is about to start reads the file anyway.
        let reloader =
            reloader.filter(|_| context.settings.child.is_none() || *context.is_active.borrow());
        // No await until the request: the reloader must not remove this marker.
        if reloader.is_some() {
            std::fs::write(reload::marker(&file.path), "")?;
        }
        let directory = candidate.commit()?;
        if let Some(reloader) = reloader {
            reloader.request(&file.path);
        }
        context.replacements.send_replace(());
        context.report.event(Event::FileWritten, &file.path.display().to_string());
        atomic::unblock(move || directory.sync_all()).await?;
    }
    if uses_cache {
        return Ok(FileState::Cached);
    }
    context.store.accept(inputs);
    Ok(FileState::Current)
}

async fn validate(context: &Context, file: &File, candidate: &Candidate) -> Result<(), FileError> {
    let Some(line) = &file.validate else { return Ok(()) };
    let path = candidate.path().as_os_str();
    let arguments = line.0.iter().map(|argument| match argument.strip_prefix('$') {
        Some(CANDIDATE_VARIABLE) => path,
        _ => OsStr::new(argument),
    });
    let mut command = process::command(&arguments.collect::<Vec<_>>());
    command.env(CANDIDATE_VARIABLE, path);
    let limit = context.settings.command_timeout;
    Ok(context.processes.run(&mut command, limit, &context.report).await?)
}
