//! Reads the changes of all cores as one stream, for components that need every change rather than
//! the latest state:
//!
//! ```ignore
//! let mut reader = EventReader::open(shard_client, cores, EventFilter::default(), "").await?;
//! loop {
//!     let batch = reader.next().await?;
//! }
//! ```
//!
//! Changes of one service or config arrive in order. The journals start recording with the first
//! reader (`nacre_shards::owner::journal`). A reader that falls behind is notified that it missed
//! events.

use super::shard_client::ShardClient;
use nacre_shards::key::Core;
use nacre_shards::message::call::Call;
use nacre_shards::message::event::{Event, EventFilter, EventPage, EventsRequest, Position};
use nacre_shards::message::inspection::{Inspection, InspectionReply};
use nacre_shards::message::result::{CallError, CallResult};
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

/// Reads the change events in the journals of all cores, keeping a cursor for each.
pub struct EventReader {
    shard_client: ShardClient,
    filter: EventFilter,
    /// One cursor per core, each with its pending request for the next events.
    cursors: Vec<JournalCursor>,
    /// The core to poll first; it rotates so that no core is starved.
    first: usize,
    is_lost: bool,
}

struct JournalCursor {
    position: Position,
    pending: Option<Pin<Box<dyn Future<Output = CallResult>>>>,
}

/// A batch of change events; empty if none came within [`nacre_shards::limits::JOURNAL_HOLD_MS`].
#[derive(Debug)]
pub struct EventBatch {
    pub events: Vec<Arc<Event>>,
    /// True if changes before this batch were lost. To recover without a gap, reload the state
    /// after this batch and then continue reading.
    pub is_lost: bool,
}

impl EventReader {
    /// Starts reading after a token from [`EventReader::resume_token`], or from now if it is empty.
    /// `shard_client` belongs to the caller's core; `cores` is the number of cores.
    ///
    /// # Errors
    /// The token is invalid, or the node is busy.
    pub async fn open(
        shard_client: ShardClient,
        cores: u16,
        filter: EventFilter,
        resume: &str,
    ) -> Result<Self, CallError> {
        let invalid_token = || {
            CallError::invalid("invalid resume token: expected the value from a previous response")
        };
        let positions = match resume {
            "" => None,
            text => Some(parse_resume_token(text).ok_or_else(invalid_token)?),
        };
        let is_lost =
            positions.as_ref().is_some_and(|positions| positions.len() != usize::from(cores));
        let mut cursors = Vec::with_capacity(usize::from(cores));
        for core in 0..cores {
            let position = match positions.as_ref().filter(|_| !is_lost) {
                Some(positions) => positions[usize::from(core)],
                None => {
                    let read = EventsRequest { after: None, filter: filter.clone() };
                    into_event_page(read_events(shard_client.clone(), Core(core), read).await)?.next
                }
            };
            cursors.push(JournalCursor { position, pending: None });
        }
        Ok(Self { shard_client, filter, cursors, first: 0, is_lost })
    }

    /// Waits for the next batch of changes from any core. Cancel-safe.
    ///
    /// # Errors
    /// There are too many readers.
    pub async fn next(&mut self) -> Result<EventBatch, CallError> {
        if std::mem::take(&mut self.is_lost) {
            return Ok(EventBatch { events: Vec::new(), is_lost: true });
        }
        let (core, reply) = poll_fn(|cx| self.poll_cursors(cx)).await;
        let EventPage { events, next, is_lost } = into_event_page(reply)?;
        self.cursors[core].position = next;
        Ok(EventBatch { events, is_lost })
    }

    fn poll_cursors(&mut self, cx: &mut Context<'_>) -> Poll<(usize, CallResult)> {
        let cores = self.cursors.len();
        for core in (self.first..cores).chain(0..self.first) {
            let JournalCursor { position, pending: in_flight } = &mut self.cursors[core];
            let request = in_flight.get_or_insert_with(|| {
                let read = EventsRequest { after: Some(*position), filter: self.filter.clone() };
                Box::pin(read_events(self.shard_client.clone(), Core(core as u16), read))
            });
            if let Poll::Ready(reply) = request.as_mut().poll(cx) {
                *in_flight = None;
                self.first = (core + 1) % cores;
                return Poll::Ready((core, reply));
            }
        }
        Poll::Pending
    }

    /// Returns a token from which another reader on this node can continue after the last batch.
    /// The token is valid until the node stops, or has had no reader for a minute.
    pub fn resume_token(&self) -> String {
        let text =
            |JournalCursor { position: Position { journal, number }, .. }: &JournalCursor| {
                format!("{journal:x}-{number:x}")
            };
        self.cursors.iter().map(text).collect::<Vec<_>>().join(".")
    }
}

fn parse_resume_token(text: &str) -> Option<Vec<Position>> {
    let position = |part: &str| {
        let (journal, number) = part.split_once('-')?;
        let hex = |digits| u64::from_str_radix(digits, 16).ok();
        Some(Position { journal: hex(journal)?, number: hex(number)? })
    };
    text.split('.').map(position).collect()
}

async fn read_events(shard_client: ShardClient, core: Core, read: EventsRequest) -> CallResult {
    let inspect = |inspect| Call::Inspection { core, query: Box::new(inspect) };
    let call = inspect(Inspection::Events(read));
    shard_client.call_cancellable(call, inspect(Inspection::CancelEvents)).await
}

fn into_event_page(result: CallResult) -> Result<EventPage, CallError> {
    match result {
        CallResult::InspectionReply(reply) => match *reply {
            InspectionReply::Events(page) => Ok(page),
            other => unreachable!("unexpected reply to an event read: {other:?}"),
        },
        CallResult::Rejected(error) => Err(error),
        other => unreachable!("unexpected reply to an event read: {other:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_only_valid_resume_tokens() {
        let positions = [(1, 2), (u64::MAX, 0)];
        let positions = positions.map(|(journal, number)| Position { journal, number });
        assert_eq!(parse_resume_token("1-2.ffffffffffffffff-0"), Some(positions.to_vec()));
        for text in ["", "1", "1-", "-1", "1-2.", "1-2-3", "x-1", "1-10000000000000000", "é-1"] {
            assert_eq!(parse_resume_token(text), None, "{text}");
        }
    }
}
