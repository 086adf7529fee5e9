//! Typed watchers and HTTP readers of large bodies, under a memory limit.

use super::streams::GrpcConnection;
use crate::wire::memory::{MB, memory_limited_server, publish};
use crate::wire::support::*;
use nacre_client::instance;
use nacre_proto::typed::config::{Key, WatchConfigRequest, WatchConfigResponse};
use nacre_proto::typed::naming::{Service, SubscribeRequest, SubscribeResponse};
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::server::Server;

const BUFFER_REJECTIONS: &str = r#"nacre_memory_rejected_total{kind="buffer"}"#;

fn watch_config(connection: &mut GrpcConnection, data_id: &str) {
    let key = Some(Key { namespace: "a".into(), group: "g".into(), data_id: data_id.into() });
    let request = WatchConfigRequest { key, ..WatchConfigRequest::default() };
    connection.open_stream("/nacre.config.v1.ConfigService/WatchConfig", &request);
}

/// Opens a connection with `streams` streams, each watching the nonexistent config named `c`.
fn open_config_watchers(server: &Server, streams: usize) -> GrpcConnection {
    let mut connection = GrpcConnection::connect(server);
    for _ in 0..streams {
        watch_config(&mut connection, "c");
        assert!(connection.next_message::<WatchConfigResponse>().1.absent);
    }
    connection
}

/// Content with a line break, so that its stored form differs from the form sent to clients.
fn large_content(version: usize, bytes: usize) -> String {
    format!("{version}\n{}", "x".repeat(bytes))
}

fn read_concurrently<T: Send>(clients: Vec<T>, read: impl Fn(T) + Sync) {
    std::thread::scope(|scope| {
        for client in clients {
            scope.spawn(|| read(client));
        }
    });
}

#[test]
fn slow_watchers_share_a_large_config_and_get_its_latest_content() {
    let server = memory_limited_server();
    let connections = (0..300).map(|_| open_config_watchers(&server, 1)).collect();
    for version in 1..=5 {
        assert_eq!(publish(&server, "a", "c", &large_content(version, MB)).status, 200);
    }
    let latest = large_content(5, MB);
    read_concurrently(connections, |mut connection| {
        connection.grant_unlimited_credit();
        let is_latest = |_| connection.next_message::<WatchConfigResponse>().1.content == latest;
        assert!((0..2).any(is_latest), "more than one update was queued");
    });
    assert_eq!(metric(&server, BUFFER_REJECTIONS), 0.0);
}

/// The updates for all 40 streams together exceed the connection's send backlog limit.
#[test]
fn watchers_on_one_connection_all_get_large_updates() {
    let (server, latest) = (memory_limited_server(), large_content(2, MB));
    let mut connection = open_config_watchers(&server, 40);
    for content in [&large_content(1, MB), &latest] {
        assert_eq!(publish(&server, "a", "c", content).status, 200);
    }
    let mut is_current = [false; 40];
    while is_current.contains(&false) {
        let (stream, response) = connection.next_message::<WatchConfigResponse>();
        is_current[stream] = response.content == latest;
    }
}

/// Each filter needs its own encoded message, and together the messages exceed the memory limit.
#[test]
fn subscribers_with_different_filters_wait_for_memory() {
    let server = Server::start_with(&["-D", "nacre.memory.limit=64MiB", "-D", "nacre.shards=2"]);
    let (provider, padding) = (client(&server), "x".repeat(900));
    let batch: Vec<_> =
        (1..=1_000).map(|port| instance("10.0.0.1", port, &[("p", &padding)])).collect();
    provider.batch_register(&service("s"), &batch).unwrap();
    let mut connections: Vec<_> = (0..60).map(|_| GrpcConnection::connect(&server)).collect();
    for (number, connection) in connections.iter_mut().enumerate() {
        let request = SubscribeRequest {
            service: Some(Service { name: "s".into(), ..Service::default() }),
            clusters: vec!["DEFAULT".into(), format!("c{number}")],
            ..SubscribeRequest::default()
        };
        connection.open_stream("/nacre.naming.v1.NamingService/Subscribe", &request);
    }
    until_metric(&server, BUFFER_REJECTIONS, 1.0);
    read_concurrently(connections, |mut connection| {
        connection.grant_unlimited_credit();
        assert_eq!(connection.next_message::<SubscribeResponse>().1.instances.len(), batch.len());
    });
}

/// Models 1.x clients, which fetch the config when their long polls return.
#[test]
fn http_readers_share_a_large_config() {
    let (server, content) = (memory_limited_server(), large_content(1, 8 * MB));
    assert_eq!(publish(&server, "a", "c", &content).status, 200);
    let mut readers: Vec<_> = (0..30).map(|_| RawConnection::connect(&server)).collect();
    for reader in &mut readers {
        reader.send_request("GET", "/nacos/v1/cs/configs?tenant=a&group=g&dataId=c", "", b"");
    }
    let served = concat!(
        r#"http_server_requests_seconds_count{exception="None",method="GET",outcome="SUCCESS","#,
        r#"status="200",uri="/v1/cs/configs"}"#
    );
    until_metric(&server, served, 30.0);
    read_concurrently(readers, |mut reader| {
        assert!(reader.response().unwrap().body == content.as_bytes());
    });
}
