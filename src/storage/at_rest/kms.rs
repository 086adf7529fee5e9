//! The key service, by the plugin protocol of Kubernetes (KMS v2): gRPC over a Unix socket. Vault
//! and cloud providers have such plugins. Each call has a connection of its own, since there are
//! few.

use super::data_key::DataKey;
use super::envelope::{Encoded, Envelope};
use nacre_proto::services::Message;
use nacre_proto::services::key_management::{
    DECRYPT, DecryptRequest, DecryptResponse, ENCRYPT, EncryptRequest, EncryptResponse, STATUS,
    StatusRequest, StatusResponse,
};
use nacre_runtime::executor::with_socket_deadline;
use nacre_runtime::panic;
use nacre_transport::grpc::client::{Answer, CallOptions, Client};
use percent_encoding::percent_decode;
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType, connect, socket_with};
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Time for connecting, and for the call after that. Plugins call a remote service themselves.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Bytes of an answer. The protocol allows 1 KiB for the encrypted key, and 32 KiB beside it.
const ANSWER_BYTES_MAX: usize = 64 * 1024 - 1;

/// Bytes of an answer's frames that are read before it is given up.
const READ_BYTES_MAX: usize = 4 * ANSWER_BYTES_MAX;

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

    /// The key that it encrypts with now.
    ///
    /// # Errors
    /// It does not answer, or says that it is not well.
    pub fn key_id(&self) -> io::Result<String> {
        let status: StatusResponse = self.call(STATUS, &StatusRequest {})?;
        match (&*status.healthz, &*status.key_id) {
            (_, "") => Err(self.wrong("the status has no key id")),
            ("ok", _) => Ok(status.key_id),
            (what, _) => Err(self.wrong(&format!("unhealthy: {what}"))),
        }
    }

    pub(super) fn encrypt(&self, key: &DataKey) -> io::Result<Envelope> {
        let plaintext = key.bytes().to_vec();
        let request = EncryptRequest { plaintext, uid: uid()? };
        let made: EncryptResponse = self.call(ENCRYPT, &request)?;
        let EncryptResponse { ciphertext, key_id, annotations } = made;
        if ciphertext.is_empty() || key_id.is_empty() {
            return Err(self.wrong("the response has no ciphertext or no key id"));
        }
        Ok(Envelope::new(self.socket.clone(), key_id, ciphertext, annotations))
    }

    pub(super) fn decrypt(&self, envelope: &Envelope) -> io::Result<DataKey> {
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

    fn call<T: Message + Default>(&self, path: &str, request: &impl Message) -> io::Result<T> {
        let answer = panic::isolate("kms", || self.ask(path, &request.encode_to_vec()));
        let answer = answer.unwrap_or_else(|panicked| Err(io::Error::other(panicked)));
        let answer = answer.map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => self.wrong("timed out"),
            _ => self.wrong(&error.to_string()),
        })?;
        let Some(message) = answer.message() else {
            let text = percent_decode(&answer.text).decode_utf8_lossy();
            let status = answer.status.map_or("none".to_owned(), |status| status.to_string());
            return Err(self.wrong(&format!("{path} failed: gRPC status {status}, {text}")));
        };
        T::decode(message).map_err(|error| self.wrong(&error.to_string()))
    }

    fn ask(&self, path: &str, message: &[u8]) -> io::Result<Answer> {
        let socket =
            socket_with(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
        // Also bounds `connect`, which blocks while the service's backlog is full.
        set_socket_timeout(&socket, Timeout::Send, Some(TIMEOUT))?;
        connect(&socket, &SocketAddrUnix::new(&self.socket)?)?;
        let watched = socket.try_clone()?;
        with_socket_deadline(watched, TIMEOUT, || Self::exchange(socket.into(), path, message))
    }

    fn exchange(mut socket: UnixStream, path: &str, message: &[u8]) -> io::Result<Answer> {
        let options = CallOptions {
            scheme: "http",
            authority: "localhost".into(),
            agent: "nacre",
            answer_bytes_max: ANSWER_BYTES_MAX,
        };
        let (mut out, mut done, mut total) = (Vec::new(), Vec::new(), 0);
        let mut client = Client::new(options, &mut out);
        client.call(path, message, &mut out);
        let mut chunk = vec![0; 4_096];
        while total < READ_BYTES_MAX {
            socket.write_all(&out)?;
            out.clear();
            let count = socket.read(&mut chunk)?;
            if count == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            total += count;
            let received = client.receive(&chunk[..count], &mut out, &mut done);
            if let Some((_, answer)) = done.pop() {
                return Ok(answer);
            }
            received.map_err(|_| io::Error::other("the response is not gRPC"))?;
        }
        Err(io::Error::other("the response is too long"))
    }
}

/// Names a call in the logs of the service.
fn uid() -> io::Result<String> {
    use ring::rand::{SecureRandom, SystemRandom};
    let mut bytes = [0; 16];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(|_| io::Error::other("failed to get random bytes"))?;
    Ok(format!("{:032x}", u128::from_le_bytes(bytes)))
}
