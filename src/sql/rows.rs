//! Converts between table rows and configs.

use super::session::{Row, Value};
use nacre_shards::config::attributes::ConfigAttributes;
use nacre_shards::config::details::{self, Details};
use nacre_shards::config::entry::{Gray, Variant, VariantParams};
use nacre_shards::config::gray::{Rule, RuleKind};
use nacre_shards::config::md5::Md5;
use nacre_shards::key::{ConfigKey, ConfigName, PUBLIC};
use serde_json::{Map, Value as Json};
use std::hash::{DefaultHasher, Hash, Hasher};

/// The `src_user` that marks a row as Nacos' copy of a config between `''` and `public`.
pub const NAMESPACE_COPY_AUTHOR: &str = "nacos_namespace_migrate";

/// Maps namespaces to `tenant_id` values. The default namespace is `''` in Nacos 2 and `public` in
/// Nacos 3; if `both` is set, its configs are stored under both.
#[derive(Debug, Clone, Copy)]
pub struct TenantMapping {
    pub both: bool,
}

impl TenantMapping {
    /// Returns the two `tenant_id` values of a namespace, which are equal if it has only one.
    pub fn tenant_ids<'a>(&self, namespace: &'a str) -> [&'a str; 2] {
        [namespace, if self.both && namespace == PUBLIC { "" } else { namespace }]
    }

    /// Whether a config is stored under both names of the default namespace, `''` and `public`.
    pub fn is_stored_under_both_names(&self, key: &ConfigKey) -> bool {
        self.both && key.name().namespace == PUBLIC
    }

    /// The namespace for a row's `tenant_id`; `None` if it is not served.
    pub fn namespace<'a>(&self, tenant: &'a str) -> Option<&'a str> {
        match tenant {
            "" => self.both.then_some(PUBLIC),
            tenant => Some(tenant),
        }
    }

    /// Returns a row's config key; `None` if its name is invalid or its namespace is not served.
    pub fn config_key(&self, data_id: &str, group: &str, tenant: &str) -> Option<ConfigKey> {
        let name = ConfigName { data_id, group, namespace: self.namespace(tenant)? };
        ConfigKey::new(name).ok()
    }
}

/// The author to store for a client's change. Rows by [`NAMESPACE_COPY_AUTHOR`] are hidden from
/// history and overwritten or deleted by Nacos 3, so no client may write under that name.
pub fn stored_author(user: &str) -> &str {
    if user == NAMESPACE_COPY_AUTHOR { "nacos_namespace_migrate (client)" } else { user }
}

/// The prefix of the `src_ip` column in a copied row; see [`encode_baseline`].
const BASELINE_PREFIX: &str = "md5:";

/// Returns the `src_ip` for a row copied between `''` and `public`: a prefix of both rows' MD5,
/// which later reveals the edited row. Its 20 characters fit the column in Nacos 1.
pub fn encode_baseline(md5: Md5) -> String {
    format!("{BASELINE_PREFIX}{}", &md5.to_hex()[..16])
}

/// The identity and fingerprint of a row of `config_info` or `config_info_gray`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RowFingerprint {
    pub id: u64,
    /// A hash of all served columns. The content is represented by its checksum.
    pub fingerprint: u64,
    pub content_bytes: u64,
    /// The key of the config in this row; `None` if nacre does not serve the row.
    pub key: Option<ConfigKey>,
    pub problem: Option<String>,
}

impl RowFingerprint {
    /// Reads the fingerprint from the first columns of a row. Also returns the row's tenant.
    pub fn read(row: &mut Row, tenants: TenantMapping) -> (Self, String) {
        let columns = row.remaining();
        let mut hasher = DefaultHasher::new();
        columns.split_last().map(|(_content, others)| others).hash(&mut hasher);
        let has_name = columns.iter().skip(1).take(3).all(|name| matches!(name, Value::Text(_)));
        let is_lossy = columns.iter().any(|column| matches!(column, Value::Lossy(_)));
        let (id, [data_id, group, tenant]) = (row.next_number(), [(); 3].map(|()| row.next_text()));
        let (content_bytes, _digest) = (row.next_number(), row.next_text());
        let key = tenants.config_key(&data_id, &group, &tenant).filter(|_| has_name);
        let problem = match &key {
            None if has_name && tenants.namespace(&tenant).is_none() => None,
            None => Some(format!(
                "{data_id:?} is not served: data_id, group_id or tenant_id is NULL or invalid"
            )),
            Some(key) => is_lossy.then(|| {
                format!(
                    "{} has invalid UTF-8, served with replacement characters",
                    describe_config(key)
                )
            }),
        };
        (Self { id, fingerprint: hasher.finish(), content_bytes, key, problem }, tenant)
    }
}

pub fn describe_config(key: &ConfigKey) -> String {
    let ConfigName { data_id, group, namespace } = key.name();
    format!("config {data_id:?} (group {group:?}, namespace {namespace:?})")
}

