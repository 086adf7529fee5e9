//! Starts the background work of plugins: the webhook thread and the reloading of rules.

use crate::settings::Settings;
use nacre_node::audit;
use nacre_node::hooks::webhook::{self, Queue};
use nacre_node::jobs;
use nacre_node::rate_limit::{Files, Limits};
use nacre_node::telemetry::metrics::Shape;
use nacre_runtime::clock::Epoch;
use nacre_runtime::executor::{run_blocking, sleep, spawn};
use nacre_storage::at_rest::SmallFileCipher;
use std::io;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

/// Interval of reloading the rule files.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// The webhook of a node, if it has one: its queue, and the thread that sends.
#[derive(Debug)]
pub struct Webhook(Option<(Arc<Queue>, JoinHandle<()>)>);

impl Webhook {
    /// Starts the thread, if a webhook is configured.
    ///
    /// # Errors
    /// The thread cannot be created.
    pub fn start(settings: &Settings, epoch: Epoch, texts: SmallFileCipher) -> io::Result<Self> {
        let Some(of) = &settings.plugins.webhook else { return Ok(Self(None)) };
        let queue = Queue::new(of.clone());
        let (sent, data) = (Arc::clone(&queue), settings.data.clone());
        let left = webhook::left_over(&data, &texts);
        // Not pinned: it uses the CPU time that the cores leave.
        let life = move || webhook::run(&sent, left, &data, &texts, epoch);
        let thread = Builder::new().name("webhook".to_owned()).spawn(life)?;
        Ok(Self(Some((queue, thread))))
    }

    /// Where the Raft core puts events.
    pub fn queue(&self) -> Option<Arc<Queue>> {
        self.0.as_ref().map(|(queue, _)| Arc::clone(queue))
    }

    /// Adds the counters of the webhook, the audit log and jobs to the metrics.
    pub fn counted(&self, shape: Shape) -> Shape {
        let shape = shape.with(audit::metrics()).with(jobs::metrics());
        match self.queue() {
            Some(queue) => shape.with(queue),
            None => shape,
        }
    }

    /// Waits until the current attempt has ended and the remaining events are saved.
    pub fn stop(self) {
        if let Some((queue, thread)) = self.0 {
            queue.stop();
            let _ = thread.join();
        }
    }
}

/// Loads the rule files, if enabled, and keeps reloading them. Call it on a core before the node is
/// ready.
pub fn follow_rules(settings: &Settings, limits: &Arc<Limits>) {
    let Some(directory) = &settings.plugins.rules else { return };
    let mut files = Files::new(directory, Arc::clone(limits));
    files.look();
    let follow = async move {
        loop {
            sleep(LOOK_EVERY).await;
            files = run_blocking(move || {
                files.look();
                files
            })
            .await;
        }
    };
    spawn(follow).detach();
}
