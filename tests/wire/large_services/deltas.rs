//! Delta pushes of the typed API's `Subscribe`.

use super::streams::GrpcConnection;
use crate::wire::support::*;
use nacre_client::instance;
use nacre_proto::client::Instance as Published;
use nacre_proto::standard::Message;
use nacre_proto::typed::naming::{
    Address, Instance, QueryInstancesRequest, QueryInstancesResponse, Service, SubscribeRequest,
    SubscribeResponse,
};
use nacre_testkit::http::{send, send_ok};
use nacre_testkit::random::Random;
use nacre_testkit::server::Server;
use std::time::Duration;

const SUBSCRIBE: &str = "/nacre.naming.v1.NamingService/Subscribe";
const OVERFLOWS: &str = r#"nacre_limit_reached_total{limit="delta_log"}"#;

fn subscribe_request(name: &str) -> SubscribeRequest {
    let service = Some(Service { name: name.into(), ..Service::default() });
    SubscribeRequest { service, deltas: true, ..SubscribeRequest::default() }
}

fn instance_address(instance: &Instance) -> Address {
    Address { ip: instance.ip.clone(), port: instance.port, cluster: instance.cluster.clone() }
}

/// A client that applies responses as `naming.proto` describes.
struct DeltaSubscriber {
    request: SubscribeRequest,
    connection: GrpcConnection,
    is_first_response: bool,
    revision: u64,
    instances: Vec<Instance>,
    delta_count: usize,
}

impl DeltaSubscriber {
    fn new(server: &Server, request: SubscribeRequest) -> Self {
        let (mut connection, instances) = (GrpcConnection::connect(server), Vec::new());
        connection.open_stream(SUBSCRIBE, &request);
        Self {
            request,
            connection,
            is_first_response: true,
            revision: 0,
            instances,
            delta_count: 0,
        }
    }

    fn reconnect(&mut self, server: &Server) {
        (self.connection, self.is_first_response) = (GrpcConnection::connect(server), true);
        self.request.after_revision = self.revision;
        self.connection.open_stream(SUBSCRIBE, &self.request);
    }

    fn apply(&mut self, response: SubscribeResponse) {
        assert!(response.revision > self.revision);
        if let Some(delta) = response.delta {
            assert!(self.request.deltas && !self.is_first_response);
            assert_eq!((delta.base_revision, response.instances.len()), (self.revision, 0));
            let changed: Vec<_> =
                delta.updated.iter().map(instance_address).chain(delta.removed).collect();
            self.instances.retain(|instance| !changed.contains(&instance_address(instance)));
            self.instances.extend(delta.updated);
            self.delta_count += 1;
        } else {
            self.instances = response.instances;
        }
        (self.revision, self.is_first_response) = (response.revision, false);
    }

    fn read_available(&mut self) {
        while let Some((_, response)) = self.connection.try_next(Duration::ZERO) {
            self.apply(response);
        }
    }

    /// Reads up to the current revision, and compares the result with a query.
    fn assert_converges(&mut self, server: &Server) {
        let SubscribeRequest { service, clusters, healthy_only, .. } = self.request.clone();
        let query = QueryInstancesRequest { service, clusters, healthy_only };
        let sorted = |instances: &[Instance]| {
            let mut encoded: Vec<_> = instances.iter().map(Message::encode_to_vec).collect();
            encoded.sort();
            encoded
        };
        until("the subscriber has the current list", || {
            let mut connection = GrpcConnection::connect(server);
            connection.open_stream("/nacre.naming.v1.NamingService/QueryInstances", &query);
            let (_, full) = connection.next_message::<QueryInstancesResponse>();
            self.read_available();
            let is_equal = sorted(&self.instances) == sorted(&full.instances);
            assert!(is_equal || self.revision != full.revision, "{:?}", self.request);
            is_equal
        });
    }
}

#[test]
fn the_size_of_a_delta_does_not_depend_on_the_size_of_the_service() {
    let server = super::single_shard_server(&[]);
    let (provider, changer) = (client(&server), client(&server));
    let sizes = [10, 10_000].map(|count| {
        let service = service(&format!("s{count}"));
        let instances: Vec<_> = (1..=count).map(|port| instance("10.0.0.1", port, &[])).collect();
        provider.batch_register(&service, &instances).unwrap();
        let mut connection = GrpcConnection::connect(&server);
        connection.open_stream(SUBSCRIBE, &subscribe_request(&service.name));
        let mut next = || connection.next_message::<SubscribeResponse>().1;
        assert_eq!(next().instances.len(), usize::from(count));

        changer.register(&service, &instance("10.0.0.2", 80, &[])).unwrap();
        let added = next();
        changer.deregister(&service, &instance("10.0.0.2", 80, &[])).unwrap();
        let removed = next();
        let sizes = [added.encoded_len(), removed.encoded_len()];
        let updated: Vec<_> = added.delta.unwrap().updated.iter().map(instance_address).collect();
        assert_eq!(
            updated,
            [Address { ip: "10.0.0.2".into(), port: 80, cluster: "DEFAULT".into() }]
        );
        assert_eq!(removed.delta.unwrap().removed, updated);
        sizes
    });
    assert!(sizes[0] == sizes[1] && sizes[1].iter().all(|bytes| *bytes < 64), "{sizes:?}");
}

