//! The abilities that this server announces in `SetupAckRequest` (`grpc-protocol.md` 7.2).
//!
//! A module that is not implemented is announced as `false`. Then the SDK itself refuses its use,
//! and sends no request that would fail. A missing entry means unknown, and the Java SDK keeps
//! retrying.

pub const SERVER_ABILITIES: &[(&str, bool)] = &[
    ("supportPersistentInstanceByGrpc", true),
    ("fuzzyWatch", true),
    ("lock", true),
    ("mcp", false),
    ("agent", false),
    ("agentCardV1", false),
];
