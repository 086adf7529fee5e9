//! Client calls to the config routes of the HTTP API.

use crate::args::ConfigName;
use crate::client::{PAGE_SIZE, Session};
use crate::error::Error;
use crate::http::Pair;
use nacre_messages::requests::ConfigParams;
use serde::{Deserialize, Serialize};
use std::fmt;

const CONFIG_PATH: &str = "/v3/console/cs/config";
const HISTORY_LIST_PATH: &str = "/v3/console/cs/history/list";

/// A config's name within a namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Key {
    #[serde(alias = "groupName")]
    pub group: String,
    pub data_id: String,
}

impl Key {
    /// Whether the data ID selects an encryption plugin.
    pub fn is_encrypted(&self) -> bool {
        self.data_id.starts_with("cipher-")
    }

    pub(crate) fn config_params(&self, session: &Session) -> ConfigParams {
        ConfigParams::new(&session.namespace, &self.group, &self.data_id)
    }

    /// The parameters of Nacos' routes.
    pub(crate) fn query_params<'a>(&'a self, session: &'a Session) -> [Pair<'a>; 3] {
        [("namespaceId", &session.namespace), ("groupName", &self.group), ("dataId", &self.data_id)]
    }
}

impl From<&ConfigName> for Key {
    fn from(name: &ConfigName) -> Self {
        Self { group: name.group.clone(), data_id: name.data_id.clone() }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = format!("{}/{}", self.group, self.data_id);
        f.write_str(&nacre_runtime::escape::one_line(&name))
    }
}

/// The fields that a publish replaces along with the content.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Metadata {
    #[serde(rename = "type")]
    pub config_type: String,
    #[serde(alias = "appName")]
    pub app: String,
    // The `config_tags` and `c_*` aliases are the field names in a history entry.
    #[serde(alias = "configTags", alias = "config_tags")]
    pub tags: String,
    #[serde(alias = "desc", alias = "c_desc")]
    pub description: String,
    #[serde(rename = "use", alias = "c_use")]
    pub usage: String,
    pub effect: String,
    #[serde(alias = "c_schema")]
    pub schema: String,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Config {
    #[serde(flatten)]
    pub key: Key,
    pub content: String,
    /// The MD5 of the stored content, which differs from `content` if the server has decrypted it.
    pub md5: String,
    pub modify_time: u64,
    #[serde(flatten)]
    pub metadata: Metadata,
    #[serde(default, skip_serializing)]
    pub encrypted_data_key: String,
    #[serde(default, skip_serializing)]
    pub gray_names: Vec<String>,
    /// The id of the change that is rolling out new content.
    #[serde(default, skip_serializing)]
    pub rollout: Option<u64>,
    /// Whether `content` is still encrypted because the server could not decrypt it.
    #[serde(default, skip_serializing)]
    pub is_ciphertext: bool,
}

impl Config {
    pub fn is_client_encrypted(&self) -> bool {
        is_client_encrypted(&self.key, &self.encrypted_data_key, self.is_ciphertext)
    }
}

/// Whether only its clients can encrypt a config, so that a publish would drop its data key.
pub fn is_client_encrypted(key: &Key, data_key: &str, is_ciphertext: bool) -> bool {
    !data_key.trim().is_empty() && (is_ciphertext || !key.data_id.starts_with("cipher-aes-"))
}

pub fn client_encrypted_error(key: &Key) -> Error {
    Error::Input(format!("{key} is encrypted by a client plugin; publish it with that client"))
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConfigSummary {
    #[serde(flatten)]
    pub key: Key,
    pub md5: String,
    pub modify_time: u64,
    #[serde(rename = "type")]
    pub config_type: String,
    #[serde(alias = "appName")]
    pub app: String,
}

/// A config history entry. List responses omit `content` and the fields after it.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HistoryEntry {
    pub id: String,
    pub md5: String,
    pub modify_time: u64,
    pub op_type: String,
    pub publish_type: String,
    pub src_user: String,
    pub src_ip: String,
    pub app_name: String,
    #[serde(default)]
    pub comment: String,
    pub content: Option<String>,
    pub ext_info: Option<String>,
    pub encrypted_data_key: Option<String>,
    #[serde(default)]
    pub is_ciphertext: bool,
}

pub fn get_config(session: &Session, key: &Key) -> Result<Option<Config>, Error> {
    let config = session.client.get_optional(CONFIG_PATH, &key.query_params(session));
    config.map_err(|error| error.context(format_args!("failed to read {key}")))
}

