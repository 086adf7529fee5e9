//! KMS client that uses the Kubernetes KMS v2 plugin protocol (gRPC over a Unix socket), which
//! Vault and cloud providers support. Calls are rare, so each uses its own connection.

use bytes::Bytes;
use nacre_proto::services::Message;
use nacre_proto::services::key_management::{
    DECRYPT, DecryptRequest, DecryptResponse, ENCRYPT, EncryptRequest, EncryptResponse, STATUS,
    StatusRequest, StatusResponse,
};
use nacre_runtime::executor::{self, Pollable, with_timeout};
use nacre_runtime::panic;
use nacre_storage::at_rest::{Base64Bytes, DataKey, DataKeyStore, KeyEnvelope};
use nacre_storage::raft::files::{Directory, StoreFiles, sealed};
use nacre_transport::outbound::Socket;
use nacre_transport::outbound::grpc::{CallError, ClientOptions, call_once};
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType, connect, socket_with};
use std::io::{self, ErrorKind};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

/// Timeout for connecting, and then for the call. Plugins call a remote service themselves.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum response size. The protocol allows a 1 KiB encrypted key and 32 KiB of annotations.
const RESPONSE_BYTES_MAX: usize = 64 * 1024 - 1;

/// Maximum bytes read from the socket per call.
const READ_BYTES_MAX: usize = 4 * RESPONSE_BYTES_MAX;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kms {
    socket: PathBuf,
}

impl Kms {
    pub fn new(socket: PathBuf) -> Self {
        Self { socket }
    }

    /// Prefers the configured service to the one that an envelope names, which may be out of date.
    pub fn select(configured: Option<&Self>, envelope: &KeyEnvelope) -> Self {
        configured.cloned().unwrap_or_else(|| Self::new(envelope.kms.clone()))
    }

    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// Returns the ID of the KMS's current key. Fails if the KMS is unreachable or unhealthy.
    pub fn current_key_id(&self) -> io::Result<String> {
        let status: StatusResponse = self.call(STATUS, &StatusRequest {})?;
        match (&*status.healthz, &*status.key_id) {
            (_, "") => Err(self.to_io_error("the status has no key id")),
            ("ok", _) => Ok(status.key_id),
            (health, _) => Err(self.to_io_error(&format!("unhealthy: {health}"))),
        }
    }

    pub fn create_data_key(&self) -> io::Result<DataKeyStore> {
        let key = DataKey::random()?;
        Ok(DataKeyStore { envelope: self.encrypt_data_key(&key)?, key: Arc::new(key) })
    }

    /// Decrypts an envelope's data key. Fails if the KMS is unreachable or lacks the wrapping key.
    pub fn unwrap_key(&self, envelope: KeyEnvelope) -> io::Result<DataKeyStore> {
        let key = Arc::new(self.decrypt_data_key(&envelope)?);
        Ok(DataKeyStore { key, envelope: KeyEnvelope { kms: self.socket.clone(), ..envelope } })
    }

    pub fn rewrap_key(&self, old: &DataKeyStore) -> io::Result<DataKeyStore> {
        Ok(DataKeyStore { key: old.key.clone(), envelope: self.encrypt_data_key(&old.key)? })
    }

    fn encrypt_data_key(&self, key: &DataKey) -> io::Result<KeyEnvelope> {
        let plaintext = key.bytes().to_vec();
        let request = EncryptRequest { plaintext, uid: new_request_id()? };
        let response: EncryptResponse = self.call(ENCRYPT, &request)?;
        let EncryptResponse { ciphertext, key_id, annotations } = response;
        if ciphertext.is_empty() || key_id.is_empty() {
            return Err(self.to_io_error("the response has no ciphertext or no key id"));
        }
        Ok(KeyEnvelope::new(self.socket.clone(), key_id, ciphertext, annotations))
    }

    fn decrypt_data_key(&self, envelope: &KeyEnvelope) -> io::Result<DataKey> {
        let KeyEnvelope { key_id, ciphertext, annotations, .. } = envelope.clone();
        let annotations = annotations.into_iter().map(|(key, Base64Bytes(value))| (key, value));
        let request = DecryptRequest {
            ciphertext: ciphertext.0,
            uid: new_request_id()?,
            key_id,
            annotations: annotations.collect(),
        };
        let response: DecryptResponse = self.call(DECRYPT, &request)?;
        DataKey::from_slice(&response.plaintext)
            .ok_or_else(|| self.to_io_error("the decrypted data key has the wrong length"))
    }

    fn to_io_error(&self, reason: &str) -> io::Error {
        io::Error::other(format!("key service {}: {reason}", self.socket.display()))
    }

    fn call<T: Message + Default>(
        &self,
        path: &'static str,
        request: &impl Message,
    ) -> io::Result<T> {
        let request = request.encode_to_vec();
        let exchange = || panic::isolate("kms", || self.call_blocking(path, &request));
        // Use a new thread: the caller may already run an executor, and executors cannot be nested.
        let response = thread::scope(|scope| {
            let worker = thread::Builder::new().name("kms".to_owned());
            let result = worker.spawn_scoped(scope, exchange)?.join().expect("panics are isolated");
            result.map_err(io::Error::other)?
        });
        let response = response.map_err(|error| match error {
            CallError::Io(error) => match error.kind() {
                ErrorKind::WouldBlock | ErrorKind::TimedOut => self.to_io_error("timed out"),
                _ => self.to_io_error(&error.to_string()),
            },
            error => self.to_io_error(&format!("{path} failed: {error}")),
        })?;
        T::decode(response).map_err(|error| self.to_io_error(&error.to_string()))
    }

    fn call_blocking(&self, path: &'static str, message: &[u8]) -> Result<Bytes, CallError> {
        let stream = self.connect()?;
        let options = ClientOptions {
            is_tls: false,
            authority: "localhost",
            user_agent: "nacre",
            response_bytes_max: RESPONSE_BYTES_MAX,
            concurrent_calls: 1,
        };
        executor::run(async {
            let socket = Socket::new(Pollable::new(stream)?.into()).with_read_limit(READ_BYTES_MAX);
            let response = with_timeout(TIMEOUT, call_once(socket, options, path, message)).await;
            response.ok_or(io::Error::from(ErrorKind::TimedOut))?
        })?
    }

    fn connect(&self) -> io::Result<UnixStream> {
        let socket =
            socket_with(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
        // The send timeout also bounds `connect`, which blocks while the KMS's backlog is full.
        set_socket_timeout(&socket, Timeout::Send, Some(TIMEOUT))?;
        connect(&socket, &SocketAddrUnix::new(&self.socket)?)?;
        let stream = UnixStream::from(socket);
        stream.set_nonblocking(true)?;
        Ok(stream)
    }
}

/// Opens an existing data directory. If it is encrypted, `configured` or else the KMS that its
/// key envelope names decrypts the key.
pub fn open_store_files(
    directory: Directory,
    configured: Option<&Kms>,
) -> io::Result<Arc<dyn StoreFiles>> {
    let open = |envelope: KeyEnvelope| Kms::select(configured, &envelope).unwrap_key(envelope);
    let key = KeyEnvelope::read(directory.path())?.map(open).transpose()?;
    Ok(sealed::files(directory, key.as_ref()))
}

/// Returns a random ID that identifies a call in the KMS's logs.
fn new_request_id() -> io::Result<String> {
    use aws_lc_rs::rand::{SecureRandom, SystemRandom};
    let mut bytes = [0; 16];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(|_| io::Error::other("failed to get random bytes"))?;
    Ok(format!("{:032x}", u128::from_le_bytes(bytes)))
}
