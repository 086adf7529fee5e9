//! Config operations on one server: listing, reading, gray releases, history and publishing.

use super::ai_storage::is_inaccessible;
use super::http::{HttpError, Method, NO_CONTENT_MD5, Pair};
use super::side::{ApiVersion, PUBLIC, Paths, Server, array, string};
use nacre_api::http_api::REPLAY_ADDRESS_PREFIX;
use nacre_node::hooks::encryption;
use nacre_remote::transfer::Incoming;
use nacre_remote::{Key, Metadata};
use nacre_shards::config::attributes::{ConfigAttributes, KEYS, PARAMETERS};
use nacre_shards::config::class::{INTERNAL_GROUPS, is_internal_group};
use nacre_shards::config::md5::Md5;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Configs per list page. If a response is too large, the page size is halved.
pub const PAGE_ROWS: usize = 200;

pub const LIST: Paths<'_> = Paths { v1: "/v1/cs/configs", v3: "/v3/admin/cs/config/list" };
const CONFIG: Paths<'_> = Paths { v1: "/v1/cs/configs", v3: "/v3/admin/cs/config" };
const BETA: Paths<'_> = Paths { v1: "/v1/cs/configs", v3: "/v3/admin/cs/config/beta" };
const HISTORY: Paths<'_> = Paths { v1: "/v1/cs/history", v3: "/v3/admin/cs/history/list" };
const HISTORY_DETAIL: Paths<'_> = Paths { v1: "/v1/cs/history", v3: "/v3/admin/cs/history" };

/// The author of a replayed version whose real author is unknown, or whose target cannot mark the
/// version in another way. It also means [`Config::is_replay`].
const REPLAY_USER: &str = "nacre-import-history";

const ALL_NAMESPACES: &str = "*";

/// How many history rows are searched for a config's latest revision (gray rows are skipped).
const REVISION_ROWS: usize = 50;

/// History rows requested when looking for changes after a revision; the maximum in Nacos.
const LINEAGE_ROWS: usize = 500;

/// Maximum history rows after a revision whose content is fetched; each takes one request.
const LINEAGE_READS_MAX: usize = 20;

#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Name {
    pub namespace: String,
    pub group: String,
    pub data_id: String,
}

impl Name {
    pub(crate) fn key(&self) -> Key {
        Key { group: self.group.clone(), data_id: self.data_id.clone() }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.namespace, self.group, self.data_id)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListScope {
    Visible,
    /// Also lists the configs in which the AI registry stores its internal data.
    WithInternal,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigRow {
    pub name: Name,
    /// The row's ID in the server's store.
    pub id: String,
    /// MD5 of the content as the server stores it, which may be encrypted.
    pub md5: Md5,
    /// `None` if the listing omits the type, as in 1.x.
    pub kind: Option<String>,
}

/// A config, or a gray release of it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Config {
    /// The stored content, encrypted if it has a data key. Plain text if read from a file.
    pub content: String,
    pub kind: String,
    pub app_name: String,
    pub tags: String,
    pub description: String,
    pub usage: String,
    pub effect: String,
    pub schema: String,
    pub encrypted_data_key: String,
    /// The name of the user who published the config.
    pub user: String,
    /// The server's `md5` column, which a conditional write must match. Stale after an SQL edit;
    /// `None` for a config from a file.
    #[serde(skip)]
    pub server_md5: Option<Md5>,
    /// When the config was last published, in Unix milliseconds, if the server reports that.
    #[serde(skip)]
    pub modified_ms: Option<u64>,
    /// Whether this is an earlier version that an import replays. If it is the current version, the
    /// replay is unfinished: the next import resumes it, and the bridge skips it.
    #[serde(skip)]
    pub is_replay: bool,
}

impl Config {
    /// Parses a config. Fails if the server decrypted it and the ciphertext cannot be restored.
    fn from_response(name: &Name, value: &Value) -> Result<Self, HttpError> {
        let (mut content, key) =
            (string(value, &["content"]), string(value, &["encryptedDataKey"]));
        let returned = Md5::digest(&content);
        let stored = value["md5"].as_str().and_then(Md5::parse).unwrap_or(returned);
        if may_be_encrypted(name) && !key.trim().is_empty() && stored != returned {
            let encrypted = encryption::encrypt_with_key(&key, &content);
            content = encrypted.filter(|it| Md5::digest(it) == stored).ok_or_else(|| {
                HttpError::permanent(
                    "encrypted by a plugin other than AES; publish it again manually",
                )
            })?;
        }
        let user = string(value, &["createUser", "srcUser"]);
        let is_marked = string(value, &["createIp"]).starts_with(REPLAY_ADDRESS_PREFIX);
        Ok(Self {
            content,
            kind: normalize_type(&string(value, &["type"])).to_owned(),
            app_name: string(value, &["appName"]),
            tags: string(value, &["configTags"]),
            description: string(value, &["desc"]),
            usage: string(value, &["use"]),
            effect: string(value, &["effect"]),
            schema: string(value, &["schema"]),
            encrypted_data_key: key,
            is_replay: is_marked || user == REPLAY_USER,
            user,
            modified_ms: value["modifyTime"].as_u64().filter(|ms| *ms > 0),
            server_md5: Some(stored),
        })
    }

