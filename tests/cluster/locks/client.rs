//! Test clients for the Nacos lock API and the typed gRPC lock API.

use nacre_client::messages::GrpcStream;
use nacre_client::{Client, ClientError, Profile};
use nacre_proto::standard::Message;
use nacre_proto::typed::lock::{
    AcquireLockRequest, AcquireLockResponse, GetLockRequest, GetLockResponse, Key, LockType,
    ReleaseLockRequest, ReleaseLockResponse, RenewLockRequest, RenewLockResponse,
};
use nacre_testkit::grpc;
use nacre_testkit::wait::{WAIT, until};
use serde_json::{Value, json};
use std::net::SocketAddr;

/// A lease or wait time longer than any test.
pub const LONG_MS: u32 = 1_800_000;

/// A client of the typed API. It uses reentrant locks, like [`NacosClient`].
#[derive(Clone)]
pub struct TypedClient {
    pub address: SocketAddr,
    pub token: String,
}

fn key(name: &str) -> Option<Key> {
    Some(Key { name: name.into(), r#type: LockType::Reentrant.into() })
}

impl TypedClient {
    pub fn new(address: SocketAddr, token: &str) -> Self {
        Self { address, token: token.into() }
    }

    fn start<R: Message + Default>(&self, method: &str, request: &impl Message) -> GrpcStream<R> {
        let path = format!("/nacre.lock.v1.LockService/{method}");
        let fields = [("accesstoken", &*self.token)];
        let mut call = GrpcStream::open(self.address, &path, &fields, WAIT).expect("a call");
        call.send(request).and_then(|()| call.half_close()).expect("send");
        call
    }

    fn call<R: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> Result<R, String> {
        self.start(method, request).read_response(WAIT).expect("a response")
    }

    /// Retries while the status is UNAVAILABLE: a busy machine can cause an election at any time.
    fn retrying<R: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> Result<R, String> {
        let mut result = Err(String::new());
        until("the cluster is available", || {
            result = self.call(method, request);
            !result.as_ref().is_err_and(|status| status.starts_with("14 "))
        });
        result
    }

    /// Tries once to acquire the lock. Returns the fencing token, or `None` if the lock is busy.
    pub fn try_acquire(
        &self,
        name: &str,
        owner: &str,
        lease_ms: u32,
    ) -> Result<Option<u64>, String> {
        let request =
            AcquireLockRequest { key: key(name), owner: owner.into(), lease_ms, wait_ms: 0 };
        let response: AcquireLockResponse = self.call("AcquireLock", &request)?;
        Ok(response.acquired.then_some(response.fencing_token))
    }

    pub fn acquire(&self, name: &str, owner: &str, lease_ms: u32, wait_ms: u32) -> Option<u64> {
        let request = AcquireLockRequest { key: key(name), owner: owner.into(), lease_ms, wait_ms };
        let response: AcquireLockResponse =
            self.retrying("AcquireLock", &request).expect("acquire");
        response.acquired.then_some(response.fencing_token)
    }

    /// Starts a blocking `AcquireLock` call, and returns once `owner` is in the wait queue.
    pub fn join_wait_queue(&self, name: &str, owner: &str) -> GrpcStream<AcquireLockResponse> {
        let (lease_ms, wait_ms) = (LONG_MS, LONG_MS);
        let request = AcquireLockRequest { key: key(name), owner: owner.into(), lease_ms, wait_ms };
        let call = self.start("AcquireLock", &request);
        until("the owner is queued", || {
            self.lock_waiters(name).iter().any(|waiter| waiter == owner)
        });
        call
    }

    pub fn renew(&self, name: &str, owner: &str, fencing_token: u64) -> Result<u64, String> {
        let request =
            RenewLockRequest { key: key(name), owner: owner.into(), fencing_token, lease_ms: 1 };
        self.retrying("RenewLock", &request).map(|it: RenewLockResponse| it.fencing_token)
    }

    pub fn try_renew(&self, name: &str, owner: &str, fencing_token: u64) -> Result<u64, String> {
        let (key, owner) = (key(name), owner.into());
        let request = RenewLockRequest { key, owner, fencing_token, lease_ms: LONG_MS };
        self.call("RenewLock", &request).map(|it: RenewLockResponse| it.fencing_token)
    }

    pub fn release(&self, name: &str, owner: &str, fencing_token: u64) -> bool {
        let request = ReleaseLockRequest { key: key(name), owner: owner.into(), fencing_token };
        self.retrying::<ReleaseLockResponse>("ReleaseLock", &request).expect("release").released
    }

    pub fn get_lock(&self, name: &str) -> Result<GetLockResponse, String> {
        self.retrying("GetLock", &GetLockRequest { key: key(name) })
    }

    pub fn lock_holder(&self, name: &str) -> Option<String> {
        self.get_lock(name).expect("get").holder.map(|holder| holder.owner)
    }

    pub fn lock_waiters(&self, name: &str) -> Vec<String> {
        self.get_lock(name).expect("get").waiters.into_iter().map(|waiter| waiter.owner).collect()
    }
}

/// A connection like that of Java's `LockService`. It uses reentrant locks.
pub struct NacosClient {
    pub client: Client,
    owner: String,
    token: String,
}

impl NacosClient {
    /// An empty `owner` simulates a client older than 3.3.
    pub fn connect(node: &TypedClient, owner: &str) -> Self {
        let client = grpc::connect_as(node.address, Profile::for_module("lock"));
        Self { client, owner: owner.into(), token: node.token.clone() }
    }

    /// Sends a lock operation. The fields of `overrides` replace those of `lockInstance`.
    pub fn call(&self, operation: &str, name: &str, overrides: &Value) -> Value {
        self.try_call(operation, name, overrides).expect("a response")
    }

    /// Like [`Self::call`], but returns an error if the connection is lost.
    pub fn try_call(
        &self,
        operation: &str,
        name: &str,
        overrides: &Value,
    ) -> Result<Value, ClientError> {
        let mut instance = json!({
            "key": name, "lockType": "REENTRANT", "owner": self.owner, "expiredTime": LONG_MS,
        });
        for (member, value) in overrides.as_object().into_iter().flatten() {
            instance[member] = value.clone();
        }
        let body = json!({"lockInstance": instance, "lockOperationEnum": operation}).to_string();
        let headers = [("accessToken", &*self.token)];
        let response = self.client.call_raw("LockOperationRequest", body.as_bytes(), &headers)?;
        assert_eq!(response.kind, "LockOperationResponse");
        response.json()
    }

    /// Runs `operation` and returns the reentrant hold count; `None` if it is rejected.
    pub fn hold_count(&self, operation: &str, name: &str) -> Option<u64> {
        let mut response = Value::Null;
        until("a leader", || {
            response = self.call(operation, name, &json!({}));
            !response["message"].to_string().contains("no leader")
        });
        assert_eq!(response["resultCode"], 200, "{response}");
        assert_eq!(response["result"], response["lockResult"]["success"], "{response}");
        response["lockResult"]["reentrantCount"].as_u64().filter(|_| response["result"] == true)
    }

    /// Sends an `ACQUIRE` with a wait time. Returns the queue position, or `None` if granted.
    pub fn acquire_or_queue(&self, name: &str, is_retry: bool) -> Option<u64> {
        let response =
            self.call("ACQUIRE", name, &json!({"waitTime": LONG_MS, "waiterRetry": is_retry}));
        let position = response["lockResult"]["waitPosition"].as_u64();
        assert_eq!(response["result"], position.is_none(), "{response}");
        position
    }

    pub fn expect_lock_available_push(&self, name: &str) {
        let push =
            self.client.wait_push(WAIT, "an offer", |push| push.kind == "LockNotificationRequest");
        let push: Value = serde_json::from_slice(&push.expect("a push").body).expect("JSON");
        let members = ["lockKey", "lockType", "owner", "notificationType"].map(|it| &push[it]);
        assert_eq!(members, [name, "REENTRANT", &*self.owner, "AVAILABLE"]);
    }
}
