//! Parses and validates the specification of one version of an MCP server.

use super::endpoints;
use crate::document::JsonType::{self, Bool, List, Map, Object, Str};
use crate::document::{self, items, text};
use crate::{Context, Error, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Nacos' schema limits a tag, here `mcpServerName=NAME`, to 128 characters.
const NAME_CHARS_MAX: usize = 114;

/// Limits the frontend endpoints of a server, since each may cost a service lookup per query.
const FRONT_ENDPOINTS_MAX: usize = 32;

const REPOSITORY: JsonType =
    Object(&[("url", Str), ("source", Str), ("id", Str), ("subfolder", Str)]);
const INPUTS: JsonType = List(&Object(&[("name", Str), ("value", Str), ("description", Str)]));
const PACKAGE: JsonType = Object(&[
    ("registryType", Str),
    ("identifier", Str),
    ("version", Str),
    ("runtimeArguments", JsonType::OBJECTS),
    ("packageArguments", JsonType::OBJECTS),
    ("environmentVariables", INPUTS),
]);
const FRONT_ENDPOINT: JsonType = Object(&[
    ("type", Str),
    ("protocol", Str),
    ("endpointType", Str),
    ("path", Str),
    ("headers", INPUTS),
]);
const SERVER: JsonType = Object(&[
    ("id", Str),
    ("name", Str),
    ("protocol", Str),
    ("frontProtocol", Str),
    ("description", Str),
    ("websiteUrl", Str),
    ("status", Str),
    ("version", Str),
    ("versionDetail", Object(&[("version", Str)])),
    ("enabled", Bool),
    ("repository", REPOSITORY),
    ("packages", List(&PACKAGE)),
    ("icons", JsonType::OBJECTS),
    ("capabilities", JsonType::STRINGS),
    ("localServerConfig", JsonType::OBJECT),
    (
        "remoteServerConfig",
        Object(&[("exportPath", Str), ("frontEndpointConfigList", List(&FRONT_ENDPOINT))]),
    ),
]);
const TOOL: JsonType = Object(&[
    ("name", Str),
    ("description", Str),
    ("inputSchema", JsonType::OBJECT),
    ("outputSchema", JsonType::OBJECT),
]);
const TOOLS: JsonType = Object(&[
    ("tools", List(&TOOL)),
    ("toolsMeta", Map(&Object(&[("enabled", Bool)]))),
    ("securitySchemes", JsonType::OBJECTS),
]);
const RESOURCES: JsonType =
    Object(&[("resources", JsonType::OBJECTS), ("resourceTemplates", JsonType::OBJECTS)]);
const ENDPOINT: JsonType =
    Object(&[("type", Str), ("data", Object(&[("transportProtocol", Str)]))]);

/// Specification fields that the registry computes, and ignores if a client sends them back.
const COMPUTED_FIELDS: &[&str] = &[
    "namespaceId",
    "id",
    "name",
    "version",
    "enabled",
    "allVersions",
    "backendEndpoints",
    "frontendEndpoints",
    "toolSpec",
    "resourceSpec",
    "latestPublishedVersion",
    "versionDetails",
    "toolsDescriptionRef",
    "resourceDescriptionRef",
];

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Content {
    /// The server specification without the fields that the registry computes; always an object.
    pub server: Value,
    pub tools: Option<Value>,
    pub resources: Option<Value>,
    /// The host and port of a `DIRECT` endpoint.
    pub address: Option<(String, u16)>,
}

impl Content {
    pub fn new(mut server: Value, tools: Option<Value>, resources: Option<Value>) -> Self {
        for name in COMPUTED_FIELDS {
            document::take_field(&mut server, name);
        }
        if let Some(detail) = server.get_mut("versionDetail") {
            for name in ["version", "release_date", "is_latest"] {
                document::take_field(detail, name);
            }
        }
        Self { server, tools, resources, address: None }
    }

    pub fn is_stdio(&self) -> bool {
        self.server["protocol"].as_str().is_some_and(|it| it.eq_ignore_ascii_case("stdio"))
    }

    pub fn service_ref(&self) -> &Value {
        &self.server["remoteServerConfig"]["serviceRef"]
    }

    pub fn front_endpoints(&self) -> &[Value] {
        items(&self.server["remoteServerConfig"]["frontEndpointConfigList"])
    }
}

#[derive(Debug)]
pub struct ServerSpec {
    pub name: String,
    pub version: String,
    pub id: Option<String>,
    pub enabled: Option<bool>,
    pub content: Content,
    pub has_endpoint: bool,
}

impl ServerSpec {
    pub async fn from_request(cx: &Context) -> Result<Self> {
        let server = SERVER.parse_param(cx, "serverSpecification").await?;
        let mut server = server.ok_or_else(|| Error::required("serverSpecification"))?;
        if let Some(version) = text(&server["versionDetail"]["version"]) {
            server["version"] = json!(version);
        }
        for (parameter, member) in [("mcpName", "name"), ("version", "version")] {
            match (cx.param(parameter), text(&server[member])) {
                (Some(param), None) => server[member] = param.into(),
                (Some(param), Some(declared)) if param != declared => {
                    let reason = format!("`{parameter}` differs from the {member} of the server");
                    return Err(Error::invalid(reason));
                }
                _ => {}
            }
        }
        let tools = TOOLS.parse_param(cx, "toolSpecification").await?;
        let resources = RESOURCES.parse_param(cx, "resourceSpecification").await?;
        let endpoint = ENDPOINT.parse_param(cx, "endpointSpecification").await?.unwrap_or_default();
        Self::new(cx.namespace(), server, tools, resources, &endpoint)
    }

    pub fn new(
        namespace: &str,
        mut server: Value,
        tools: Option<Value>,
        resources: Option<Value>,
        endpoint: &Value,
    ) -> Result<Self> {
        SERVER.validate("serverSpecification", &mut server)?;
        let member = |name| text(&server[name]).map(str::to_owned);
        let name = member("name").ok_or_else(|| Error::required("serverSpecification.name"))?;
        let version = member("version")
            .ok_or_else(|| Error::required("serverSpecification.versionDetail.version"))?;
        let (id, enabled) = (member("id"), server["enabled"].as_bool());
        check_name(&name)?;
        document::check_version(&version)?;

        let (mut tools, resources) =
            (tools.filter(has_nonempty_field), resources.filter(has_nonempty_field));
        // Default `enabled` to true, as Nacos does, because gateways read an absent field as false.
        let metas = tools.as_mut().and_then(|tools| tools.get_mut("toolsMeta")?.as_object_mut());
        for meta in metas.into_iter().flat_map(|metas| metas.values_mut()) {
            if let Some(meta) = meta.as_object_mut() {
                meta.entry("enabled").or_insert(true.into());
            }
        }
        let has_prompts = items(&server["capabilities"]).iter().any(|it| it == "PROMPT");
        let capabilities =
            [("TOOL", tools.is_some()), ("PROMPT", has_prompts), ("RESOURCE", resources.is_some())];
        server["capabilities"] = capabilities.iter().filter(|it| it.1).map(|it| it.0).collect();
        server["status"] = json!(text(&server["status"]).unwrap_or("active"));

        let mut content = Content::new(server, tools, resources);
        if content.front_endpoints().len() > FRONT_ENDPOINTS_MAX {
            crate::metrics::count_limit_reached("mcp_front_endpoints");
            let reason = format!("a version can have {FRONT_ENDPOINTS_MAX} frontend endpoints");
            return Err(Error::invalid(reason));
        }
        endpoints::apply_endpoint_spec(namespace, &name, &version, endpoint, &mut content)?;
        let has_endpoint = text(&endpoint["type"]).is_some();
        Ok(Self { name, version, id, enabled, content, has_endpoint })
    }
}

/// Whether any field is non-empty. Java clients send empty collections for absent tools.
fn has_nonempty_field(specification: &Value) -> bool {
    let is_empty = |member: &Value| *member == json!([]) || *member == json!({});
    specification.as_object().is_some_and(|members| !members.values().all(is_empty))
}

fn check_name(name: &str) -> Result<()> {
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./".contains(&byte);
    if name.len() <= NAME_CHARS_MAX && name.bytes().all(is_valid) {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "the name of an MCP server must have 1 to {NAME_CHARS_MAX} letters, digits, `-`, `_`, `.` \
         or `/`"
    )))
}
