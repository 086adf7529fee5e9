//! Agent cards in the A2A 0.x and 1.0 formats. Missing fields are filled in so that clients of
//! either format can read a card; the publisher's fields are never changed.

use super::security;
use crate::document::JsonType::{self, Bool, List, Object, Str};
use crate::document::{self, items, items_mut, set_if_empty, text};
use crate::{Context, Error, Result, work};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The default transport and protocol version of A2A 0.3.
const DEFAULT_TRANSPORT: &str = "JSONRPC";
const DEFAULT_VERSION: &str = "0.3.0";

const INHERITED_BYTES_MAX: usize = 255;

const INTERFACES: JsonType = List(&Object(&[
    ("url", Str),
    ("transport", Str),
    ("protocolBinding", Str),
    ("protocolVersion", Str),
    ("tenant", Str),
]));
const SKILL: JsonType = Object(&[
    ("id", Str),
    ("name", Str),
    ("description", Str),
    ("tags", JsonType::STRINGS),
    ("examples", JsonType::STRINGS),
    ("inputModes", JsonType::STRINGS),
    ("outputModes", JsonType::STRINGS),
]);
const CAPABILITIES: JsonType = Object(&[
    ("streaming", Bool),
    ("pushNotifications", Bool),
    ("stateTransitionHistory", Bool),
    ("extendedAgentCard", Bool),
    ("extensions", JsonType::OBJECTS),
]);
const CARD: JsonType = Object(&[
    ("name", Str),
    ("version", Str),
    ("description", Str),
    ("protocolVersion", Str),
    ("url", Str),
    ("preferredTransport", Str),
    ("iconUrl", Str),
    ("documentationUrl", Str),
    ("supportsAuthenticatedExtendedCard", Bool),
    ("supportedInterfaces", INTERFACES),
    ("additionalInterfaces", INTERFACES),
    ("capabilities", CAPABILITIES),
    ("skills", List(&SKILL)),
    ("provider", Object(&[("organization", Str), ("url", Str)])),
    ("securitySchemes", JsonType::OBJECT),
    ("security", JsonType::OBJECTS),
    ("signatures", JsonType::OBJECTS),
    ("defaultInputModes", JsonType::STRINGS),
    ("defaultOutputModes", JsonType::STRINGS),
]);

/// Where the endpoint addresses of a served A2A agent card come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum RegistrationType {
    /// The endpoint addresses are those in the published agent card.
    Url,
    /// The endpoint addresses are the live instances registered for the card's version.
    Service,
}

