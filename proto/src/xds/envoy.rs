//! Clusters, endpoints, listeners and routes of Envoy's v3 API.

pub use crate::generated::external::envoy::*;

/// Full names of types that occur inside [`super::Any`].
pub const ROUTER: &str = "envoy.extensions.filters.http.router.v3.Router";
pub const CONNECTION_MANAGER: &str =
    "envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager";
pub const PROTOCOL_OPTIONS: &str = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";

impl ConfigSource {
    pub fn ads() -> Option<Self> {
        Some(Self { ads: Some(Empty {}), resource_api_version: ApiVersion::V3.into() })
    }
}
