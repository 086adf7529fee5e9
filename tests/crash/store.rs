//! Helpers for disk failure tests: tracks acknowledged configs, and checks what must keep working.

use crate::crash::configs::{WAIT, WriteResult, connect, publish_sized, query};
use nacre_client::{Client, Profile, ServiceName, instance, sorted_addrs};
use nacre_testkit::server::Server;

/// Large enough to fill a small disk quickly, small enough that many fit.
const CONTENT_BYTES: usize = 100_000;

pub struct PublishedConfigs {
    content_bytes: usize,
    acknowledged: Vec<u64>,
    /// Writes with an unknown outcome, which may or may not be stored.
    unknown: Vec<u64>,
}

impl Default for PublishedConfigs {
    fn default() -> Self {
        Self::with_size(CONTENT_BYTES)
    }
}

impl PublishedConfigs {
    pub fn with_size(content_bytes: usize) -> Self {
        Self { content_bytes, acknowledged: Vec::new(), unknown: Vec::new() }
    }

    pub fn publish_next(&mut self, client: &Client) -> WriteResult {
        let number = (self.acknowledged.len() + self.unknown.len()) as u64;
        let outcome = publish_sized(client, &numbered_data_id(number), number, self.content_bytes);
        match &outcome {
            WriteResult::Done => self.acknowledged.push(number),
            WriteResult::Unknown(_) => self.unknown.push(number),
            WriteResult::Rejected(_) | WriteResult::CasFailed => {}
        }
        outcome
    }

    #[track_caller]
    pub fn publish_ok(&mut self, client: &Client, writes: usize) {
        for _ in 0..writes {
            assert_eq!(self.publish_next(client), WriteResult::Done);
        }
    }

    pub fn publish_until_rejected(&mut self, client: &Client, max_writes: usize) -> String {
        for _ in 0..max_writes {
            if let WriteResult::Rejected(message) = self.publish_next(client) {
                return message;
            }
        }
        panic!("no rejection in {max_writes} writes: {} acknowledged", self.acknowledged.len());
    }

    pub fn acknowledged_count(&self) -> usize {
        self.acknowledged.len()
    }

    /// Checks that acknowledged configs are complete, that those with an unknown outcome are
    /// complete or absent, and that rejected ones are absent.
    pub fn assert_stored(&self, client: &Client) {
        for number in &self.acknowledged {
            assert_eq!(read_config_number(client, *number), Some(*number), "acknowledged");
        }
        for number in &self.unknown {
            assert!(read_config_number(client, *number).is_none_or(|found| found == *number));
        }
        let next = (self.acknowledged.len() + self.unknown.len()) as u64;
        assert_eq!(read_config_number(client, next), None, "rejected or never sent");
    }
}

fn numbered_data_id(number: u64) -> String {
    format!("stored-{number}")
}

fn read_config_number(client: &Client, number: u64) -> Option<u64> {
    let found = query(client, &numbered_data_id(number)).expect("reads still work");
    found.map(|found| found.number)
}

/// Registers, subscribes and receives a push: ephemeral naming needs no disk.
pub fn assert_naming_works(server: &Server) {
    let client = |_| Client::connect(server.grpc_address(), Profile::default()).expect("connect");
    let [publisher, subscriber] = [0, 1].map(client);
    let service = ServiceName::public("without-a-disk");
    subscriber.subscribe(&service, "").expect("subscribe");
    publisher.register(&service, &instance("10.0.0.1", 1, &[])).expect("register");
    let pushed = subscriber.wait_for_push(WAIT, |info| !info.hosts.is_empty());
    assert_eq!(sorted_addrs(&pushed.expect("a push").1), ["10.0.0.1:1"]);
    publisher.deregister(&service, &instance("10.0.0.1", 1, &[])).expect("deregister");
}

pub fn assert_still_serves(server: &Server, published: &PublishedConfigs) {
    published.assert_stored(&connect(server.grpc_address()).expect("connect"));
    assert_naming_works(server);
}
