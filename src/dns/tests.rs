//! Tests the DNS responses of one core end to end, with a mock shard.

use super::limits::{NAMES_MAX, REFUSED_PER_SECOND_MAX};
use super::response_writer::{TYPE_A, TYPE_AAAA, TYPE_NS, TYPE_SOA};
use super::*;
use nacre_node::telemetry::health::Impairment;
use nacre_node::telemetry::metrics::{Metrics, MetricsConfig};
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::engine::event_fd;
use nacre_runtime::executor::{run, sleep, spawn};
use nacre_shards::message;
use nacre_shards::message::result;
use proptest::prelude::*;
use std::time::Duration;

const LOCALHOST: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

fn test_settings() -> DnsSettings {
    DnsSettings {
        listen: vec!["127.0.0.1:53".parse().unwrap()],
        zone: Zone::parse("nacos").unwrap(),
        networks: vec![Network::parse("10.0.0.0/8").unwrap()],
        namespaces: None,
        upstreams: Vec::new(),
        upstream_timeout: crate::limits::UPSTREAM_TIMEOUT,
        ttl_s: None,
        own_ip: LOCALHOST,
    }
}

fn dns_and_shard_client(settings: DnsSettings) -> (Rc<Dns>, ShardClient) {
    let shard_client = ShardClient::new(Arc::new(CoreWaker::new(event_fd().unwrap())));
    let metrics = Metrics::with_config(1, MetricsConfig::default()).handle(0);
    let epoch = Epoch::now();
    let time = (epoch, ReregistrationPeriod::new(epoch, Duration::ZERO));
    let dns = Rc::new(Dns::new(settings, shard_client.clone(), time, metrics, None));
    (dns, shard_client)
}

fn encode_query(name: &str, kind: u16) -> Vec<u8> {
    let mut bytes = b"\0\x07\x01\0\0\x01\0\0\0\0\0\0".to_vec();
    for label in name.split('.').filter(|label| !label.is_empty()) {
        bytes.push(label.len() as u8);
        bytes.extend_from_slice(label.as_bytes());
    }
    bytes.extend_from_slice(&[0, 0, kind as u8, 0, 1]);
    bytes
}

/// Returns the UDP response. `Err` holds the name to look up, or `None` if the query is dropped.
fn respond_udp(dns: &Dns, query: &[u8], from: &str) -> Result<Vec<u8>, Option<Box<ServiceLabels>>> {
    let mut out = [0; DATAGRAM_BYTES_MAX];
    match dns.respond((query, from.parse().unwrap()), Transport::Udp, false, &mut out) {
        QueryAction::Respond(length) => Ok(out[..length].to_vec()),
        QueryAction::Wait(label) => Err(Some(Box::new(label))),
        QueryAction::Ignore => Err(None),
        step @ QueryAction::Forward(_) => panic!("{step:?}"),
    }
}

fn rcode_and_answers(response: &[u8]) -> (u8, u8) {
    (response[3] & 15, response[7])
}

#[test]
fn serves_ns_soa_and_address_records_of_the_zone() {
    let (dns, _) = dns_and_shard_client(test_settings());
    let ns = respond_udp(&dns, &encode_query("nacos", TYPE_NS), "127.0.0.1").unwrap();
    let head = b"\0\x07\x85\0\0\x01\0\x01\0\0\0\0\x05nacos\0\0\x02\0\x01";
    let record = b"\xc0\x0c\0\x02\0\x01\0\0\0\x1e\0\x0c\x03127\x010\x010\x011\xc0\x0c";
    assert_eq!(ns, [&head[..], record].concat());
    let address = respond_udp(&dns, &encode_query("127.0.0.1.nacos", TYPE_A), "127.0.0.1").unwrap();
    assert!(address.ends_with(&[0, 4, 127, 0, 0, 1]));
    let soa = respond_udp(&dns, &encode_query("nacos", TYPE_SOA), "127.0.0.1").unwrap();
    assert_eq!(rcode_and_answers(&soa), (0, 1));
    let none = respond_udp(&dns, &encode_query("a.b.c.d.e.nacos", TYPE_A), "127.0.0.1").unwrap();
    assert_eq!((rcode_and_answers(&none), none[9]), ((3, 0), 1), "NXDOMAIN with an SOA");
}

