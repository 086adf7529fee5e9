//! `v2.KeyManagementService`, the plugin protocol of Kubernetes: a key that never leaves its
//! service encrypts and decrypts other keys.

pub use crate::generated::external::key_management::*;

/// The paths of the three calls.
pub const STATUS: &str = "/v2.KeyManagementService/Status";
pub const ENCRYPT: &str = "/v2.KeyManagementService/Encrypt";
pub const DECRYPT: &str = "/v2.KeyManagementService/Decrypt";
