//! Client calls to the config routes of the HTTP API.

use crate::args::ConfigName;
use crate::client::{PAGE_SIZE, Session};
use crate::error::Error;
use crate::http::{Method, NO_CONTENT_MD5, Pair};
use crate::output::note;
use crate::request::Encoded;
use nacre_messages::changes::ItemRequest;
use nacre_messages::requests::{ApplyBatch, ConfigParams};
use nacre_shards::config::attributes::{ConfigAttributes, PARAMETERS};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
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

    pub fn config_params(&self, session: &Session) -> ConfigParams {
        ConfigParams::new(&session.namespace, &self.group, &self.data_id)
    }

    /// The parameters of Nacos' routes.
    pub fn query_params<'a>(&'a self, session: &'a Session) -> [Pair<'a>; 3] {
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
    /// Warns that a publish or a deletion does not reach the clients of gray releases.
    pub fn warn_about_gray_releases(&self) {
        warn_about_gray_releases(&self.key, &self.gray_names);
    }
}

fn warn_about_gray_releases(key: &Key, names: &[String]) {
    if !names.is_empty() {
        let names = names.join(", ");
        note(&format!("warning: {key} has gray releases, which are still served: {names}"));
    }
}

/// Warns if a config that is about to be created already has gray releases. If the query fails, the
/// write still proceeds.
pub fn warn_about_orphaned_gray_releases(session: &Session, key: &Key) {
    let filter = [("orphanedGrays", "true"), ("pageNo", "1"), ("pageSize", "1")];
    let pairs = [&key.query_params(session)[..], &filter].concat();
    let page: Value =
        session.client.get(&format!("{CONFIG_PATH}/list"), &pairs).unwrap_or_default();
    let names = Vec::<String>::deserialize(&page["pageItems"][0]["grayNames"]);
    warn_about_gray_releases(key, &names.unwrap_or_default());
}

pub fn batch_item(
    action: &str,
    key: &Key,
    new: Option<(&str, &Metadata)>,
    base_md5: Option<&str>,
) -> Value {
    let mut item = json!({
        "action": action,
        "groupName": key.group,
        "dataId": key.data_id,
        "baseMd5": base_md5.unwrap_or_default(),
    });
    if let Some((content, metadata)) = new {
        for (name, value) in publish_form_fields(content, metadata) {
            item[name] = value.into();
        }
    }
    item
}

/// The item that publishes `new`, or deletes the config.
pub fn item_request(
    key: &Key,
    new: Option<(&str, &Metadata)>,
    base_md5: Option<&str>,
) -> ItemRequest {
    let action = if new.is_some() { "publish" } else { "delete" };
    serde_json::from_value(batch_item(action, key, new, base_md5))
        .expect("an encoded item is valid")
}

/// Checks permissions, policies and quotas for a write, if the server supports the batch API.
pub fn dry_run_write(session: &Session, item: &ItemRequest) -> Result<(), Error> {
    let request = ApplyBatch { namespace: session.namespace_param(), source: None, dry_run: true };
    let request = Encoded::with_body(&request, &json!({ "items": [item] }));
    session.client.call(|http| match request.send_to(http) {
        Err(error) if error.status == 404 => Ok(()),
        result => result.map(drop),
    })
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

pub fn publish_form_fields<'a>(content: &'a str, metadata: &'a Metadata) -> Vec<Pair<'a>> {
    let attributes = ConfigAttributes {
        config_type: Some(&metadata.config_type),
        // The commands publish only plain text.
        encrypted_data_key: None,
        app_name: Some(&metadata.app),
        tags: Some(&metadata.tags),
        description: Some(&metadata.description),
        usage: Some(&metadata.usage),
        effect: Some(&metadata.effect),
        schema: Some(&metadata.schema),
    };

    let mut fields = vec![("content", content)];
    for (name, value) in PARAMETERS.zip(attributes).into_fields() {
        if let Some(value) = value {
            fields.push((name, value.as_str()));
        }
    }
    fields
}

/// Publishes with compare-and-set: the config must have `expected_md5`, or be absent if `None`.
pub fn publish(
    session: &Session,
    key: &Key,
    content: &str,
    metadata: &Metadata,
    expected_md5: Option<&str>,
    comment: Option<&str>,
) -> Result<(), Error> {
    let fields = publish_form_fields(content, metadata);
    let mut pairs = [&key.query_params(session)[..], &fields].concat();
    pairs.extend(comment.map(|comment| ("comment", comment)));
    let headers = [("casMd5", expected_md5.unwrap_or(NO_CONTENT_MD5))];
    match session.client.call(|http| http.json(Method::Post, CONFIG_PATH, &pairs, &headers)) {
        // The conflict may be with an earlier attempt that succeeded but whose response was lost.
        Err(Error::Conflict(_)) => match get_config(session, key)? {
            Some(config) if config.content == content && config.metadata == *metadata => Ok(()),
            _ => Err(concurrent_change_error(key)),
        },
        result => check_write_result(result, "publish", key),
    }
}

pub fn delete_config(session: &Session, key: &Key) -> Result<(), Error> {
    let pairs = key.query_params(session);
    check_write_result(
        session.client.call(|http| http.json(Method::Delete, CONFIG_PATH, &pairs, &[])),
        "delete",
        key,
    )
}

fn check_write_result(result: Result<Value, Error>, verb: &str, key: &Key) -> Result<(), Error> {
    match result {
        Ok(Value::Bool(true)) => Ok(()),
        Ok(other) => Err(Error::Request(format!("failed to {verb} {key}: response {other}"))),
        Err(error @ Error::Unavailable(_)) => {
            Err(error.context(format_args!("the request to {verb} {key} has an unknown outcome")))
        }
        Err(error) => Err(error.context(format_args!("failed to {verb} {key}"))),
    }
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
