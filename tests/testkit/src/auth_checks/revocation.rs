//! A password reset or a user deletion ends all of the user's authenticated sessions.

use super::{AuthNode, PASSWORD, call, legacy_token};
use crate::http::raw::RawConnection;
use crate::wait::{WAIT, until};
use nacre_client::Client;
use nacre_client::messages::GrpcStream;
use nacre_proto::xds::discovery::DiscoveryRequest;
use serde_json::json;

const READ: &str = "/v1/ns/instance/list?namespaceId=dev&groupName=g&serviceName=held";
const STREAMS: [&str; 4] = ["HoldInstance", "Subscribe", "WatchConfig", "WatchEvents"];
const XDS: &str =
    "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources";

pub fn is_token_accepted(node: &AuthNode, token: &str) -> bool {
    node.send("GET", READ, token).status == 200
}

/// Whether the token is rejected for reads, for token renewal and for password changes.
pub fn is_token_revoked(node: &AuthNode, name: &str, token: &str) -> bool {
    let set_password = format!("/v3/auth/user?username={name}&newPassword=stolen-secret");
    let requests = [("GET", READ), ("POST", "/v1/auth/login"), ("PUT", &set_password)];
    requests.iter().all(|(method, target)| node.send(method, target, token).status == 403)
}

pub fn metric_value(node: &AuthNode, name: &str) -> f64 {
    let page = node.send("GET", "/metrics", "");
    let value = page.text().lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.map_or(0.0, |value| value.parse().expect("a number"))
}

/// One of each kind of long-lived session that a token can open.
pub struct LongLivedSessions {
    connections: Vec<Client>,
    streams: Vec<GrpcStream<()>>,
    poll: RawConnection,
}

impl LongLivedSessions {
    pub fn open(node: &AuthNode, token: &str) -> Self {
        let body = json!({
            "namespace": "dev", "groupName": "g", "serviceName": "held", "subscribe": true,
            "type": "registerInstance", "instance": {"ip": "127.0.0.9", "port": 8},
            "groupKeyPattern": "dev>>g>>*", "watchType": "WATCH", "listen": true,
            "configListenContexts": [{"tenant": "dev", "group": "g", "dataId": "d", "md5": ""}],
        });
        let connect = |(module, kind)| {
            let client = node.connect_client(module);
            assert_eq!(call(&client, kind, &body, token)["resultCode"], 200, "{kind}");
            client
        };
        let connections = [
            ("naming", "InstanceRequest"),
            ("naming", "SubscribeServiceRequest"),
            ("naming", "NamingFuzzyWatchRequest"),
            ("config", "ConfigBatchListenRequest"),
            ("config", "ConfigFuzzyWatchRequest"),
        ];
        let mut streams = open_typed_streams(node, &STREAMS, token);
        let (address, fields) = (node.server.grpc_address(), [("accesstoken", token)]);
        let mut xds = GrpcStream::open(address, XDS, &fields, WAIT).expect("a stream");
        let type_url = "type.googleapis.com/envoy.config.cluster.v3.Cluster".to_owned();
        xds.send(&DiscoveryRequest { type_url, ..Default::default() }).expect("send");
        xds.next(WAIT).expect("the clusters");
        streams.push(xds);
        let mut poll = RawConnection::connect(&node.server);
        let target = "/nacos/v1/cs/configs/listener?Listening-Configs=d%02g%02%02dev%01";
        let lines = format!("long-pulling-timeout: 300000\r\naccessToken: {token}\r\n");
        until("no long poll is held", || metric_value(node, "nacre_config_long_polls") <= 1.0);
        poll.send_request("POST", target, &lines, b"");
        // Expect two long polls, because `WatchConfig` also holds one.
        until("the poll is held", || metric_value(node, "nacre_config_long_polls") >= 2.0);
        Self { connections: connections.map(connect).into(), streams, poll }
    }

    /// Waits until the server has closed all sessions and removed their instances.
    pub fn assert_ended(mut self, node: &AuthNode) {
        for client in &self.connections {
            client.wait_closed(WAIT).expect("the server closes the connection");
        }
        for stream in &mut self.streams {
            let status = stream.wait_status(WAIT).expect("the stream ends");
            assert!(status.starts_with("16 "), "UNAUTHENTICATED: {status}");
        }
        assert_eq!(self.poll.response().expect("the poll ends").status, 403);
        until("the instances are removed", || {
            !node.admin_ok("GET", READ).text().contains("127.0.0.9")
        });
        until("no long poll is held", || metric_value(node, "nacre_config_long_polls") == 0.0);
    }
}

