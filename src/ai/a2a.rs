//! A2A agent cards and their endpoints. A card has no drafts: a release is online immediately.

mod card;
mod endpoints;
mod layout;
mod security;

use crate::Action::Write;
use crate::Verb::{Delete, Get, Post, Put};
use crate::cache::Entry;
use crate::lifecycle::{Repository, ResourceType};
use crate::record::{Record, Version};
use crate::store::{ConfigFile, Key, Store};
use crate::{
    Context, Error, PartiallyCachedJson, Response, Result, Route, Rpc, document, search, work,
};
use card::{CardContent, RegistrationType};
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub fn rpcs() -> Vec<Rpc> {
    const NAME: &str = "agentName";
    const ENDPOINT: &str = "AgentEndpointResponse";
    vec![
        Rpc::query(
            ["QueryAgentCardRequest", "QueryAgentCardResponse"],
            NAME,
            "agentCardDetailInfo",
            handle_query_rpc,
        ),
        Rpc::new("ReleaseAgentCardRequest", "ReleaseAgentCardResponse", Write, NAME, release_card),
        Rpc::new("AgentEndpointRequest", ENDPOINT, Write, NAME, endpoints::handle_endpoint_request)
            .ephemeral(),
        Rpc::new("BatchAgentEndpointRequest", ENDPOINT, Write, NAME, endpoints::register_batch)
            .ephemeral(),
    ]
}

pub fn routes() -> Vec<Route> {
    let named = [
        Route::admin(Get, "/a2a", get_card).with_params("agentName! version registrationType"),
        Route::admin(Post, "/a2a", create_agent)
            .with_params("&agentCard! agentName registrationType"),
        Route::admin(Put, "/a2a", update_agent)
            .with_params("&agentCard! agentName registrationType setAsLatest:b"),
        Route::admin(Delete, "/a2a", delete_agent).with_params("agentName! version"),
        Route::admin(Get, "/a2a/version/list", list_versions).with_params("agentName!"),
    ];
    let list = Route::admin(Get, "/a2a/list", list_agents)
        .with_params("agentName search pageNo:i pageSize:i");
    named
        .into_iter()
        .map(|route| route.name_param("agentName"))
        .chain([list.authn_only()])
        .collect()
}

pub(crate) struct Agent;

impl ResourceType for Agent {
    type Content = CardContent;
    const KIND: &'static str = "agent";
    const PATH: &'static str = "/a2a";
    const NAME_FIELD: &'static str = "agentName";

    fn version_files(
        record: &Record,
        version: &Version,
        content: &CardContent,
    ) -> Result<Vec<ConfigFile>> {
        Ok(vec![layout::card_file(record, version, content)])
    }

    /// Always true, because `layout::check_unique` already detects unrelated configs by content.
    fn owns_index_configs(_: &Record) -> bool {
        true
    }

    fn index_keys(record: &Record) -> Vec<Key> {
        vec![layout::index_key(&record.name)]
    }

    fn index_files(record: &Record, latest: Option<&CardContent>) -> Result<Vec<ConfigFile>> {
        Ok(Vec::from_iter(latest.map(|content| layout::index_file(record, content))))
    }

    fn foreign_names(store: &Store, namespace: &str) -> Result<BTreeSet<String>> {
        layout::agent_names(store, namespace)
    }

    fn foreign_config_keys(_: &Store, record: &Record, version: &Version) -> Result<Vec<Key>> {
        Ok(vec![layout::card_key(&record.name, &version.version)])
    }

    fn foreign_record(
        store: &Store,
        namespace: &str,
        name: &str,
        _: Option<&Record>,
    ) -> Result<Option<Record>> {
        layout::read_record(store, namespace, name)
    }

    fn foreign_content(store: &Store, record: &Record, version: &Version) -> Result<CardContent> {
        layout::read_card_content(store, record, version)
    }

