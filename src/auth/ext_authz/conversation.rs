//! The connection of one core to the policy service: one, with many questions at a time. A task
//! drives it while there are questions, and some time longer.

use super::place::{Place, tcp, unix};
use crate::limits::{POLICY_ANSWER_BYTES_MAX, POLICY_IDLE_MS, POLICY_REST_MS};
use futures_lite::future;
use nacre_proto::services::Message;
use nacre_proto::services::authorization::{CHECK, CheckResponse};
use nacre_runtime::executor::{Pollable, now, sleep, spawn, within};
use nacre_runtime::panic::isolate_future;
use nacre_transport::grpc::client::{Answer, CallOptions, Client};
use rustls::ClientConnection;
use std::cell::RefCell;
use std::collections::{HashMap, VecDeque};
use std::future::poll_fn;
use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::AsFd;
use std::rc::Rc;
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

/// Bytes read at a time.
const READ_BYTES: usize = 4_096;

/// Cheap to clone.
#[derive(Clone)]
pub struct Conversation(Rc<Shared>);

struct Shared {
    place: Place,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    /// Questions that were not sent yet.
    queue: VecDeque<(u64, Vec<u8>)>,
    /// Questions whose answers nobody waits for any more.
    left: Vec<u64>,
    waiting: HashMap<u64, Waiting, ahash::RandomState>,
    next: u64,
    is_running: bool,
    driver: Option<Waker>,
    has_news: bool,
    /// How often something has arrived.
    heard: u64,
    /// The service hangs: the connection is of no more use.
    is_hanging: bool,
    rests_until: Option<Instant>,
    /// It could not be asked the last time, and the log says so.
    is_away: bool,
}

/// Somebody who waits for an answer.
#[derive(Default)]
struct Waiting {
    /// `Some(None)`: there will be none.
    answer: Option<Option<bool>>,
    waker: Option<Waker>,
}

impl State {
    fn tell_driver(&mut self) {
        self.has_news = true;
        if let Some(driver) = self.driver.take() {
            driver.wake();
        }
    }

    fn answer(&mut self, ticket: u64, answer: Option<bool>) {
        if let Some(waiting) = self.waiting.get_mut(&ticket) {
            waiting.answer = Some(answer);
            if let Some(waker) = waiting.waker.take() {
                waker.wake();
            }
        }
    }
}

/// Removes a question when its task ends or is dropped.
struct Asked<'a> {
    shared: &'a Shared,
    ticket: u64,
}

impl Drop for Asked<'_> {
    fn drop(&mut self) {
        let mut state = self.shared.state.borrow_mut();
        let waiting = state.waiting.remove(&self.ticket);
        if waiting.is_some_and(|waiting| waiting.answer.is_none()) {
            state.left.push(self.ticket);
            state.tell_driver();
        }
    }
}

impl Conversation {
    pub fn new(place: Place) -> Self {
        Self(Rc::new(Shared { place, state: RefCell::default() }))
    }

    /// Asks whether something is allowed. `None`: there is no answer in time.
    pub async fn check(&self, message: &[u8], timeout: Duration) -> Option<bool> {
        let (asked, heard) = {
            let mut state = self.0.state.borrow_mut();
            if state.rests_until.is_some_and(|until| now() < until) {
                return None;
            }
            let ticket = state.next;
            state.next += 1;
            state.queue.push_back((ticket, message.to_vec()));
            state.waiting.insert(ticket, Waiting::default());
            state.tell_driver();
            if !std::mem::replace(&mut state.is_running, true) {
                spawn(drive(self.0.clone())).detach();
            }
            (Asked { shared: &self.0, ticket }, state.heard)
        };
        let answer = poll_fn(|cx| {
            let mut state = self.0.state.borrow_mut();
            let waiting = state.waiting.get_mut(&asked.ticket).expect("removed by its own guard");
            match waiting.answer {
                Some(answer) => Poll::Ready(answer),
                None => {
                    waiting.waker = Some(cx.waker().clone());
                    Poll::Pending
                }
            }
        });
        let answer = within(timeout, answer).await;
        if answer.is_none() {
            let mut state = self.0.state.borrow_mut();
            if state.heard == heard {
                // Others would wait for nothing, too.
                state.is_hanging = true;
                state.tell_driver();
            }
        }
        answer.flatten()
    }
}