    pub fn md5(&self) -> Md5 {
        Md5::digest(&self.content)
    }

    fn raw_attributes(&self) -> ConfigAttributes<&str> {
        ConfigAttributes {
            config_type: &self.kind,
            encrypted_data_key: &self.encrypted_data_key,
            app_name: &self.app_name,
            tags: &self.tags,
            description: &self.description,
            usage: &self.usage,
            effect: &self.effect,
            schema: &self.schema,
        }
    }

    /// Returns the non-default config attributes, normalized so that they compare equal across
    /// servers. For `with_usage`, see [`Server::reports_usage`].
    pub fn attributes(&self, with_usage: bool) -> BTreeMap<&'static str, String> {
        let ConfigAttributes {
            config_type,
            encrypted_data_key: _,
            app_name,
            tags,
            description,
            usage,
            effect,
            schema,
        } = self.raw_attributes();

        let tags: BTreeSet<_> = tags.split(',').map(str::trim).collect();
        let tags: Vec<_> = tags.into_iter().filter(|tag| !tag.is_empty()).collect();
        let tags = tags.join(",");
        let kind =
            Some(normalize_type(config_type)).filter(|kind| *kind != TEXT).unwrap_or_default();

        let mut all =
            vec![("type", kind), ("appName", app_name), ("tags", &tags), ("desc", description)];
        if with_usage {
            all.extend([("use", usage), ("effect", effect), ("schema", schema)]);
        }
        let set = all.into_iter().filter(|(_, value)| !value.trim().is_empty());
        set.map(|(name, value)| (name, value.trim().to_owned())).collect()
    }

    /// With `is_stored_form`, the target stores the content as it is, even of a `cipher-` config.
    pub fn into_incoming(self, is_stored_form: bool) -> Incoming {
        let Self { content, kind, app_name, tags, description, usage, effect, schema, .. } = self;
        let config_type = if kind.is_empty() { kind } else { normalize_type(&kind).to_owned() };
        Incoming {
            content,
            metadata: Metadata {
                config_type,
                app: app_name,
                tags,
                description,
                usage,
                effect,
                schema,
            },
            data_key: is_stored_form.then_some(self.encrypted_data_key),
            inherits_attributes: true,
        }
    }
}

fn may_be_encrypted(name: &Name) -> bool {
    name.data_id.starts_with("cipher-")
}

/// Returns a row's ID, which servers send as a string or a number.
fn row_id(row: &Value) -> String {
    row["id"].as_str().map_or_else(|| row["id"].to_string(), str::to_owned)
}

pub const CONFIG_TYPES: [&str; 8] =
    [TEXT, "json", "xml", "yaml", "html", "properties", "toml", "unset"];
const TEXT: &str = "text";

/// Normalizes a config type as both servers store it; unknown types become `text`.
fn normalize_type(raw: &str) -> &'static str {
    CONFIG_TYPES.into_iter().find(|kind| kind.eq_ignore_ascii_case(raw.trim())).unwrap_or(TEXT)
}

