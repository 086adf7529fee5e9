//! Authentication checks shared by `tests/wire` (built-in store) and `tests/database` (SQL).

pub mod matrix;
pub mod revocation;

use crate::grpc::{call_json, client_as};
use crate::http::{Response, send_with};
use crate::server::Server;
use crate::wait::WAIT;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use hmac::{Hmac, KeyInit, Mac};
use nacre_client::messages::GrpcStream;
use nacre_client::{Client, Profile};
use nacre_proto::standard::Message;
use nacre_proto::typed::{config, events, lock, naming};
use serde_json::{Value, json};

const KEY: &[u8] = b"the token key of the store tests";
pub const PASSWORD: &str = "first-secret";

/// A node with authentication and a known token key.
pub struct AuthNode {
    pub server: Server,
    pub admin_token: String,
}

impl AuthNode {
    pub fn auth_arguments() -> Vec<String> {
        let key = format!("nacos.core.auth.plugin.nacos.token.secret.key={}", STANDARD.encode(KEY));
        ["-D", "nacos.core.auth.enabled=true", "-D", &key].map(str::to_owned).into()
    }

    pub fn start(more: &[String]) -> Self {
        let arguments = [&Self::auth_arguments(), more].concat();
        let server = Server::start_with(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
        let mut node = Self { server, admin_token: String::new() };
        node.admin_ok("POST", &format!("/v3/auth/user/admin?password={PASSWORD}"));
        node.admin_token = node.login("nacos", PASSWORD);
        node
    }

    pub fn send(&self, method: &str, target: &str, token: &str) -> Response {
        let lines = format!("accessToken: {token}\r\n");
        send_with(&self.server, method, &format!("/nacos{target}"), &lines, b"")
    }

    pub fn admin_ok(&self, method: &str, target: &str) -> Response {
        let response = self.send(method, target, &self.admin_token);
        assert_eq!(response.status, 200, "{method} {target}: {}", response.text());
        response
    }

    pub fn login(&self, name: &str, password: &str) -> String {
        let target = format!("/v1/auth/login?username={name}&password={password}");
        let response = self.send("POST", &target, "");
        response.json()["accessToken"].as_str().expect("a token").to_owned()
    }

    /// Creates a user with a role of the same name and one permission, and returns a token.
    pub fn create_user(&self, name: &str, resource: &str, action: &str) -> String {
        self.admin_ok("POST", &format!("/v3/auth/user?username={name}&password={PASSWORD}"));
        self.admin_ok("POST", &format!("/v3/auth/role?role={name}&username={name}"));
        let permission = format!("role={name}&resource={resource}&action={action}");
        self.admin_ok("POST", &format!("/v3/auth/permission?{permission}"));
        self.login(name, PASSWORD)
    }

    pub fn connect_client(&self, module: &str) -> Client {
        client_as(&self.server, Profile::for_module(module))
    }

    /// Calls a typed API method in namespace `dev`. Each new API method needs its request here.
    pub fn call_typed(
        &self,
        path: &str,
        (group, name): (&str, &str),
        token: &str,
    ) -> GrpcStream<()> {
        let [namespace, group, name] = ["dev", group, name].map(str::to_owned);
        let key = config::Key { namespace, group, data_id: name };
        let config::Key { namespace, group, data_id: name } = key.clone();
        let service = naming::Service { namespace: namespace.clone(), group: group.clone(), name };
        let (key, service) = (Some(key), Some(service));
        let (address, fields) = (self.server.grpc_address(), [("accesstoken", token)]);
        let mut call = GrpcStream::open(address, path, &fields, WAIT).expect("a stream");
        match path.rsplit('/').next().expect("a method") {
            "RegisterInstance" | "DeregisterInstance" | "RenewLease" | "HoldInstance" => {
                let ip = "127.0.0.9".to_owned();
                let instance = Some(naming::Instance { ip, port: 7, ..Default::default() });
                send(
                    &mut call,
                    &naming::RegisterInstanceRequest { service, instance, lease_ms: 0 },
                );
            }
            "QueryInstances" | "Subscribe" => {
                send(&mut call, &naming::QueryInstancesRequest { service, ..Default::default() });
            }
            "ListServices" => {
                send(
                    &mut call,
                    &naming::ListServicesRequest { namespace, group, ..Default::default() },
                );
            }
            "PublishConfig" => {
                let content = "overwritten".to_owned();
                send(
                    &mut call,
                    &config::PublishConfigRequest { key, content, ..Default::default() },
                );
            }
            "BatchWriteConfigs" => {
                let writes = vec![config::ConfigWrite { key, remove: true, ..Default::default() }];
                send(&mut call, &config::BatchWriteConfigsRequest { writes, validate_only: false });
            }
            "GetConfig" | "RemoveConfig" | "WatchConfig" => {
                send(&mut call, &config::GetConfigRequest { key });
            }
            "SaveChange" | "GetChange" | "ListChanges" | "ActOnChange" => {
                // These requests have no group, so test isolation with another namespace instead.
                let namespace = if group == "g" { namespace } else { group };
                send(&mut call, &config::ListChangesRequest { namespace, open_only: false });
            }
            "WatchEvents" => send(&mut call, &events::WatchEventsRequest::default()),
            "AcquireLock" | "RenewLock" | "ReleaseLock" | "GetLock" => {
                let key = Some(lock::Key { name: "k".to_owned(), ..Default::default() });
                send(&mut call, &lock::GetLockRequest { key });
            }
            other => panic!("no request for the method {other}"),
        }
        call
    }
}

fn send(call: &mut GrpcStream<()>, request: &impl Message) {
    call.send(request).and_then(|()| call.half_close()).expect("send");
}

pub fn call(client: &Client, kind: &str, body: &Value, token: &str) -> Value {
    call_json(client, kind, body, &[("accessToken", token)])
}

/// Creates a token without a credential claim, as issued by Nacos and earlier nacre releases.
pub fn legacy_token(name: &str) -> String {
    let payload = json!({ "sub": name, "exp": 9_999_999_999_u64 }).to_string();
    let signed = format!("eyJhbGciOiJIUzI1NiJ9.{}", URL_SAFE_NO_PAD.encode(payload));
    let mac = Hmac::<sha2::Sha256>::new_from_slice(KEY).expect("a key").chain_update(&signed);
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(mac.finalize().into_bytes()))
}
