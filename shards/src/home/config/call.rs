//! What requests of the config module share: whom they come from, and commands for the Raft core.

use crate::config::gray::Labels;
use crate::durable::answer::{Answer, Uncommitted};
use crate::home::HomeState;
use crate::home::conns::connection::Connection;
use crate::home::requests::Outcome;
use crate::home::turn::Turn;
use crate::limits::REFUSED_DELAY_MS;
use crate::message::waiter::{Purpose, Waiter};
use crate::message::{CoreRequest, answer};
use crate::response;
use bytes::Bytes;

/// The client label that selects the gray variant for a tag.
const TAG_LABEL: &str = "app_Vipserver-Tag";

/// The connection's properties that select a gray variant.
pub(crate) struct ClientLabels {
    client_ip: String,
    tag: Option<String>,
}

impl ClientLabels {
    pub(crate) fn labels(&self) -> Labels<'_> {
        Labels { client_ip: &self.client_ip, tag: self.tag.as_deref() }
    }
}

impl HomeState {
    /// Sends a command to the Raft core, or refuses it if the queue there is full.
    pub(crate) fn propose(
        &mut self,
        waiter: Waiter,
        purpose: Purpose,
        command: Bytes,
        turn: &mut Turn<'_>,
    ) -> Outcome {
        let durable = self.with_room(self.map.durable(), turn)?;
        self.lanes.send(durable, CoreRequest::Propose { waiter, purpose, command }, turn);
        Ok(None)
    }

    /// The Raft core's answer to a command.
    pub(crate) fn proposed(
        &mut self,
        waiter: Waiter,
        purpose: Purpose,
        outcome: &Result<Answer, Uncommitted>,
        turn: &mut Turn<'_>,
    ) {
        if purpose == Purpose::Care {
            // The owner core checks its services periodically and proposes the change again.
            return;
        }
        if let Some(ticket) = waiter.conn.ticket() {
            let answer = answer::Answer::Proposed(outcome.clone());
            return turn.answer(ticket, answer);
        }
        let body = if matches!(purpose, Purpose::Register | Purpose::Deregister) {
            crate::response::naming::proposed(purpose, outcome)
        } else {
            match outcome {
                Ok(Answer::Done { .. }) => {}
                Ok(Answer::Refused(_)) => self.counters.configs.refused += 1,
                Err(_) => self.counters.configs.unready += 1,
            }
            response::config::proposed(purpose, outcome)
        };
        // Every 503 is delayed, to slow down clients that retry at once.
        let delay_ms = if body.error_code == 503 { REFUSED_DELAY_MS } else { 0 };
        self.answer_late(waiter, body, delay_ms, turn);
    }

    pub(crate) fn who(&self, waiter: Waiter, tag: Option<&str>) -> ClientLabels {
        let label = || {
            let connection = self.table.get(waiter.conn)?;
            let labels = &self.profiles.get(connection.profile).labels;
            let found = labels.iter().find(|(key, _)| **key == *TAG_LABEL);
            found.map(|(_, value)| value.to_string()).filter(|tag| !tag.trim().is_empty())
        };
        ClientLabels {
            client_ip: self.client_ip(waiter),
            tag: tag.map(str::to_owned).or_else(label),
        }
    }

    pub(crate) fn client_ip(&self, waiter: Waiter) -> String {
        self.table.get(waiter.conn).map(Connection::client_ip_text).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests;
