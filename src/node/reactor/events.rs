//! Reads the changes of all cores as one stream, for components that need every change rather than
//! the latest state:
//!
//! ```ignore
//! let mut reader = EventReader::begin(shard_client, cores, EventFilter::default(), "").await?;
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
use nacre_shards::message::answer::{Answer, Refused};
use nacre_shards::message::call::Call;
use nacre_shards::message::event::{Event, EventFilter, EventPage, EventRead, Position};
use nacre_shards::message::inspection::{Inspection, InspectionReply};
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

/// A reader's cursor into the journals of all cores.
pub struct EventReader {
    shard_client: ShardClient,
    filter: EventFilter,
    /// By core, with the pending request for the next events.
    places: Vec<Place>,
    /// The core that is polled first; rotates for fairness.
    first: usize,
    is_lost: bool,
}

struct Place {
    position: Position,
    asked: Option<Pin<Box<dyn Future<Output = Answer>>>>,
}

/// A batch of changes; empty after [`nacre_shards::limits::JOURNAL_HOLD_MS`] without any.
#[derive(Debug)]
pub struct Batch {
    pub events: Vec<Arc<Event>>,
    /// Changes before this batch are missing. Reloading the state after this batch and then
    /// continuing leaves no gap.
    pub is_lost: bool,
}

impl EventReader {
    /// Starts after a token from [`EventReader::resume`], or from now if it is empty.
    /// `shard_client` belongs to the caller's core; `cores` is the number of cores.
    ///
    /// # Errors
    /// The token is invalid, or the node is busy.
    pub async fn begin(
        shard_client: ShardClient,
        cores: u16,
        filter: EventFilter,
        resume: &str,
    ) -> Result<Self, Refused> {
        let unreadable = || {
            Refused::invalid("invalid resume token: expected the value from a previous response")
        };
        let known = match resume {
            "" => None,
            text => Some(read_positions(text).ok_or_else(unreadable)?),
        };
        let is_lost = known.as_ref().is_some_and(|known| known.len() != usize::from(cores));
        let mut places = Vec::with_capacity(usize::from(cores));
        for core in 0..cores {
            let position = match known.as_ref().filter(|_| !is_lost) {
                Some(known) => known[usize::from(core)],
                None => {
                    let read = EventRead { after: None, filter: filter.clone() };
                    page(ask(shard_client.clone(), Core(core), read).await)?.next
                }
            };
            places.push(Place { position, asked: None });
        }
        Ok(Self { shard_client, filter, places, first: 0, is_lost })
    }

    /// The next changes of any core. Cancel-safe.
    ///
    /// # Errors
    /// There are too many readers.
    pub async fn next(&mut self) -> Result<Batch, Refused> {
        if std::mem::take(&mut self.is_lost) {
            return Ok(Batch { events: Vec::new(), is_lost: true });
        }
        let (core, answer) = poll_fn(|cx| self.poll(cx)).await;
        let EventPage { events, next, is_lost } = page(answer)?;
        self.places[core].position = next;
        Ok(Batch { events, is_lost })
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<(usize, Answer)> {
        let cores = self.places.len();
        for core in (self.first..cores).chain(0..self.first) {
            let Place { position, asked } = &mut self.places[core];
            let asking = asked.get_or_insert_with(|| {
                let read = EventRead { after: Some(*position), filter: self.filter.clone() };
                Box::pin(ask(self.shard_client.clone(), Core(core as u16), read))
            });
            if let Poll::Ready(answer) = asking.as_mut().poll(cx) {
                *asked = None;
                self.first = (core + 1) % cores;
                return Poll::Ready((core, answer));
            }
        }
        Poll::Pending
    }

    /// A token with which another reader on this node continues after the last batch. It is valid
    /// until the node stops, or has had no reader for a minute.
    pub fn resume(&self) -> String {
        let text = |Place { position: Position { journal, number }, .. }: &Place| {
            format!("{journal:x}-{number:x}")
        };
        self.places.iter().map(text).collect::<Vec<_>>().join(".")
    }
}

fn read_positions(text: &str) -> Option<Vec<Position>> {
    let position = |part: &str| {
        let (journal, number) = part.split_once('-')?;
        let hex = |digits| u64::from_str_radix(digits, 16).ok();
        Some(Position { journal: hex(journal)?, number: hex(number)? })
    };
    text.split('.').map(position).collect()
}

async fn ask(shard_client: ShardClient, core: Core, read: EventRead) -> Answer {
    let look = |look| Call::Inspection { core, look: Box::new(look) };
    let call = look(Inspection::Events(read));
    shard_client.ask_held(call, look(Inspection::EventsUnread)).await
}

fn page(answer: Answer) -> Result<EventPage, Refused> {
    match answer {
        Answer::InspectionReply(reply) => match *reply {
            InspectionReply::Events(page) => Ok(page),
            other => unreachable!("{other:?} is no answer to a reader of events"),
        },
        Answer::Refused(refused) => Err(refused),
        other => unreachable!("{other:?} is no answer to a reader of events"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_read_back_and_nothing_else() {
        let positions = [(1, 2), (u64::MAX, 0)];
        let positions = positions.map(|(journal, number)| Position { journal, number });
        assert_eq!(read_positions("1-2.ffffffffffffffff-0"), Some(positions.to_vec()));
        for text in ["", "1", "1-", "-1", "1-2.", "1-2-3", "x-1", "1-10000000000000000", "é-1"] {
            assert_eq!(read_positions(text), None, "{text}");
        }
    }
}
