//! Calls to other nodes. There is one connection per peer and traffic class, opened on demand and
//! reopened after a failure.

use super::hello::{Hello, LocalNode};
use super::limits::{CALLS_MAX, HELLO_TIMEOUT, PORT_OFFSET, RECONNECT_DELAY};
use super::secret::CurrentSecret;
use super::stream::PeerStream;
use super::wire::{MessageReader, Outbox, send};
use bytes::{BufMut, Bytes};
use futures_lite::future;
use nacre_runtime::executor::{now, sleep, with_timeout};
use nacre_storage::raft::network::{CallError, PeerChannel, ResponseFuture, Transport};
use nacre_storage::raft::runtime::{LocalOneshotSender, oneshot_channel, spawn};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::fmt;
use std::io;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// The target service of a request, encoded in its first byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Service {
    Hello = 0,
    Raft = 1,
    /// Distro replication of the instances that the sender's clients have published.
    Distro = 2,
    /// A forwarded HTTP client call for which the receiving node is responsible.
    Call = 3,
    /// Turns the connection into a core link: a direct connection between cores of two nodes.
    Link = 4,
}

pub struct Links {
    local: Rc<LocalNode>,
    secret: CurrentSecret,
    links: RefCell<HashMap<(String, PeerChannel), Rc<Link>>>,
}

impl fmt::Debug for Links {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Links").field(&self.local).finish()
    }
}

impl Links {
    pub fn new(local: Rc<LocalNode>, secret: CurrentSecret) -> Rc<Self> {
        Rc::new(Self { local, secret, links: RefCell::default() })
    }

    /// Sends a request to `address` without checking the node's identity.
    pub async fn request(
        &self,
        address: &str,
        channel: PeerChannel,
        service: Service,
        request: &[u8],
        timeout: Duration,
    ) -> Result<Bytes, CallError> {
        self.get_or_spawn_link(address, channel).call(None, service, request, timeout).await
    }

    /// Fetches the handshake message of the node at `address`, even if it is in another cluster.
    pub async fn fetch_hello(&self, address: &str) -> Option<Hello> {
        let link = self.get_or_spawn_link(address, PeerChannel::Control);
        match link.call(None, Service::Hello, &[], HELLO_TIMEOUT).await {
            Ok(response) => Hello::decode(response).ok().map(|(hello, _)| hello),
            Err(_) => link.foreign_hello.take(),
        }
    }

    /// The last handshake message of the node at `address`, if it is connected.
    pub fn last_hello(&self, address: &str, channel: PeerChannel) -> Option<Hello> {
        let links = self.links.borrow();
        links.get(&(address.to_owned(), channel))?.hello.borrow().clone()
    }

    /// The error of the last attempt to connect to `address` on any channel, if it failed.
    pub fn connect_error(&self, address: &str) -> Option<io::ErrorKind> {
        let links = self.links.borrow();
        let channels = links.iter().filter(|((to, _), _)| to == address);
        channels.filter_map(|(_, link)| link.last_attempt.get()).max_by_key(|(at, _)| *at)?.1
    }

    /// The cluster version according to the log entries that this node has applied.
    pub fn cluster_version(&self) -> u16 {
        self.local.cluster_version.get()
    }

    pub(super) async fn open_dedicated_stream(
        &self,
        address: &str,
        channel: PeerChannel,
    ) -> io::Result<(PeerStream, MessageReader, Hello)> {
        let (stream, reader, hello) =
            handshake(address, channel, &self.local, &self.secret).await?;
        self.local.check_peer(&hello).map_err(io::Error::other)?;
        Ok((stream, reader, hello))
    }

    /// Closes all connections, so that new handshakes announce this node's changed identity.
    pub fn reconnect_all(&self) {
        for (_, link) in self.links.borrow_mut().drain() {
            link.outbox.close();
        }
    }

    fn get_or_spawn_link(&self, address: &str, channel: PeerChannel) -> Rc<Link> {
        let mut links = self.links.borrow_mut();
        let link = links.entry((address.to_owned(), channel)).or_insert_with(|| {
            let link = Rc::new(Link::default());
            let (local, secret) = (self.local.clone(), self.secret.clone());
            spawn(run_link(link.clone(), address.to_owned(), channel, local, secret));
            link
        });
        link.clone()
    }
}

impl Transport for Links {
    fn call(
        &self,
        to: u64,
        address: &str,
        channel: PeerChannel,
        request: Bytes,
        timeout: Duration,
    ) -> ResponseFuture {
        let link = self.get_or_spawn_link(address, channel);
        // Include the expected member ID: the node at this address may have a new one after a disk
        // loss.
        let mut message = Vec::with_capacity(8 + request.len());
        message.put_u64_le(to);
        message.put_slice(&request);
        Box::pin(async move { link.call(Some(to), Service::Raft, &message, timeout).await })
    }
}

#[derive(Default)]
struct Link {
    outbox: Outbox,
    calls: RefCell<HashMap<u32, LocalOneshotSender<Result<Bytes, CallError>>>>,
    next_call: Cell<u32>,
    hello: RefCell<Option<Hello>>,
    /// The handshake message of the last connection attempt, if the peer was in another cluster.
    foreign_hello: RefCell<Option<Hello>>,
    /// When the last connection attempt ended, and its error if it failed.
    last_attempt: Cell<Option<(Instant, Option<io::ErrorKind>)>>,
}

