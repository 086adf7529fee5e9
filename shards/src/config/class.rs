//! Classifies configs as user configs or as part of the AI registry.

pub const AI_RECORD_GROUP: &str = "nacre-ai-record";
pub const AI_CONTENT_GROUP: &str = "nacre-ai-content";

pub use crate::auth::private::MCP_SERVICE_GROUP;

/// The groups of internal configs, sorted.
pub const INTERNAL_GROUPS: [&str; 2] = [AI_CONTENT_GROUP, AI_RECORD_GROUP];

/// Sorted prefixes of the group names that encode an AI resource. They are more specific than
/// Nacos' own, so that a group such as `skill_tree` stays a user group.
pub const ENCODED_GROUP_PREFIXES: [&str; 6] = [
    "agentspec__enc.",
    "agentspec__sha256.",
    "prompt__enc.",
    "prompt__sha256.",
    "skill_enc.",
    "skill_sha256.",
];

/// Prefix of the tag with which Nacos and nacre mark the configs of an agent card.
pub const AGENT_TAG: &str = "nacos.internal.config=agent";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigClass {
    /// An application's config. Bulk tools handle only this class of configs.
    User,
    /// Internal storage of the AI registry. The config APIs neither read nor write it.
    Internal,
    /// A published AI resource in Nacos' layout, which gateways read as a config.
    Projection,
}

impl ConfigClass {
    /// Classifies a config by its key alone. Agent card configs count as user configs, because
    /// their keys are not distinctive: prefer [`ConfigClass::new`] if the tags are known.
    pub fn from_key(group: &str, data_id: &str) -> Self {
        Self::new(group, data_id, "")
    }

    /// Classifies a config by its key and its comma-separated tags.
    pub fn new(group: &str, data_id: &str, tags: &str) -> Self {
        let is_projection = match group {
            AI_RECORD_GROUP | AI_CONTENT_GROUP => return Self::Internal,
            "mcp-server-versions" => data_id.ends_with("-mcp-versions.json"),
            "mcp-server" => data_id.ends_with("-mcp-server.json"),
            "mcp-tools" => data_id.ends_with("-mcp-tools.json"),
            "mcp-resources" => data_id.ends_with("-mcp-resources.json"),
            "agent" | "agent-version" => tags.split(',').any(|tag| tag.starts_with(AGENT_TAG)),
            "nacos-ai-prompt" => {
                data_id.ends_with(".json")
                    || data_id.starts_with("enc.")
                    || data_id.starts_with("sha256.")
            }
            _ => {
                is_encoded_group(group.as_bytes())
                    || (data_id == "skill_index.json" && group.starts_with("skill_"))
                    || (data_id == "agentspec_index.json" && group.starts_with("agentspec__"))
            }
        };
        if is_projection { Self::Projection } else { Self::User }
    }

    pub fn is_user(self) -> bool {
        self == Self::User
    }
}

pub fn is_encoded_group(group: &[u8]) -> bool {
    ENCODED_GROUP_PREFIXES.iter().any(|prefix| group.starts_with(prefix.as_bytes()))
}

pub fn is_internal_group(group: &str) -> bool {
    INTERNAL_GROUPS.contains(&group)
}

#[cfg(test)]
mod tests {
    use super::ConfigClass::{self, Internal, Projection, User};

    #[test]
    fn configs_are_classified_by_group_data_id_and_tags() {
        for (group, data_id, tags, class) in [
            ("DEFAULT_GROUP", "app.yaml", "nacos.internal.config=agent", User),
            ("nacre-ai-record", "mcp.orders.json", "", Internal),
            ("nacre-ai-content", "anything", "", Internal),
            ("nacre-ai-records", "mcp.orders.json", "", User),
            ("mcp-server-versions", "1f-mcp-versions.json", "", Projection),
            ("mcp-server", "1f-1.0.0-mcp-server.json", "", Projection),
            ("mcp-server", "application.yaml", "", User),
            ("agent", "planner", "team,nacos.internal.config=agent", Projection),
            ("agent-version", "planner-1", "nacos.internal.config=agent-version", Projection),
            ("agent", "agent.yaml", "team", User),
            ("nacos-ai-prompt", "greeting.json", "", Projection),
            ("prompt__enc.61__enc.31", "content.json", "", Projection),
            ("skill_review", "skill_index.json", "", Projection),
            ("skill_tree", "own.json", "", User),
        ] {
            assert_eq!(ConfigClass::new(group, data_id, tags), class, "{group} {data_id}");
        }
    }
}
