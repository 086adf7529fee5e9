//! Pushes to clients: subscriptions with acknowledgements and retries, and fuzzy watches.

pub mod ack;
pub mod fan_out;
pub mod follower;
pub mod id;
pub mod listen;
pub mod module;
pub mod notify;
pub mod services;
pub mod subscribe;
pub mod subscription;
pub mod trace;
pub mod window;
