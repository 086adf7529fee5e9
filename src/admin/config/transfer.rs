//! Operations on many configs: export, import, clone (`http-api.md` 2.2, `config.md` 14).

mod dry_run;

use super::history::query_state;
use super::republish::reserve_republish_memory;
use crate::archive::{
    self, ArchiveError, ArchiveWriter, Item, MetadataFormat, MissingPart, UnpackedArchive,
    UnrecognizedEntry,
};
use bytes::Bytes;
use futures_lite::{Stream, stream};
use nacre_api::http_api::config::permits::Permit;
use nacre_api::http_api::config::search::{
    export_filter, find_by_ids, namespace_param, scan_configs,
};
use nacre_api::http_api::config::{
    HandlerError, HandlerResult, NameParams, bulk_write_source, check_committed, render,
    required_param,
};
use nacre_api::http_api::document::Document;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::route::Version;
use nacre_api::http_api::typed_reply::Encoded;
use nacre_api::http_api::{Api, response};
use nacre_messages::configs::{ArchivePreview, ImportPreview, ImportedConfig};
use nacre_messages::requests::PreviewImport;
use nacre_messages::to_json;
use nacre_node::audit;
use nacre_node::hooks::encryption;
use nacre_node::jobs::{self, Tenant};
use nacre_node::reactor::shard_client::unexpected_reply;
use nacre_proto::code::Code;
use nacre_shards::auth::resource::for_all;
use nacre_shards::auth::{Action, Resource, ResourceKind};
use nacre_shards::config::attributes::ConfigAttributes;
use nacre_shards::config::details::PackedDetails;
use nacre_shards::config::entry::{Entry, Variant};
use nacre_shards::config::md5::Md5;
use nacre_shards::durable::query::{StateQuery, StateReply};
use nacre_shards::key::ConfigName;
use nacre_shards::message::call::Call;
use nacre_shards::message::config::Call as ConfigCall;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::validate;
use nacre_transport::http1::header::{self, HeaderValue};
use nacre_transport::http1::reply::Reply;
use nacre_transport::http1::{DeadlineExtension, StatusCode, reply};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::io;
use std::pin::pin;
use std::sync::Arc;

/// The most contents in the preview of an import, and the size of each. Others are only named.
const PREVIEW_ITEMS_MAX: usize = 50;
const PREVIEW_BYTES_MAX: usize = 128 << 10;

/// Timeout of an import or clone. It is long because configs are committed one at a time.
const TRANSFER_TIMEOUT_SECONDS: u16 = 600;

const CLONE_ITEMS_MAX: usize = 1_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConflictPolicy {
    /// Stops the import or clone at the first config that already exists.
    Abort,
    Skip,
    Overwrite,
}

impl ConflictPolicy {
    fn from_input(input: &Input<'_>) -> Result<Self, CallError> {
        let Some(value) = input.get("policy").map(str::trim) else {
            return Ok(ConflictPolicy::Abort);
        };
        match &*value.to_ascii_uppercase() {
            "ABORT" => Ok(ConflictPolicy::Abort),
            "SKIP" => Ok(ConflictPolicy::Skip),
            "OVERWRITE" => Ok(ConflictPolicy::Overwrite),
            _ => {
                let text = format!("invalid policy {value}: expected ABORT, SKIP or OVERWRITE");
                Err(CallError::invalid(text))
            }
        }
    }
}

/// Exports configs as a zip file, which the core's helper thread generates as it is streamed. The
/// export permit is held until the client has read the file.
pub async fn export_configs(api: &Api, input: &Input<'_>, form: MetadataFormat) -> HandlerResult {
    let filter = export_filter(api, input, &input.parameters()?, input.get("ids"))?;
    export_matching_configs(api, input, form, move |entry| filter.matches(entry)).await
}

