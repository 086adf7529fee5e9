//! Starts the threads for Kubernetes, if they are wanted.

use crate::boot::settings::Settings;
use crate::clock::Epoch;
use crate::clock::redo::Redo;
use crate::kubernetes::{self, CoreSide, Counts, SyncContext};
use crate::telemetry::metrics::Shape;
use nacre_shards::config::table::Tables;
use std::io;
use std::sync::Arc;

#[derive(Default)]
pub struct Kubernetes {
    /// For the Raft core.
    pub core_side: Option<CoreSide>,
    counts: Option<Arc<Counts>>,
}

impl Kubernetes {
    /// Call it on the main thread before the cores start.
    ///
    /// # Errors
    /// A thread cannot be created.
    pub fn start(
        settings: &Settings,
        tables: &Arc<Tables>,
        redo: &Redo,
        epoch: Epoch,
    ) -> io::Result<Self> {
        let Some(of) = &settings.kubernetes else { return Ok(Self::default()) };
        let counts = Arc::<Counts>::default();
        let context = SyncContext {
            tables: tables.clone(),
            cores: settings.cores.len() as u16,
            epoch,
            redo: redo.clone(),
            counts: counts.clone(),
        };
        let core_side = kubernetes::start(of, &context)?;
        Ok(Self { core_side: Some(core_side), counts: Some(counts) })
    }

    /// Adds the counters to the metrics.
    pub fn counted(&self, shape: Shape) -> Shape {
        match &self.counts {
            Some(counts) => shape.with(counts.clone()),
            None => shape,
        }
    }
}