impl RegistrationType {
    pub fn parse(text: &str) -> Result<Self> {
        match text.to_ascii_uppercase().as_str() {
            "URL" => Ok(Self::Url),
            "SERVICE" => Ok(Self::Service),
            _ => Err(Error::invalid("`registrationType` must be `URL` or `SERVICE`")),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct CardContent {
    /// The agent card, which is always a JSON object.
    pub card: Value,
    pub registration: RegistrationType,
}

impl CardContent {
    pub async fn from_request(cx: &Context, registration: RegistrationType) -> Result<Self> {
        let card =
            CARD.parse_param(cx, "agentCard").await?.ok_or_else(|| Error::required("agentCard"))?;
        let name = text(&card["name"]).ok_or_else(|| Error::required("agentCard.name"))?;
        let version = text(&card["version"]).ok_or_else(|| Error::required("agentCard.version"))?;
        check_agent_name(name)?;
        document::check_version(version)?;
        if cx.param("agentName").is_some_and(|param| param != name) {
            return Err(Error::invalid("`agentName` differs from `agentCard.name`"));
        }
        // Reserve extra memory: both A2A formats repeat the interfaces and security schemes.
        let complete = move || {
            let bytes = work::estimate_tree_bytes(card.to_string().as_bytes());
            let _reservation = work::reserve(bytes.saturating_mul(2 * work::TREE_COPIES_MAX))?;
            Self::new(card, registration)
        };
        work::offload(cx.has_large_params(), complete).await?
    }

    pub fn new(mut card: Value, registration: RegistrationType) -> Result<Self> {
        CARD.validate("agentCard", &mut card)?;
        document::take_field(&mut card, "registrationType");
        document::take_field(&mut card, "latestVersion");
        fill_in_interfaces(&mut card)?;
        set_if_empty(&mut card, "description", json!(""));
        set_if_empty(&mut card, "capabilities", json!({}));
        for name in ["skills", "defaultInputModes", "defaultOutputModes"] {
            set_if_empty(&mut card, name, json!([]));
        }
        // A2A 1.0 omits empty fields that A2A 0.3 requires.
        if let Some(provider) = card.get_mut("provider") {
            set_if_empty(provider, "organization", json!(""));
            set_if_empty(provider, "url", json!(""));
        }
        for skill in items_mut(&mut card, "skills") {
            let name = json!(text(&skill["name"]).or(text(&skill["id"])).unwrap_or_default());
            set_if_empty(skill, "id", name.clone());
            set_if_empty(skill, "name", name);
            set_if_empty(skill, "description", json!(""));
            set_if_empty(skill, "tags", json!([]));
        }
        security::add_security_fields_of_both_versions(&mut card);
        let old = card["supportsAuthenticatedExtendedCard"].clone();
        set_if_empty(&mut card["capabilities"], "extendedAgentCard", old);
        let new = card["capabilities"]["extendedAgentCard"].clone();
        set_if_empty(&mut card, "supportsAuthenticatedExtendedCard", new);
        Ok(Self { card, registration })
    }

    pub fn name(&self) -> &str {
        self.card["name"].as_str().unwrap_or_default()
    }

    pub fn version(&self) -> &str {
        self.card["version"].as_str().unwrap_or_default()
    }

    pub fn into_json(mut self) -> Value {
        self.card["registrationType"] = json!(self.registration);
        self.card
    }
}

pub fn check_agent_name(name: &str) -> Result<()> {
    let is_printable = name.bytes().all(|byte| (b' '..=b'~').contains(&byte));
    match is_printable && name.len() <= 64 {
        true => Ok(()),
        false => {
            Err(Error::invalid("an agent's name must have 1 to 64 printable ASCII characters"))
        }
    }
}

/// Sets both transport fields of an interface, and applies the card's defaults.
fn fill_in_interface(interface: &Value, card: &Value) -> Value {
    let mut interface = interface.clone();
    let transport = [&interface["protocolBinding"], &interface["transport"]]
        .into_iter()
        .chain([&card["preferredTransport"]])
        .find_map(text);
    let transport = json!(transport.unwrap_or(DEFAULT_TRANSPORT));
    set_if_empty(&mut interface, "protocolBinding", transport.clone());
    set_if_empty(&mut interface, "transport", transport);
    let version = text(&card["protocolVersion"]).unwrap_or(DEFAULT_VERSION);
    set_if_empty(&mut interface, "protocolVersion", version.into());
    interface
}

fn fill_in_interfaces(card: &mut Value) -> Result<()> {
    // These two fields are copied into every interface of the card, so limit their size.
    let bytes = |name| text(&card[name]).map_or(0, str::len);
    if bytes("protocolVersion").max(bytes("preferredTransport")) > INHERITED_BYTES_MAX {
        return Err(Error::invalid(format!(
            "`protocolVersion` and `preferredTransport` have at most {INHERITED_BYTES_MAX} bytes"
        )));
    }
    let complete = |list: &[Value]| -> Vec<Value> {
        list.iter().map(|interface| fill_in_interface(interface, card)).collect()
    };
    let mut additional = complete(items(&card["additionalInterfaces"]));
    let mut supported = complete(items(&card["supportedInterfaces"]));
    if supported.is_empty() {
        let main = fill_in_interface(&json!({"url": card["url"]}), card);
        let others = additional.iter().filter(|interface| **interface != main).cloned();
        supported = [main.clone()].into_iter().chain(others).collect();
    } else if additional.is_empty() {
        additional = supported[1..].to_vec();
    }
    additional.retain(|interface| text(&interface["url"]).is_some());
    if supported.iter().any(|interface| text(&interface["url"]).is_none()) {
        return Err(Error::invalid(
            "a card needs `agentCard.url`, or `agentCard.supportedInterfaces` with a url in each",
        ));
    }
    // Only A2A 0.x clients read the top-level address fields, so prefer a 0.x interface.
    let is_old = |it: &&Value| text(&it["protocolVersion"]).is_some_and(|it| it.starts_with("0."));
    let named = supported.iter().find(|interface| interface["url"] == card["url"]);
    let main = named.or(supported.iter().find(is_old)).unwrap_or(&supported[0]);
    set_if_empty(card, "url", main["url"].clone());
    set_if_empty(card, "preferredTransport", main["protocolBinding"].clone());
    set_if_empty(card, "protocolVersion", main["protocolVersion"].clone());
    // Apply the new defaults to the additional interfaces too, so that this function is idempotent.
    card["additionalInterfaces"] =
        additional.iter().map(|interface| fill_in_interface(interface, card)).collect();
    card["supportedInterfaces"] = supported.into();
    Ok(())
}
