//! Shard calls from a reconciler thread. A bounded queue carries them to a core in batches.

use super::limits::CALLS_MAX;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::executor::{self, Pollable};
use nacre_shards::message::call::Call;
use nacre_shards::message::result::CallResult;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

struct ShardCallBatch {
    calls: Vec<Call>,
    reply_to: SyncSender<Vec<CallResult>>,
}

pub struct ShardCaller {
    jobs: SyncSender<ShardCallBatch>,
    core_waker: Arc<CoreWaker>,
}

pub struct CallReceiver {
    jobs: Receiver<ShardCallBatch>,
    core_waker: Arc<CoreWaker>,
}

/// The node is stopping, so there will be no reply.
#[derive(Debug)]
pub struct Stopped;

pub fn shard_call_channel() -> io::Result<(ShardCaller, CallReceiver)> {
    let core_waker = Arc::new(CoreWaker::new(nacre_runtime::engine::event_fd()?));
    // Capacity 1 is enough, because the thread waits for each job to finish.
    let (jobs, receiver) = sync_channel(1);
    Ok((
        ShardCaller { jobs, core_waker: core_waker.clone() },
        CallReceiver { jobs: receiver, core_waker },
    ))
}

impl ShardCaller {
    /// Executes the calls and returns their replies. Calls for the same service run in order.
    pub fn call_all(&self, calls: Vec<Call>) -> Result<Vec<CallResult>, Stopped> {
        let mut replies = Vec::with_capacity(calls.len());
        let mut remaining = calls.into_iter().peekable();
        while remaining.peek().is_some() {
            replies.extend(self.run_job(remaining.by_ref().take(CALLS_MAX).collect())?);
        }
        Ok(replies)
    }

    pub fn call(&self, call: Call) -> Result<CallResult, Stopped> {
        self.run_job(vec![call])?.pop().ok_or(Stopped)
    }

    /// Sends an empty batch to the Raft core, and waits until it has refreshed the `LeaderTerm`.
    pub fn refresh_term(&self) -> Result<(), Stopped> {
        self.run_job(Vec::new()).map(drop)
    }

    fn run_job(&self, calls: Vec<Call>) -> Result<Vec<CallResult>, Stopped> {
        let (done, replies) = sync_channel(1);
        self.jobs.send(ShardCallBatch { calls, reply_to: done }).map_err(|_| Stopped)?;
        self.core_waker.wake_if_asleep();
        replies.recv().map_err(|_| Stopped)
    }
}

impl CallReceiver {
    /// Executes shard calls for the core's lifetime. Fails if the open-files limit is reached.
    pub fn serve(self, shard_client: ShardClient, refresh_term: Rc<dyn Fn()>) -> io::Result<()> {
        let woken = Pollable::new(self.core_waker.duplicate_fd()?)?;
        executor::spawn(async move {
            loop {
                if let Ok(job) = self.jobs.try_recv() {
                    execute_job(job, &shard_client, &*refresh_term).await;
                    continue;
                }
                let mut job = None;
                let is_idle = || {
                    job = self.jobs.try_recv().ok();
                    job.is_none()
                };
                if !self.core_waker.park(is_idle, woken.readable()).await {
                    return;
                }
                if let Some(job) = job {
                    execute_job(job, &shard_client, &*refresh_term).await;
                }
            }
        })
        .detach();
        Ok(())
    }
}

async fn execute_job(job: ShardCallBatch, shard_client: &ShardClient, refresh_term: &dyn Fn()) {
    if job.calls.is_empty() {
        refresh_term();
    }
    // All calls are sent before the first reply is awaited.
    let pending: Vec<_> = job.calls.into_iter().map(|call| shard_client.call(call)).collect();
    let mut replies = Vec::with_capacity(pending.len());
    for reply in pending {
        replies.push(reply.await);
    }
    // Sending fails only if the reconciler thread has ended.
    let _ = job.reply_to.try_send(replies);
}