fn open_typed_streams(node: &AuthNode, methods: &[&str], token: &str) -> Vec<GrpcStream<()>> {
    let open = |method: &&str| {
        let path = crate::catalog::typed_methods()
            .into_iter()
            .find(|path| path.ends_with(method))
            .expect("a method");
        let mut stream = node.call_typed(path, ("g", "held"), token);
        stream.next(WAIT).unwrap_or_else(|error| panic!("{method}: {error}"));
        stream
    };
    methods.iter().map(open).collect()
}

pub fn check_password_reset_and_deletion_revoke_tokens(node: &mut AuthNode) {
    let other_user = [node.create_user("other", "dev:*:*", "r"), legacy_token("other")];
    let reset = [node.create_user("reset", "dev:*:*", "rw"), legacy_token("reset")];
    let deleted = [node.create_user("deleted", "dev:*:*", "rw"), legacy_token("deleted")];
    assert!(reset.iter().chain(&deleted).all(|token| is_token_accepted(node, token)));
    let mut unaffected = open_typed_streams(node, &["Subscribe"], &other_user[0]).remove(0);

    let sessions = LongLivedSessions::open(node, &reset[0]);
    node.admin_ok("PUT", "/v3/auth/user?username=reset&newPassword=second-secret");
    assert!(is_token_revoked(node, "reset", &reset[0]));
    sessions.assert_ended(node);
    let sessions = LongLivedSessions::open(node, &deleted[1]);
    node.admin_ok("DELETE", "/v3/auth/user?username=deleted");
    assert!(is_token_revoked(node, "deleted", &deleted[0]));
    sessions.assert_ended(node);
    unaffected.next(WAIT).expect("another user's stream continues");

    node.admin_ok("POST", &format!("/v3/auth/user?username=deleted&password={PASSWORD}"));
    assert!(!is_token_accepted(node, &node.login("deleted", PASSWORD)), "no role is inherited");
    node.admin_ok("POST", "/v3/auth/role?role=other&username=deleted");
    // A login with the new password must succeed even if it still carries the revoked token.
    let login =
        node.send("POST", "/v1/auth/login?username=reset&password=second-secret", &reset[0]);
    let renewed = login.json()["accessToken"].as_str().expect("a token").to_owned();
    // Updating a naming switch must not erase the stored record of revoked tokens.
    node.admin_ok("PUT", "/v3/admin/ns/ops/switches?entry=batch&value=true");
    for is_restarted in [false, true] {
        if is_restarted {
            node.server.kill_and_restart();
        }
        assert!(reset.iter().all(|token| is_token_revoked(node, "reset", token)));
        assert!(deleted.iter().all(|token| is_token_revoked(node, "deleted", token)));
        assert!(other_user.iter().chain([&renewed]).all(|token| is_token_accepted(node, token)));
    }
}

pub fn check_lost_permission_ends_typed_streams(node: &AuthNode) {
    for (name, revocation) in [
        ("one", "/v3/auth/role?role=one"),
        ("two", "/v3/auth/permission?role=two&resource=dev:*:*&action=rw"),
    ] {
        let streams =
            open_typed_streams(node, &STREAMS[..3], &node.create_user(name, "dev:*:*", "rw"));
        node.admin_ok("DELETE", revocation);
        for mut stream in streams {
            let status = stream.wait_status(WAIT).expect("the stream ends");
            assert!(status.starts_with("7 "), "PERMISSION_DENIED: {status}");
        }
    }
}

pub fn check_well_known_passwords_are_reported(node: &mut AuthNode) {
    const METRIC: &str = "nacre_known_passwords";
    let status = |node: &AuthNode| {
        let output = node.server.run_command(&["status"]);
        assert_eq!(output.exit, 0, "a warning must not change the exit code");
        output.stdout.contains("user nacos has a well-known password")
    };
    let console = |node: &AuthNode, token: &str| {
        node.send("GET", "/v3/console/nacre/me", token).json()["data"]["knownPasswords"].clone()
    };
    let user = node.create_user("plain", "dev:*:*", "r");
    node.admin_ok("PUT", "/v3/auth/user?username=nacos&newPassword=nacos");
    node.admin_token = node.login("nacos", "nacos");
    until("the metric is set", || metric_value(node, METRIC) == 1.0);
    assert!(status(node) && node.server.log_tail().contains("well-known password"));
    assert_eq!(
        (console(node, &node.admin_token), console(node, &user)),
        (json!(["nacos"]), json!([]))
    );

    node.admin_ok("PUT", &format!("/v3/auth/user?username=nacos&newPassword={PASSWORD}"));
    node.admin_token = node.login("nacos", PASSWORD);
    assert!(!status(node) && console(node, &node.admin_token) == json!([]));
    until("the metric is cleared", || metric_value(node, METRIC) == 0.0);
}
