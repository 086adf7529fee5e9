//! Messages that istiod reads from a configuration source: service entries with metadata, and the
//! requests and responses of the older Mesh Configuration Protocol.

pub use crate::generated::external::istio::*;

/// The full protobuf names of the types that occur inside [`super::Any`].
pub const RESOURCE: &str = "istio.mcp.v1alpha1.Resource";
pub const SERVICE_ENTRY: &str = "istio.networking.v1alpha3.ServiceEntry";
