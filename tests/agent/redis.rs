//! Byte-level tests of the Redis protocol subset that the agent serves.

use crate::agent::support::{delete_config, publish, start};
use nacre_testkit::agent::AgentEnv;
use nacre_testkit::server::free_port;
use nacre_testkit::wait::{WAIT, until};
use std::io::{Read, Write};
use std::net::TcpStream;

const MD5_OF_1: &str = "c4ca4238a0b923820dcc509a6f75849b";

struct RedisClient(TcpStream);

fn resp_array(words: &str) -> String {
    let items = words.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len()));
    format!("*{}\r\n{}", words.split(' ').count(), items.collect::<String>())
}

impl RedisClient {
    fn connect(port: u16) -> Self {
        let stream = TcpStream::connect(("127.0.0.1", port)).expect("connect");
        stream.set_read_timeout(Some(WAIT)).unwrap();
        Self(stream)
    }

    fn send(&mut self, bytes: &str) -> &mut Self {
        self.0.write_all(bytes.as_bytes()).unwrap();
        self
    }

    fn call(&mut self, command: &str) -> &mut Self {
        self.send(&resp_array(command))
    }

    #[track_caller]
    fn expect_reply(&mut self, expected: &str) -> &mut Self {
        let mut bytes = vec![0; expected.len()];
        self.0.read_exact(&mut bytes).expect(expected);
        assert_eq!(String::from_utf8_lossy(&bytes), expected);
        self
    }

    #[track_caller]
    fn read_until(&mut self, end: &str) -> &mut Self {
        let (mut bytes, mut byte) = (Vec::new(), [0]);
        while !bytes.ends_with(end.as_bytes()) {
            self.0.read_exact(&mut byte).expect(end);
            bytes.push(byte[0]);
        }
        self
    }
}

#[test]
fn get_returns_configs_and_subscribers_are_notified() {
    let ((server, home), port) = (start(), free_port());
    for (data_id, content) in [("a", "1"), ("cut", "a||b"), ("bar", "a|"), ("private", "1")] {
        publish(&server, data_id, content);
    }
    let configs = "--config a --config cut --config bar --config missing --file private=p";
    let agent = home.start(&format!("{configs} --redis 127.0.0.1:{port}"));
    agent.wait_status("/ready", true);
    let mut client = RedisClient::connect(port);
    client
        .call("INFO server")
        .read_until("redis_version:6")
        .read_until("connected_slaves:0\r\n\r\n");
    client
        .send(&[resp_array("ping"), resp_array("SELECT 0")].concat())
        .expect_reply("+PONG\r\n+OK\r\n");
    client.call("CONFIG SET notify-keyspace-events Kg$xe").expect_reply("+OK\r\n");
    client.call("GET a").expect_reply(&format!("$35\r\n1||{MD5_OF_1}\r\n"));
    client.call("GET bar").expect_reply("$2\r\na|\r\n");
    client.call("GET cut").expect_reply("-ERR the config contains ||").read_until("\r\n");
    agent.wait_for_problem("the config contains ||");
    client.call("GET missing").call("GET private").expect_reply("$-1\r\n$-1\r\n");
    client.call("KEYS *").expect_reply(&resp_array("a bar cut"));
    for command in ["SET a 2", "HELLO 3", "CONFIG SET dir /", "GET", "SELECT 1"] {
        client.call(command).expect_reply("-ERR ").read_until("\r\n");
    }

    let (channel, pattern) = ("__keyspace@0__:a", "__keyspace@0__:*");
    let (mut one, mut all) = (RedisClient::connect(port), RedisClient::connect(port));
    one.call(&format!("SUBSCRIBE {channel}")).read_until(":1\r\n");
    all.call(&format!("PSUBSCRIBE {pattern}")).read_until(":1\r\n");
    publish(&server, "private", "2");
    publish(&server, "a", "2");
    one.expect_reply(&resp_array(&format!("message {channel} set")));
    all.expect_reply(&resp_array(&format!("pmessage {pattern} {channel} set")));
    delete_config(&server, "a");
    one.expect_reply(&resp_array(&format!("message {channel} del")));
    one.call("PING").expect_reply(&resp_array("pong "));
    one.call("UNSUBSCRIBE").read_until(":0\r\n").call("PING").expect_reply("+PONG\r\n");

    // No client has read the changed config, so a subscriber that reconnects is notified of it.
    let mut late = RedisClient::connect(port);
    late.call(&format!("SUBSCRIBE {channel}")).read_until(":1\r\n");
    late.expect_reply(&resp_array(&format!("message {channel} del")));
}

#[test]
fn a_subscriber_is_notified_after_a_restart_of_the_agent() {
    let ((server, home), port) = (start(), free_port());
    publish(&server, "a", "changed while no agent ran");
    let agent = home.start(&format!("--config a --redis 127.0.0.1:{port}"));
    agent.wait_status("/ready", true);
    let mut client = RedisClient::connect(port);
    client.call("SUBSCRIBE __keyspace@0__:a").read_until(":1\r\n");
    client.expect_reply(&resp_array("message __keyspace@0__:a set"));
}

#[test]
fn redis_commands_fail_on_unloaded_data_bad_input_and_limits() {
    let (home, port) = (AgentEnv::new(&format!("127.0.0.1:{}", free_port())), free_port());
    let agent = home.start(&format!("--config a --redis 127.0.0.1:{port}"));
    agent.wait_status("/ready", false);
    let mut client = RedisClient::connect(port);
    for command in ["GET a", "KEYS *"] {
        client.call(command).expect_reply("-LOADING").read_until("\r\n");
    }
    for number in 1..=256 {
        client.call(&format!("SUBSCRIBE {number}")).read_until(&format!(":{number}\r\n"));
    }
    client.call("SUBSCRIBE more").expect_reply("-ERR too many subscriptions");
    assert_eq!(agent.limit_hits("redis_subscriptions"), 1);
    let nested = "*1\r\n".repeat(512);
    for input in ["PING\r\n", "*0\r\n", "*1\r\n:1\r\n", "*-7\r\n", &nested] {
        RedisClient::connect(port).send(input).expect_reply("-ERR Protocol error");
    }
    RedisClient::connect(port).send("*999999999999\r\n$9223372036854775807\r\n");
    until("the limit is counted", || agent.limit_hits("redis_command_bytes") == 1);
    RedisClient::connect(port).call("PING").expect_reply("+PONG\r\n");
}
