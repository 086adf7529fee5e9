use super::spec::{Content, ServerSpec};
use super::{Mcp, endpoints, layout, server_id};
use crate::document::items;
use crate::lifecycle::{Repository, ResourceType};
use crate::record::{Record, Status};
use crate::{Context, Error, Result};
use nacre_proto::code::Code;
use nacre_shards::message::result::ErrorKind;
use std::collections::BTreeSet;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Creates an MCP server with an online version.
    Create,
    /// Adds an online version, which becomes the latest.
    Release,
    /// Adds or replaces an online version of an existing MCP server.
    Update {
        as_latest: bool,
    },
    CreateDraft,
    UpdateDraft,
}

/// Returns the server's record if `spec` repeats a version that an administrator has withdrawn. A
/// restarting MCP server cannot query that version and releases it again; a conflict would stop it
/// from registering its endpoint. Only the protocol and tool names are compared, because
/// descriptions may have been edited.
pub async fn find_withdrawn(cx: &Context, spec: &ServerSpec) -> Result<Option<Record>> {
    let resources = Repository::<Mcp>::new(cx);
    let Some(record) = resources.find(&spec.name).await? else { return Ok(None) };
    let is_hidden = record.resolve_online(Some(&spec.version), None).is_none();
    let version = record.version(&spec.version).filter(|it| is_hidden && it.status.is_published());
    // A pending write means that this retries an interrupted release, which `save` must complete.
    let Some(version) = version.filter(|_| record.pending.is_none()) else { return Ok(None) };
    let identity = |content: &Content| {
        let tools = content.tools.iter().flat_map(|tools| items(&tools["tools"]));
        let names: BTreeSet<_> = tools.map(|tool| tool["name"].to_string()).collect();
        (content.server["protocol"].clone(), names)
    };
    let is_same =
        identity(&resources.read_content(&record, version).await?) == identity(&spec.content);
    Ok(is_same.then_some(record))
}

/// Keeps the version's stored fixed address if `spec` refers to the version's dedicated service.
/// Clients such as nacos-mcp-router send back the `serviceRef` they read when they update tools.
async fn keep_fixed_addr(cx: &Context, record: &Record, spec: &mut ServerSpec) -> Result<()> {
    let version = record.version(&spec.version).filter(|it| it.status.is_published());
    if let Some(version) = version
        && spec.content.address.is_none()
        && endpoints::fixed_address_service(record, version, &spec.content).is_some()
    {
        match Repository::<Mcp>::new(cx).read_content(record, version).await {
            Ok(stored) => spec.content.address = stored.address,
            Err(error) if error.reason == ErrorKind::Busy => return Err(error),
            // Ignore a damaged version: the update repairs it.
            Err(_) => {}
        }
    }
    Ok(())
}

pub async fn save(cx: &Context, mut spec: ServerSpec, mode: Mode) -> Result<Record> {
    let resources = Repository::<Mcp>::new(cx);
    let existing = resources.find(&spec.name).await?;
    let exists = existing.is_some();
    if let Some(record) = &existing {
        keep_fixed_addr(cx, record, &mut spec).await?;
    }
    endpoints::authorize_references(cx, &spec.name, &spec.content).await?;
    let new_id = match &spec.id {
        // Drafts get a random ID: they store no configs, so a duplicate ID would go undetected.
        Some(id) if !exists && matches!(mode, Mode::Create | Mode::Release) => {
            check_new_server_id(cx, id)?
        }
        _ => random_uuid(),
    };
    let ServerSpec { name, version, enabled, content, .. } = spec;
    let description = content.server["description"].as_str().unwrap_or_default().to_owned();
    let change = |record: &mut Record| {
        let is_new = record.is_empty();
        add_version(record, &version, mode)?;
        if server_id(record).is_empty() {
            record.extra.insert("id".to_owned(), new_id.as_str().into());
        }
        if let Some(saved) = record.version_mut(&version) {
            saved.extra.insert("description".to_owned(), description.as_str().into());
        }
        // A client's release must not enable a server that an administrator has disabled.
        if is_new || mode == (Mode::Update { as_latest: true }) {
            record.enabled = enabled.unwrap_or(record.enabled);
        }
        Ok(version.clone())
    };
    let (record, _) = match mode {
        Mode::Update { .. } => resources.save_overwriting(&name, content, change).await?,
        _ => resources.save(&name, content, change).await?,
    };
    Ok(record)
}

fn add_version(record: &mut Record, version: &str, mode: Mode) -> Result<()> {
    let name = &record.name;
    let status = record.version(version).map(|version| version.status);
    match (mode, status) {
        (Mode::Update { .. } | Mode::UpdateDraft, _) if record.is_empty() => {
            Err(Mcp::not_found(name))
        }
        (Mode::Create, _) if !record.is_empty() => {
            Err(Error::conflict(format!("MCP server `{name}` already exists; update it instead")))
        }
        (Mode::Release | Mode::CreateDraft, Some(_)) => {
            let reason = format!("version `{version}` of MCP server `{name}` already exists");
            Err(Error::conflict(reason).with_code(Code::McpVersionExists))
        }
        (Mode::Create | Mode::Release, _) => record.add_online(version, true).map(drop),
        (Mode::Update { as_latest }, None) => record.add_online(version, as_latest).map(drop),
        (Mode::Update { as_latest: true }, Some(Status::Online)) => {
            record.set_latest_label(version)
        }
        (Mode::Update { .. }, Some(Status::Online)) => Ok(()),
        (Mode::Update { .. }, Some(status)) => Err(Error::conflict(format!(
            "version `{version}` is {}; only an online version can be updated directly",
            status.as_str()
        ))),
        (Mode::CreateDraft, None) => record.add_draft(version).map(drop),
        (Mode::UpdateDraft, _) => record.require_draft_version(Some(version)).map(drop),
    }
}

fn check_new_server_id(cx: &Context, id: &str) -> Result<String> {
    let has_lengths = id.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    if !has_lengths || !id.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit()) {
        return Err(Error::invalid("`serverSpecification.id` must be a UUID"));
    }
    if layout::is_id_in_use(cx.store(), cx.namespace(), id) {
        return Err(Error::invalid("`serverSpecification.id` belongs to another MCP server"));
    }
    Ok(id.to_owned())
}

fn random_uuid() -> String {
    let bits = (rand::random::<u128>() & !(0xf << 76 | 0x3 << 62)) | 0x4 << 76 | 0x2 << 62;
    let hex = format!("{bits:032x}");
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}