/// Lasts while there are questions.
async fn drive(shared: Rc<Shared>) {
    loop {
        let ended = isolate_future("policy", converse(&shared)).await;
        let ended = ended.unwrap_or_else(|panicked| Err(io::Error::other(panicked)));
        let mut state = shared.state.borrow_mut();
        state.is_hanging = false;
        match ended {
            // A connection may end in order while there are new questions.
            Ok(()) if !state.queue.is_empty() => continue,
            Ok(()) => {}
            Err(error) => {
                if !std::mem::replace(&mut state.is_away, true) {
                    let address = shared.place.authority();
                    tracing::warn!(
                        target: "nacre::auth",
                        address,
                        %error,
                        "policy service is unavailable"
                    );
                }
                state.rests_until = now().checked_add(Duration::from_millis(POLICY_REST_MS));
                state.queue.clear();
                let tickets: Vec<u64> = state.waiting.keys().copied().collect();
                tickets.into_iter().for_each(|ticket| state.answer(ticket, None));
            }
        }
        state.left.clear();
        state.is_running = false;
        return;
    }
}

async fn converse(shared: &Shared) -> io::Result<()> {
    match &shared.place {
        Place::Unix(path) => Line { socket: unix(path)?, tls: None }.converse(shared).await,
        Place::Tcp { host, port, trust } => {
            let tls = match trust {
                Some(trust) => Some(Box::new(trust.session(host, &[b"h2"])?)),
                None => None,
            };
            let connected = future::or(async { Some(tcp(host, *port).await) }, async {
                hanging(shared).await;
                None
            });
            let socket = connected.await.unwrap_or_else(|| Err(silent()))?;
            Line { socket, tls }.converse(shared).await
        }
    }
}

fn silent() -> io::Error {
    io::Error::new(ErrorKind::TimedOut, "request timed out")
}

/// Waits until a question was given up and nothing has been heard since it was asked.
async fn hanging(shared: &Shared) {
    while !shared.state.borrow().is_hanging {
        news(shared).await;
    }
}

/// Waits until questions came or were given up.
async fn news(shared: &Shared) {
    poll_fn(|cx| {
        let mut state = shared.state.borrow_mut();
        if std::mem::take(&mut state.has_news) {
            return Poll::Ready(());
        }
        state.driver = Some(cx.waker().clone());
        Poll::Pending
    })
    .await;
}

/// An open connection.
struct Line<S: AsFd> {
    socket: Pollable<S>,
    tls: Option<Box<ClientConnection>>,
}