pub async fn export_matching_configs(
    api: &Api,
    input: &Input<'_>,
    form: MetadataFormat,
    matches: impl Fn(&Entry) -> bool + Send + 'static,
) -> HandlerResult {
    let permit = api.exports.acquire()?;
    let matched = scan_configs(api, move |entry| matches(entry) && entry.class().is_user()).await?;
    let items = ExportItems { entries: matched.into(), next: 0 };
    let (first, rest) = next_archive_chunk(ArchiveWriter::new(items, form)).await?;
    let (second, rest) = next_archive_chunk(rest).await?;
    let stamp: String = nacre_transport::http1::date::iso_date(api.authenticator.now().unix_ms)
        .chars()
        .filter(char::is_ascii_digit)
        .take("yyyyMMddHHmmss".len())
        .collect();
    let name = format!("attachment;filename=nacos_config_export_{stamp}.zip");
    const TYPE: &str = "application/octet-stream";
    let mut reply = match second.is_empty() {
        true => reply::with_type(StatusCode::OK, TYPE, first),
        false => {
            let stream = ExportStream {
                ready: [first, second].into(),
                writer: rest,
                tenant: input.tenant(),
                _permit: permit,
            };
            reply::streamed(StatusCode::OK, TYPE, stream.into_chunks(input.deadline.cloned()))
        }
    };
    let name = HeaderValue::from_str(&name).expect("digits and letters");
    reply.headers_mut().insert(header::CONTENT_DISPOSITION, name);
    Ok(reply)
}

async fn next_archive_chunk(
    mut writer: ArchiveWriter<ExportItems>,
) -> Result<(Vec<u8>, ArchiveWriter<ExportItems>), CallError> {
    let next = move || writer.next_chunk().map(|chunk| (chunk, writer));
    jobs::run("export", next).await?.map_err(|error| {
        let text = format!("failed to write the archive: {error}");
        CallError::new(ErrorKind::Failed, Code::ServerError, text)
    })
}

struct ExportStream {
    ready: VecDeque<Vec<u8>>,
    writer: ArchiveWriter<ExportItems>,
    tenant: Tenant,
    /// The export permit, held until the last chunk is sent or the client disconnects.
    _permit: Permit,
}

impl ExportStream {
    /// Streams the archive's chunks; each chunk sent restarts the client's read deadline.
    fn into_chunks(
        self,
        deadline: Option<DeadlineExtension>,
    ) -> impl Stream<Item = io::Result<Bytes>> {
        stream::try_unfold(self, move |mut export| {
            if let Some(deadline) = &deadline {
                deadline.on_chunk_sent();
            }
            async move {
                let chunk = match export.ready.pop_front() {
                    Some(chunk) => chunk,
                    None => {
                        let (chunk, rest) = export
                            .tenant
                            .scope(pin!(next_archive_chunk(export.writer)))
                            .await
                            .map_err(|rejection| io::Error::other(rejection.text))?;
                        export.writer = rest;
                        chunk
                    }
                };
                Ok((!chunk.is_empty()).then(|| (Bytes::from(chunk), export)))
            }
        })
    }
}

#[derive(Clone)]
struct ExportItems {
    entries: Arc<[Arc<Entry>]>,
    next: usize,
}

impl Iterator for ExportItems {
    type Item = Item;

    fn next(&mut self) -> Option<Item> {
        loop {
            let entry = self.entries.get(self.next)?;
            self.next += 1;
            // Gray variants are not exported.
            if let Some(formal) = render::name_and_formal_variant(entry) {
                return Some(to_archive_item(formal));
            }
        }
    }
}

