//! The messages of xDS and of Istio's configuration sources, generated from the schemas in
//! `external/`. Decoding skips fields that are missing from these schemas.

pub mod envoy;
pub mod istio;

pub use crate::generated::external::common::{Any, Status};
pub use crate::generated::external::discovery;

use prost::Message;

impl Any {
    /// Wraps `message` in an `Any`. `name` is the full name of its type.
    pub fn pack(name: &str, message: &impl Message) -> Self {
        let type_url = format!("type.googleapis.com/{name}");
        Self { type_url, value: message.encode_to_vec().into() }
    }
}
