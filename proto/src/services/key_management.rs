//! Messages of `v2.KeyManagementService`, the Kubernetes KMS plugin protocol. The service encrypts
//! and decrypts data keys with a master key that never leaves it.

pub use crate::generated::external::key_management::*;

pub const STATUS: &str = "/v2.KeyManagementService/Status";
pub const ENCRYPT: &str = "/v2.KeyManagementService/Encrypt";
pub const DECRYPT: &str = "/v2.KeyManagementService/Decrypt";