fn to_archive_item((name, formal): (ConfigName<'_>, &Variant)) -> Item {
    let ConfigAttributes {
        config_type,
        encrypted_data_key: _,
        app_name,
        tags,
        description,
        usage: _,
        effect: _,
        schema: _,
    } = formal.details().attributes();

    Item {
        data_id: name.data_id.to_owned(),
        group: name.group.to_owned(),
        content: encryption::plaintext(name.data_id, formal).into_owned(),
        config_type: config_type.to_owned(),
        app_name: app_name.to_owned(),
        description: description.to_owned(),
        tags: tags.to_owned(),
    }
}

/// Unpacks an upload. Returns the configs that the namespace `target` can import, and the permit to
/// hold while they are in memory.
async fn read_archive(
    api: &Api,
    input: &Input<'_>,
    target: &str,
) -> Result<(UnpackedArchive, Permit), HandlerError> {
    let fail = |reply| Err(HandlerError::Response(Box::new(reply)));
    if !namespace_exists(api, target).await? {
        return fail(failure_reply(input, TransferError::NoNamespace, target));
    }
    let Some(file) = input.file("file") else {
        let reason = "expected a multipart/form-data body with a part named 'file'";
        return fail(failure_reply(input, TransferError::Empty, reason));
    };
    if file.content.is_empty() {
        return fail(failure_reply(input, TransferError::Empty, "the part 'file' is empty"));
    }
    let permit = api.imports.acquire()?;
    let (bytes, allow_old) = (file.content.clone(), input.version == Version::V1);
    let unpacked = jobs::run("import", move || archive::unpack(&bytes, allow_old)).await?;
    let UnpackedArchive { mut items, mut unrecognized } = match unpacked {
        Ok(unpacked) => unpacked,
        Err(ArchiveError::Memory) => {
            return Err(CallError::busy("not enough memory to unpack the archive").into());
        }
        Err(ArchiveError::Metadata(reason)) => {
            return fail(failure_reply(input, TransferError::Metadata, &reason));
        }
        Err(ArchiveError::Zip(reason)) => {
            return fail(failure_reply(input, TransferError::InvalidArchive, &reason));
        }
    };
    items.retain(|item| {
        let is_allowed = api.info.plugins.may_import(&item.config_type);
        if !is_allowed {
            let name = format!("{}/{}", item.group, item.data_id);
            let reason = format!("importing configs of type {} is not allowed", item.config_type);
            unrecognized.push(UnrecognizedEntry { name, reason, missing_from: None });
        }
        is_allowed
    });
    if items.is_empty() {
        let first = unrecognized.first().map(|first| format!(": {}: {}", first.name, first.reason));
        let reason = format!("the archive contains no config{}", first.unwrap_or_default());
        let mut report = json!({ "succCount": 0 });
        add_unrecognized(input, &mut report, unrecognized);
        return fail(failure_reply_with_data(input, TransferError::Empty, &reason, report));
    }
    Ok((UnpackedArchive { items, unrecognized }, permit))
}

/// Lists an archive's configs, with the new version of those that exist. With a policy, it fails
/// if the import would have a write rejected. Writes nothing.
pub async fn preview_import(
    api: &Api,
    input: &Input<'_>,
    request: PreviewImport,
) -> HandlerResult<Encoded<ArchivePreview>> {
    let target = request.namespace.as_deref().map_or(request.target.id(), str::trim);
    let (archive, _permit) = read_archive(api, input, target).await?;
    for Item { data_id, group, .. } in &archive.items {
        nacre_runtime::executor::yield_if_slice_ended().await;
        authorize(api, input, Action::Write, ConfigName { data_id, group, namespace: target })?;
    }
    if request.policy.is_some() {
        let policy = ConflictPolicy::from_input(input)?;
        dry_run::check_import(api, input, target, &archive.items, policy).await?;
    }

    let mut rows = Vec::new();
    let mut shown = 0;

    for Item { data_id, group, content, config_type, app_name, description, tags } in archive.items
    {
        nacre_runtime::executor::yield_if_slice_ended().await;
        let name = ConfigName { data_id: &data_id, group: &group, namespace: target };
        let entry = name.is_valid().then(|| api.tables.get(name)).flatten();
        let current = entry.as_ref().and_then(|entry| entry.formal.as_ref());

        let mut md5 = None;
        let mut after = None;
        if let Some(current) = current
            && authorize(api, input, Action::Read, name).is_ok()
        {
            md5 = Some(current.md5.to_hex());
            if shown < PREVIEW_ITEMS_MAX && content.len() <= PREVIEW_BYTES_MAX {
                shown += 1;
                after = Some(ImportedConfig {
                    content,
                    r#type: config_type,
                    app_name,
                    desc: description,
                    config_tags: tags,
                });
            }
        }
        rows.push(to_json(&ImportPreview {
            data_id,
            group,
            exists: current.is_some(),
            md5,
            after,
        }));
    }
    let document =
        Document::default().with_held_bytes(shown * PREVIEW_BYTES_MAX).append_value(rows.into());
    Ok(Encoded::new(document.in_success_envelope().into_reply(input.deadline)?))
}

pub async fn import(api: &Api, input: &Input<'_>) -> HandlerResult {
    let policy = ConflictPolicy::from_input(input)?;
    let target = input.get("namespace").map_or_else(|| namespace_param(input), str::trim);
    let (UnpackedArchive { items, unrecognized }, _permit) =
        read_archive(api, input, target).await?;

    // A nacre extension: the MD5 that each target had in the preview, or `-` for any.
    let md5s = input.get("casMd5s").map(str::split_whitespace);
    if md5s.clone().is_some_and(|md5s| md5s.count() != items.len()) {
        return Err(CallError::invalid("invalid casMd5s: expected one for each config").into());
    }
    let mut md5s = md5s.into_iter().flatten();

    let names = items.iter().map(|item| (item.data_id.clone(), item.group.clone())).collect();
    let items = items.into_iter().map(|item| {
        let cas_md5 = md5s.next().filter(|md5| *md5 != "-").map(str::to_owned);
        Ok((item, PublishOptions { cas_md5, ..PublishOptions::default() }))
    });
    let mut report = publish_configs(api, input, target, (names, items), policy).await?;
    add_unrecognized(input, &mut report, unrecognized);
    Ok(transfer_report_reply(input, &report))
}

/// Adds the unrecognized archive entries to the import report. As in Nacos, a prefix on the name
/// tells whether the entry lacks its metadata or its file.
fn add_unrecognized(input: &Input<'_>, report: &mut Value, unrecognized: Vec<UnrecognizedEntry>) {
    if unrecognized.is_empty() {
        return;
    }
    report["unrecognizedCount"] = unrecognized.len().into();
    let prefix = |missing_from: MissingPart| match (missing_from, input.version) {
        (MissingPart::Metadata, Version::V1) => "未在元数据中找到: ",
        (MissingPart::File, Version::V1) => "未在文件中找到: ",
        (MissingPart::Metadata, _) => "Item not found in metadata: ",
        (MissingPart::File, _) => "Item not found in file: ",
    };
    let named = |UnrecognizedEntry { name, reason, missing_from }| {
        let name = format!("{}{name}", missing_from.map_or("", prefix));
        json!({ "itemName": name, "reason": reason })
    };
    report["unrecognizedData"] = unrecognized.into_iter().map(named).collect();
}

/// One config to clone, with the field names of v1 and the console or those of the v3 admin API.
#[derive(Debug, Deserialize)]
struct CloneItem {
    #[serde(alias = "configId")]
    #[serde(rename = "cfgId")]
    id: Value,
    #[serde(alias = "targetDataId")]
    #[serde(rename = "dataId")]
    data_id: Option<String>,
    #[serde(alias = "targetGroupName")]
    group: Option<String>,
    /// nacre extensions: the source and the target config must still have these MD5s.
    #[serde(rename = "sourceMd5")]
    source_md5: Option<String>,
    #[serde(rename = "casMd5")]
    cas_md5: Option<String>,
}

#[derive(Default)]
struct PublishOptions {
    /// The data key, if the content is ciphertext.
    data_key: Option<String>,
    /// The MD5 that the target config must have; the MD5 of "" means that it must not exist.
    cas_md5: Option<String>,
    /// The details of the source of a clone; `None` for an import.
    cloned_details: Option<PackedDetails>,
    /// The content is plain text that a client has stored under a `cipher-` name.
    is_verbatim: bool,
}

impl PublishOptions {
    fn with_cas(mut self, policy: ConflictPolicy, is_present: bool) -> Result<Self, CallError> {
        let absent = Md5::digest("");
        if policy != ConflictPolicy::Overwrite {
            // Use a CAS: another writer may create the config before this publish is applied.
            self.cas_md5 = Some(absent.to_hex());
        }
        // Fail here, because a compare-and-set accepts any MD5 if the config does not exist.
        if !is_present && self.cas_md5.as_ref().is_some_and(|md5| !absent.eq_hex(md5)) {
            let text = "the target was deleted after its MD5 was read";
            return Err(CallError::new(ErrorKind::Conflict, Code::ResourceConflict, text));
        }
        Ok(self)
    }
}

/// A config to publish, or the reason why its content could not be copied.
type LoadedItem = Result<(Item, PublishOptions), CallError>;

impl CloneItem {
    fn id(&self) -> Option<u64> {
        self.id.as_u64().or_else(|| self.id.as_str()?.trim().parse().ok())
    }
}

pub async fn clone_configs(api: &Api, input: &Input<'_>) -> HandlerResult {
    let policy = ConflictPolicy::from_input(input)?;
    let target_param = if input.version == Version::V1 { "tenant" } else { "namespaceId" };
    let target = required_param(input, target_param, input.clone_target())?.to_owned();
    let selected: Vec<CloneItem> = serde_json::from_slice(input.body).map_err(|reason| {
        CallError::invalid(format!("the body is not a list of configs to clone: {reason}"))
    })?;
    if selected.is_empty() || selected.len() > CLONE_ITEMS_MAX {
        let reason =
            format!("the list has {} configs; expected 1 to {CLONE_ITEMS_MAX}", selected.len());
        return Ok(failure_reply(input, TransferError::NothingSelected, &reason));
    }
    if !namespace_exists(api, &target).await? {
        return Ok(failure_reply(input, TransferError::NoNamespace, &target));
    }
    let ids: Vec<u64> = selected.iter().filter_map(CloneItem::id).collect();
    let mut sources = find_by_ids(api, clone_source(input), ids).await?;
    sources.retain(|entry| entry.class().is_user());
    let mut items = Vec::new();
    for selected in &selected {
        let has_id =
            |entry: &&Arc<Entry>| entry.formal.as_ref().map(|formal| formal.id) == selected.id();
        let Some(entry) = sources.iter().find(has_id) else {
            check_source_md5(selected, None)?;
            continue;
        };
        if authorize(api, input, Action::Read, entry.key.name()).is_err() {
            // The request has only IDs, so the denial must not reveal the name.
            let all = for_all(ResourceKind::Config, clone_source(input).unwrap_or("*"));
            return Err(HandlerError::forbidden(input, Action::Read, &all));
        }
        let Some((name, formal)) = render::name_and_formal_variant(entry) else { continue };
        let data_id = non_blank(&selected.data_id).unwrap_or(name.data_id);
        let group = non_blank(&selected.group).unwrap_or(name.group);
        check_source_md5(selected, Some((name, formal)))?;
        items.push((data_id, group, (name, formal), &selected.cas_md5));
    }
    if items.is_empty() {
        return Ok(failure_reply(input, TransferError::Empty, "no config matches these ids"));
    }
    let names = items.iter().map(|(data_id, group, ..)| ((*data_id).into(), (*group).into()));
    // The same large config may be named many times, so each is copied only when it is published.
    let copies = items.iter().map(|&(data_id, group, source, cas_md5)| {
        load_copy(api, [data_id, group], source, cas_md5)
    });
    Ok(transfer_report_reply(
        input,
        &publish_configs(api, input, &target, (names.collect(), copies), policy).await?,
    ))
}

fn load_copy(
    api: &Api,
    [data_id, group]: [&str; 2],
    (name, formal): (ConfigName<'_>, &Variant),
    cas_md5: &Option<String>,
) -> LoadedItem {
    let _reservation = reserve_republish_memory(formal)?;
    check_copy_stays_encrypted(name, formal, data_id)?;

    let mut copy = Item {
        data_id: data_id.to_owned(),
        group: group.to_owned(),
        ..to_archive_item((name, formal))
    };
    let mut data_key = data_key(name, formal);
    let stored_key = formal.details().encrypted_data_key;
    if !api.info.plugins.encryption && !stored_key.is_empty() {
        // The server would not encrypt the plaintext again.
        copy.content = formal.content().into_owned();
        data_key = Some(stored_key.to_owned());
    }

    let options = PublishOptions {
        data_key,
        cas_md5: cas_md5.clone(),
        cloned_details: Some(PackedDetails::new(&formal.details())),
        is_verbatim: stored_key.is_empty()
            && [name.data_id, data_id].into_iter().all(encryption::uses_encryption),
    };
    Ok((copy, options))
}

/// The namespace that a clone reads from, if the request names it. The console's route has it in
/// `namespaceId`, which is the target on the other routes.
fn clone_source<'a>(input: &'a Input<'_>) -> Option<&'a str> {
    match input.path.contains("/v3/console/") {
        true => input.namespace(&["sourceNamespaceId", "namespaceId"]),
        false => input.namespace(&["sourceNamespaceId"]),
    }
}

/// Fails the whole clone if a source config no longer has the MD5 that the caller expects.
fn check_source_md5(
    item: &CloneItem,
    source: Option<(ConfigName<'_>, &Variant)>,
) -> Result<(), CallError> {
    match &item.source_md5 {
        Some(md5) if source.is_none_or(|(_, formal)| !formal.md5.eq_hex(md5)) => {
            let text =
                format!("nothing was cloned: the source with the id {} has changed", item.id);
            Err(CallError::new(ErrorKind::Conflict, Code::ResourceConflict, text))
        }
        _ => Ok(()),
    }
}

fn non_blank(text: &Option<String>) -> Option<&str> {
    text.as_deref().filter(|text| !text.trim().is_empty())
}

async fn namespace_exists(api: &Api, namespace: &str) -> Result<bool, CallError> {
    match query_state(api, StateQuery::Namespaces).await? {
        StateReply::Namespaces(all) => Ok(all.iter().any(|(id, ..)| **id == *namespace)),
        _ => Err(unexpected_reply()),
    }
}

fn authorize(
    api: &Api,
    input: &Input<'_>,
    action: Action,
    name: ConfigName<'_>,
) -> Result<(), HandlerError> {
    let ConfigName { data_id, group, namespace } = name;
    let resource = Resource::Item { namespace, group, kind: ResourceKind::Config, name: data_id };
    match api.is_allowed(input, action, &resource) {
        true => Ok(()),
        false => Err(HandlerError::forbidden(input, action, &resource)),
    }
}

/// Publishes the configs sequentially and returns a report. Publishes none unless the user may
/// write all of them. `names` has the data ID and group of each item.
async fn publish_configs(
    api: &Api,
    input: &Input<'_>,
    target: &str,
    (names, items): (Vec<(String, String)>, impl Iterator<Item = LoadedItem>),
    policy: ConflictPolicy,
) -> Result<Value, HandlerError> {
    for (data_id, group) in &names {
        authorize(api, input, Action::Write, ConfigName { data_id, group, namespace: target })?;
    }
    if let Some(deadline) = input.deadline {
        deadline.extend_to(TRANSFER_TIMEOUT_SECONDS);
    }
    let (mut done, mut failed, mut skipped) = (0, Vec::new(), Vec::new());
    let mut names = names.iter();
    for (loaded, (data_id, group)) in items.zip(names.by_ref()) {
        // Skipping a config involves no await, but its copy may have taken milliseconds, so yield.
        nacre_runtime::executor::yield_now().await;
        let name = ConfigName { data_id, group, namespace: target };
        let is_present =
            name.is_valid() && api.tables.get(name).is_some_and(|entry| entry.formal.is_some());
        let mut report_row = json!({ "dataId": data_id, "group": group });
        let tags = loaded.as_ref().map_or("", |(item, _)| &item.tags);
        if let Err(error) = validate::config::reject_ai_registry_config(name, tags, &api.tables) {
            report_row["reason"] = error.text.into();
            skipped.push(report_row);
            continue;
        }
        if is_present && policy == ConflictPolicy::Skip {
            skipped.push(report_row);
            continue;
        }
        if !is_present || policy != ConflictPolicy::Abort {
            let publish = async {
                let (item, options) = loaded?;
                publish_item(api, input, target, item, options.with_cas(policy, is_present)?).await
            };
            match publish.await {
                Ok(()) => {
                    done += 1;
                    continue;
                }
                Err(rejection) => report_row["reason"] = rejection.text.into(),
            }
        }
        failed.push(report_row);
        if policy == ConflictPolicy::Abort {
            break;
        }
    }
    skipped.extend(names.map(|(data_id, group)| json!({ "dataId": data_id, "group": group })));
    let mut report = json!({ "succCount": done, "skipCount": skipped.len() });
    if !failed.is_empty() {
        report["failData"] = failed.into();
    }
    if !skipped.is_empty() {
        report["skipData"] = skipped.into();
    }
    Ok(report)
}

/// Clients choose their plugin by the data ID. Under another one, a copy would be stored as
/// plaintext, or as ciphertext that they cannot decrypt.
fn check_copy_stays_encrypted(
    source: ConfigName<'_>,
    formal: &Variant,
    target_id: &str,
) -> Result<(), CallError> {
    let has_key = !formal.details().encrypted_data_key.trim().is_empty();
    let is_encrypted = has_key && encryption::algorithm(source.data_id).is_some();

    match is_encrypted && !encryption::selects_same_plugin(source.data_id, target_id) {
        true => Err(CallError::invalid(
            "the config is encrypted, so its copy's data ID must begin with cipher- and name the \
             same algorithm",
        )),
        false => Ok(()),
    }
}

/// Archives contain no data keys, and clients cannot read this plugin's ciphertext without one.
fn check_import_is_readable(item: &Item) -> Result<(), CallError> {
    let is_ciphertext = item.data_id.starts_with("cipher-kms-aes-")
        && item.content.len() >= encryption::CIPHERTEXT_BYTES_MIN
        && encryption::looks_encoded(item.content.as_bytes());
    match is_ciphertext {
        true => Err(CallError::invalid(
            "the content is encrypted by a client plugin, and the archive lacks its data key; \
             clone the config instead",
        )),
        false => Ok(()),
    }
}

fn data_key(name: ConfigName<'_>, formal: &Variant) -> Option<String> {
    encryption::is_client_encrypted_variant(name.data_id, formal)
        .then(|| formal.details().encrypted_data_key.to_owned())
}

/// Returns the data key to keep when `content` replaces a config. Archives contain no keys, so
/// replacing client-encrypted content with different content is an error.
fn kept_data_key(api: &Api, name: ConfigName<'_>, content: &str) -> Result<String, CallError> {
    let entry = name.is_valid().then(|| api.tables.get(name)).flatten();
    let formal = entry.as_ref().and_then(|entry| entry.formal.as_ref());
    let formal = formal.filter(|formal| !formal.details().encrypted_data_key.is_empty());
    let _reservation =
        encryption::reserve_decoding_memory(formal.map_or(0, |it| it.escaped.len()))?;
    match formal.and_then(|formal| Some((formal, data_key(name, formal)?))) {
        None => Ok(String::new()),
        Some((formal, key)) if formal.content() == content => Ok(key),
        Some(_) => Err(CallError::invalid(
            "the existing config is encrypted by a client plugin, and the new content has no data \
             key; publish it with that client",
        )),
    }
}

fn stored_details(api: &Api, name: ConfigName<'_>) -> Option<PackedDetails> {
    if !name.is_valid() {
        return None;
    }

    let entry = api.tables.get(name)?;
    let formal = entry.formal.as_ref()?;
    Some(PackedDetails::new(&formal.details()))
}

async fn publish_item(
    api: &Api,
    input: &Input<'_>,
    target: &str,
    item: Item,
    options: PublishOptions,
) -> Result<(), CallError> {
    let name = ConfigName { data_id: &item.data_id, group: &item.group, namespace: target };
    let key = match options.data_key {
        Some(key) => key,
        None => kept_data_key(api, name, &item.content)?,
    };
    if key.is_empty() && options.cloned_details.is_none() {
        check_import_is_readable(&item)?;
    }

    let parts = NameParams { data_id: name.data_id, group: name.group, tenant: Some(target) };
    let mut request = parts.into_publish_request(item.content);
    request.cas_md5 = options.cas_md5.map(Into::into);

    // The attributes that an item lacks come from the cloned config, or else the replaced one.
    let details = options.cloned_details.or_else(|| stored_details(api, name));
    let details = details.as_ref().map(PackedDetails::unpack).unwrap_or_default();
    let attributes = ConfigAttributes::<&str> {
        config_type: &item.config_type,
        encrypted_data_key: &key,
        app_name: &item.app_name,
        tags: &item.tags,
        description: &item.description,
        ..details.attributes()
    };
    request.addition = attributes.non_blank().into_addition_map();
    if let Some(user) = input.get_or_alias("srcUser", "src_user") {
        request.addition.0.push(("src_user".into(), user.to_owned().into()));
    }

    if !options.is_verbatim {
        api.info.plugins.prepare(&api.tables, &mut request).await?;
    }
    let call = ConfigCall::Publish { request: Box::new(request), source: bulk_write_source(input) };
    check_committed(api.call_shard(Call::Config(call)).await?)
}

/// Why an import or clone failed entirely. Reported as HTTP 200 with an error code in the body.
#[derive(Debug, Clone, Copy)]
enum TransferError {
    NoNamespace,
    Metadata,
    InvalidArchive,
    Empty,
    NothingSelected,
}

/// Builds the response to a failed import or clone. `reason` is appended to Nacos' error message,
/// except in v1: v1 clients compare the message, so the reason gets a separate field.
fn failure_reply(input: &Input<'_>, failure: TransferError, reason: &str) -> Reply {
    failure_reply_with_data(input, failure, reason, json!({ "succCount": 0 }))
}

fn failure_reply_with_data(
    input: &Input<'_>,
    failure: TransferError,
    reason: &str,
    mut data: Value,
) -> Reply {
    audit::mark_failed();
    let code = match failure {
        TransferError::NoNamespace => Code::NamespaceNotExist,
        TransferError::Metadata => Code::ImportMetadataIllegal,
        TransferError::InvalidArchive => Code::ImportParseFailed,
        TransferError::Empty => Code::ImportFileEmpty,
        TransferError::NothingSelected => Code::ImportNothingSelected,
    };
    let (number, message) = match input.version {
        Version::V1 => {
            data["reason"] = reason.into();
            let (number, text) = v1_error_code_and_text(failure);
            (number, text.to_owned())
        }
        Version::V2 | Version::V3 => (code.number(), format!("{}: {reason}", code.text())),
    };
    let json = json!({ "code": number, "message": message, "data": data });
    reply::json(StatusCode::OK, json.to_string())
}

fn v1_error_code_and_text(failure: TransferError) -> (i32, &'static str) {
    match failure {
        TransferError::NoNamespace => (100_001, "目标 namespace 不存在"),
        TransferError::Metadata => (100_002, "导入的元数据非法"),
        TransferError::InvalidArchive => (100_004, "解析数据失败"),
        TransferError::Empty => (100_005, "导入的文件数据为空"),
        TransferError::NothingSelected => (100_006, "没有选择任何配置"),
    }
}

fn transfer_report_reply(input: &Input<'_>, report: &Value) -> Reply {
    let json = report.to_string();
    match input.version {
        Version::V1 => response::rest_result(json.as_bytes()),
        Version::V2 | Version::V3 => response::ok_envelope(json.as_bytes()),
    }
}
