//! Starts the thread that writes the timeline.

use crate::startup::data_key::DataKey;
use crate::startup::shared::NodeContext;
use nacre_control::timeline::actions::record_actions;
use nacre_control::timeline::restore::record_restore;
use nacre_control::timeline::state::Timeline;
use nacre_control::timeline::writer::{WriterSettings, WriterThread};
use nacre_runtime::process::failure::{FatalError, exit};

/// Returns `None` if the timeline is disabled.
pub(super) fn start(
    shared: &NodeContext,
    key: &DataKey,
) -> Result<Option<WriterThread>, FatalError> {
    let has_database = shared.settings.database.is_some();
    if shared.settings.tracks_outages() {
        record_actions(&shared.states, shared.epoch, has_database);
    }

    if let Err(error) = record_restore(
        &shared.states.get::<Timeline>(),
        &shared.settings.data,
        shared.epoch.unix_ms(),
    ) {
        tracing::warn!(target: "nacre::timeline", %error, "failed to record a restore");
    }

    let Some(limits) = shared.settings.timeline else { return Ok(None) };
    let settings = WriterSettings {
        data: shared.settings.data.clone(),
        limits,
        reserve_bytes: shared.settings.reserve_bytes,
        key: key.key_store().map(|store| store.key.clone()),
        has_database,
        epoch: shared.epoch,
    };

    let failed =
        |error| FatalError::new(exit::FAILED, format!("failed to start a thread: {error}"));
    WriterThread::start(shared.states.get(), shared.states.get(), settings)
        .map(Some)
        .map_err(failed)
}
