//! The connection to one server of the cluster: failover, keepalive and authentication.

pub mod grpc;
mod login;

use crate::report::{Component, Event, Limit, Report};
use crate::settings::connection::{ConnectionSettings as Settings, ServerEndpoint};
use grpc::{CallError, Responses, UNAUTHENTICATED, UNAVAILABLE};
use http::HeaderValue;
use login::LoginError;
use nacre_proto::standard::Message;
use nacre_proto::standard::health::{
    HealthCheckRequest, HealthCheckResponse, QUORUM_SERVICE, ServingStatus,
};
use nacre_transport::outbound::Backoff;
use nacre_transport::outbound::grpc::Client as Channel;
use std::cell::{Cell, OnceCell, RefCell};
use std::net::IpAddr;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, timeout};

pub const HEALTH_CHECK: &str = "/grpc.health.v1.Health/Check";

const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);

/// How long a failover waits for a server with a quorum. Leases are not renewed meanwhile.
const FAILOVER_PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// A call that times out causes no failover if at least this many bytes arrived meanwhile.
const CONGESTED_BYTES: u64 = 1_024;

pub struct Client {
    settings: Rc<Settings>,
    report: Rc<Report>,
    current: watch::Sender<Option<Rc<Connection>>>,
    /// True once every server has failed since the last successful connection.
    pub is_offline: watch::Sender<bool>,
    /// The local IP of the first connection. It is kept so that a failover does not change it.
    local_ip: OnceCell<IpAddr>,
    authorization: RefCell<Option<HeaderValue>>,
    /// True if the last login failed because of the credentials, not because of the server.
    pub has_bad_credentials: Cell<bool>,
    /// The earliest time for the next login, and the retry backoff. The lock serializes logins.
    next_login: Mutex<(Instant, Backoff)>,
}

#[derive(PartialEq, Eq)]
enum Health {
    Serving,
    NoQuorum,
    NotServing,
}

pub struct Connection {
    channel: Channel,
    local_ip: IpAddr,
    server_index: usize,
    /// Set when a call times out or gets UNAVAILABLE; the next keepalive then switches servers.
    has_failed_call: Cell<bool>,
}

impl Connection {
    /// Starts a gRPC call and waits for the response headers.
    async fn open(
        &self,
        path: &'static str,
        request: &impl Message,
        authorization: Option<HeaderValue>,
    ) -> Result<Responses, CallError> {
        Ok(Responses(self.channel.open(path, &request.encode_to_vec(), authorization)?.await?))
    }
}

impl Client {
    pub fn new(settings: Rc<Settings>, report: Rc<Report>) -> Self {
        Self {
            settings,
            report,
            current: watch::Sender::new(None),
            is_offline: watch::Sender::new(false),
            local_ip: OnceCell::new(),
            authorization: RefCell::new(None),
            has_bad_credentials: Cell::new(false),
            next_login: Mutex::new((Instant::now(), Backoff::long())),
        }
    }

    fn servers(&self) -> &[ServerEndpoint] {
        &self.settings.servers
    }

    pub fn address(&self) -> Option<String> {
        self.current
            .borrow()
            .as_ref()
            .map(|it| self.servers()[it.server_index].endpoint.authority())
    }

    pub fn local_ip(&self, connection: &Connection) -> IpAddr {
        *self.local_ip.get_or_init(|| connection.local_ip)
    }

    pub async fn wait_for_connection(&self) -> Rc<Connection> {
        let mut current = self.current.subscribe();
        loop {
            if let Some(connection) = current.borrow_and_update().clone() {
                return connection;
            }
            let _ = current.changed().await;
        }
    }

    pub async fn wait_until_replaced(&self, connection: &Rc<Connection>) {
        let mut current = self.current.subscribe();
        let _ =
            current.wait_for(|it| it.as_ref().is_none_or(|it| !Rc::ptr_eq(it, connection))).await;
    }

