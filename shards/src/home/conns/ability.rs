//! The abilities that this server announces in `SetupAckRequest` (`grpc-protocol.md` 7.2).
//!
//! An unimplemented module is announced as `false`, so that the SDK rejects its use locally. A
//! missing entry means unknown, and the Java SDK keeps retrying.

pub const SERVER_ABILITIES: &[(&str, bool)] = &[
    ("supportPersistentInstanceByGrpc", true),
    ("fuzzyWatch", true),
    ("lock", true),
    ("mcp", false),
    ("agent", false),
    ("agentCardV1", false),
];

const AI_ABILITIES: [&str; 4] = ["mcp", "agent", "agentCardV1", "mcpDraftRelease"];

pub fn server_abilities(has_ai: bool) -> Vec<(&'static str, bool)> {
    let mut abilities = SERVER_ABILITIES.to_vec();
    if has_ai {
        abilities.retain(|(name, _)| !AI_ABILITIES.contains(name));
        abilities.extend(AI_ABILITIES.map(|name| (name, true)));
    }
    abilities
}