/// Lists readable configs sorted by name. Uses one request, as concurrent changes would shift
/// pages.
pub fn list_configs(session: &Session, group: Option<&str>) -> Result<Vec<ConfigSummary>, Error> {
    let namespace = &*session.namespace;
    // The server uses the group only for authorization.
    let pairs = [("namespaceId", namespace), ("groupName", group.unwrap_or_default())];
    let all = session.client.get("/v3/console/cs/history/configs", &pairs);
    let mut all: Vec<ConfigSummary> =
        all.map_err(|error| error.context(format_args!("failed to list namespace {namespace}")))?;
    if all.is_empty() && !session.namespace_exists()? {
        return Err(Error::Input(crate::namespace::unknown_namespace_message(session)));
    }
    all.retain(|config| group.is_none_or(|group| group == config.key.group));
    all.sort_by(|one, other| one.key.cmp(&other.key));
    Ok(all)
}

/// Like [`list_configs`], but also for a user who may read only a part of what is requested. So a
/// config that is not listed may still exist.
pub fn list_visible_configs(
    session: &Session,
    group: Option<&str>,
) -> Result<Vec<ConfigSummary>, Error> {
    let denial = match list_configs(session, group) {
        Err(denial @ Error::Denied(_)) if session.client.is_connected() => denial,
        result => return result,
    };

    let pairs = [
        ("namespaceId", &*session.namespace),
        ("groupName", group.unwrap_or_default()),
        ("search", "accurate"),
    ];
    let mut all: Vec<ConfigSummary> =
        match session.client.get_paged("/v3/console/cs/config/list", &pairs, usize::MAX) {
            Err(Error::Denied(_)) => return Err(denial),
            result => result?,
        };
    if all.is_empty() {
        return Err(denial);
    }

    all.sort_by(|one, other| one.key.cmp(&other.key));
    Ok(all)
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GrayNames {
    #[serde(flatten)]
    pub key: Key,
    pub gray_names: Vec<String>,
}

/// Lists the readable configs that have gray releases: all of the namespace, or only `key`. An
/// orphan has no content apart from them.
pub fn list_gray_names(
    session: &Session,
    key: Option<&Key>,
    is_orphan_required: bool,
) -> Result<Vec<GrayNames>, Error> {
    let mut pairs = key.map_or(vec![("namespaceId", &*session.namespace)], |key| {
        key.query_params(session).to_vec()
    });
    pairs.push((if is_orphan_required { "orphanedGrays" } else { "grays" }, "true"));
    session.client.get_paged(&format!("{CONFIG_PATH}/list"), &pairs, usize::MAX)
}

/// Returns the groups in which the user may read a config with this data ID.
pub fn find_groups(session: &Session, data_id: &str) -> Result<Vec<String>, Error> {
    let pairs = [("namespaceId", &*session.namespace), ("dataId", data_id), ("search", "accurate")];
    let all: Vec<Key> =
        session.client.get_paged(&format!("{CONFIG_PATH}/list"), &pairs, PAGE_SIZE)?;
    Ok(all.into_iter().filter(|key| key.data_id == data_id).map(|key| key.group).collect())
}

pub fn concurrent_change_error(key: &Key) -> Error {
    Error::Conflict(format!("{key} has changed on the server while the command ran"))
}

/// Returns up to `limit` history entries, newest first.
pub fn get_history(session: &Session, key: &Key, limit: usize) -> Result<Vec<HistoryEntry>, Error> {
    session.client.get_paged(HISTORY_LIST_PATH, &key.query_params(session), limit)
}

/// Returns the newest history entry that matches, however old it is.
pub fn find_in_history(
    session: &Session,
    key: &Key,
    matches: &dyn Fn(&HistoryEntry) -> bool,
) -> Result<Option<HistoryEntry>, Error> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Page {
        total_count: usize,
        page_items: Vec<HistoryEntry>,
    }

    let mut searched = 0;
    let mut last_total = 0_usize;
    loop {
        let start = searched - searched % PAGE_SIZE;
        let number = (start / PAGE_SIZE + 1).to_string();
        let paging = [("pageNo", &*number), ("pageSize", &*PAGE_SIZE.to_string())];
        let pairs = [&key.query_params(session)[..], &paging].concat();
        let page: Page = session.client.get(HISTORY_LIST_PATH, &pairs)?;

        // If entries were deleted meanwhile, older ones may have moved to an earlier page.
        searched = searched.saturating_sub(last_total.saturating_sub(page.total_count));
        last_total = page.total_count;
        if searched < start {
            continue;
        }

        searched = start + PAGE_SIZE;
        let found = page.page_items.into_iter().find(matches);
        if found.is_some() || searched >= page.total_count {
            return Ok(found);
        }
    }
}

pub fn history_entry(session: &Session, key: &Key, id: &str) -> Result<HistoryEntry, Error> {
    let pairs = [&key.query_params(session)[..], &[("nid", id)]].concat();
    let entry = session.client.get_optional("/v3/console/cs/history", &pairs)?;
    entry.ok_or_else(|| Error::NotFound(format!("{key} has no history entry {id}")))
}