/// The newest history row of a config, ignoring gray releases.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Revision {
    /// The row's id, which increases with every change on the server; 0 if there is no row.
    pub number: u64,
    pub is_deletion: bool,
}

impl Server {
    /// Whether the server reports a config's `use`, `effect` and `schema`. Nacos 3.x does not.
    pub fn reports_usage(&self) -> bool {
        self.is_nacre() || self.generation == ApiVersion::V1
    }

    pub fn for_each_config_page<E: From<HttpError>>(
        &self,
        namespace: &str,
        listing: ListScope,
        page: &mut dyn FnMut(Vec<ConfigRow>, u64) -> Result<(), E>,
    ) -> Result<(), E> {
        let (mut from, mut size) = (0, PAGE_ROWS);
        loop {
            let (mut rows, total) =
                match self.list_config_page(namespace, listing, from / size + 1, size) {
                    Err(error) if error.is_too_large() && size > 1 => {
                        // The new size must divide the old one, to keep the offset page-aligned.
                        size = if size % 2 == 0 { size / 2 } else { 1 };
                        continue;
                    }
                    page => page?,
                };
            let found = rows.len();
            // Older nacre releases also list the AI registry's internal groups, so drop those rows.
            rows.retain(|row| !self.is_nacre() || !is_internal_group(&row.name.group));
            if found > 0 {
                page(rows, total)?;
            }
            from += size;
            if from % PAGE_ROWS == 0 {
                size = PAGE_ROWS;
            }
            if found == 0 || from as u64 >= total {
                break;
            }
        }
        // List AI records before their contents, so that no referenced content is missed.
        for group in INTERNAL_GROUPS.iter().rev().filter(|_| listing == ListScope::WithInternal) {
            let rows = match self.list_internal_configs(namespace, group) {
                // Callers that copy AI resources report this error themselves.
                Err(error) if is_inaccessible(&error) => break,
                rows => rows?,
            };
            rows.chunks(PAGE_ROWS).try_for_each(|it| page(it.to_vec(), rows.len() as u64))?;
        }
        Ok(())
    }

    /// Fetches one page of a namespace's configs, and the total number of configs in it.
    pub fn config_page(
        &self,
        namespace: &str,
        number: usize,
        size: usize,
    ) -> Result<(Vec<ConfigRow>, u64), HttpError> {
        self.list_config_page(namespace, ListScope::Visible, number, size)
    }

    fn list_config_page(
        &self,
        namespace: &str,
        listing: ListScope,
        number: usize,
        size: usize,
    ) -> Result<(Vec<ConfigRow>, u64), HttpError> {
        let (number, size) = (number.to_string(), size.to_string());
        let mut pairs = vec![
            ("search", "blur"),
            ("dataId", ""),
            self.group_param(""),
            self.namespace_param(namespace),
            ("pageNo", &*number),
            ("pageSize", &*size),
        ];
        pairs.extend((listing == ListScope::WithInternal).then_some(("includeInternal", "true")));
        let page = self.get(LIST, &pairs)?;
        let total = page["totalCount"].as_u64().unwrap_or(0);
        let mut found = Vec::new();
        for value in array(&page, &["pageItems"]) {
            let listed = string(value, &["namespaceId", "tenant"]);
            let name = Name {
                namespace: match listed.is_empty() {
                    _ if namespace != ALL_NAMESPACES => namespace.to_owned(),
                    true => PUBLIC.to_owned(),
                    false => listed,
                },
                group: string(value, &["groupName", "group"]),
                data_id: string(value, &["dataId"]),
            };
            // Nacos 1.x and 2.x list decrypted content and no MD5, so the MD5 of an encrypted
            // config takes an extra request.
            let content = value["content"].as_str().filter(|_| !may_be_encrypted(&name));
            let md5 = match content.map(Md5::digest).or(value["md5"].as_str().and_then(Md5::parse))
            {
                Some(md5) => md5,
                None => self.stored_md5(&name)?,
            };
            let kind = value["type"].as_str().map(|raw| normalize_type(raw).to_owned());
            found.push(ConfigRow { name, id: row_id(value), md5, kind });
        }
        Ok((found, total))
    }