#[test]
fn disallowed_clients_get_short_rate_limited_refusals() {
    let (dns, _) = dns_and_shard_client(test_settings());
    let mut request = encode_query("nacos", TYPE_SOA);
    request[11] = 1;
    request.extend_from_slice(b"\0\0\x29\x04\xd0\0\0\0\0\0\0");
    for (from, code) in [("10.1.2.3", 0), ("::ffff:10.1.2.3", 0), ("::1", 0), ("192.0.2.1", 5)] {
        assert_eq!(
            rcode_and_answers(&respond_udp(&dns, &request, from).unwrap()).0,
            code,
            "{from}"
        );
    }
    let refused = (0..10 * REFUSED_PER_SECOND_MAX)
        .filter_map(|_| respond_udp(&dns, &request, "192.0.2.1").ok())
        .inspect(|response| assert!(response.len() <= request.len()));
    // The rate limiter's one-second window may roll over during the loop.
    assert!((1..=3 * REFUSED_PER_SECOND_MAX as usize).contains(&refused.count()));
    assert_eq!(
        rcode_and_answers(&respond_udp(&dns, &request, "127.0.0.1").unwrap()).0,
        0,
        "others are answered"
    );
}

#[test]
fn only_listed_namespaces_are_served() {
    let served = Some(vec!["Space_1".to_owned()]);
    run(async {
        let (dns, _) = dns_and_shard_client(DnsSettings { namespaces: served, ..test_settings() });
        let asked = respond_udp(&dns, &encode_query("a.b.space_1.nacos", TYPE_A), "127.0.0.1");
        let Err(Some(label)) = asked else { panic!("{asked:?}") };
        assert_eq!(label.parts().unwrap(), ["a", "b", "Space_1"]);
        for name in ["a.b.other.nacos", "a.nacos"] {
            let answer = respond_udp(&dns, &encode_query(name, TYPE_A), "127.0.0.1").unwrap();
            assert_eq!(rcode_and_answers(&answer).0, 5, "{name}");
        }
    })
    .unwrap();
}

#[test]
fn a_node_with_incomplete_lists_responds_with_servfail() {
    let readiness = Readiness::new();
    readiness.set_impairment(Impairment::IncompleteView, true);
    readiness
        .set_replacement(message::reset::ServerAddr::from_member("127.0.0.1:8848").map(Into::into));
    let dns =
        Rc::into_inner(dns_and_shard_client(test_settings()).0).unwrap().with_readiness(readiness);
    let response = respond_udp(&dns, &encode_query("orders.nacos", TYPE_A), "127.0.0.1").unwrap();
    assert_eq!(rcode_and_answers(&response), (2, 0));
}

async fn mock_shard(shard_client: ShardClient, calls: Rc<Cell<usize>>) {
    loop {
        while let Some((ticket, call)) = shard_client.take_call() {
            calls.set(calls.get() + 1);
            assert!(matches!(call, message::call::Call::FindByLabels { .. }), "{call:?}");
            let nothing = result::CallResult::Services { count: 0, services: Vec::new() };
            shard_client.complete(ticket, nothing);
        }
        sleep(Duration::from_millis(1)).await;
    }
}

#[test]
fn nonexistent_names_are_evicted_when_the_dns_cache_is_full() {
    let result = run(async {
        let (dns, shard_client) = dns_and_shard_client(test_settings());
        let asked = Rc::new(Cell::new(0));
        let shard = spawn(mock_shard(shard_client, Rc::clone(&asked)));
        let mut last = 0;
        for number in 0..NAMES_MAX + 100 {
            let query = encode_query(&format!("s{number}.g.n.nacos"), TYPE_AAAA);
            let asked = respond_udp(&dns, &query, "127.0.0.1");
            let Err(Some(label)) = asked else { panic!("{number}: {asked:?}") };
            if number % 64 == 0 {
                dns.cache.wait_resolved(&label).await;
            }
            last = number;
        }
        assert!(dns.cache.len() <= NAMES_MAX, "{}", dns.cache.len());
        drop(shard);
        (last, asked.get())
    });
    let (last, asked) = result.unwrap();
    assert!(last > NAMES_MAX && asked > NAMES_MAX / 2, "{asked}");
}

proptest! {
    #[test]
    fn responses_to_arbitrary_input_fit_the_buffer(
        bytes in proptest::collection::vec(any::<u8>(), 0..400),
        is_dns in any::<bool>(),
    ) {
        run(async {
            let (dns, _) = dns_and_shard_client(test_settings());
            let mut bytes = bytes.clone();
            if is_dns && bytes.len() > 12 {
                bytes[2..12].copy_from_slice(b"\x01\0\0\x01\0\0\0\0\0\0");
                bytes.extend_from_slice(b"\x05nacos\0\0\x01\0\x01");
            }
            let mut out = [0; DATAGRAM_BYTES_MAX];
            for transport in [Transport::Udp, Transport::Tcp] {
                let step = dns.respond((&bytes, LOCALHOST), transport, false, &mut out);
                if let QueryAction::Respond(length) = step {
                    assert!(length >= 12 && length <= out.len());
                }
            }
        }).unwrap();
    }
}
