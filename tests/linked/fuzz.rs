//! Fuzzes the parsers that have no fuzz target next to their code. No input may cause a panic.

use bytes::Bytes;
use nacre_mutator::fuzz;
use nacre_node::cluster::hello::{ClusterView, Hello};
use nacre_shards::config::table::Tables;
use nacre_shards::distro::control::Control;
use nacre_shards::distro::item::{self, Origin, RunId};
use nacre_shards::distro::message::{self, SyncResponse};
use nacre_shards::durable::Record;
use nacre_shards::durable::admission::AdmissionControl;
use nacre_shards::durable::state::ReplicatedState;
use nacre_shards::health::policy::Network;
use nacre_shards::health::probe::Probe;
use nacre_shards::home::config::watch::parse_group_key;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::checked_call::{CheckedCall, InstanceAddr};
use nacre_shards::naming::fuzzy::{Pattern, parse_service_key};
use nacre_shards::naming::host::{HeartbeatTimes, Host, Publication};
use nacre_shards::naming::replicated::Checker;
use nacre_shards::owner::forwarding;
use nacre_sql::target::{DatabaseTarget, Password, Platform};
use nacre_storage::raft::encoding;
use nacre_storage::raft::messages::{Request, Response};
use nacre_storage::raft::network::PeerChannel;
use nacre_transport::http1::form::{self, Form};
use std::cell::RefCell;
use std::sync::Arc;

const BINARY_TOKENS: [&str; 5] =
    ["\0", "\u{1}", "\u{7f}", "\u{10ffff}\u{10ffff}", "\0\0\0\0\0\0\0\0"];

/// An encoded instance, 10.0.0.1:80 with metadata. No test connects to it.
const INSTANCE: &[u8] = b"\x07\x0810.0.0.1\x50\x00\x01\x00\0\0\0\0\0\0\xf0\x3f\x09{\"a\":\"b\"}";

fn peer_message_corpus() -> Vec<Vec<u8>> {
    let service = ServiceKey::new("public", "g", "orders").unwrap();
    let host = Host::decode(&mut nacre_shards::codec::Reader::new(INSTANCE)).unwrap();
    let origin = Origin { core: 1, slot: 2, generation: 3 };
    let batch = Publication::Batch([host.clone(), host.clone()].into());
    let put = Bytes::from(item::encode_put(&service, origin, 9, &batch));
    let retained = Control::Retained { run: RunId { node: 1, incarnation: 2 }, item: put.clone() };
    let packed =
        item::pack(&vec![(7, put.clone()), (8, item::encode_removed(&service, origin).into())]);
    let address = InstanceAddr { ip: "10.0.0.1".into(), port: 80, cluster: "c".into() };
    let register = Some((host, HeartbeatTimes::DEFAULT));
    let hello = Hello {
        version: 2,
        address: "a:1".to_owned(),
        incarnation: 1,
        list_checksum: 2,
        identity: None,
        is_settled: true,
        clients: 3,
        is_serving: true,
        view: ClusterView { leader: Some("b:2".to_owned()), ..ClusterView::default() },
    };
    let mut corpus = vec![
        put.to_vec(),
        item::encode_released(&service, "10.0.0.1", 80),
        item::encode_clock(1),
        retained.to_item(1).1.to_vec(),
        message::encode(vec![packed.clone().into()], &[]).to_vec(),
        packed,
        forwarding::encode_call(&CheckedCall::Heartbeat { service, address, register }),
        hello.encode(PeerChannel::Bulk).to_vec(),
        Request::Propose(encoding::pack_batch(&[put.clone(), put])).encode().to_vec(),
        Request::Join { address: "a:1".to_owned(), was_member: true }.encode().to_vec(),
        Response::Failed("reason".to_owned()).encode().to_vec(),
    ];
    // Add every kind of message, with small numbers in all fields.
    corpus.extend((0..32).map(|kind| [&[kind][..], &[1, 0, 0, 0, 0, 0, 0, 0].repeat(12)].concat()));
    corpus
}

#[test]
fn fuzz_peer_messages() {
    fuzz(peer_message_corpus(), &BINARY_TOKENS, |input| {
        let bytes = || Bytes::copy_from_slice(input);
        let _ = (item::decode(input), item::unpack(&mut bytes()), Control::decode(&bytes()));
        let _ = (message::decode(bytes()), SyncResponse::decode(bytes()), Hello::decode(bytes()));
        let _ = (forwarding::decode(input), forwarding::decode_result(input));
        let _ = (Response::decode(bytes()), encoding::decode_chunk(bytes()));
        if let Ok(Request::Propose(batch)) = Request::decode(bytes()) {
            let _ = encoding::unpack_batch(&batch);
        }
    });
}