    /// Reads a config's MD5. An unreadable config gets the MD5 of empty content, so that it appears
    /// to differ and its error is later reported for that config alone.
    fn stored_md5(&self, name: &Name) -> Result<Md5, HttpError> {
        match self.config(name) {
            Err(error) if error.is_retryable() => Err(error),
            config => Ok(config.ok().flatten().unwrap_or_default().md5()),
        }
    }

    /// The namespaces that have configs, even if the namespace itself was never created. Empty for
    /// 3.x, because only the fuzzy search of Nacos 1.x and 2.x can span namespaces.
    pub fn config_namespaces(&self) -> Result<BTreeSet<String>, HttpError> {
        let mut found = BTreeSet::new();
        if self.generation == ApiVersion::V3 {
            return Ok(found);
        }
        let listed =
            self.for_each_config_page(ALL_NAMESPACES, ListScope::Visible, &mut |rows, _| {
                found.extend(rows.into_iter().map(|row| row.name.namespace));
                Ok::<(), HttpError>(())
            });
        match listed {
            Err(error) if error.is_retryable() => Err(error),
            _ => self.without_site_mirrors(found),
        }
    }

    /// The number of configs that Nacos 1.x or 2.x stores under the literal tenant `public`, which
    /// is not its default namespace.
    pub fn count_literal_public_configs(&self) -> Result<u64, HttpError> {
        let names = [("dataId", ""), ("group", ""), ("tenant", PUBLIC)];
        let first = [("search", "blur"), ("pageNo", "1"), ("pageSize", "1")];
        let page = self.get(LIST, &[names, first].concat())?;
        let is_literal = array(&page, &["pageItems"]).iter().any(|row| row["tenant"] == PUBLIC);
        Ok(page["totalCount"].as_u64().filter(|_| is_literal).unwrap_or(0))
    }