/// A row's authorship and time, used to choose between a default-namespace config's two rows.
#[derive(Debug, Clone)]
pub struct RowMeta {
    pub tenant: String,
    pub modified_ms: u64,
    /// True if the row's author is [`NAMESPACE_COPY_AUTHOR`].
    pub is_copy: bool,
    pub md5: Md5,
    /// The row's `md5` column, which is outdated if someone edited only the content with SQL.
    pub stored_md5: Option<Md5>,
    /// The start of the content's MD5 when the row was copied; see [`encode_baseline`].
    pub baseline: Option<String>,
}

/// A row of `config_info` or `config_info_gray`.
#[derive(Debug, Clone)]
pub struct ConfigRow<T> {
    pub mark: RowFingerprint,
    pub origin: RowMeta,
    pub value: T,
}

struct CommonColumns {
    mark: RowFingerprint,
    origin: RowMeta,
    created_ms: u64,
    content: String,
    app_name: String,
    user: String,
    ip: String,
    data_key: String,
}

impl CommonColumns {
    /// Reads the common columns, and also returns the `N` columns specific to the table.
    fn read<const N: usize>(mut row: Row, tenants: TenantMapping) -> (Self, [String; N]) {
        let (mark, tenant) = RowFingerprint::read(&mut row, tenants);
        let (stored_md5, created_ms, modified_ms) =
            (row.next_text(), row.next_number(), row.next_number());
        let [app_name, user, mut ip, data_key] = [(); 4].map(|()| row.next_text());
        let (own, content) = ([(); N].map(|()| row.next_text()), row.next_text());
        let is_copy = user == NAMESPACE_COPY_AUTHOR;
        let has_baseline = is_copy && ip.starts_with(BASELINE_PREFIX);
        let origin = RowMeta {
            tenant,
            modified_ms,
            is_copy,
            md5: Md5::digest(&content),
            stored_md5: Md5::parse(&stored_md5),
            baseline: has_baseline.then(|| std::mem::take(&mut ip)),
        };
        (Self { mark, origin, created_ms, content, app_name, user, ip, data_key }, own)
    }

    fn to_variant_draft<'a>(&'a self, attributes: ConfigAttributes<&'a str>) -> VariantParams<'a> {
        VariantParams {
            content: &self.content,
            md5: self.origin.md5,
            id: self.mark.id,
            created_ms: self.created_ms,
            modified_ms: self.origin.modified_ms,
            details: Details::new(attributes, &self.user, &self.ip),
        }
    }

    fn into_row<T>(self, value: T) -> ConfigRow<T> {
        ConfigRow { mark: self.mark, origin: self.origin, value }
    }
}

pub fn parse_config_row(row: Row, tenants: TenantMapping) -> ConfigRow<Variant> {
    let (common, [description, usage, effect, config_type, schema, tags]) =
        CommonColumns::read(row, tenants);
    let attributes = ConfigAttributes {
        config_type: details::resolve_type(Some(&config_type)),
        tags: &tags,
        description: &description,
        usage: &usage,
        effect: &effect,
        schema: &schema,
        encrypted_data_key: &common.data_key,
        app_name: &common.app_name,
    };
    let variant = Variant::new(&common.to_variant_draft(attributes), None);
    common.into_row(variant)
}

/// Parses a row of `config_info_gray`.
///
/// # Errors
/// If the rule is invalid or unsupported, returns the row's fingerprint with `problem` set.
pub fn parse_gray(row: Row, tenants: TenantMapping) -> Result<ConfigRow<Gray>, RowFingerprint> {
    let (common, [name, rule]) = CommonColumns::read(row, tenants);
    let rule = serde_json::from_str(&rule).ok().as_ref().and_then(parse_rule);
    let Some((kind, expression, priority)) = rule else {
        let config = common.mark.key.as_ref().map(describe_config).unwrap_or_default();
        let problem = format!(
            "gray release {name:?} of {config} is not served: gray_rule is invalid or unsupported"
        );
        return Err(RowFingerprint { problem: Some(problem), ..common.mark });
    };
    let rule = Rule { kind, expression: &expression, priority };
    let attributes = ConfigAttributes {
        config_type: details::DEFAULT_TYPE,
        encrypted_data_key: &common.data_key,
        app_name: &common.app_name,
        ..ConfigAttributes::default()
    };
    let gray = Gray::new(&name, rule, &common.to_variant_draft(attributes));
    Ok(common.into_row(gray))
}

