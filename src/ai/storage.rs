//! Raw access to the AI registry's configs, for `nacre import` and `nacre bridge`. The routes
//! mirror the config API but bypass scopes and validation, so they are for administrators only.

use crate::Verb::{Delete, Get, Post};
use crate::record::Record;
use crate::store::{ConfigFile, Key, Precondition};
use crate::{Context, Error, Response, Result, Route};
use nacre_shards::config::class::{AI_RECORD_GROUP, ConfigClass, INTERNAL_GROUPS};
use nacre_shards::config::entry::Entry;
use serde_json::{Value, json};

/// A resource name under `console/` can be accessed only by administrators.
const RESOURCE: &str = "console/ai-storage";

const TYPES: [&str; 2] = ["json", "text"];

pub fn routes() -> Vec<Route> {
    const KEY: &str = "groupName! dataId!";
    let routes = [
        Route::admin_only(Get, "/storage/list", list)
            .with_params("groupName! excludeDeleted:b pageNo:i pageSize:i"),
        Route::admin_only(Get, "/storage", get).with_params(KEY),
        Route::admin_only(Delete, "/storage", remove).with_params(KEY),
        Route::admin_only(Post, "/storage", put)
            .allow_large_body()
            .with_params("&groupName! &dataId! &content! &type &appName &configTags @casMd5"),
    ];
    routes.map(|route| route.with_resource(RESOURCE.to_owned())).into()
}

fn key_from_params(cx: &Context) -> Result<Key> {
    let key = Key::new(cx.required("groupName")?, cx.required("dataId")?);
    let class = match cx.store().entry(cx.namespace(), &key) {
        Some(entry) => entry.class(),
        None => ConfigClass::new(&key.group, &key.data_id, cx.param("configTags").unwrap_or("")),
    };
    if class.is_user() {
        let Key { group, data_id } = key;
        let message = format!("config {data_id} in group {group} is not of the AI registry");
        return Err(Error::invalid(message));
    }
    Ok(key)
}

fn describe_entry(entry: &Entry, with_content: bool) -> Option<Value> {
    let (name, formal) = (entry.key.name(), entry.formal.as_ref()?);
    Some(json!({
        "id": formal.id.to_string(),
        "namespaceId": name.namespace,
        "groupName": name.group,
        "dataId": name.data_id,
        "md5": formal.md5.to_hex(),
        "type": formal.details().config_type,
        "appName": formal.details().app_name,
        "configTags": formal.details().tags,
        "content": with_content.then(|| formal.content()),
    }))
}

/// Lists the record configs or the blob configs of a namespace, sorted by data ID.
async fn list(cx: &Context) -> Result<Response> {
    let (group, page) = (cx.required("groupName")?, cx.page_params(100)?);
    if !INTERNAL_GROUPS.contains(&group) {
        return Err(Error::invalid(format!("groupName must be {}", INTERNAL_GROUPS.join(" or "))));
    }
    let (store, namespace) = (cx.store(), cx.namespace());
    let mut keys = store.list(namespace, group);
    if group == AI_RECORD_GROUP && cx.param("excludeDeleted") == Some("true") {
        // Search the text first, to avoid parsing large records that cannot be tombstones.
        let is_tombstone = |record: &str| {
            record.contains(r#""versions":[]"#)
                && Record::parse(record).is_ok_and(|it| it.is_empty())
        };
        keys.retain(|key| store.get(namespace, key).is_some_and(|it| !is_tombstone(&it.content)));
    }
    let total = keys.len();
    let entries = page.slice(keys).into_iter().filter_map(|key| store.entry(namespace, &key));
    let items = entries.filter_map(|entry| describe_entry(&entry, false));
    let items = items.map(|item| crate::work::to_raw_json(&item)).collect::<Result<Vec<_>>>()?;
    Ok(Response::page(total, page, items))
}

/// Returns a stored config, or `null` if it is missing. Callers treat 404 as an unsupported route.
async fn get(cx: &Context) -> Result<Response> {
    let entry = cx.store().entry(cx.namespace(), &key_from_params(cx)?);
    Ok(Response::data(entry.and_then(|entry| describe_entry(&entry, true))))
}

/// Replaces an existing config only if `casMd5` is its MD5.
async fn put(cx: &Context) -> Result<Response> {
    let text = |name| cx.param(name).unwrap_or_default().to_owned();
    let file = ConfigFile {
        key: key_from_params(cx)?,
        content: cx.required("content")?.to_owned(),
        config_type: TYPES.into_iter().find(|it| Some(*it) == cx.param("type")).unwrap_or("text"),
        tags: text("configTags"),
        app_name: text("appName"),
    };
    cx.store().put(cx.namespace(), &file, Precondition::from(cx.header("casmd5"))).await?;
    Ok(Response::data(true))
}

async fn remove(cx: &Context) -> Result<Response> {
    cx.store().remove(cx.namespace(), &key_from_params(cx)?).await?;
    Ok(Response::data(true))
}
