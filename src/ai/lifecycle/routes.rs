//! The admin and console routes that all resource types with a lifecycle share.

use super::{Repository, ResourceType, StatusChange};
use crate::Verb::{Delete, Post, Put};
use crate::record::{Record, Scope};
use crate::{Context, Error, Response, Result, Route};
use serde_json::{Map, Value, json};
use std::cell::RefCell;
use std::collections::BTreeMap;

const TAGS_MAX: usize = 1_024;

pub fn routes<T: ResourceType>() -> Vec<Route> {
    let path = |operation: &str| format!("{}/{operation}", T::PATH);
    let named = |route: Route, parameters: &str| {
        route
            .name_param(T::NAME_FIELD)
            .with_params(format!("{}! {parameters}", T::NAME_FIELD).leak())
    };
    let transition = |transition: StatusChange| {
        let handler = async move |cx: &Context| apply_transition::<T>(cx, transition).await;
        let route = Route::admin(Post, &path(transition.as_str()), handler);
        let is_switch = matches!(transition, StatusChange::Online | StatusChange::Offline);
        named(route, if is_switch { "version scope" } else { "version" })
    };
    vec![
        transition(StatusChange::Submit),
        transition(StatusChange::Publish),
        transition(StatusChange::ForcePublish)
            .with_resource(format!("/v3/admin/ai{}", path("force-publish"))),
        transition(StatusChange::Redraft),
        transition(StatusChange::Online),
        transition(StatusChange::Offline),
        named(Route::admin(Delete, &path("draft"), delete_draft::<T>), "version"),
        named(Route::admin(Put, &path("labels"), set_labels::<T>), "labels!"),
        named(Route::admin(Put, &path("scope"), set_scope::<T>), "scope!"),
        named(Route::admin(Put, &path("status"), set_enabled::<T>), "enabled!:b"),
        named(Route::admin(Put, &path("biz-tags"), set_tags::<T>), "bizTags"),
        named(Route::admin(Put, &path("description"), set_description::<T>), "description"),
    ]
}

async fn update<T: ResourceType>(
    cx: &Context,
    edit: impl Fn(&mut Record) -> Result<()>,
) -> Result<Record> {
    Repository::<T>::new(cx).update(cx.required(T::NAME_FIELD)?, edit).await
}

async fn update_field<T: ResourceType>(
    cx: &Context,
    edit: impl Fn(&mut Record),
) -> Result<Response> {
    let edit = |record: &mut Record| {
        edit(record);
        Ok(())
    };
    update::<T>(cx, edit).await.map(|_| Response::ok())
}

async fn apply_transition<T: ResourceType>(
    cx: &Context,
    transition: StatusChange,
) -> Result<Response> {
    let version = cx.param("version");
    if matches!(transition, StatusChange::Online | StatusChange::Offline) {
        // As in Nacos, an online or offline request without a version affects the whole resource.
        let is_whole =
            |scope: &str| [T::KIND, "skill"].iter().any(|it| scope.eq_ignore_ascii_case(it));
        if version.is_none() || cx.param("scope").is_some_and(is_whole) {
            return update_field::<T>(cx, |record| {
                record.enabled = transition == StatusChange::Online
            })
            .await;
        }
    }
    let applied = RefCell::default();
    let edit = |record: &mut Record| {
        applied.replace(record.apply(transition, version)?);
        Ok(())
    };
    let record = update::<T>(cx, edit).await?;
    Ok(Response::data(T::transition_response(&record, &applied.take(), transition)))
}

async fn delete_draft<T: ResourceType>(cx: &Context) -> Result<Response> {
    let edit = |record: &mut Record| {
        let draft = record.require_draft_version(cx.param("version"))?;
        record.remove_version(&draft)
    };
    update::<T>(cx, edit).await.map(|_| Response::ok())
}

async fn set_labels<T: ResourceType>(cx: &Context) -> Result<Response> {
    let labels: BTreeMap<String, String> = cx.required_json("labels").await?;
    update::<T>(cx, |record| record.set_labels(labels.clone())).await.map(|_| Response::ok())
}

async fn set_scope<T: ResourceType>(cx: &Context) -> Result<Response> {
    let requested = cx.required("scope")?.trim();
    let scope = [Scope::Public, Scope::Private]
        .into_iter()
        .find(|scope| scope.as_str().eq_ignore_ascii_case(requested))
        .ok_or_else(|| Error::invalid("parameter 'scope' must be PUBLIC or PRIVATE"))?;
    let edit = |record: &mut Record| {
        record.scope = scope;
        // Only a caller who could still see the resource afterwards may make it private.
        let message = "only the owner or an administrator can make a resource private";
        cx.is_visible(record).then_some(()).ok_or_else(|| Error::forbidden(message))
    };
    update::<T>(cx, edit).await.map(|_| Response::ok())
}

async fn set_enabled<T: ResourceType>(cx: &Context) -> Result<Response> {
    let enabled = cx.bool_param("enabled")?.ok_or_else(|| Error::required("enabled"))?;
    update_field::<T>(cx, |record| record.enabled = enabled).await
}

async fn set_tags<T: ResourceType>(cx: &Context) -> Result<Response> {
    let tags = parse_tags(cx.param("bizTags").unwrap_or_default())?;
    update_field::<T>(cx, |record| record.biz_tags.clone_from(&tags)).await
}

async fn set_description<T: ResourceType>(cx: &Context) -> Result<Response> {
    let description = cx.param("description").unwrap_or_default();
    update_field::<T>(cx, |record| description.clone_into(&mut record.description)).await
}

pub fn parse_tags(text: &str) -> Result<Vec<String>> {
    if text.matches(',').count() >= TAGS_MAX {
        crate::metrics::count_limit_reached("tags");
        return Err(Error::invalid(format!("a resource has at most {TAGS_MAX} tags")));
    }
    let tags: Vec<String> = match text.trim_start().starts_with('[') {
        true => serde_json::from_str(text)
            .map_err(|_| Error::invalid("bizTags is not a JSON array of strings"))?,
        false => text.split(',').map(str::to_owned).collect(),
    };
    Ok(tags.iter().map(|tag| tag.trim()).filter(|tag| !tag.is_empty()).map(Into::into).collect())
}

/// The JSON fields that the summaries of all resource types have in common.
pub fn summary_fields(cx: &Context, record: &Record) -> Map<String, Value> {
    let members = [
        ("namespaceId", json!(record.namespace)),
        ("name", json!(record.name)),
        ("description", json!(record.description)),
        ("updateTime", json!(record.update_time)),
        ("owner", json!(record.owner)),
        ("enable", json!(record.enabled)),
        ("bizTags", json!(json!(record.biz_tags).to_string())),
        ("from", json!(record.from)),
        ("scope", json!(record.scope.as_str())),
        ("labels", json!(record.labels)),
        ("editingVersion", json!(record.draft().map(|it| &it.version))),
        ("reviewingVersion", json!(record.version_under_review().map(|it| &it.version))),
        ("onlineCnt", json!(record.online_versions().count())),
        ("downloadCount", json!(0)),
        ("writable", json!(cx.is_writable(record))),
    ];
    members.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}