    /// Keeps a connection open. Starts at a random server, to spread agents over the cluster.
    pub async fn stay_connected(&self) {
        let count = self.servers().len();
        let (mut failures, mut backoff) = (0, Backoff::short());
        for index in (0..count).cycle().skip(rand::random_range(0..count)) {
            let started = Instant::now();
            // The last untried server is accepted even if unready, as it may still renew leases.
            let run = async |connection| self.keep_alive(connection, failures + 1 >= count).await;
            let Err(error) = self.with_connection(index, run).await;
            let was_connected = self.current.send_replace(None).is_some();
            let server = &self.servers()[index];
            let error = format!("gRPC port {}: {error}", server.grpc_port);
            self.report.failure(Component::Server, &server.endpoint.authority(), error);
            if was_connected && started.elapsed() >= KEEPALIVE_INTERVAL {
                (failures, backoff) = (0, Backoff::short());
            }
            failures += 1;
            if failures % count == 0 {
                self.is_offline.send_replace(true);
                sleep(backoff.next_delay()).await;
            }
        }
    }

    async fn with_connection<T>(
        &self,
        server: usize,
        work: impl AsyncFnOnce(Rc<Connection>) -> Result<T, CallError>,
    ) -> Result<T, CallError> {
        let connect = async { Ok(grpc::connect(&self.servers()[server]).await?) };
        let (channel, driver, local_ip) = self.with_timeout(connect).await?;
        let connection =
            Connection { channel, local_ip, server_index: server, has_failed_call: false.into() };
        tokio::select! {
            result = work(Rc::new(connection)) => result,
            result = driver => Err(result.err().map_or(CallError::Closed, CallError::from)),
        }
    }

    /// Makes this the active connection. Sends keepalives until it fails or a failover is needed.
    async fn keep_alive(
        &self,
        connection: Rc<Connection>,
        accepts_unready: bool,
    ) -> Result<std::convert::Infallible, CallError> {
        let authority = self.servers()[connection.server_index].endpoint.authority();
        match self.check_health(&connection).await? {
            Health::NotServing if !accepts_unready => return Err(CallError::NotServing),
            Health::NoQuorum if !accepts_unready => {
                timeout(FAILOVER_PROBE_TIMEOUT, self.fail_if_other_has_quorum(&connection))
                    .await
                    .unwrap_or(Ok(()))?
            }
            _ => {}
        }
        self.current.send_replace(Some(connection.clone()));
        self.is_offline.send_replace(false);
        self.report.record_event(Event::Connected, &authority);
        self.report.clear_component(Component::Server);
        let (mut next_probe, mut backoff) = (Instant::now(), Backoff::long());
        loop {
            sleep(KEEPALIVE_INTERVAL).await;
            let health = self.check_health(&connection).await?;
            let is_usable = health != Health::NotServing && !connection.has_failed_call.get();
            if !is_usable && self.servers().len() > 1 {
                return Err(CallError::NotServing);
            }
            if health == Health::NoQuorum {
                self.report.failure(Component::Server, &authority, CallError::NoQuorum);
                if Instant::now() >= next_probe {
                    self.fail_if_other_has_quorum(&connection).await?;
                    next_probe = Instant::now() + backoff.next_delay();
                }
            } else {
                backoff = Backoff::long();
                self.report.mark_recovered(Component::Server, &authority);
            }
        }
    }

    async fn fail_if_other_has_quorum(&self, current: &Connection) -> Result<(), CallError> {
        for server in (0..self.servers().len()).filter(|it| *it != current.server_index) {
            let probe = self.with_connection(server, async |other| self.check_health(&other).await);
            if probe.await.is_ok_and(|health| health == Health::Serving) {
                return Err(CallError::NoQuorum);
            }
        }
        Ok(())
    }

    async fn check_health(&self, connection: &Connection) -> Result<Health, CallError> {
        let if_serving = match self.is_serving(connection, QUORUM_SERVICE).await {
            Ok(true) => return Ok(Health::Serving),
            Ok(false) => Health::NoQuorum,
            Err(error) => return Err(error),
        };
        Ok(if self.is_serving(connection, "").await? { if_serving } else { Health::NotServing })
    }

    /// Checks the server's health. The timeout is extended while other data arrives, because on a
    /// slow link the response waits behind large messages.
    async fn is_serving(&self, connection: &Connection, service: &str) -> Result<bool, CallError> {
        let request = HealthCheckRequest { service: service.to_owned() };
        let channel = &connection.channel;
        let mut call =
            pin!(async { connection.open(HEALTH_CHECK, &request, None).await?.unary().await });
        let response: HealthCheckResponse = loop {
            let before = channel.received_bytes();
            match self.with_timeout(call.as_mut()).await {
                Err(CallError::Timeout) if channel.received_bytes() > before => {}
                result => break result?,
            }
        };
        Ok(response.status() == ServingStatus::Serving)
    }

