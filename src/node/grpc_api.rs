//! Translates gRPC payloads into messages for the shard.
//!
//! The supported request types, the order in which requests are checked (`grpc-protocol.md` 4) and
//! the responses are defined in `proto` and `shards`.

pub mod audit;
pub(crate) mod observe;
pub(crate) mod route;
pub(crate) mod standard;
pub(crate) mod stream;
pub mod unary;

use nacre_shards::config::function_mode::{FunctionMode, Module};

pub fn is_service_enabled(mode: FunctionMode, name: &str) -> bool {
    match mode.disabled_module() {
        Some(Module::Naming) => !name.starts_with("nacre.naming."),
        Some(Module::Config) => !name.starts_with("nacre.config."),
        None => true,
    }
}
