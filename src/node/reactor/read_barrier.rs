//! Linearizable config reads: a read waits here until this node's tables contain every write that
//! was acknowledged before it arrived. On a node that has diverged, every read is rejected here.
//!
//! Each core has at most one read-index round in flight. Reads that arrive meanwhile share the next
//! round; they cannot join the current one, whose index may predate them.

use super::limits::READS_WAITING_MAX;
use super::shard_client::ShardClient;
use crate::telemetry::counter::Counter;
use crate::telemetry::health::{Impairment, Readiness};
use crate::telemetry::metrics;
use nacre_runtime::executor;
use nacre_shards::durable::query::{StateQuery, StateReply};
use nacre_shards::key::ConnKey;
use nacre_shards::message::call::Call;
use nacre_shards::message::reset::{Destination, Redirect, RedirectScope};
use nacre_shards::message::result::{CallError, CallResult, UnavailableCause};
use nacre_storage::raft::runtime::{LocalOneshotSender, oneshot_channel};
use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

/// Why a read was rejected. The client may retry, on this node or another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadError {
    /// No quorum confirmed the leader, or this node did not catch up in time.
    Unconfirmed,
    QueueFull,
    /// This node's state digest differs from the quorum's.
    Diverged,
}

impl ReadError {
    pub const fn text(self) -> &'static str {
        match self {
            Self::Unconfirmed => {
                "Linearizable read failed: this server has no quorum or is behind, please retry."
            }
            Self::QueueFull => "Too many linearizable reads are waiting, please retry.",
            Self::Diverged => "This server's state has diverged, please retry on another server.",
        }
    }
}

impl From<ReadError> for CallError {
    fn from(error: ReadError) -> Self {
        let cause = (error == ReadError::Unconfirmed).then_some(UnavailableCause::UnconfirmedRead);
        CallError { cause, ..CallError::busy(error.text()) }
    }
}

/// The read barrier of one core; cheap to clone.
#[derive(Clone)]
pub struct ReadBarrier(Rc<BarrierInner>);

struct BarrierInner {
    shard_client: ShardClient,
    metrics: metrics::CoreMetricsHandle,
    readiness: Readiness,
    is_linearizable: bool,
    /// Reads that wait for the next quorum confirmation.
    queue: RefCell<Vec<LocalOneshotSender<bool>>>,
    is_running: Cell<bool>,
}

impl fmt::Debug for ReadBarrier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReadBarrier").field("queued", &self.0.queue.borrow().len()).finish()
    }
}

impl ReadBarrier {
    pub fn new(
        shard_client: ShardClient,
        metrics: metrics::CoreMetricsHandle,
        readiness: Readiness,
        is_linearizable: bool,
    ) -> Self {
        let (queue, is_running) = Default::default();
        Self(Rc::new(BarrierInner {
            shard_client,
            metrics,
            readiness,
            is_linearizable,
            queue,
            is_running,
        }))
    }

    /// Whether reads must call [`wait`](Self::wait). Costs one atomic load.
    #[inline]
    pub fn is_active(&self) -> bool {
        self.0.is_linearizable || self.0.readiness.has_impairment(Impairment::Diverged)
    }

    /// If this node's instance lists are incomplete, redirects the client and returns an error.
    pub fn check_can_serve(&self, conn: ConnKey) -> Result<(), CallError> {
        self.0.readiness.check_can_serve().inspect_err(|_| {
            let reset = Redirect {
                clients: RedirectScope::Listed(vec![conn]),
                to: self.0.readiness.replacement_node().unwrap_or(Destination::NEXT_SERVER),
            };
            let call = Call::Reset { core: conn.home.0, reset: Box::new(reset) };
            let shard_client = self.0.shard_client.clone();
            // Ignore a failure (busy core): the next periodic redirect moves the client.
            executor::spawn(async move { drop(shard_client.call(call).await) }).detach();
        })
    }

