//! The queue of jobs for the database thread.
//!
//! A job whose rows are locked is retried later, so that it does not block jobs for other configs.
//! Jobs for the same config stay in order.

use super::rows::describe_config;
use bytes::Bytes;
use nacre_shards::durable::command::Command;
use nacre_shards::durable::query::StateQuery;
use nacre_shards::key::ConfigKey;
use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

#[derive(Debug)]
pub enum Job {
    Change { ticket: u64, command: Bytes },
    Query { ticket: u64, query: StateQuery },
}

/// Jobs with the same key run in order.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum OrderingKey {
    Config(ConfigKey),
    Accounts,
    OtherTables,
    History,
}

impl Job {
    fn ordering_key(&self) -> OrderingKey {
        let Job::Change { command, .. } = self else { return OrderingKey::History };
        let config =
            |name| ConfigKey::new(name).map_or(OrderingKey::OtherTables, OrderingKey::Config);
        match Command::decode(command) {
            Ok(Command::Publish(publish)) => config(publish.name),
            Ok(Command::Remove(remove)) => config(remove.name),
            Ok(Command::Identity(_)) => OrderingKey::Accounts,
            _ => OrderingKey::OtherTables,
        }
    }

    pub fn describe_changed_config(&self) -> Option<String> {
        let OrderingKey::Config(key) = self.ordering_key() else { return None };
        Some(describe_config(&key))
    }
}

#[derive(Debug)]
pub struct QueuedJob {
    pub job: Job,
    pub received: Instant,
    key: OrderingKey,
}

#[derive(Debug, Default)]
pub struct JobQueue {
    jobs: VecDeque<QueuedJob>,
    /// When each ordering key may be retried, after its job was blocked by a database lock.
    retry_at: HashMap<OrderingKey, Instant>,
}

impl JobQueue {
    pub fn push(&mut self, job: Job, now: Instant) {
        self.jobs.push_back(QueuedJob { key: job.ordering_key(), job, received: now });
    }

    /// The earliest time at which [`Self::pop`] yields a job; `None` if the queue is empty.
    pub fn ready_at(&self, now: Instant) -> Option<Instant> {
        if self.jobs.iter().any(|pending| !self.retry_at.contains_key(&pending.key)) {
            return Some(now);
        }
        self.retry_at.values().min().copied()
    }

    /// Removes the first job whose key does not wait for a retry.
    pub fn pop(&mut self, now: Instant) -> Option<QueuedJob> {
        self.retry_at.retain(|_, at| *at > now);
        let at = self.jobs.iter().position(|job| !self.retry_at.contains_key(&job.key))?;
        self.jobs.remove(at)
    }

    /// Moves a job that was blocked by a database lock, and all jobs with its key, to the end of
    /// the queue. Removes and returns those that would be older than `timeout` at `retry_at`.
    pub fn defer(&mut self, locked: QueuedJob, retry_at: Instant, timeout: Duration) -> Vec<Job> {
        let subject = locked.key.clone();
        self.jobs.push_front(locked);
        let (same, others): (VecDeque<_>, _) =
            self.jobs.drain(..).partition(|pending| pending.key == subject);
        let (expired, retained): (Vec<_>, Vec<_>) =
            same.into_iter().partition(|pending| retry_at - pending.received > timeout);
        if !retained.is_empty() {
            self.retry_at.insert(subject, retry_at);
        }
        self.jobs = others;
        self.jobs.extend(retained);
        expired.into_iter().map(|pending| pending.job).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job_ticket(job: &Job) -> u64 {
        let (Job::Change { ticket, .. } | Job::Query { ticket, .. }) = job;
        *ticket
    }

    #[test]
    #[allow(clippy::disallowed_methods)] // Any instant will do.
    fn deferred_jobs_keep_their_order_without_blocking_others() {
        let (start, mut queue) = (Instant::now(), JobQueue::default());
        let at = |seconds| start + Duration::from_secs(seconds);
        let timeout = Duration::from_secs(3);
        let change = |ticket| Job::Change { ticket, command: Bytes::new() };
        queue.push(change(1), at(0));
        queue.push(change(2), at(1));
        queue.push(Job::Query { ticket: 3, query: StateQuery::Namespaces }, at(1));
        let first = queue.pop(at(1)).unwrap();
        assert!(queue.defer(first, at(2), timeout).is_empty());
        assert_eq!(job_ticket(&queue.pop(at(1)).unwrap().job), 3);
        assert!(queue.pop(at(1)).is_none());
        assert_eq!(queue.ready_at(at(1)), Some(at(2)));
        let again = queue.pop(at(2)).unwrap();
        assert_eq!(
            queue.defer(again, at(4), timeout).iter().map(job_ticket).collect::<Vec<_>>(),
            [1]
        );
        assert_eq!(job_ticket(&queue.pop(at(4)).unwrap().job), 2);
        assert_eq!(queue.ready_at(at(4)), None);
    }
}
