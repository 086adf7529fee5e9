//! Clients that exhaust the server's file descriptors, or never finish their requests.

use crate::wire::memory::{MB, memory_limited_server, publish};
use crate::wire::support::*;
use nacre_client::{ServiceName, instance};
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::server::Server;
use nacre_testkit::tool::{data_dir, run_tool};
use std::io::Write;
use std::net::TcpStream;
use std::process::Command;

const OPEN_FILES_SERIES: &str = r#"nacre_limit_reached_total{limit="open_files"}"#;
const UPLOADS_SERIES: &str = r#"nacre_limit_reached_total{limit="unfinished_uploads"}"#;
const LIVENESS: &str = "/nacos/v1/console/health/liveness";

#[test]
fn node_reports_the_open_file_limit_and_keeps_serving() {
    let server = Server::start_with(&["-D", "nacre.shards=2"]);
    let mut earlier = RawConnection::connect(&server);
    assert_eq!(earlier.request("GET", LIVENESS).status, 200);
    let limit = ["--nofile=256:", &format!("--pid={}", server.pid())];
    assert!(Command::new("prlimit").args(limit).status().expect("run prlimit").success());
    let mut clients: Vec<_> = (0..256).map(|_| RawConnection::connect(&server)).collect();
    clients.iter_mut().for_each(|client| client.send_request("GET", LIVENESS, "", b""));
    let served = clients.iter_mut().filter_map(RawConnection::response).count();
    assert!((100..192).contains(&served), "{served}");
    // With epoll, gRPC connections use file descriptors too.
    let connect = |_| TcpStream::connect(server.grpc_address()).expect("connect");
    let grpc_clients: Vec<_> = (0..100).map(connect).collect();

    until("the warning", || server.log().contains("the limit of open files is reached"));
    run_tool(&data_dir(&server), &["status"]).assert_exit(1, "ALERT open-files");
    let write = earlier.request("POST", "/nacos/v1/cs/configs?group=g&dataId=d&content=x");
    assert_eq!(write.status, 200);
    drop((clients, grpc_clients));
    until("new connections are served", || {
        let mut client = RawConnection::connect(&server);
        client.send_request("GET", LIVENESS, "", b"");
        client.response().is_some()
    });
    until_metric(&server, OPEN_FILES_SERIES, (256 - served) as f64);
}

fn assert_uploads_do_not_block_writes(server: &Server, uploads: impl Sized) {
    until_metric(server, UPLOADS_SERIES, 1.0);
    assert_eq!(publish(server, "other", "small", &"x".repeat(2_000)).status, 200);
    let registration = instance("127.0.0.1", 1, &[]);
    client(server).register(&ServiceName::public("orders"), &registration).expect("register");
    drop(uploads);
    until("a large upload", || publish(server, "other", "large", &"x".repeat(MB)).status == 200);
}

#[test]
fn unfinished_http_uploads_do_not_block_other_writes() {
    let server = memory_limited_server();
    let head = "POST /nacos/v1/ns/instance HTTP/1.1\r\nhost: n\r\ncontent-length: 1000001\r\n\r\n";
    let request = [head.as_bytes(), &vec![b'x'; MB]].concat();
    let mut uploads: Vec<_> = (0..160).map(|_| RawConnection::connect(&server)).collect();
    uploads.iter_mut().for_each(|upload| upload.try_send(&request));
    assert_uploads_do_not_block_writes(&server, uploads);
}

#[test]
fn unfinished_grpc_uploads_do_not_block_other_writes() {
    let server = memory_limited_server();
    let frame = |kind: u8, flags: u8, stream: u8, payload: &[u8]| {
        let length = (payload.len() as u32).to_be_bytes();
        [&length[1..], &[kind, flags, 0, 0, 0, stream], payload].concat()
    };
    // HPACK block: indexed POST and http, then literal `:path`, `:authority` and `content-type`.
    let head = b"\x83\x86\x04\x10/Request/request\x01\x01n\x0f\x10\x10application/grpc";
    let request = [
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
        frame(4, 0, 0, b""),
        frame(4, 1, 0, b""),
        frame(1, 4, 1, head),
        frame(0, 0, 1, &[0, 0, 0x80, 0, 0]),
        frame(0, 0, 1, &[0; 16_000]).repeat(250),
    ];
    let upload = |_| {
        let mut socket = TcpStream::connect(server.grpc_address()).expect("connect");
        request.iter().for_each(|part| socket.write_all(part).expect("send the frames"));
        socket
    };
    assert_uploads_do_not_block_writes(&server, Vec::from_iter((0..40).map(upload)));
}
