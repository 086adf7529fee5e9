//! Client for the key service, using the Kubernetes KMS v2 plugin protocol: gRPC over a Unix
//! socket. HashiCorp Vault and cloud providers offer such plugins. Calls are rare, so each uses its
//! own connection.

use bytes::Bytes;
use nacre_proto::services::Message;
use nacre_proto::services::key_management::{
    DECRYPT, DecryptRequest, DecryptResponse, ENCRYPT, EncryptRequest, EncryptResponse, STATUS,
    StatusRequest, StatusResponse,
};
use nacre_runtime::executor::{self, Pollable, within};
use nacre_runtime::panic;
use nacre_storage::at_rest::{DataKey, Encoded, Envelope, Vault};
use nacre_storage::raft::files::{Files, Folder, sealed};
use nacre_transport::outbound::Socket;
use nacre_transport::outbound::grpc::{CallError, Options, call_once};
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

/// Maximum response size. The protocol allows 1 KiB for the encrypted key and 32 KiB of
/// annotations.
const RESPONSE_BYTES_MAX: usize = 64 * 1024 - 1;

/// Bytes read from the socket before a call fails.
const READ_BYTES_MAX: usize = 4 * RESPONSE_BYTES_MAX;

/// A key service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kms {
    socket: PathBuf,
}

impl Kms {
    pub fn new(socket: PathBuf) -> Self {
        Self { socket }
    }

    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// The id of the service's current encryption key.
    ///
    /// # Errors
    /// The service does not respond, or reports that it is unhealthy.
    pub fn key_id(&self) -> io::Result<String> {
        let status: StatusResponse = self.call(STATUS, &StatusRequest {})?;
        match (&*status.healthz, &*status.key_id) {
            (_, "") => Err(self.wrong("the status has no key id")),
            ("ok", _) => Ok(status.key_id),
            (what, _) => Err(self.wrong(&format!("unhealthy: {what}"))),
        }
    }

    /// Generates a data key, and encrypts it with this service.
    ///
    /// # Errors
    /// The service is unreachable or rejects the call.
    pub fn create_key(&self) -> io::Result<Vault> {
        let key = DataKey::random()?;
        Ok(Vault { envelope: self.encrypt(&key)?, key: Arc::new(key) })
    }

    /// Decrypts the data key of an envelope.
    ///
    /// # Errors
    /// The service is unreachable or does not have the key.
    pub fn open_key(&self, envelope: Envelope) -> io::Result<Vault> {
        let key = Arc::new(self.decrypt(&envelope)?);
        Ok(Vault { key, envelope: Envelope { kms: self.socket.clone(), ..envelope } })
    }

    /// Encrypts a data key again, with the service's current key.
    ///
    /// # Errors
    /// The service is unreachable or rejects the call.
    pub fn rewrap_key(&self, old: &Vault) -> io::Result<Vault> {
        Ok(Vault { key: old.key.clone(), envelope: self.encrypt(&old.key)? })
    }

    fn encrypt(&self, key: &DataKey) -> io::Result<Envelope> {
        let plaintext = key.bytes().to_vec();
        let request = EncryptRequest { plaintext, uid: uid()? };
        let made: EncryptResponse = self.call(ENCRYPT, &request)?;
        let EncryptResponse { ciphertext, key_id, annotations } = made;
        if ciphertext.is_empty() || key_id.is_empty() {
            return Err(self.wrong("the response has no ciphertext or no key id"));
        }
        Ok(Envelope::new(self.socket.clone(), key_id, ciphertext, annotations))
    }

    fn decrypt(&self, envelope: &Envelope) -> io::Result<DataKey> {
        let Envelope { key_id, ciphertext, annotations, .. } = envelope.clone();
        let annotations = annotations.into_iter().map(|(key, Encoded(value))| (key, value));
        let request = DecryptRequest {
            ciphertext: ciphertext.0,
            uid: uid()?,
            key_id,
            annotations: annotations.collect(),
        };
        let made: DecryptResponse = self.call(DECRYPT, &request)?;
        DataKey::parse(&made.plaintext)
            .ok_or_else(|| self.wrong("the decrypted data key has the wrong length"))
    }

    fn wrong(&self, why: &str) -> io::Error {
        io::Error::other(format!("key service {}: {why}", self.socket.display()))
    }

    fn call<T: Message + Default>(
        &self,
        path: &'static str,
        request: &impl Message,
    ) -> io::Result<T> {
        let request = request.encode_to_vec();
        let exchange = || panic::isolate("kms", || self.exchange(path, &request));
        // The calling thread may already run an executor, and executors cannot be nested.
        let response = thread::scope(|scope| {
            let worker = thread::Builder::new().name("kms".to_owned());
            let result = worker.spawn_scoped(scope, exchange)?.join().expect("panics are isolated");
            result.map_err(io::Error::other)?
        });
        let response = response.map_err(|error| match error {
            CallError::Io(error) => match error.kind() {
                ErrorKind::WouldBlock | ErrorKind::TimedOut => self.wrong("timed out"),
                _ => self.wrong(&error.to_string()),
            },
            error => self.wrong(&format!("{path} failed: {error}")),
        })?;
        T::decode(response).map_err(|error| self.wrong(&error.to_string()))
    }

    fn exchange(&self, path: &'static str, message: &[u8]) -> Result<Bytes, CallError> {
        let stream = self.connect()?;
        let options = Options {
            is_tls: false,
            authority: "localhost",
            user_agent: "nacre",
            response_bytes_max: RESPONSE_BYTES_MAX,
            concurrent_calls: 1,
        };
        executor::run(async {
            let socket = Socket::new(Pollable::new(stream)?.into()).with_read_limit(READ_BYTES_MAX);
            let response = within(TIMEOUT, call_once(socket, options, path, message)).await;
            response.ok_or(io::Error::from(ErrorKind::TimedOut))?
        })?
    }

    fn connect(&self) -> io::Result<UnixStream> {
        let socket =
            socket_with(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
        // Bounds `connect`, which blocks while the service's backlog is full.
        set_socket_timeout(&socket, Timeout::Send, Some(TIMEOUT))?;
        connect(&socket, &SocketAddrUnix::new(&self.socket)?)?;
        let stream = UnixStream::from(socket);
        stream.set_nonblocking(true)?;
        Ok(stream)
    }
}

/// Opens an existing directory, with the key service that its envelope names if it is encrypted.
///
/// # Errors
/// The envelope cannot be read or decrypted.
pub fn open_files(directory: Folder) -> io::Result<Arc<dyn Files>> {
    let open = |envelope: Envelope| Kms::new(envelope.kms.clone()).open_key(envelope);
    let key = Envelope::read(directory.path())?.map(open).transpose()?;
    Ok(sealed::files(directory, key.as_ref()))
}

/// A random id that identifies a call in the service's logs.
fn uid() -> io::Result<String> {
    use ring::rand::{SecureRandom, SystemRandom};
    let mut bytes = [0; 16];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(|_| io::Error::other("failed to get random bytes"))?;
    Ok(format!("{:032x}", u128::from_le_bytes(bytes)))
}