    fn not_found(name: &str) -> Error {
        Error::not_found(format!("agent `{name}` not found"))
    }
}

/// Reads an optional parameter. The Python maintainer SDK sends an absent one as the string `None`.
fn optional_param<'a>(cx: &'a Context, name: &str) -> Option<&'a str> {
    cx.param(name).filter(|value| *value != "None")
}

fn registration_param(cx: &Context) -> Result<Option<RegistrationType>> {
    optional_param(cx, "registrationType").map(RegistrationType::parse).transpose()
}

async fn query_card(
    cx: &Context,
    requested: Option<&str>,
    registration: Option<&str>,
) -> Result<PartiallyCachedJson> {
    let (name, resources) = (cx.required("agentName")?, Repository::<Agent>::new(cx));
    let registration = registration.map(RegistrationType::parse).transpose()?;
    let record = resources.get(name).await?;
    let version = record.resolve_online(requested, None).ok_or_else(|| {
        let version = requested.unwrap_or("latest");
        Error::not_found(format!("version `{version}` of agent `{name}` not found"))
    })?;
    let is_flat = cx.quirks().requires_flat_security;
    let encode = move |content: CardContent| {
        // Fill in missing fields again: a card stored by an older release may lack 0.x or 1.0
        // fields.
        let mut card = CardContent::new(content.card, content.registration)?.into_json();
        if is_flat {
            security::flatten_requirements(&mut card);
        }
        let names = endpoints::ADDRESS_FIELDS.into_iter().chain(["registrationType"]);
        let variable = names.map(|name| (name, document::take_field(&mut card, name))).collect();
        Ok(Entry::new(work::encode_json_between(b"", &card, b"")?, variable))
    };
    let purpose = if is_flat { "flat card" } else { "card" };
    let entry = resources.derive_cached((&record, version), purpose, encode).await?;
    let mut card = entry.copy_tree()?;
    let stored = || RegistrationType::parse(card["registrationType"].as_str().unwrap_or_default());
    if registration.map_or_else(stored, Ok)? == RegistrationType::Service {
        endpoints::use_live_endpoints(cx, name, &version.version, &mut card).await?;
    }
    card["latestVersion"] = record.latest().is_some_and(|it| it.version == version.version).into();
    PartiallyCachedJson::new(&entry.encoded, &card)
}

async fn handle_query_rpc(cx: &Context) -> Result<PartiallyCachedJson> {
    let (mut version, mut registration) = (cx.param("version"), cx.param("registrationType"));
    // `get_agent_card` of the Python SDK 3.2.0 swaps these two parameters.
    let is_registration = |text: &str| RegistrationType::parse(text).is_ok();
    if version.is_none_or(is_registration) && !registration.is_some_and(is_registration) {
        (version, registration) = (registration, version);
    }
    query_card(cx, version, registration).await
}

async fn get_card(cx: &Context) -> Result<Response> {
    query_card(cx, optional_param(cx, "version"), optional_param(cx, "registrationType"))
        .await?
        .into_response()
}

/// Stores a version that does not exist yet. `check` may reject the agent's current state.
async fn add_version(
    cx: &Context,
    content: CardContent,
    as_latest: bool,
    check: impl Fn(&Record) -> Result<()>,
) -> Result<()> {
    let (name, version) = (content.name().to_owned(), content.version().to_owned());
    layout::check_unique(cx.store(), cx.namespace(), &name, &version)?;
    let description = content.card["description"].clone();
    let add = |record: &mut Record| {
        check(record)?;
        let added = record.add_online(&version, as_latest)?;
        added.extra.insert("description".to_owned(), description.clone());
        Ok(version.clone())
    };
    Repository::<Agent>::new(cx).save(&name, content, add).await.map(drop)
}