    /// Waits until this node's tables contain every write that was acknowledged before this call.
    pub async fn wait(&self) -> Result<(), ReadError> {
        if self.0.readiness.has_impairment(Impairment::Diverged) {
            return Err(self.count_rejection(ReadError::Diverged));
        }
        if self.0.queue.borrow().len() >= READS_WAITING_MAX {
            return Err(self.count_rejection(ReadError::QueueFull));
        }
        let (sender, confirmed) = oneshot_channel();
        self.0.queue.borrow_mut().push(sender);
        if !self.0.is_running.replace(true) {
            executor::spawn(self.0.clone().run_read_index_rounds()).detach();
        }
        if !confirmed.await.unwrap_or(false) {
            return Err(self.count_rejection(ReadError::Unconfirmed));
        }
        self.0.metrics.inc(Counter::ReadsConfirmed);
        Ok(())
    }

    pub fn count_rejection(&self, error: ReadError) -> ReadError {
        self.0.metrics.inc(match error {
            ReadError::Unconfirmed | ReadError::Diverged => Counter::ReadsUnconfirmed,
            ReadError::QueueFull => Counter::ReadsQueueFull,
        });
        error
    }
}

impl BarrierInner {
    async fn run_read_index_rounds(self: Rc<Self>) {
        while !self.queue.borrow().is_empty() {
            let mut reads = self.queue.take();
            self.metrics.inc(Counter::ReadIndexRounds);
            let call = Call::ReadState(Box::new(StateQuery::ReadIndex));
            let result = self.shard_client.call(call).await;
            let is_confirmed =
                matches!(result, CallResult::StateReply(reply) if *reply == StateReply::UpToDate);
            if !is_confirmed {
                // Fail the queued reads too: their clients would give up before another round ends.
                reads.append(&mut self.queue.take());
            }
            for read in reads {
                // The client may have disconnected.
                let _ = read.try_send(is_confirmed);
            }
        }
        self.is_running.set(false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::telemetry::metrics::Metrics;
    use nacre_runtime::channels::CoreWaker;
    use nacre_runtime::engine::event_fd;
    use nacre_runtime::process::cores::run_on_this_thread;
    use nacre_storage::raft::runtime::spawn;
    use std::sync::Arc;

    async fn wait_for_read_index_ticket(shard_client: &ShardClient) -> u32 {
        loop {
            if let Some((ticket, _)) = shard_client.take_call() {
                return ticket;
            }
            executor::yield_now().await;
        }
    }

    #[test]
    fn reads_queued_during_a_read_index_round_share_the_next_round() {
        run_on_this_thread(async {
            let shard_client = ShardClient::new(Arc::new(CoreWaker::new(event_fd().unwrap())));
            let metrics = Metrics::new(1, &[]);
            let barrier =
                ReadBarrier::new(shard_client.clone(), metrics.handle(0), Readiness::new(), true);
            let read = || {
                let barrier = barrier.clone();
                spawn(async move { barrier.wait().await })
            };
            let first = read();
            let round = wait_for_read_index_ticket(&shard_client).await;
            let later: Vec<_> = (0..READS_WAITING_MAX).map(|_| read()).collect();
            assert_eq!(read().await.unwrap(), Err(ReadError::QueueFull));
            shard_client.complete(round, CallResult::StateReply(Box::new(StateReply::UpToDate)));
            assert_eq!(first.await.unwrap(), Ok(()));
            let round = wait_for_read_index_ticket(&shard_client).await;
            shard_client.complete(round, CallResult::Rejected(ReadError::Unconfirmed.into()));
            for read in later {
                assert_eq!(read.await.unwrap(), Err(ReadError::Unconfirmed));
            }
            let counters = [Counter::ReadIndexRounds, Counter::ReadsQueueFull];
            assert_eq!(counters.map(|counter| metrics.counter(counter)), [2, 1]);
        })
        .unwrap();
    }
}
