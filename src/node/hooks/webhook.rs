//! Tells an address of the operator's choice about every change of a config (`wire/plugins.md`
//! 8.1).
//!
//! The node that took the write sends the event, after the write is on disk and shown. Events are
//! sent one after the other, so those of a config arrive in order. While the address does not
//! answer they wait; when too many wait, the oldest are dropped.

pub mod event;
mod post;
mod queue;
mod sender;
mod sign;

pub use post::{Address, AddressError};
pub use queue::{FILE, Queue, left_over};
pub use sender::run;
pub use sign::Secret;

/// The settings of the webhook.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    pub address: Address,
    /// UTF-16 units of a content that an event has.
    pub content_units_max: usize,
    pub format: Format,
    pub secret: Option<Secret>,
}

/// The form of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// That of Nacos' plugin.
    Nacos,
    /// CloudEvents 1.0 as JSON, with the form of Nacos as its data.
    CloudEvents,
}
