//! Starts the background work of plugins: the webhook thread and the reloading of rules.

use crate::settings::Settings;
use nacre_node::audit;
use nacre_node::hooks::webhook::{self, Queue};
use nacre_node::jobs;
use nacre_node::rate_limit::{RateLimits, RuleFiles};
use nacre_node::telemetry::members::Members;
use nacre_node::telemetry::metrics::MetricsConfig;
use nacre_runtime::clock::Epoch;
use nacre_runtime::executor::{run_blocking, spawn, tick};
use nacre_storage::at_rest::SmallFileCipher;
use std::io;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// The event queue and the delivery thread; `None` if no webhook is configured.
#[derive(Debug)]
pub struct WebhookThread(Option<(Arc<Queue>, JoinHandle<()>)>);

impl WebhookThread {
    pub fn start(settings: &Settings, epoch: Epoch, cipher: SmallFileCipher) -> io::Result<Self> {
        let Some(config) = &settings.plugins.webhook else { return Ok(Self(None)) };
        let queue = Queue::new(config.clone());
        let (sent, data) = (Arc::clone(&queue), settings.data.clone());
        let backlog = webhook::load_backlog(&data, &cipher);
        // The thread is not pinned, so it can run on any idle CPU.
        let body = move || webhook::send_events(&sent, backlog, &data, &cipher, epoch);
        let thread = Builder::new().name("webhook".to_owned()).spawn(body)?;
        Ok(Self(Some((queue, thread))))
    }

    pub fn queue(&self) -> Option<Arc<Queue>> {
        self.0.as_ref().map(|(queue, _)| Arc::clone(queue))
    }

    pub fn add_metrics(&self, config: MetricsConfig) -> MetricsConfig {
        let config = config.with_source(audit::metrics()).with_source(jobs::metrics());
        match self.queue() {
            Some(queue) => config.with_source(queue),
            None => config,
        }
    }

    /// Waits for the current webhook delivery attempt to end, and for unsent events to be saved.
    pub fn stop(self) {
        if let Some((queue, thread)) = self.0 {
            queue.stop();
            let _ = thread.join();
        }
    }
}

/// Loads the rule files, if enabled, and keeps reloading them. Call it on a core before readiness.
pub fn watch_rate_limit_rules(settings: &Settings, limits: &Arc<RateLimits>, members: Members) {
    let Some(directory) = &settings.plugins.rules else { return };
    let mut files = RuleFiles::new(directory, Arc::clone(limits));
    files.reload();
    let reload_loop = async move {
        loop {
            tick(RELOAD_INTERVAL).await;
            files = run_blocking(move || {
                files.reload();
                files
            })
            .await;
            members.set_alert("reload-rules", files.load_error());
        }
    };
    spawn(reload_loop).detach();
}