impl<S: AsFd> Line<S>
where
    for<'a> &'a S: Read + Write,
{
    /// Lasts until the service has ended the connection in order, or nobody has asked for a while.
    async fn converse(mut self, shared: &Shared) -> io::Result<()> {
        let options = CallOptions {
            scheme: if self.tls.is_some() { "https" } else { "http" },
            authority: shared.place.authority().into(),
            agent: "nacre",
            answer_bytes_max: POLICY_ANSWER_BYTES_MAX,
        };
        let (mut out, mut input, mut done) = (Vec::new(), Vec::new(), Vec::new());
        let mut client = Client::new(options, &mut out);
        let mut tickets: HashMap<u32, u64, ahash::RandomState> = HashMap::default();
        loop {
            {
                let mut state = shared.state.borrow_mut();
                if state.is_hanging {
                    return Err(silent());
                }
                give_up(&mut state, &mut client, &mut tickets, &mut out);
                while client.has_room()
                    && let Some((ticket, message)) = state.queue.pop_front()
                {
                    tickets.insert(client.call(CHECK, &message, &mut out), ticket);
                }
            }
            let is_unsent = self.write(&mut out)?;
            if client.is_over() && tickets.is_empty() {
                return Ok(());
            }
            if !self.wait(shared, is_unsent, tickets.is_empty()).await? {
                return Ok(());
            }
            let is_open = self.read(&mut input)?;
            if !input.is_empty() {
                let received = client.receive(&input, &mut out, &mut done);
                input.clear();
                let mut state = shared.state.borrow_mut();
                state.heard += 1;
                for (stream, answer) in done.drain(..) {
                    if let Some(ticket) = tickets.remove(&stream) {
                        let answer = judge(&answer, &mut state, &shared.place);
                        state.answer(ticket, answer);
                    }
                }
                received.map_err(|_| io::Error::other("the response is not gRPC"))?;
            }
            if !is_open {
                let is_idle = tickets.is_empty();
                return if is_idle { Ok(()) } else { Err(ErrorKind::UnexpectedEof.into()) };
            }
        }
    }

    /// Waits until there is something to do. False if there was nothing for a long time.
    async fn wait(&self, shared: &Shared, is_unsent: bool, is_idle: bool) -> io::Result<bool> {
        let told = async {
            news(shared).await;
            Ok(true)
        };
        let readable = async { self.socket.readable().await.map(|()| true) };
        let writable = async {
            match is_unsent {
                true => self.socket.writable().await.map(|()| true),
                false => future::pending().await,
            }
        };
        let over = async {
            match is_idle {
                true => sleep(Duration::from_millis(POLICY_IDLE_MS)).await,
                false => future::pending().await,
            }
            Ok(false)
        };
        future::or(future::or(told, readable), future::or(writable, over)).await
    }

    /// Sends what the socket takes. True if something is left.
    fn write(&mut self, out: &mut Vec<u8>) -> io::Result<bool> {
        let mut socket = self.socket.get_ref();
        let Some(tls) = &mut self.tls else {
            while !out.is_empty() {
                match socket.write(out) {
                    Ok(sent) => drop(out.drain(..sent)),
                    Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(true),
                    Err(error) => return Err(error),
                }
            }
            return Ok(false);
        };
        loop {
            let taken = tls.writer().write(out)?;
            out.drain(..taken);
            while tls.wants_write() {
                match tls.write_tls(&mut socket) {
                    Ok(_) => {}
                    Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(true),
                    Err(error) => return Err(error),
                }
            }
            if out.is_empty() || taken == 0 {
                return Ok(false);
            }
        }
    }

    /// Reads what is there. False if nothing follows.
    fn read(&mut self, input: &mut Vec<u8>) -> io::Result<bool> {
        let mut socket = self.socket.get_ref();
        let mut chunk = [0; READ_BYTES];
        loop {
            let read = match &mut self.tls {
                None => socket.read(&mut chunk),
                Some(tls) => match tls.reader().read(&mut chunk) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {
                        match tls.read_tls(&mut socket) {
                            Ok(0) => Ok(0),
                            Ok(_) => {
                                tls.process_new_packets().map_err(io::Error::other)?;
                                continue;
                            }
                            Err(error) => Err(error),
                        }
                    }
                    read => read,
                },
            };
            match read {
                Ok(0) => return Ok(false),
                Ok(count) => input.extend_from_slice(&chunk[..count]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(true),
                Err(error) => return Err(error),
            }
        }
    }
}

/// Ends the calls that nobody waits for any more.
fn give_up(
    state: &mut State,
    client: &mut Client,
    tickets: &mut HashMap<u32, u64, ahash::RandomState>,
    out: &mut Vec<u8>,
) {
    if state.left.is_empty() {
        return;
    }
    let left = std::mem::take(&mut state.left);
    state.queue.retain(|(ticket, _)| !left.contains(ticket));
    tickets.retain(|stream, ticket| {
        let is_wanted = !left.contains(ticket);
        if !is_wanted {
            client.cancel(*stream, out);
        }
        is_wanted
    });
}

/// `None` if the service could not decide. The log says when that begins and ends.
fn judge(answer: &Answer, state: &mut State, place: &Place) -> Option<bool> {
    let decoded = answer.message().and_then(|message| CheckResponse::decode(message).ok());
    let was_away = std::mem::replace(&mut state.is_away, decoded.is_none());
    let address = place.authority();
    match (&decoded, was_away) {
        (Some(_), true) => {
            tracing::warn!(target: "nacre::auth", address, "policy service is available again");
        }
        (None, false) => {
            let (http, grpc) = (answer.http_status, answer.status);
            tracing::warn!(
                target: "nacre::auth",
                address,
                http_status = ?http,
                grpc_status = ?grpc,
                "policy service returned an error"
            );
        }
        _ => {}
    }
    decoded.map(|response| response.allows())
}