#[test]
fn delta_log_overflow_sends_a_full_list_then_deltas_resume() {
    let server = super::single_shard_server(&[]);
    let (provider, service) = (client(&server), service("s"));
    let at = |ip| (1..=100).map(|port| instance(ip, port, &[])).collect::<Vec<_>>();
    provider.batch_register(&service, &at("10.0.0.1")).unwrap();
    let mut subscriber = DeltaSubscriber::new(&server, subscribe_request("s"));
    subscriber.assert_converges(&server);
    provider.batch_register(&service, &at("10.0.0.2")).unwrap();
    subscriber.assert_converges(&server);
    until_metric(&server, OVERFLOWS, 1.0);
    assert_eq!(subscriber.delta_count, 0);
    provider.batch_register(&service, &at("10.0.0.2")[1..]).unwrap();
    subscriber.assert_converges(&server);
    assert_eq!(subscriber.delta_count, 1);
}

/// Creates an instance from a small address range, so that providers overlap. The padding fills the
/// flow-control window of a paused subscriber.
fn random_instance(random: &mut Random) -> Published {
    let padding = random.below(3).to_string().repeat(900);
    Published {
        cluster_name: Some(["east", "west"][random.below(2) as usize].into()),
        healthy: random.below(2) == 0,
        enabled: random.below(10) > 0,
        ..instance("10.0.0.1", 1 + random.below(15) as u16, &[("p", &padding)])
    }
}

#[test]
fn subscribers_converge_under_random_changes_pauses_and_reconnects() {
    let seed = std::env::var("NACRE_DELTA_SEED").map_or(1, |seed| seed.parse().unwrap());
    println!("NACRE_DELTA_SEED={seed}");
    let (server, service, random) = (Server::start_with(&[]), service("s"), &mut Random::new(seed));
    let mut providers: Vec<_> = (0..12).map(|_| client(&server)).collect();
    let requests = [
        subscribe_request("s"),
        subscribe_request("s"),
        SubscribeRequest { healthy_only: true, ..subscribe_request("s") },
        SubscribeRequest { clusters: vec!["east".into()], ..subscribe_request("s") },
        SubscribeRequest { deltas: false, ..subscribe_request("s") },
    ];
    let mut subscribers = requests.map(|request| DeltaSubscriber::new(&server, request));
    let path = "/nacos/v1/ns/service?serviceName=s";
    for round in 0..5 {
        let paused = round % subscribers.len();
        for step in 0..60 {
            let provider = random.below(providers.len() as u64) as usize;
            match random.below(20) {
                _ if step == 0 => {
                    providers[0].batch_register(&service, &[random_instance(random)]).unwrap()
                }
                0 => providers[provider] = client(&server),
                1 => subscribers[random.below(5) as usize].reconnect(&server),
                2 | 3 => {
                    let threshold = ["0", "0.5", "1"][random.below(3) as usize];
                    send_ok(&server, "PUT", &format!("{path}&protectThreshold={threshold}"));
                }
                _ => {
                    let batch: Vec<_> =
                        (0..=random.below(6)).map(|_| random_instance(random)).collect();
                    providers[provider].batch_register(&service, &batch).unwrap();
                }
            }
            for (index, subscriber) in subscribers.iter_mut().enumerate() {
                if index != paused && random.below(3) == 0 {
                    subscriber.read_available();
                }
            }
        }
        subscribers.iter_mut().for_each(|subscriber| subscriber.assert_converges(&server));
        if round == 2 {
            // Resubscribe with `after_revision` unset: shortly after startup, the server withholds
            // empty instance lists from streams that set it.
            for subscriber in &mut subscribers {
                let request = SubscribeRequest { after_revision: 0, ..subscriber.request.clone() };
                *subscriber = DeltaSubscriber::new(&server, request);
                subscriber.assert_converges(&server);
            }
            providers.fill_with(|| client(&server));
            until("the service is deleted", || send(&server, "DELETE", path).status == 200);
            subscribers.iter_mut().for_each(|subscriber| subscriber.assert_converges(&server));
            assert!(subscribers.iter().all(|subscriber| subscriber.instances.is_empty()));
        }
    }
    assert!(subscribers.iter().all(|it| (it.delta_count > 0) == it.request.deltas));
}
