use crate::settings::Settings;
use nacre_admin::commands::schedule::{BackupMetrics, BackupSchedule};
use nacre_node::telemetry::health::Readiness;
use nacre_node::telemetry::metrics::MetricsConfig;
use nacre_runtime::process::failure::{FatalError, exit};
use std::sync::Arc;

/// Starts the schedule, if one is configured, and adds its metrics to `config`. Call it on the main
/// thread, because a thread inherits the CPU affinity of its creator.
pub fn start(
    settings: &Settings,
    readiness: &Readiness,
    config: MetricsConfig,
) -> Result<MetricsConfig, FatalError> {
    let Some(backup) = &settings.backup else { return Ok(config) };
    let metrics = Arc::new(BackupMetrics::new(backup.interval));
    let schedule = BackupSchedule {
        settings: backup.clone(),
        data: settings.data.clone(),
        reserve_bytes: settings.reserve_bytes,
        readiness: readiness.clone(),
        members: config.members.clone(),
        metrics: Arc::clone(&metrics),
    };
    schedule.start().map_err(|error| {
        FatalError::new(exit::FAILED, format!("failed to start the backup thread: {error}"))
    })?;
    Ok(config.with_source(metrics))
}
