//! The keys that protect a node. A near miss of one is an error, because ignoring it would leave
//! the node without the protection that was meant.

use super::relaxed_name;
use super::suggest::{TYPO_EDITS_MAX, supported_names};
use std::sync::LazyLock;

/// Every key with one of these prefixes is protective. The second column names its topic.
const PREFIXES: &[(&str, &str)] = &[
    ("nacre.auth.ext-authz.", "authorization"),
    ("nacre.auth.", "authentication"),
    ("nacre.observe", "authentication"),
    ("nacos.core.auth.", "authentication"),
    ("nacre.cluster.secret", "authentication"),
    ("nacre.webhook.secret", "authentication"),
    ("nacos.remote.server.rpc.tls.", "TLS"),
    ("server.ssl.", "TLS"),
    ("nacre.http.tls.", "TLS"),
    ("nacre.data.kms", "encryption"),
    ("nacre.config.encrypt", "encryption"),
    ("nacre.cluster.max-version", "cluster version"),
];

/// A shorter name without one of its segments may be an unrelated variable.
const SEGMENTS_MIN: usize = 4;

/// The relaxed names and aliases of the protective keys, also without one inner segment. Each has
/// its [`character_set`] and its topic.
static SPELLINGS: LazyLock<Vec<(u128, String, &str)>> = LazyLock::new(|| {
    let mut spellings = Vec::new();
    for (name, key) in supported_names() {
        let Some(&(_, topic)) = PREFIXES.iter().find(|(prefix, _)| key.starts_with(prefix)) else {
            continue;
        };
        spellings.push((relaxed_name(name), topic));

        let segments: Vec<_> = name.split('.').collect();
        for omitted in (1..segments.len() - 1).filter(|_| segments.len() >= SEGMENTS_MIN) {
            let shorter = segments[..omitted].concat() + &segments[omitted + 1..].concat();
            spellings.push((relaxed_name(&shorter), topic));
        }
    }
    spellings.into_iter().map(|(name, topic)| (character_set(&name), name, topic)).collect()
});

/// One bit for each character that occurs. An edit changes at most two bits.
fn character_set(name: &str) -> u128 {
    name.chars().fold(0, |set, character| set | 1 << (u32::from(character) % u128::BITS))
}

/// The topic of the protective key that an unknown name was probably meant to be.
pub fn intended_protection(name: &str) -> Option<&'static str> {
    // Kubernetes sets these variables for each service, such as one named `nacre-auth`.
    if name.contains("_PORT") || name.ends_with("_SERVICE_HOST") {
        return None;
    }

    // Earlier releases accepted the unknown keys of the OIDC plugin.
    let is_oidc = name.to_ascii_lowercase().starts_with("nacos.core.auth.plugin.oidc.");
    let name = relaxed_name(name);
    let below = PREFIXES.iter().find(|(prefix, _)| name.starts_with(&relaxed_name(prefix)));
    if let Some(&(_, topic)) = below.filter(|_| !is_oidc) {
        return Some(topic);
    }

    // Every environment variable gets here, so the cheap conditions come first.
    let characters = character_set(&name);
    let is_near = |known_characters: u128, known: &str| {
        known.len().abs_diff(name.len()) <= TYPO_EDITS_MAX
            && (known_characters ^ characters).count_ones() as usize <= 2 * TYPO_EDITS_MAX
            && strsim::osa_distance(known, &name) <= TYPO_EDITS_MAX
    };
    SPELLINGS.iter().find(|(set, known, _)| is_near(*set, known)).map(|(.., topic)| *topic)
}
