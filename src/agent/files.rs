//! Keeps files up to date. Each file has a task that debounces changes and retries failures.

pub mod reload;
pub mod render;
mod staging;
mod strict;
pub mod template;
mod writer;

use crate::atomic;
use crate::context::{Context, FileState};
use crate::report::Component;
use nacre_transport::outbound::Backoff;
use reload::Reloader;
use render::FileError;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};
use writer::FileUpdater;

pub fn spawn_file_tasks(context: &Rc<Context>) -> Vec<Rc<Reloader>> {
    let mut reloaders: Vec<Rc<Reloader>> = Vec::new();
    for (index, file) in context.settings.files.iter().enumerate() {
        atomic::remove_stale_temp_files(&file.path);
        staging::remove_stale_directories(&file.path);
        let reloader = file.reload.as_ref().map(|command| {
            reloaders.iter().find(|it| it.command == *command).cloned().unwrap_or_else(|| {
                let subject = file.path.display().to_string();
                let reloader = Rc::new(Reloader::new(command.clone(), subject));
                spawn_local(reloader.clone().run_reloads(context.clone()));
                reloaders.push(reloader.clone());
                reloader
            })
        });
        let is_due = reload::has_reload_marker(&file.path) && *context.is_active.borrow();
        if let Some(reloader) = reloader.as_ref().filter(|_| is_due) {
            reloader.request_reload(&file.path);
        }
        let changes = Rc::new(Notify::new());
        // Trigger an initial update from the local cache, without waiting for a server's response.
        changes.notify_one();
        notify_on_change(context.may_fall_back.subscribe(), &changes);
        for (_, key) in &file.configs {
            notify_on_change(context.store.configs[key].subscribe(), &changes);
        }
        for (_, key) in &file.services {
            notify_on_change(context.store.services[key].subscribe(), &changes);
        }
        spawn_local(keep_file_updated(context.clone(), index, changes, reloader));
    }
    reloaders
}

fn notify_on_change<T: 'static>(mut source: watch::Receiver<T>, changes: &Rc<Notify>) {
    let changes = changes.clone();
    spawn_local(async move {
        while source.changed().await.is_ok() {
            changes.notify_one();
        }
    });
}

async fn keep_file_updated(
    context: Rc<Context>,
    index: usize,
    changes: Rc<Notify>,
    reloader: Option<Rc<Reloader>>,
) {
    let (file, reloader) = (&context.settings.files[index], reloader.as_deref());
    let (subject, mut backoff) = (file.path.display().to_string(), Backoff::long());
    let (mut writer, mut retry_delay) = (FileUpdater::new(&context, file, reloader), Duration::MAX);
    loop {
        let has_changed = timeout(retry_delay, changes.notified()).await.is_ok();
        let _update = reloader.map(Reloader::begin_update);
        let previous = context.files.borrow()[index];
        if has_changed && previous != FileState::Pending {
            debounce(&context, &changes).await;
        }
        retry_delay = Duration::MAX;
        let state = match writer.update_file().await {
            Ok(FileState::Pending) => continue,
            Ok(state) => {
                context.report.mark_recovered(Component::File, &subject);
                backoff = Backoff::long();
                state
            }
            Err(FileError::NotReceived(_)) if !*context.may_fall_back.borrow() => continue,
            Err(error) => {
                if matches!(error, FileError::Io(_) | FileError::Validation(_)) {
                    retry_delay = backoff.next_delay();
                }
                context.report.failure(Component::File, &subject, &error);
                // If an input is deleted or invalid, fall back to the last accepted inputs.
                let is_starting = matches!(previous, FileState::Pending | FileState::Cached);
                let falls_back =
                    !matches!(error, FileError::Io(_)) && (is_starting || !file.path.exists());
                if falls_back && writer.restore_from_accepted_inputs().await.is_ok() {
                    FileState::Cached
                } else if file.path.exists() {
                    FileState::Stale
                } else {
                    FileState::Pending
                }
            }
        };
        context.files.send_modify(|states| states[index] = state);
    }
}

/// Waits until no change has arrived for `debounce`, but at most for `debounce_max`.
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
