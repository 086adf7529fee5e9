//! Clients for external services: URLs, trust roots, HTTP and gRPC. See `outbound/README.md`.

mod endpoint;
pub mod http;
mod trust;

pub use endpoint::{Endpoint, UrlError, authority};
pub use trust::{Trust, system_roots};
