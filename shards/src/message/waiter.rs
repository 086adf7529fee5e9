//! The destination and the type of a response.

use crate::key::{ConnKey, Home};
use std::num::NonZeroU32;

/// The kind of request that caused a Raft proposal, which determines the type of the response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// A config publish; the response is `ConfigPublishResponse`.
    Publish,
    /// A config removal; the response is `ConfigRemoveResponse`.
    Remove,
    /// A persistent instance's registration; the response is `InstanceResponse`.
    Register,
    /// A persistent instance's deregistration; the response is `InstanceResponse`.
    Deregister,
    /// A proposal by the cleanup of unused services or by a health check. No response is sent.
    Maintenance,
    /// An HTTP API call, whose handler writes the response.
    Http,
    /// One of several writes of an HTTP API call, such as an import or a removal by ids.
    HttpBulk,
    TypedApi,
}

/// The destination of a response: a stream of a connection. Stream 0 means no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Waiter {
    pub conn: ConnKey,
    pub stream: u32,
}

impl Waiter {
    /// Creates the waiter of an HTTP API call. A core's response to it is delivered as an
    /// [`crate::message::effect::Effect::ApiReply`], with an encoded body as `CallResult::Body`.
    pub const fn for_ticket(home: Home, ticket: u32) -> Self {
        Self { conn: ConnKey::from_ticket(home, ticket), stream: 1 }
    }

    /// Creates the waiter for a [check that this node is current](crate::home::config::verify).
    pub const fn for_verification(home: Home) -> Self {
        Self { conn: ConnKey::from_ticket(home, 0), stream: 2 }
    }

    pub const fn without_response(conn: ConnKey) -> Self {
        Self { conn, stream: 0 }
    }

    /// Creates a waiter for a core's internal request, whose response is dropped.
    pub const fn for_internal_request(home: Home) -> Self {
        Self::without_response(ConnKey::from_ticket(home, 0))
    }

    pub const fn response_stream(self) -> Option<NonZeroU32> {
        NonZeroU32::new(self.stream)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueryPurpose {
    /// A service query; the response is `QueryServiceResponse`.
    Query,
    /// An unsubscribe; the response is `SubscribeServiceResponse`.
    Unsubscribe,
}
