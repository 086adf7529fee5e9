//! Request templates: each is serialized once, and its variable fields are overwritten in place.

use crate::scenario::config::wire;
use crate::session::Shared;
use nacre_proto::client::request::{InstanceRequest, SubscribeServiceRequest};
use nacre_proto::client::{Instance, Map, NamedMessage};

const SERVICE_DIGITS: usize = 7;

/// Digits of the sequence number in an instance's metadata. Each registration increments it.
const SEQUENCE_DIGITS: usize = 12;

pub const SEQUENCE_KEY: &str = "seq";

const PADDING_KEY: &str = "zone";

pub fn service_name(run: &str, service: usize) -> String {
    format!("{run}-{service:0SERVICE_DIGITS$}")
}

pub fn format_sequence(sequence: u64) -> String {
    format!("{sequence:0SEQUENCE_DIGITS$}")
}

pub fn service_number(name: &str) -> Option<usize> {
    name.get(name.len().checked_sub(SERVICE_DIGITS)?..)?.parse().ok()
}

/// The `number`-th instance of a run, with about `metadata_bytes` of metadata.
pub fn instance(number: usize, sequence: u64, metadata_bytes: usize) -> Instance {
    let [_, b, c, d] = (number as u32).to_be_bytes();
    let mut metadata = Map::from([(SEQUENCE_KEY.to_owned(), format_sequence(sequence))]);
    let padding = metadata_bytes.saturating_sub(SEQUENCE_KEY.len() + SEQUENCE_DIGITS);
    if let Some(padding) = padding.checked_sub(PADDING_KEY.len()).filter(|bytes| *bytes > 0) {
        metadata.insert(PADDING_KEY.to_owned(), "x".repeat(padding));
    }
    Instance { metadata: Some(metadata), ..Instance::new(&format!("10.{b}.{c}.{d}"), 8080) }
}

pub fn subscribe_request(run: &str, service: usize, subscribe: bool) -> SubscribeServiceRequest {
    SubscribeServiceRequest {
        namespace: Some("public".into()),
        service_name: Some(service_name(run, service)),
        group_name: Some("DEFAULT_GROUP".into()),
        subscribe,
        clusters: Some(String::new()),
        ..SubscribeServiceRequest::default()
    }
}

pub fn register_request(run: &str, service: usize, instance: Instance) -> InstanceRequest {
    InstanceRequest {
        namespace: Some("public".into()),
        service_name: Some(service_name(run, service)),
        group_name: Some("DEFAULT_GROUP".into()),
        operation: "registerInstance".into(),
        instance: Some(instance),
        ..InstanceRequest::default()
    }
}

pub enum RequestSource {
    /// Fixed messages that all clients send in rotation.
    Cycle(Vec<Vec<u8>>),
    /// Registrations: each client cycles through its own services.
    Register(WriteGenerator),
}

/// Generates registrations or publishes. Client `c` owns the services `c`, `c + clients`, ...
pub struct WriteGenerator {
    message: Vec<u8>,
    service_offset: usize,
    sequence_offset: usize,
    services: usize,
    clients: usize,
    calls_per_client: Vec<usize>,
    sequence: u64,
}

impl WriteGenerator {
    pub fn for_services(run: &str, services: usize, clients: usize) -> Self {
        let message = Shared::encode(&register_request(run, 0, instance(0, 0, 0)));
        Self::from_template(message, &service_name(run, 0), services, clients)
    }

    pub fn for_configs(run: &str, configs: usize, clients: usize, content_bytes: usize) -> Self {
        let padding = "x".repeat(content_bytes.saturating_sub(SEQUENCE_DIGITS));
        let message = wire::publish(run, 0, format_sequence(0) + &padding);
        Self::from_template(message, &wire::data_id(run, 0), configs, clients)
    }

