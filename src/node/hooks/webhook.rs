//! Posts every config change to a configured URL (`wire/plugins.md` 8.1).
//!
//! The node that accepted the write sends the event, once the write is durable and visible. Events
//! are sent sequentially, so those of a config arrive in order. They are queued while the receiver
//! is unreachable; on overflow the oldest are dropped.

pub mod event;
mod post;
mod queue;
mod sender;
mod sign;

pub use post::{AddressError, WebhookAddress};
pub use queue::{BACKLOG_FILE, Queue, load_backlog};
pub use sender::send_events;
pub use sign::SigningSecret;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    pub address: WebhookAddress,
    /// Maximum length of the content in an event, in UTF-16 units.
    pub content_units_max: usize,
    pub format: Format,
    pub secret: Option<SigningSecret>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Nacos,
    /// CloudEvents 1.0 as JSON, with the Nacos payload as its data.
    CloudEvents,
}
