//! Calls to other nodes. There is one connection per peer and traffic class, opened on demand and
//! reopened after a failure.

use super::dial::{Dialer, peer_endpoint};
use super::hello::{Hello, HelloError, LocalNode};
use super::limits::{CALLS_MAX, HELLO_TIMEOUT, RECONNECT_DELAY};
use super::secret::CurrentSecret;
use super::stream::PeerStream;
use super::wire::{MessageReader, Outbox};
use bytes::{BufMut, Bytes};
use futures_lite::future;
use nacre_runtime::executor::{now, sleep, with_timeout, with_timeout_on_time};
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
    /// A request of `nacre scale`.
    Scale = 5,
}

pub struct Links {
    local: Rc<LocalNode>,
    dialer: Rc<Dialer>,
    links: RefCell<HashMap<(String, PeerChannel), Rc<Link>>>,
}

impl fmt::Debug for Links {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Links").field(&self.local).finish()
    }
}

impl Links {
    pub fn new(local: Rc<LocalNode>, secret: CurrentSecret) -> Rc<Self> {
        let dialer = Rc::new(Dialer::new(local.clone(), secret));
        Rc::new(Self { local, dialer, links: RefCell::default() })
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
        let response = link.call(None, Service::Hello, &[], HELLO_TIMEOUT).await;
        let hello = response.ok().and_then(|it| Hello::decode(it).ok()).map(|(hello, _)| hello);

        self.dialer.set_report(address, hello.as_ref());
        self.close_misdirected_links(address);
        hello.or_else(|| link.foreign_hello.take())
    }

    /// Whether the last attempt to probe `address` found a release that cannot be a peer.
    pub fn runs_old_release(&self, address: &str) -> bool {
        let links = self.links.borrow();
        links.get(&(address.to_owned(), PeerChannel::Control)).is_some_and(|it| it.is_old.get())
    }

    /// Discards the IP addresses that the node at `address` has reported in its last hello.
    pub(super) fn forget_report(&self, address: &str) {
        self.dialer.set_report(address, None);
    }

    /// Closes the links to `address` that lead to another node, although the right one is running.
    /// A stale DNS record has this effect when IP addresses are reused.
    fn close_misdirected_links(&self, address: &str) {
        let is_misdirected = |to: &str, link: &Link| {
            to == address
                && link.hello.borrow().as_ref().is_some_and(|hello| hello.address != address)
                && !self.dialer.observed_ips(address).is_empty()
        };

        let mut links = self.links.borrow_mut();
        for (_, link) in links.extract_if(|(to, _), link| is_misdirected(to, link)) {
            link.outbox.close();
        }
    }

    /// The resolver's error, if the last attempt to probe `address` failed to resolve its name.
    pub fn resolve_error(&self, address: &str) -> Option<String> {
        let links = self.links.borrow();
        links.get(&(address.to_owned(), PeerChannel::Control))?.resolve_error.borrow().clone()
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

    pub(super) async fn open_dedicated_stream(
        &self,
        address: &str,
        channel: PeerChannel,
    ) -> io::Result<(PeerStream, MessageReader, Hello)> {
        let (stream, reader, hello) = self.dialer.connect(address, channel).await?;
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
            spawn(run_link(link.clone(), address.to_owned(), channel, self.dialer.clone()));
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
    resolve_error: RefCell<Option<String>>,
    /// The last connection attempt has failed with [`HelloError::OldRelease`].
    is_old: Cell<bool>,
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
        let result = match service {
            Service::Hello => with_timeout_on_time(timeout, outcome).await,
            _ => with_timeout(timeout, outcome).await,
        };
        if let Some(result) = result {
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
async fn run_link(link: Rc<Link>, address: String, channel: PeerChannel, dialer: Rc<Dialer>) {
    let local = &dialer.local;
    loop {
        link.outbox.wait_for_message().await;
        if link.outbox.is_closed() {
            return link.fail_all("the connection was closed because it is unused");
        }
        let started_at = now();
        let connected = dialer.connect(&address, channel).await;
        let error = connected.as_ref().err();
        let failure = error.map(|error| classify_failure(error.kind(), now() - started_at));
        link.last_attempt.set(Some((now(), failure)));
        let unresolved = error.filter(|error| error.kind() == io::ErrorKind::NotFound);
        link.resolve_error.replace(unresolved.map(io::Error::to_string));
        let cause = error.and_then(|error| error.get_ref()?.downcast_ref());
        link.is_old.set(matches!(cause, Some(HelloError::OldRelease(_))));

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

/// A proxy closes a connection immediately if no node is running behind it. A later close is a
/// timeout of the other side, which a slow node notices before its own.
fn classify_failure(kind: io::ErrorKind, elapsed: Duration) -> io::ErrorKind {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, TimedOut, UnexpectedEof};

    match kind {
        BrokenPipe | ConnectionReset | UnexpectedEof if elapsed >= HELLO_TIMEOUT => TimedOut,
        _ => kind,
    }
}

/// Converts a member address (host and HTTP port) to the address of its peer port.
pub fn peer_address(address: &str) -> io::Result<String> {
    peer_endpoint(address).map(|(host, port)| format!("{host}:{port}"))
}