    /// Creates a generator from a template message. Each request overwrites the template's sequence
    /// number and the number at the end of `name`.
    pub(super) fn from_template(
        message: Vec<u8>,
        name: &str,
        services: usize,
        clients: usize,
    ) -> Self {
        let find = |text: &str| {
            let found = message.windows(text.len()).position(|window| window == text.as_bytes());
            found.expect("the request was built with this text")
        };
        let service_at = find(name) + name.len() - SERVICE_DIGITS;
        let sequence_at = find(&format_sequence(0));
        let turns = vec![0; clients];
        Self {
            service_offset: service_at,
            sequence_offset: sequence_at,
            services,
            clients,
            calls_per_client: turns,
            sequence: 0,
            message,
        }
    }

    fn owned_service_count(&self, client: usize) -> usize {
        (self.services.saturating_sub(client)).div_ceil(self.clients).max(1)
    }

    fn next_message(&mut self, client: u32) -> &[u8] {
        let client = client as usize % self.clients;
        let own = self.owned_service_count(client);
        let calls = &mut self.calls_per_client[client];
        let service = (client + (*calls % own) * self.clients) % self.services;
        *calls += 1;
        self.sequence += 1;
        write_decimal(&mut self.message[self.service_offset..][..SERVICE_DIGITS], service as u64);
        write_decimal(&mut self.message[self.sequence_offset..][..SEQUENCE_DIGITS], self.sequence);
        &self.message
    }
}

impl RequestSource {
    /// Returns this client's next request message; `number` counts all calls of the run.
    pub fn next_message(&mut self, client: u32, number: u64) -> &[u8] {
        match self {
            Self::Cycle(messages) => &messages[number as usize % messages.len()],
            Self::Register(register) => register.next_message(client),
        }
    }

    /// Whether every distinct message was sent at least once. For writes this is tracked per
    /// client, because connections progress at different speeds.
    pub fn all_sent(&self, started: u64) -> bool {
        match self {
            Self::Cycle(messages) => started >= messages.len() as u64,
            Self::Register(register) => (0..register.clients).all(|client| {
                register.calls_per_client[client] >= register.owned_service_count(client)
            }),
        }
    }

    pub fn cycle<M: NamedMessage>(requests: impl IntoIterator<Item = M>) -> Self {
        Self::Cycle(requests.into_iter().map(|request| Shared::encode(&request)).collect())
    }
}

fn write_decimal(out: &mut [u8], mut value: u64) {
    for digit in out.iter_mut().rev() {
        *digit = b'0' + (value % 10) as u8;
        value /= 10;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_client::envelope;

    fn service_and_sequence(message: &[u8]) -> (String, String) {
        let (message, _) = envelope::split_message(message).unwrap().unwrap();
        let payload = envelope::decode(message).unwrap();
        let request: InstanceRequest = serde_json::from_slice(payload.body).unwrap();
        let metadata = request.instance.unwrap().metadata.unwrap();
        (request.service_name.unwrap(), metadata[SEQUENCE_KEY].clone())
    }

    #[test]
    fn service_names_round_trip_and_metadata_has_requested_size() {
        assert_eq!(service_number(&service_name("load-3", 71)), Some(71));
        assert_eq!(service_number("short"), None);
        assert_eq!(service_number("load-abcdefg"), None);
        let bytes = |size: usize| {
            let metadata = instance(1, 2, size).metadata.unwrap();
            metadata.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>()
        };
        assert_eq!((bytes(0), bytes(19), bytes(128)), (15, 15, 128));
    }

    #[test]
    fn each_client_cycles_through_its_own_services() {
        let mut feed = RequestSource::Register(WriteGenerator::for_services("load", 5, 2));
        let mut names = |client| -> Vec<String> {
            (0..4).map(|number| service_and_sequence(feed.next_message(client, number)).0).collect()
        };
        let name = |service| service_name("load", service);
        assert_eq!(names(0), [name(0), name(2), name(4), name(0)]);
        assert_eq!(names(1), [name(1), name(3), name(1), name(3)]);
        let last = service_and_sequence(feed.next_message(0, 0));
        assert_eq!(last.1, format_sequence(9));
    }
}
