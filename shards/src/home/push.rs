//! Pushes to clients: subscriptions with acknowledgements and retries, and fuzzy watches.

pub mod ack;
pub mod fan_out;
pub mod follower;
pub mod fuzzy;
pub mod fuzzy_delivery;
pub mod id;
pub mod module;
pub mod patterns;
pub mod services;
pub mod storm;
pub mod subscribe;
pub mod subscription;
pub mod trace;
pub mod window;
