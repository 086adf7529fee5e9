//! The lock calls of nacre's typed API and of etcd's `v3lockpb.Lock`.

use crate::h2_driver::Connection;
use nacre_proto::typed::lock::{
    AcquireLockRequest, AcquireLockResponse, Key, ReleaseLockRequest, ReleaseLockResponse,
};
use prost::Message;
use std::io;
use std::rc::Rc;

/// Lease duration: longer than a run, so that no renewals are needed.
const LEASE_S: u32 = 1_800;

#[derive(Message)]
struct LeaseGrantRequest {
    #[prost(int64, tag = "1")]
    ttl_s: i64,
}

#[derive(Message)]
struct LeaseGrantResponse {
    #[prost(int64, tag = "2")]
    id: i64,
}

#[derive(Message)]
struct LockRequest {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(int64, tag = "2")]
    lease: i64,
}

#[derive(Message)]
struct LockResponse {
    #[prost(string, tag = "2")]
    key: String,
}

#[derive(Message)]
pub(super) struct UnlockRequest {
    #[prost(string, tag = "1")]
    key: String,
}

pub(super) struct LockClient {
    connection: Rc<Connection>,
    name: String,
    owner: String,
    /// The etcd lease id; `None` when the server is nacre.
    etcd_lease: Option<i64>,
}

pub(super) enum ReleaseRequest {
    Nacre(ReleaseLockRequest),
    Etcd(UnlockRequest),
}

impl LockClient {
    pub(super) async fn open(
        connection: Rc<Connection>,
        is_etcd: bool,
        name: String,
        client: usize,
    ) -> io::Result<Self> {
        let mut session = Self { connection, name, owner: client.to_string(), etcd_lease: None };
        if is_etcd {
            let request = LeaseGrantRequest { ttl_s: LEASE_S.into() };
            let LeaseGrantResponse { id } =
                session.call("/etcdserverpb.Lease/LeaseGrant", &request).await?;
            session.etcd_lease = Some(id);
        }
        Ok(session)
    }

    async fn call<R: Message + Default>(
        &self,
        path: &str,
        request: &impl Message,
    ) -> io::Result<R> {
        let body = request.encode_to_vec();
        let message = [&[0][..], &(body.len() as u32).to_be_bytes(), &body].concat();
        let response = self.connection.call_method(path, message.into()).await?;
        R::decode(response).map_err(io::Error::other)
    }

    pub(super) async fn acquire(&self) -> io::Result<ReleaseRequest> {
        let name = self.name.clone();
        if let Some(lease) = self.etcd_lease {
            let request = LockRequest { name, lease };
            let LockResponse { key } = self.call("/v3lockpb.Lock/Lock", &request).await?;
            return Ok(ReleaseRequest::Etcd(UnlockRequest { key }));
        }
        let (key, owner) = (Some(Key { name, ..Key::default() }), self.owner.clone());
        let lease_ms = LEASE_S * 1_000;
        let request = AcquireLockRequest { key, owner, lease_ms, wait_ms: lease_ms };
        let AcquireLockResponse { acquired, fencing_token, .. } =
            self.call("/nacre.lock.v1.LockService/AcquireLock", &request).await?;
        let release = ReleaseLockRequest { key: request.key, owner: request.owner, fencing_token };
        let release = acquired.then_some(ReleaseRequest::Nacre(release));
        release.ok_or_else(|| io::Error::other("the lock was not acquired"))
    }

    pub(super) async fn release(&self, release: ReleaseRequest) -> io::Result<()> {
        match release {
            ReleaseRequest::Etcd(request) => self.call("/v3lockpb.Lock/Unlock", &request).await,
            ReleaseRequest::Nacre(request) => {
                let ReleaseLockResponse { released } =
                    self.call("/nacre.lock.v1.LockService/ReleaseLock", &request).await?;
                released.then_some(()).ok_or_else(|| io::Error::other("the lock was not held"))
            }
        }
    }
}
