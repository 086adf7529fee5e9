//! Repeats the requests that a node rejects as unavailable. A client has one request at a time.

use super::wire::Outcome;
use nacre_proto::client::response::Response;
use std::collections::{HashMap, VecDeque};

const UNAVAILABLE: i32 = 503;
const DELAY_NS: u64 = 1_000_000_000;

/// An error response is short, so a longer one need not be parsed.
const ERROR_BYTES_MAX: usize = 1_024;

#[derive(Default)]
pub(super) struct Retries {
    /// The unfinished request of each client.
    requests: HashMap<u32, Vec<u8>>,
    /// The time of each retry and its client, earliest first.
    scheduled: VecDeque<(u64, u32)>,
    pub(super) count: u64,
}

impl Retries {
    pub(super) fn on_request(&mut self, client: u32, message: &[u8]) {
        self.requests.insert(client, message.to_vec());
    }

    /// Returns whether the request will be repeated.
    pub(super) fn on_response(&mut self, client: u32, outcome: &Outcome<'_>, now_ns: u64) -> bool {
        let is_unavailable = outcome.as_ref().is_ok_and(|response| is_unavailable(response.body));
        if is_unavailable {
            self.scheduled.push_back((now_ns + DELAY_NS, client));
            self.count += 1;
        } else {
            self.requests.remove(&client);
        }
        is_unavailable
    }

    pub(super) fn on_disconnect(&mut self, client: u32) {
        if self.requests.remove(&client).is_some() {
            self.scheduled.retain(|(_, other)| *other != client);
        }
    }

    pub(super) fn pop_due(&mut self, now_ns: u64) -> Option<(u32, Vec<u8>)> {
        let &(_, client) = self.scheduled.front().filter(|(due_ns, _)| *due_ns <= now_ns)?;
        self.scheduled.pop_front();
        Some((client, self.requests[&client].clone()))
    }
}

fn is_unavailable(body: &[u8]) -> bool {
    body.len() <= ERROR_BYTES_MAX
        && serde_json::from_slice::<Response>(body).is_ok_and(|it| it.error_code == UNAVAILABLE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::company::wire;
    use nacre_client::envelope;

    fn respond(retries: &mut Retries, client: u32, error_code: i32) -> bool {
        let body = format!(r#"{{"resultCode":500,"errorCode":{error_code}}}"#);
        let mut message = Vec::new();
        envelope::encode_message("ErrorResponse", "127.0.0.1", &[], body.as_bytes(), &mut message);

        retries.on_request(client, b"request");
        retries.on_response(client, &wire::decode(&message[5..]), 0)
    }

    #[test]
    fn only_a_connected_client_repeats_and_only_after_503() {
        let mut retries = Retries::default();
        assert!(!respond(&mut retries, 1, 403));
        assert!(respond(&mut retries, 2, 503));
        assert!(respond(&mut retries, 3, 503));
        retries.on_disconnect(2);

        assert_eq!(retries.pop_due(DELAY_NS - 1), None);
        assert_eq!(retries.pop_due(DELAY_NS), Some((3, b"request".to_vec())));
        assert_eq!(retries.pop_due(DELAY_NS), None);
    }
}
