//! Starts the background work of plugins: the webhook threads and the reloading of rules.

use crate::settings::Settings;
use nacre_messages::health::Check;
use nacre_node::audit;
use nacre_node::hooks::webhook::{self, Webhooks};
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

/// The event queues of the webhooks, and a delivery thread for each.
#[derive(Debug)]
pub struct WebhookThreads {
    pub queues: Arc<Webhooks>,
    threads: Vec<JoinHandle<()>>,
}

impl WebhookThreads {
    pub fn start(
        settings: &Settings,
        members: &Members,
        epoch: Epoch,
        cipher: &SmallFileCipher,
    ) -> io::Result<Self> {
        let queues = Arc::new(Webhooks::new(&settings.plugins.webhooks, members));
        let threads = queues.0.iter().map(|queue| {
            let (queue, data, cipher) = (queue.clone(), settings.data.clone(), cipher.clone());
            let backlog = webhook::load_backlog(&data, &queue.settings, &cipher);
            // The thread is not pinned, so it can run on any idle CPU.
            let body = move || webhook::send_events(&queue, backlog, &data, &cipher, epoch);
            Builder::new().name("webhook".to_owned()).spawn(body)
        });
        Ok(Self { threads: threads.collect::<io::Result<_>>()?, queues })
    }

    pub fn add_metrics(&self, config: MetricsConfig) -> MetricsConfig {
        let config = config.with_source(audit::metrics()).with_source(jobs::metrics());
        config.with_source(self.queues.clone())
    }

    /// Waits for the current delivery attempts to end, and for unsent events to be saved.
    pub fn stop(self) {
        self.queues.0.iter().for_each(|queue| queue.stop());
        for thread in self.threads {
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
            members.set_alert(Check::ReloadRules, files.load_error());
        }
    };
    spawn(reload_loop).detach();
}
