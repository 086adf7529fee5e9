//! Outbound HTTP for imports: a thread per import, with one deadline and one size limit.

use super::address;
use crate::work;
use nacre_runtime::executor::now;
use nacre_runtime::panic::{PanicError, isolate};
use nacre_shards::health::policy::Network;
use nacre_transport::outbound::http::{self, Agent, Body, RequestError, Response};
use nacre_transport::outbound::{Endpoint, TrustRoots};
use serde_json::Value;
use std::cell::Cell;
use std::io::{self, ErrorKind, Read};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread::Builder;
use std::time::{Duration, Instant};

/// Maximum concurrent imports on this node. Each occupies a thread.
const IMPORTS_MAX: usize = 4;

const BYTES_MAX: usize = 10 << 20;

/// Timeouts for a whole import, and for each connection attempt, read and write.
const TIMEOUT: Duration = Duration::from_secs(20);
const IO_TIMEOUT: Duration = Duration::from_secs(10);

static ACTIVE_IMPORTS: AtomicUsize = AtomicUsize::new(0);

/// An import failure. Its message never contains a response body or a URL's query.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    #[error("{IMPORTS_MAX} imports are in progress on this node; retry later")]
    Busy,
    #[error(
        "the host has a private or local address; allow it with \
         nacos.console.ai.mcp.import.allowed-private-addresses"
    )]
    PrivateAddress,
    #[error("the import timed out after {TIMEOUT:?}")]
    Timeout,
    #[error("the responses exceed {BYTES_MAX} bytes")]
    TooLarge,
    #[error("not enough memory to parse the response")]
    Memory,
    #[error("the server has more than {0} tools")]
    TooManyTools(usize),
    #[error("the server responded with a redirect (HTTP {0}), and redirects are not followed")]
    Redirect(u16),
    #[error("the server responded with HTTP {0}")]
    Status(u16),
    #[error("unexpected response: {0}")]
    Protocol(String),
    #[error("cannot load the system trust store: {0}")]
    Trust(String),
    #[error(transparent)]
    Request(RequestError),
    #[error(transparent)]
    Panicked(#[from] PanicError),
}

impl FetchError {
    pub fn exceeded_limit_label(&self) -> Option<&'static str> {
        match self {
            Self::Busy => Some("imports"),
            Self::PrivateAddress => Some("import_address"),
            Self::Timeout | Self::Request(RequestError::Timeout { .. }) => Some("import_time"),
            Self::TooLarge | Self::TooManyTools(_) => Some("import_size"),
            _ => None,
        }
    }
}

impl From<http::Error> for FetchError {
    fn from(error: http::Error) -> Self {
        match RequestError::new(error, IO_TIMEOUT, TIMEOUT) {
            RequestError::Io(error) => match error.kind() {
                // Our address filter's error has no OS error code, unlike a denial by a firewall.
                ErrorKind::PermissionDenied if error.raw_os_error().is_none() => {
                    Self::PrivateAddress
                }
                ErrorKind::FileTooLarge => Self::TooLarge,
                _ => Self::Request(RequestError::Io(error)),
            },
            error => Self::Request(error),
        }
    }
}

impl From<io::Error> for FetchError {
    fn from(error: io::Error) -> Self {
        http::Error::from(error).into()
    }
}

/// Runs `import` against one server on a dedicated thread. If `private` is set, only public
/// addresses and the private ranges in it are reachable. With `None`, used for servers that the
/// operator has configured, all addresses are.
pub async fn run_import<T: Send + 'static>(
    server: Endpoint,
    private: Option<Arc<[Network]>>,
    import: impl FnOnce(&Client) -> Result<T, FetchError> + Send + 'static,
) -> Result<T, FetchError> {
    let permit = ImportPermit::acquire()?;
    let work = async move {
        let _permit = permit;
        isolate("ai-import", || import(&Client::new(server, private)?))?
    };
    // The future never yields, so it is scheduled only once, below.
    let (work, result) = async_task::spawn(work, |_| {});
    Builder::new().name("ai-import".to_owned()).spawn(move || _ = work.run())?;
    result.await
}

struct ImportPermit;

impl ImportPermit {
    fn acquire() -> Result<Self, FetchError> {
        let add = |count| (count < IMPORTS_MAX).then_some(count + 1);
        ACTIVE_IMPORTS.try_update(Relaxed, Relaxed, add).map(|_| Self).map_err(|_| FetchError::Busy)
    }
}

impl Drop for ImportPermit {
    fn drop(&mut self) {
        ACTIVE_IMPORTS.fetch_sub(1, Relaxed);
    }
}

pub struct Client {
    pub server: Endpoint,
    trust: Option<TrustRoots>,
    private: Option<Arc<[Network]>>,
    deadline: Instant,
    bytes_left: Rc<Cell<usize>>,
}

impl Client {
    fn new(server: Endpoint, private: Option<Arc<[Network]>>) -> Result<Self, FetchError> {
        let trust = (server.scheme == "https").then(TrustRoots::system).transpose();
        let trust = trust.map_err(|error| FetchError::Trust(error.to_string()))?;
        let bytes_left = Rc::new(Cell::new(BYTES_MAX));
        Ok(Self { server, trust, private, deadline: now() + TIMEOUT, bytes_left })
    }

    /// `target` is a path with an optional query, on this client's server.
    pub fn url(&self, target: &str) -> String {
        let target = target.strip_prefix('/').unwrap_or(target);
        format!("{}://{}/{target}", self.server.scheme, self.server.authority())
    }

    /// Creates the HTTP agent for the next request; its timeout is the import's remaining time.
    pub fn new_http_agent(&self) -> Result<Agent, FetchError> {
        let left = self.deadline.saturating_duration_since(now());
        if left.is_zero() {
            return Err(FetchError::Timeout);
        }
        let private = self.private.clone();
        let is_allowed =
            move |ip| private.as_ref().is_none_or(|it| address::is_address_allowed(ip, it));
        Ok(http::restricted_single_use_agent(self.trust.as_ref(), IO_TIMEOUT, left, is_allowed))
    }

    pub fn reader(&self, response: Response<Body>) -> Result<impl Read + use<>, FetchError> {
        match response.status().as_u16() {
            200..300 => {
                let body = response.into_body().into_reader();
                Ok(LimitedBody { body, bytes_left: self.bytes_left.clone() })
            }
            status @ 300..400 => Err(FetchError::Redirect(status)),
            status => Err(FetchError::Status(status)),
        }
    }

    pub fn read_json(&self, response: Response<Body>) -> Result<Value, FetchError> {
        let mut bytes = Vec::new();
        self.reader(response)?.read_to_end(&mut bytes)?;
        parse_json(&bytes, "the body")
    }
}

/// Parses the JSON of a response. Fails if the memory budget has no room for the parsed tree.
pub fn parse_json(json: &[u8], what: &str) -> Result<Value, FetchError> {
    let parsed = work::parse_json(json).map_err(|_| FetchError::Memory)?;
    parsed.map_err(|_| FetchError::Protocol(format!("{what} is not JSON")))
}

struct LimitedBody<R> {
    body: R,
    bytes_left: Rc<Cell<usize>>,
}

impl<R: Read> Read for LimitedBody<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.body.read(buffer)?;
        let left = self.bytes_left.get().checked_sub(count).ok_or(ErrorKind::FileTooLarge)?;
        self.bytes_left.set(left);
        Ok(count)
    }
}
