//! Request IDs of pushes. They increase per connection and identify what an ack confirms.
//!
//! The high bits count the connection's requests. The low bits are the index of the subscription or
//! listener, so that an ack finds it without a table of unacknowledged pushes. Clients return IDs
//! unchanged, as text.

use crate::limits::{LISTENERS_PER_CORE_MAX, PUSH_INDEX_BITS, SUBSCRIPTIONS_PER_CORE_MAX};

const INDEX_MASK: u64 = (1 << PUSH_INDEX_BITS) - 1;

/// Distinguishes config listeners from service subscriptions.
const LISTENER_BIT: u64 = 1 << (PUSH_INDEX_BITS - 1);

const _: () = assert!((SUBSCRIPTIONS_PER_CORE_MAX as u64) < LISTENER_BIT, "half is for listeners");
const _: () = assert!((LISTENERS_PER_CORE_MAX as u64) < LISTENER_BIT - 1, "the last is for others");

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AckTarget {
    Subscription(u32),
    Listener(u32),
    /// A push that belongs to no subscription: client detection, reset or fuzzy watch.
    Connection,
}

pub fn for_subscription(number: u64, index: u32) -> u64 {
    number << PUSH_INDEX_BITS | u64::from(index)
}

pub fn for_listener(number: u64, index: u32) -> u64 {
    number << PUSH_INDEX_BITS | LISTENER_BIT | u64::from(index)
}

pub fn for_connection_push(number: u64) -> u64 {
    number << PUSH_INDEX_BITS | INDEX_MASK
}

pub fn parse(id: u64) -> (u64, AckTarget) {
    let index = id & INDEX_MASK;
    let target = match index {
        INDEX_MASK => AckTarget::Connection,
        index if index & LISTENER_BIT != 0 => AckTarget::Listener((index ^ LISTENER_BIT) as u32),
        index => AckTarget::Subscription(index as u32),
    };
    (id >> PUSH_INDEX_BITS, target)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn push_request_ids_increase_and_encode_their_subscription_or_listener() {
        let ids = [
            for_subscription(1, 7),
            for_connection_push(2),
            for_subscription(3, 0),
            for_listener(4, 9),
        ];
        assert!(ids.is_sorted());
        assert_eq!(parse(ids[0]), (1, AckTarget::Subscription(7)));
        assert_eq!(parse(ids[1]), (2, AckTarget::Connection));
        assert_eq!(parse(ids[2]), (3, AckTarget::Subscription(0)));
        assert_eq!(parse(ids[3]), (4, AckTarget::Listener(9)));
        assert!(for_connection_push((1 << 37) - 1) <= i64::MAX as u64, "fits a Java long");
    }
}