    pub(super) fn name_params<'a>(&self, name: &'a Name) -> [Pair<'a>; 3] {
        [
            ("dataId", &*name.data_id),
            self.group_param(&name.group),
            self.namespace_param(&name.namespace),
        ]
    }

    pub fn config(&self, name: &Name) -> Result<Option<Config>, HttpError> {
        self.get_config_json(name)?.map(|value| Config::from_response(name, &value)).transpose()
    }

    pub fn get_config_row_id(&self, name: &Name) -> Result<Option<String>, HttpError> {
        Ok(self.get_config_json(name)?.as_ref().map(row_id))
    }

    fn get_config_json(&self, name: &Name) -> Result<Option<Value>, HttpError> {
        if let Some(value) = self.get_internal_config(name)? {
            return none_if_absent(Ok(value));
        }
        let mut pairs = self.name_params(name).to_vec();
        if self.generation == ApiVersion::V1 {
            pairs.push(("show", "all"));
        }
        none_if_absent(self.get(CONFIG, &pairs))
    }

    /// Reads the beta release of a config and the client addresses that it targets.
    pub fn get_beta(&self, name: &Name) -> Result<Option<(Config, String)>, HttpError> {
        if is_internal_group(&name.group) {
            return Ok(None);
        }
        let mut pairs = self.name_params(name).to_vec();
        if self.generation == ApiVersion::V1 {
            pairs.push(("beta", "true"));
        }
        let Some(value) = none_if_absent(self.get(BETA, &pairs))? else { return Ok(None) };
        let rule: Value = serde_json::from_str(&string(&value, &["grayRule"])).unwrap_or_default();
        let addresses = rule["expr"].as_str().map(str::to_owned);
        let addresses = addresses.unwrap_or_else(|| string(&value, &["betaIps"]));
        let addresses = nacre_proto::list::words(&addresses).collect::<Vec<_>>().join(",");
        if addresses.is_empty() {
            return Ok(None);
        }
        Ok(Some((Config::from_response(name, &value)?, addresses)))
    }

    pub fn stop_beta(&self, name: &Name) -> Result<(), HttpError> {
        let mut pairs = self.name_params(name).to_vec();
        if self.generation == ApiVersion::V1 {
            pairs.push(("beta", "true"));
        }
        self.http.json(Method::Delete, BETA.select(self.generation), &pairs, &[]).map(drop)
    }

    /// Publishes a config, or a beta release for the addresses in `beta`. Succeeds only if the
    /// stored MD5 equals `replaces` or the config does not exist (Nacos before 2.3 skips this
    /// check). If `config.user` is empty, the server records the logged-in user.
    pub fn publish(
        &self,
        name: &Name,
        config: &Config,
        replaces: Option<Md5>,
        beta: Option<&str>,
    ) -> Result<(), HttpError> {
        self.publish_via_path(CONFIG.select(self.generation), name, config, replaces, beta)
    }

    pub(super) fn publish_via_path(
        &self,
        path: &str,
        name: &Name,
        config: &Config,
        replaces: Option<Md5>,
        beta: Option<&str>,
    ) -> Result<(), HttpError> {
        let (parameters, user) = match self.generation {
            ApiVersion::V1 => (KEYS, "src_user"),
            ApiVersion::V3 => (PARAMETERS, "srcUser"),
        };
        let is_unmarked = config.is_replay && (!self.has_import_api || config.user.is_empty());
        let author = if is_unmarked { REPLAY_USER } else { config.user.as_str() };
        let mut pairs = self.name_params(name).to_vec();
        pairs.extend((!author.is_empty()).then_some((user, author)));
        pairs.push(("content", &config.content));
        for (key, value) in parameters.zip(config.raw_attributes()).into_fields() {
            // Servers keep the current value of these if they are omitted.
            let is_inherited = key == parameters.app_name || key == parameters.tags;
            if is_inherited || !value.is_empty() {
                pairs.push((key, value));
            }
        }
        let condition = replaces.map_or_else(|| NO_CONTENT_MD5.to_owned(), Md5::to_hex);
        let mut headers = vec![("casMd5", condition.as_str())];
        headers.extend(beta.map(|addresses| ("betaIps", addresses)));
        headers.extend(config.is_replay.then_some(("nacre-replay", "true")));
        if config.server_md5.is_some() {
            headers.push(("nacre-verbatim", "true"));
        }
        match self.http.json(Method::Post, path, &pairs, &headers)? {
            Value::Bool(false) => Err(HttpError::permanent("the server rejected the content")),
            _ => Ok(()),
        }
    }

    pub fn remove_config(&self, name: &Name) -> Result<(), HttpError> {
        let path = CONFIG.select(self.generation);
        self.http.json(Method::Delete, path, &self.name_params(name), &[]).map(drop)
    }

    fn history(&self, name: &Name, rows: usize) -> Result<Value, HttpError> {
        let size = rows.to_string();
        let mut pairs = self.name_params(name).to_vec();
        pairs.extend([("search", "accurate"), ("pageNo", "1"), ("pageSize", &*size)]);
        self.get(HISTORY, &pairs)
    }

    pub fn latest_revision(&self, name: &Name) -> Result<Revision, HttpError> {
        let page = self.history(name, REVISION_ROWS)?;
        let newest = array(&page, &["pageItems"]).iter().find(|row| row["publishType"] != "gray");
        Ok(newest.map_or_else(Revision::default, |row| Revision {
            number: row_id(row).parse().unwrap_or(0),
            is_deletion: string(row, &["opType"]).trim() == "D",
        }))
    }

    /// Whether the config had this MD5 in one of the first history rows after revision `since`.
    pub fn had_content_since(&self, name: &Name, md5: Md5, since: u64) -> Result<bool, HttpError> {
        let page = self.history(name, LINEAGE_ROWS)?;
        let formal = array(&page, &["pageItems"]).iter().filter(|row| row["publishType"] != "gray");
        let later =
            formal.rev().map(row_id).filter(|id| id.parse().is_ok_and(|id: u64| id > since));
        for id in later.take(LINEAGE_READS_MAX) {
            let Some(row) = self.get_history_row(name, &id)? else { continue };
            // Accept either MD5: the content may be decrypted, and an SQL edit leaves `md5` stale.
            let stored = row["md5"].as_str().and_then(Md5::parse);
            if stored == Some(md5) || Md5::digest(&string(&row, &["content"])) == md5 {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn get_history_row(&self, name: &Name, id: &str) -> Result<Option<Value>, HttpError> {
        let mut pairs = self.name_params(name).to_vec();
        pairs.push(("nid", id));
        none_if_absent(self.get(HISTORY_DETAIL, &pairs))
    }

    /// Up to `limit` previous versions of a config, oldest first, each with its author.
    pub fn previous_versions(&self, name: &Name, limit: usize) -> Result<Vec<Config>, HttpError> {
        let page = self.history(name, limit)?;
        let formal = array(&page, &["pageItems"]).iter().filter(|row| row["publishType"] != "gray");
        let (mut versions, mut last_writer) = (Vec::new(), String::new());
        for row in formal.rev() {
            // A row names the user who replaced its content. The row before it names the author.
            let author = std::mem::replace(&mut last_writer, string(row, &["srcUser"]));
            // A history row for an insert holds the new content; one for an update holds the old.
            let operation = string(row, &["opType"]);
            if operation.trim() == "I" {
                continue;
            }
            let Some(value) = self.get_history_row(name, &row_id(row))? else { continue };
            let extended: Value =
                serde_json::from_str(&string(&value, &["extInfo"])).unwrap_or_default();
            // A version whose stored form cannot be restored is left out of the copied history.
            let Ok(mut config) = Config::from_response(name, &value) else { continue };
            config.kind = normalize_type(&string(&extended, &["type"])).to_owned();
            config.user = if author.is_empty() { string(&extended, &["src_user"]) } else { author };
            config.is_replay = true;
            if !config.content.trim().is_empty() {
                versions.push(config);
            }
        }
        Ok(versions)
    }
}

fn none_if_absent(response: Result<Value, HttpError>) -> Result<Option<Value>, HttpError> {
    match response {
        Ok(Value::Null) => Ok(None),
        Err(error) if error.is_not_found() => Ok(None),
        response => response.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn parse_config(data_id: &str, value: &Value) -> Result<Config, HttpError> {
        let name = Name { namespace: PUBLIC.into(), group: "G".into(), data_id: data_id.into() };
        Config::from_response(&name, value)
    }

    #[test]
    fn config_is_parsed_from_response() {
        let first = json!({"content": "a: 1", "type": "yaml", "configTags": "x,y", "desc": null,
            "appName": "shop", "createUser": "nacos"});
        let config = parse_config("a", &first).unwrap();
        assert_eq!(config.tags, "x,y");
        assert_eq!((config.description.as_str(), config.user.as_str()), ("", "nacos"));
        assert_eq!(parse_config("a", &json!({"content": "x", "type": null})).unwrap().kind, "text");
        assert_eq!(
            parse_config("a", &json!({"content": "x", "type": "YAML"})).unwrap().kind,
            "yaml"
        );
    }

    #[test]
    fn config_attributes_are_normalized_for_comparison() {
        let attributes =
            |value: Value, with_usage| parse_config("a", &value).unwrap().attributes(with_usage);
        let tags = |tags: &str| attributes(json!({"configTags": tags}), true);
        assert_eq!(tags("b, a,,b"), tags("a,b"));
        assert_ne!(tags("a"), tags("a,b"));
        assert!(attributes(json!({"type": "TEXT", "desc": " ", "use": "x"}), false).is_empty());
        assert!(!attributes(json!({"use": "x"}), true).is_empty());
    }

    #[test]
    fn decrypted_content_is_reencrypted_or_rejected() {
        let stored = encryption::encrypt("cipher-aes-a", "secret", None).unwrap();
        let md5 = Md5::digest(&stored.content).to_hex();
        for content in ["secret", &stored.content] {
            let value = json!({"content": content, "md5": md5, "encryptedDataKey": stored.key});
            assert_eq!(parse_config("cipher-aes-a", &value).unwrap().content, stored.content);
        }
        let other = json!({"content": "secret", "md5": md5, "encryptedDataKey": "wrapped"});
        assert!(!parse_config("cipher-kms-a", &other).unwrap_err().is_retryable());
    }
}
