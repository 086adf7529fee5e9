//! The state that the agent's tasks share. All of them run on one thread.

use crate::client::Client;
use crate::process::ProcessTable;
use crate::report::Report;
use crate::settings::Settings;
use crate::store::WatchStore;
use std::cell::Cell;
use std::rc::Rc;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

pub struct Context {
    pub settings: Rc<Settings>,
    pub report: Rc<Report>,
    pub client: Client,
    pub store: WatchStore,
    pub processes: ProcessTable,
    pub cache_lock: Mutex<()>,
    /// Whether the application should be serving: false until the child starts, and while stopping.
    pub is_active: watch::Sender<bool>,
    /// True once the wait for a server at startup has ended, after which cached data may be used.
    pub may_fall_back: watch::Sender<bool>,
    /// The registration state of each service, indexed like `Settings::services`.
    pub registrations: Vec<RegistrationState>,
    /// The state of each file, indexed like `Settings::files`.
    pub files: watch::Sender<Vec<FileState>>,
    pub file_replaced: watch::Sender<()>,
}

#[derive(Default)]
pub struct RegistrationState {
    /// Whether the instance should be registered; `None` until the health check has a verdict.
    pub desired: watch::Sender<Option<bool>>,
    /// The registration state that a server acknowledged; `None` at startup and during a change.
    pub confirmed_state: watch::Sender<Option<bool>>,
    /// The time at which a server last acknowledged the lease.
    pub renewed_at: Cell<Option<Instant>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileState {
    /// The file is missing, or is waiting for its first update.
    Pending,
    /// The file exists, but no server has confirmed valid data for it yet.
    Cached,
    /// The file exists, but could not be updated.
    Stale,
    Current,
}

impl Context {
    pub fn new(settings: Settings) -> Self {
        let (settings, report) = (Rc::new(settings), Rc::new(Report::default()));
        Self {
            client: Client::new(settings.connection.clone(), report.clone()),
            store: WatchStore::new(settings.watched_configs(), settings.watched_services()),
            processes: ProcessTable::default(),
            cache_lock: Mutex::new(()),
            is_active: watch::Sender::new(settings.child.is_none()),
            may_fall_back: watch::Sender::new(false),
            registrations: settings.services.iter().map(|_| RegistrationState::default()).collect(),
            files: watch::Sender::new(vec![FileState::Pending; settings.files.len()]),
            file_replaced: watch::Sender::new(()),
            settings,
            report,
        }
    }
}

pub async fn wait_for<T>(value: &watch::Sender<T>, condition: impl FnMut(&T) -> bool) {
    // The sender is borrowed, so the channel cannot close.
    let _ = value.subscribe().wait_for(condition).await;
}

pub fn set_if_changed<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    if *sender.borrow() != value {
        sender.send_replace(value);
    }
}