fn parse_rule(rule: &Json) -> Option<(RuleKind, String, i32)> {
    let kind = match rule["type"].as_str()? {
        "beta" => RuleKind::Beta,
        "tag" => RuleKind::Tag,
        name => RuleKind::from_name(name, rule["version"].as_str()?)?,
    };
    let priority = match &rule["priority"] {
        Json::String(text) => text.parse().ok(),
        number => number.as_i64().and_then(|number| i32::try_from(number).ok()),
    };
    let expression = rule["expr"].as_str().unwrap_or_default().to_owned();
    kind.validate(&expression).ok()?;
    Some((kind, expression, priority.unwrap_or(kind.default_priority())))
}

pub fn encode_rule(rule: Rule<'_>) -> String {
    let mut json = Map::new();
    json.insert("type".to_owned(), rule.kind.name().into());
    json.insert("version".to_owned(), rule.kind.version().into());
    json.insert("expr".to_owned(), rule.expression.into());
    json.insert("priority".to_owned(), rule.priority.into());
    Json::Object(json).to_string()
}

/// The JSON fields of `ext_info` that hold the metadata of a formal (non-gray) config.
const EXTRAS: [&str; 7] =
    ["type", "config_tags", "src_user", "c_desc", "c_use", "effect", "c_schema"];

/// The JSON field of `ext_info` that holds a publish's comment. Nacos does not use it.
const COMMENT: &str = "comment";

pub fn encode_ext_info(
    details: &Details<'_>,
    gray: Option<(&str, Rule<'_>)>,
    comment: &str,
) -> String {
    let mut json = Map::new();
    if !comment.is_empty() {
        json.insert(COMMENT.to_owned(), comment.into());
    }

    // The data key and the application have columns of their own.
    let ConfigAttributes {
        config_type,
        encrypted_data_key: _,
        app_name: _,
        tags,
        description,
        usage,
        effect,
        schema,
    } = details.attributes();
    let source_user = details.source_user;

    match gray {
        None => {
            let fields = [config_type, tags, source_user, description, usage, effect, schema];
            for (name, text) in EXTRAS.into_iter().zip(fields) {
                if !text.trim().is_empty() {
                    json.insert(name.to_owned(), text.into());
                }
            }
        }
        Some((name, rule)) => {
            json.insert("gray_name".to_owned(), name.into());
            if !source_user.is_empty() {
                json.insert("src_user".to_owned(), source_user.into());
            }
            // The rule is JSON nested in a string, as in Nacos.
            json.insert("gray_rule".to_owned(), encode_rule(rule).into());
        }
    }
    Json::Object(json).to_string()
}

/// Parses `ext_info` into the fields listed in [`EXTRAS`], and the rule of a gray variant.
pub fn parse_ext_info(text: &str) -> ([String; 7], Option<(RuleKind, String, i32)>) {
    let json: Json = serde_json::from_str(text).unwrap_or_default();
    let fields = EXTRAS.map(|name| json[name].as_str().unwrap_or_default().to_owned());
    let rule = match &json["gray_rule"] {
        Json::String(text) => serde_json::from_str(text).ok().as_ref().and_then(parse_rule),
        rule => parse_rule(rule),
    };
    (fields, rule)
}

/// Returns the publish comment from the JSON of an `ext_info` column; empty if there is none.
pub fn parse_comment(text: &str) -> String {
    let json: Json = serde_json::from_str(text).unwrap_or_default();
    json[COMMENT].as_str().unwrap_or_default().to_owned()
}

/// Converts empty text to NULL, which is how Nacos stores unset values.
pub fn null_if_empty(text: &str) -> Value {
    if text.is_empty() { Value::Null } else { text.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gray_rules_and_ext_info_round_trip() {
        let rule = Rule { kind: RuleKind::Tag, expression: "a\"b", priority: 7 };
        let details = Details { tags: "x,y", source_user: "me", ..Details::default() };
        let (texts, none) = parse_ext_info(&encode_ext_info(&details, None, ""));
        assert_eq!((&*texts[1], &*texts[2], none), ("x,y", "me", None));
        let (_, read) = parse_ext_info(&encode_ext_info(&details, Some(("tag_a", rule)), ""));
        assert_eq!(read, Some((RuleKind::Tag, "a\"b".to_owned(), 7)));
        assert_eq!(parse_ext_info("not json").1, None);
        let rule = Rule { kind: RuleKind::MultiLabel, expression: "a=1&&b=2", priority: -3 };
        let (_, read) = parse_ext_info(&encode_ext_info(&details, Some(("named", rule)), ""));
        assert_eq!(read, Some((RuleKind::MultiLabel, "a=1&&b=2".to_owned(), -3)));
    }

    #[test]
    fn default_namespace_has_two_names_in_compatible_mode() {
        let (both, one) = (TenantMapping { both: true }, TenantMapping { both: false });
        assert_eq!(
            (both.tenant_ids("public"), one.tenant_ids("public")),
            (["public", ""], ["public", "public"])
        );
        assert_eq!(both.tenant_ids("dev"), ["dev", "dev"]);
        assert_eq!((both.namespace(""), one.namespace("")), (Some("public"), None));
    }
}