/// Releases a card. An existing version is not an error, because every replica of an agent releases
/// its card at startup.
async fn release_card(cx: &Context) -> Result<Value> {
    let content =
        CardContent::from_request(cx, registration_param(cx)?.unwrap_or(RegistrationType::Service))
            .await?;
    let (name, version) = (content.name().to_owned(), content.version().to_owned());
    let as_latest = cx.bool_param("setAsLatest")?.unwrap_or(false);
    match add_version(cx, content, as_latest, |_| Ok(())).await {
        Err(error) if error.is_conflict() => {
            let record = Repository::<Agent>::new(cx).find(&name).await?;
            record.filter(|record| record.version(&version).is_some()).ok_or(error)?;
        }
        result => result?,
    }
    Ok(json!({}))
}

async fn create_agent(cx: &Context) -> Result<Response> {
    let content =
        CardContent::from_request(cx, registration_param(cx)?.unwrap_or(RegistrationType::Url))
            .await?;
    let check = |record: &Record| match record.is_empty() {
        true => Ok(()),
        false => Err(Error::conflict(format!("agent `{}` already exists", record.name))),
    };
    add_version(cx, content, true, check).await?;
    Ok(Response::ok())
}

/// Adds a version, changes its registration type or marks it as latest. Cards are immutable.
async fn update_agent(cx: &Context) -> Result<Response> {
    let mut content = CardContent::from_request(cx, RegistrationType::Url).await?;
    let (name, version) = (content.name().to_owned(), content.version().to_owned());
    let as_latest = cx.bool_param("setAsLatest")?.unwrap_or(false);
    let resources = Repository::<Agent>::new(cx);
    let record = resources.get(&name).await?;
    let existing = record.version(&version);
    let base = existing.or(record.latest()).ok_or_else(|| Agent::not_found(&name))?;
    let base = resources.read_content(&record, base).await?;
    content.registration = registration_param(cx)?.unwrap_or(base.registration);
    if existing.is_none() {
        add_version(cx, content, as_latest, |_| Ok(())).await?;
        return Ok(Response::ok());
    }
    if content.card != CardContent::new(base.card, base.registration)?.card {
        return Err(Error::conflict(format!(
            "version `{version}` of agent `{name}` has a different card; publish a new version"
        )));
    }
    let change = |record: &mut Record| {
        record.version(&version).ok_or_else(|| Agent::not_found(&name))?;
        if as_latest {
            record.set_latest_label(&version)?;
        }
        Ok(version.clone())
    };
    resources.save_overwriting(&name, content, change).await?;
    Ok(Response::ok())
}

/// Deletes an agent or one version. As in Nacos, succeeds if it does not exist.
async fn delete_agent(cx: &Context) -> Result<Response> {
    let (name, resources) = (cx.required("agentName")?, Repository::<Agent>::new(cx));
    let Some(record) = resources.find(name).await? else { return Ok(Response::ok()) };
    match optional_param(cx, "version") {
        None => resources.delete(name).await?,
        Some(version) if record.version(version).is_some() => {
            resources.update(name, |record| record.remove_version(version)).await?;
        }
        Some(_) => {}
    }
    Ok(Response::ok())
}

async fn list_versions(cx: &Context) -> Result<Response> {
    let record = Repository::<Agent>::new(cx).get(cx.required("agentName")?).await?;
    Ok(Response::data(layout::version_details(&record)))
}

async fn list_agents(cx: &Context) -> Result<Response> {
    let (page, records) = (cx.page_params(100)?, search::filter_records::<Agent>(cx).await?);
    let resources = Repository::<Agent>::new(cx);
    let (total, mut items) = (records.len(), Vec::new());
    for record in page.slice(records) {
        if let Some(latest) = record.latest() {
            let content = resources.read_content(&record, latest).await?;
            let mut summary = layout::summary(&record, &content);
            if cx.quirks().requires_flat_security {
                security::flatten_requirements(&mut summary);
            }
            items.push(crate::work::to_raw_json(&summary)?);
        }
    }
    Ok(Response::page(total, page, items))
}
