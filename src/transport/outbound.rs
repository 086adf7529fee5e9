//! Clients for external services: URLs, trust roots, HTTP and gRPC. See `outbound/README.md`.

mod backoff;
mod endpoint;
pub mod grpc;
pub mod http;
mod lockout;
mod proxy;
mod proxy_environment;
mod request_error;
mod socket;
mod tcp;
mod trust;

pub use backoff::Backoff;
pub use endpoint::{Endpoint, UrlError, authority};
pub use lockout::rejected_login_pause;
pub use proxy::{HttpProxy, ProxyUrlError};
pub use proxy_environment::ProxyEnvironment;
pub use socket::Socket;
pub use tcp::connect_tokio;
pub use trust::{TrustRoots, system_roots};