    async fn with_timeout<T>(
        &self,
        call: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        timeout(self.settings.timeout, call).await.unwrap_or(Err(CallError::Timeout))
    }

    pub async fn call(
        &self,
        connection: &Connection,
        path: &'static str,
        request: &impl Message,
    ) -> Result<(), CallError> {
        self.unary(connection, path, request, Duration::ZERO).await
    }

    /// Makes a unary call. Its timeout is extended by `wait`, the time the server may hold it.
    pub async fn unary<R: Message + Default>(
        &self,
        connection: &Connection,
        path: &'static str,
        request: &impl Message,
        wait: Duration,
    ) -> Result<R, CallError> {
        let attempt = async |authorization| {
            let call = async { connection.open(path, request, authorization).await?.unary().await };
            timeout(wait + self.settings.timeout, call).await.unwrap_or(Err(CallError::Timeout))
        };
        self.with_auth(connection, attempt)
            .await
            .map_err(|error| error.explain_disabled_module(path))
    }

    pub async fn call_streaming(
        &self,
        connection: &Connection,
        path: &'static str,
        request: &impl Message,
        read: impl AsyncFn(Responses) -> Result<(), CallError>,
    ) -> Result<(), CallError> {
        let attempt =
            async |authorization| read(connection.open(path, request, authorization).await?).await;
        self.with_auth(connection, attempt)
            .await
            .map_err(|error| error.explain_disabled_module(path))
    }

    /// Runs a call, and retries it after a new login if the server rejects the token. The server
    /// decides when a token has expired, so the local clock does not matter.
    async fn with_auth<R>(
        &self,
        connection: &Connection,
        attempt: impl AsyncFn(Option<HeaderValue>) -> Result<R, CallError>,
    ) -> Result<R, CallError> {
        loop {
            let used = self.authorization.borrow().clone();
            let before = connection.channel.received_bytes();
            let result = attempt(used.clone()).await;
            // The threshold keeps keepalive responses alone from counting as a congested link.
            let is_congested = connection.channel.received_bytes() - before >= CONGESTED_BYTES;
            match &result {
                Err(CallError::Timeout) if is_congested => {}
                Err(CallError::Status(UNAUTHENTICATED, _))
                    if self.renew_token(connection, used).await =>
                {
                    continue;
                }
                Err(CallError::Timeout | CallError::Status(UNAVAILABLE, _)) => {
                    connection.has_failed_call.set(true);
                }
                Err(CallError::TooLarge) => self.report.count_limit(Limit::MessageBytes),
                _ => {}
            }
            return result;
        }
    }

    /// Logs in again. Returns true if a token other than `rejected` is now available.
    async fn renew_token(&self, connection: &Connection, rejected: Option<HeaderValue>) -> bool {
        let mut guard = self.next_login.lock().await;
        let (not_before, backoff) = &mut *guard;
        if *self.authorization.borrow() == rejected && Instant::now() >= *not_before {
            let (settings, server) = (&self.settings, &self.servers()[connection.server_index]);
            let login = login::authorization_header(settings, server, &self.report);
            let result = timeout(settings.timeout, login).await.unwrap_or(Err(LoginError::Timeout));
            self.has_bad_credentials.set(match &result {
                Ok(value) => Some(value) == rejected.as_ref(),
                Err(LoginError::Rejected(status)) => status.is_client_error(),
                Err(error) => !matches!(error, LoginError::Http(_) | LoginError::Timeout),
            });
            match result {
                Ok(value) if Some(&value) == rejected.as_ref() => {
                    self.report.failure(Component::Login, "token", "the server rejects the token");
                }
                Ok(value) => {
                    self.authorization.replace(Some(value));
                    *backoff = Backoff::long();
                    self.report.mark_recovered(Component::Login, "token");
                    self.report.record_event(Event::LoggedIn, &server.endpoint.authority());
                }
                Err(error) => {
                    // Reset the backoff unless the credentials are wrong: it could outlast a lease.
                    if !matches!(error, LoginError::Rejected(status) if status.is_client_error()) {
                        *backoff = Backoff::long();
                    }
                    if matches!(error, LoginError::Http(_) | LoginError::Timeout) {
                        connection.has_failed_call.set(true);
                    }
                    self.report.failure(Component::Login, "token", error);
                }
            }
            *not_before = Instant::now() + backoff.next_delay();
        }
        *self.authorization.borrow() != rejected
    }
}