fn command_corpus() -> Vec<Vec<u8>> {
    let limits = b"\x05\x0a\x64\x90\x4e\x00";
    let (config, service) = (b"\x01d\x01g\x01n", b"\x01n\x01g\x01s");
    let content = [&[0; 17][..], b"\x04yaml\0\0\0\0\0\0\0\0\0\x03a\"b"].concat();
    let addresses = b"\x01\x0810.0.0.1\x50\x07DEFAULT\x07";
    let mut corpus = vec![
        [b"\x01\x01", &limits[..], config, b"\0", &content].concat(),
        [b"\x01\x02", &limits[..], config, b"\0\x01u\x01a"].concat(),
        b"\x01\x03\x05\x03dev\x03Dev\x01x".to_vec(),
        b"\x01\x07\x05\x01\x01n\x01\x02\x03\x04".to_vec(),
        b"\x01\x20\x0fdistroThreshold\x030.5".to_vec(),
    ];
    for kind in 1..10 {
        corpus.push([&[1, 16, kind][..], b"\x01u\x05n:*:*\x02"].concat());
        for rest in [INSTANCE, addresses, b"\0\x01\0\x02{}\x02{}", b"\x02\0\0\x01\x02{}"] {
            corpus.push([&[1, 17, kind][..], service, rest].concat());
        }
    }
    corpus
}

/// Applies fuzzed commands, then loads the stored records, both intact and corrupted by the input.
#[test]
fn fuzz_commands_and_records() {
    thread_local! {
        static STATES: RefCell<[ReplicatedState; 2]> =
            RefCell::new([(); 2].map(|()| ReplicatedState::new(Arc::<Tables>::default())));
    }
    let mut state = ReplicatedState::new(Arc::default());
    let changes = |command: &&Vec<u8>| {
        let before = state.revision();
        state.apply(0, command, &mut Vec::new());
        state.revision() > before
    };
    assert!(command_corpus().iter().filter(changes).count() >= 6, "the corpus has valid commands");
    fuzz(command_corpus(), &BINARY_TOKENS, |command| {
        STATES.with_borrow_mut(|[state, loaded]| {
            let mut records = Vec::new();
            let _ = AdmissionControl::default().admit(state.tables(), command);
            state.apply(0, command, &mut records);
            state.swap_tables();
            for record in records.into_iter().filter(|record| record.value.is_some()) {
                let value = record.value.clone().unwrap();
                let mixed = [&value[..value.len() / 2], command].concat();
                let _ = loaded.load(Record { value: Some(mixed.into()), ..record.clone() });
                let _ = loaded.load(record);
            }
            if state.revision() > 500 {
                state.clear();
                loaded.clear();
            }
        });
    });
}

#[test]
fn fuzz_text_formats() {
    let corpus = [
        "d\u{2}g\u{2}0123456789abcdef0123456789abcdef\u{2}tenant\u{1}e\u{2}g\u{2}\u{1}",
        "a=1&b=%E4%B8%AD+x&c&=d",
        "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.zip\"\r\n\r\nx\r\n--b--\r\n",
        "multipart/form-data; charset=utf-8; boundary=\"b\"",
        "public>>*GROUP*>>orders*",
        "public@@g@@orders",
        "a%2Bb+g+tenant",
        "2001:db8::/32",
        "100m",
        r#"{"type":"HTTP","path":"/health?a=b","headers":"a:b|c:d","expectedResponseCode":200}"#,
        r#"{"type":"MYSQL","user":"u","pwd":"p","cmd":"select 1"}"#,
        "jdbc:mysql://a:3306,[::1]:3307/nacos?socketTimeout=3000&serverTimezone=GMT%2B08:00",
        "jdbc:postgresql://a/nacos?currentSchema=s&sslmode=disable&connectTimeout=3",
    ];
    let tokens =
        ["\u{1}", "\u{2}", "%", "%f", "*", ">>", "@@", "\r\n", "--b", "\"", "é", "99999999999"];
    fuzz(corpus.map(Vec::from).into(), &tokens, |input| {
        let _ = (Form::default().add_urlencoded(input), form::decode_path(input));
        let _ = form::parse_multipart(&Bytes::copy_from_slice(input), "b");
        let _ = nacre_transport::grpc::timeout::parse(input);
        let text = &*String::from_utf8_lossy(input);
        let _ = (
            form::multipart_boundary(text),
            nacre_proto::long_poll::parse(text),
            Network::parse(text),
        );
        let (key, _) = (parse_service_key(text), parse_group_key(text));
        let key = key.unwrap_or_else(|| ServiceKey::new("public", text, text).unwrap());
        let _ = Pattern::parse(text).map(|pattern| pattern.matches(&key));
        match Checker::parse(text) {
            Some(Checker::Http { path, headers, .. }) => drop(Probe::http(&path, &headers)),
            Some(Checker::Mysql { user, password, command }) => {
                drop(Probe::mysql(&user, &password, &command));
            }
            _ => {}
        }
        for platform in [Platform::MySql, Platform::PostgreSql] {
            let _ = DatabaseTarget::parse(platform, text, "user", &Password(String::new()));
        }
    });
}