impl Link {
    async fn call(
        &self,
        to: Option<u64>,
        service: Service,
        request: &[u8],
        timeout: Duration,
    ) -> Result<Bytes, CallError> {
        if let (Some(to), Some(hello)) = (to, &*self.hello.borrow())
            && let Some(identity) = hello.identity.filter(|identity| identity.node != to)
        {
            let (address, found) = (&hello.address, identity.node);
            let reason =
                format!("expected member {to:016x} at {address}, found member {found:016x}");
            return Err(CallError::NotSent(reason));
        }
        if self.calls.borrow().len() >= CALLS_MAX {
            return Err(CallError::NotSent("too many pending requests to this peer".to_owned()));
        }
        let number = self.next_call.get().wrapping_add(1).max(1);
        self.next_call.set(number);
        let mut message = Vec::with_capacity(1 + request.len());
        message.push(service as u8);
        message.extend_from_slice(request);
        let (done, outcome) = oneshot_channel();
        self.calls.borrow_mut().insert(number, done);
        if !self.outbox.put(number, message.into()) {
            self.calls.borrow_mut().remove(&number);
            return Err(CallError::NotSent("the send queue to this peer is full".to_owned()));
        }
        if let Some(result) = with_timeout(timeout, outcome).await {
            let closed = || CallError::NoResponse("the connection was closed".to_owned());
            return result.unwrap_or_else(|_| Err(closed()));
        }
        self.calls.borrow_mut().remove(&number);
        let reason = format!("no response within {} ms", timeout.as_millis());
        if self.outbox.cancel_unsent(number) {
            return Err(CallError::NotSent(reason));
        }
        Err(CallError::NoResponse(reason))
    }

    /// Fails all pending calls. Calls that are still queued get [`CallError::NotSent`].
    fn fail_all(&self, reason: &str) {
        let calls = self.calls.take();
        for (number, done) in calls {
            let error = match self.outbox.cancel_unsent(number) {
                true => CallError::NotSent(reason.to_owned()),
                false => CallError::NoResponse(reason.to_owned()),
            };
            // The caller may have stopped waiting.
            let _ = done.try_send(Err(error));
        }
    }

    async fn receive_all(&self, stream: &PeerStream, mut reader: MessageReader) -> io::Error {
        loop {
            match reader.read(stream).await {
                Ok((number, response)) => {
                    let call = self.calls.borrow_mut().remove(&number);
                    // The caller may have timed out already, so ignore a failed send.
                    call.map(|done| done.try_send(Ok(response)));
                }
                Err(error) => return error,
            }
        }
    }
}

/// Connects whenever there is something to send, until the link is closed.
async fn run_link(
    link: Rc<Link>,
    address: String,
    channel: PeerChannel,
    local: Rc<LocalNode>,
    secret: CurrentSecret,
) {
    loop {
        link.outbox.wait_for_message().await;
        if link.outbox.is_closed() {
            return link.fail_all("the connection was closed because it is unused");
        }
        let connected = handshake(&address, channel, &local, &secret).await;
        link.last_attempt.set(Some((now(), connected.as_ref().err().map(io::Error::kind))));
        let hello = connected.as_ref().ok().map(|(.., hello)| hello);
        link.foreign_hello.replace(hello.filter(|hello| local.is_other_cluster(hello)).cloned());
        let reason = match connected
            .and_then(|parts| local.check_peer(&parts.2).map_err(io::Error::other).and(Ok(parts)))
        {
            Ok((stream, reader, hello)) => {
                *link.hello.borrow_mut() = Some(hello);
                let sending = link.outbox.send_all(&stream);
                future::or(sending, link.receive_all(&stream, reader)).await
            }
            Err(error) => error,
        };
        link.hello.take();
        link.fail_all(&format!("{address}: {reason}"));
        sleep(RECONNECT_DELAY).await;
    }
}

async fn handshake(
    address: &str,
    channel: PeerChannel,
    local: &LocalNode,
    secret: &CurrentSecret,
) -> io::Result<(PeerStream, MessageReader, Hello)> {
    let stream = PeerStream::connect(&peer_address(address)?, &secret.get()).await?;
    send(&stream, 0, &local.hello().encode(channel)).await?;
    let mut reader = MessageReader::default();
    let timed_out = || io::Error::from(io::ErrorKind::TimedOut);
    let read = with_timeout(super::limits::HANDSHAKE_TIMEOUT, reader.read(&stream))
        .await
        .ok_or_else(timed_out)?;
    let (hello, _) = Hello::decode(read?.1).map_err(io::Error::other)?;
    Ok((stream, reader, hello))
}

/// Converts a member address (host and HTTP port) to the address of its peer port.
pub fn peer_address(address: &str) -> io::Result<String> {
    let port = address.rsplit_once(':').and_then(|(host, port)| {
        let port = port.parse::<u16>().ok()?.checked_add(PORT_OFFSET)?;
        Some(format!("{host}:{port}"))
    });
    port.ok_or_else(|| io::Error::other(format!("{address} is not a valid member address")))
}
