//! Adds, changes and deletes sites and mirrors. The origin is contacted first, so that a mistake
//! changes nothing.

use crate::controllers::control;
use crate::sharing::{commit_sharing_command, coverage, user_name};
use nacre_api::http_api::input::Input;
use nacre_api::http_api::{Api, Outcome};
use nacre_api::names;
use nacre_control::mirrors::{dependent_links, local_status};
use nacre_control::site_replication::Origin;
use nacre_messages::requests::{
    DeleteMirror, DeleteSite, PendingChanges, PutMirror, PutSite, ReleaseMirrorConfig,
    SetMirrorInstance,
};
use nacre_messages::sites::{MirrorRequest, MirrorStatus, SiteRequest};
use nacre_proto::code::Code;
use nacre_runtime::executor;
use nacre_shards::auth::api_token::TEXT_PREFIX;
use nacre_shards::config::sharing::sites::{
    CONFIG_RELEASES_MAX, ClusterName, ConfigRelease, DEFAULT_QUOTA_BYTES, DisabledInstance, Mirror,
    Site, SiteEdit, SiteToken,
};
use nacre_shards::durable::sites::edit_command;
use nacre_shards::key::DEFAULT_GROUP;
use nacre_shards::message::call::RawName;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::validate;
use nacre_shards::validate::read::check_ready;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// How long a new mirror waits for the instances of a deleted one to be removed.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(2);

const REMOVAL_POLL_INTERVAL: Duration = Duration::from_millis(20);

type JsonResult = Result<Value, CallError>;

#[derive(Debug, Clone, Copy)]
pub enum Decision<'a> {
    /// Resumes the config changes that are paused.
    Confirm,
    /// Ends the delay of the pending config changes.
    Release,
    /// Ends the delay of the config that the request names.
    ReleaseOne(&'a ReleaseMirrorConfig),
}

fn not_found(text: String) -> CallError {
    CallError::new(ErrorKind::NotFound, Code::ResourceNotFound, text)
}

fn conflict(text: String) -> CallError {
    CallError::new(ErrorKind::Conflict, Code::ResourceConflict, text)
}

fn check_store(api: &Api) -> Result<(), CallError> {
    match api.info.database {
        Some(_) => Err(CallError::invalid("sites require the embedded store, not a database")),
        None => check_ready(&api.tables),
    }
}

fn find_mirror(api: &Api, namespace: &str) -> Result<Arc<Mirror>, CallError> {
    check_store(api)?;
    let rules = api.tables.sharing().rules();
    let known = rules.sites.mirrors.keys().map(String::as_str);
    let mirror = rules.mirror(namespace).cloned();
    mirror.ok_or_else(|| not_found(names::describe_unknown("mirror", namespace, known)))
}

/// Contacts all servers of a site at once. Those that are not in `known` must respond, and so must
/// at least one.
async fn probe(api: &Api, site: &Site, known: &[String]) -> Result<Origin, CallError> {
    let sites =
        control(api).sites.as_ref().ok_or_else(|| CallError::invalid("sites are disabled"))?;
    let own_id = api.info.cluster_id.get().map(ToString::to_string).unwrap_or_default();
    let start =
        |server: &String| executor::spawn(sites.probe(site.clone(), server, own_id.clone()));
    let probes: Vec<_> = site.servers.iter().map(start).collect();

    let mut result = Err("the site has no servers".to_owned());
    for (server, probe) in site.servers.iter().zip(probes) {
        result = match (probe.await, result) {
            (Err(error), _) if !known.contains(server) => return Err(CallError::invalid(error)),
            (Ok(new), Ok(Origin { cluster_id, .. })) if new.cluster_id != cluster_id => {
                let text =
                    format!("{server} belongs to another cluster than the servers before it");
                return Err(CallError::invalid(text));
            }
            (_, Ok(first)) => Ok(first),
            (new, Err(_)) => new,
        };
    }
    result.map_err(CallError::invalid)
}

/// Another role has other exports, so its token would replace everything in the site's mirrors.
fn check_same_role(api: &Api, site: &Site, role: &str) -> Result<(), CallError> {
    let rules = api.tables.sharing().rules();
    if role == site.role || rules.sites.mirrors.values().all(|mirror| mirror.site != site.name) {
        return Ok(());
    }
    Err(CallError::invalid(format!(
        "the token has the role {role:.64}, but the site's mirrors were made with {}: expected a \
         token of that role",
        site.role
    )))
}

pub async fn put_site(api: &Api, input: &Input<'_>, request: PutSite) -> JsonResult {
    check_store(api)?;
    let name = request.name.trim();
    // The parser's error may quote the token.
    let body: SiteRequest = input.json_body().map_err(|_| {
        CallError::invalid("invalid body: expected JSON with servers (a list), ca and token")
    })?;
    let old = api.tables.sharing().rules().sites.sites.get(name).cloned();
    let known = old.as_ref().map_or(&[][..], |old| &old.servers);
    let old_ca = old.as_ref().map_or("", |old| &old.ca);

    let servers = match &body.servers {
        Some(all) => all.iter().flat_map(|it| names::split(it)).map(str::to_owned).collect(),
        None => known.to_vec(),
    };
    let ca = body.ca.map_or(old_ca.to_owned(), |ca| ca.trim().to_owned());
    if ca.contains("PRIVATE KEY") {
        return Err(CallError::invalid("invalid CA: expected certificates, without a private key"));
    }

    // The stored token must never be sent to a server that it was not given for.
    let is_same_origin = ca == old_ca && servers.iter().all(|it| known.contains(it));
    let token = match (body.token.as_deref().map(str::trim), &old) {
        (Some(token), _) if token.starts_with(TEXT_PREFIX) => SiteToken(token.to_owned()),
        (None, Some(old)) if is_same_origin => old.token.clone(),
        (None, _) => return Err(CallError::invalid("a token is required for a new server or CA")),
        (Some(_), _) => {
            return Err(CallError::invalid(format!(
                "invalid token: expected an API token of the origin, which starts with {TEXT_PREFIX}"
            )));
        }
    };

    let mut site = Site {
        name: name.to_owned(),
        servers,
        ca,
        token,
        role: old.as_ref().map(|old| old.role.clone()).unwrap_or_default(),
        user: user_name(input),
        modified_ms: api.authenticator.now().unix_ms,
        revision: old.as_ref().map_or(0, |old| old.revision),
    };
    site.validate().map_err(CallError::invalid)?;

    let role = probe(api, &site, known).await?.role;
    check_same_role(api, &site, &role)?;
    site.role = role;

    commit_sharing_command(api, edit_command(&SiteEdit::PutSite { site })).await
}

pub async fn delete_site(api: &Api, _: &Input<'_>, request: DeleteSite) -> JsonResult {
    check_store(api)?;
    let name = request.name.trim().to_owned();
    commit_sharing_command(api, edit_command(&SiteEdit::DeleteSite { name })).await
}

/// Returns false if a namespace keeps its instances or configs. Clients can use a namespace that
/// was never created, and the instances of a deleted mirror are removed in the background.
async fn wait_until_unused(api: &Api, namespace: &str) -> bool {
    let deadline = executor::now() + REMOVAL_TIMEOUT;
    loop {
        let usage = api.tables.budget().usage().get(namespace);
        if usage.instances <= 0 && usage.configs <= 0 {
            return true;
        }
        if executor::now() >= deadline {
            return false;
        }

        executor::sleep(REMOVAL_POLL_INTERVAL).await;
    }
}

/// Returns a new mirror with the default options, if its origin exports something to it.
async fn new_mirror(api: &Api, namespace: &str, body: &MirrorRequest) -> Result<Mirror, CallError> {
    let all = Arc::clone(&api.tables.sharing().rules().sites);
    let unknown = || names::describe_unknown("site", &body.site, all.sites.keys().map(|it| &**it));
    let site = all.sites.get(&body.site).ok_or_else(|| not_found(unknown()))?;

    if !wait_until_unused(api, namespace).await {
        let text = format!("namespace {namespace} is in use: a mirror needs a new namespace");
        return Err(conflict(text));
    }

    let source = body.source_namespace_id.trim();
    let Origin { cluster_id, role, namespaces } = probe(api, site, &site.servers).await?;
    if !namespaces.iter().any(|it| it == source) {
        let hint = match &*namespaces.join(", ") {
            "" => format!("create an export there with --to-role {role}"),
            others => format!("it has exports in {others:.400}"),
        };
        return Err(CallError::invalid(format!(
            "site {} exports nothing in namespace {source} to role {role}; {hint}",
            site.name
        )));
    }

    Ok(Mirror {
        namespace: namespace.to_owned(),
        site: site.name.clone(),
        source_namespace: source.to_owned(),
        consumers: Vec::new(),
        delay_seconds: 0,
        cluster_names: Vec::new(),
        quota_bytes: DEFAULT_QUOTA_BYTES,
        origin_cluster_id: cluster_id,
        holds_deletions: false,
        confirmations: 0,
        releases: 0,
        disabled_instances: Vec::new(),
        config_releases: Vec::new(),
        user: String::new(),
        modified_ms: 0,
        revision: 0,
    })
}

async fn commit_mirror(api: &Api, input: &Input<'_>, mirror: Mirror) -> JsonResult {
    let modified_ms = api.authenticator.now().unix_ms;
    let mirror = Mirror { user: user_name(input), modified_ms, ..mirror };
    mirror.validate().map_err(CallError::invalid)?;
    commit_sharing_command(api, edit_command(&SiteEdit::PutMirror { mirror })).await
}

pub async fn put_mirror(api: &Api, input: &Input<'_>, request: PutMirror) -> Outcome {
    check_store(api)?;
    let namespace = request.namespace_id.trim();
    let body: MirrorRequest = input.json_body()?;

    let old = api.tables.sharing().rules().mirror(namespace).cloned();
    let mut mirror = match old {
        Some(old) => Mirror::clone(&old),
        None => new_mirror(api, namespace, &body).await?,
    };

    mirror.site = body.site;
    mirror.source_namespace = body.source_namespace_id.trim().to_owned();
    mirror.delay_seconds = body.delay_seconds.unwrap_or(mirror.delay_seconds);
    mirror.quota_bytes = body.quota_bytes.unwrap_or(mirror.quota_bytes);
    if let Some(consumers) = body.consumers {
        let distinct: BTreeSet<_> = consumers.iter().flat_map(|it| names::split(it)).collect();
        mirror.consumers = distinct.into_iter().map(str::to_owned).collect();
    }
    if let Some(names) = body.cluster_names {
        let names = names.into_iter().map(|(remote, local)| ClusterName { remote, local });
        mirror.cluster_names = names.collect();
    }

    let rules = api.tables.sharing().rules();
    let risk = coverage::find_dependents(&rules, namespace, &Vec::from_iter(&mirror.exports()))
        .filter(|_| mirror.revision > 0);
    coverage::commit_with_risk(
        input,
        request.force,
        async { risk },
        commit_mirror(api, input, mirror),
    )
    .await
}

/// Disables an instance of the origin at this site only, or ends that.
pub async fn put_instance(api: &Api, input: &Input<'_>, request: SetMirrorInstance) -> JsonResult {
    let mut mirror = Mirror::clone(&*find_mirror(api, request.namespace_id.trim())?);
    let name = RawName {
        namespace: request.namespace_id,
        group: request.group_name.unwrap_or_default(),
        service: request.service_name,
    };
    let key = validate::call::validated_key(&name, api.info.config.param_check)?;
    let (ip, port, is_enabled) = (&*request.ip, request.port, request.enabled);

    let instance = DisabledInstance {
        group: key.group().to_owned(),
        service: key.service().to_owned(),
        ip: ip.to_owned(),
        port: port.into(),
    };
    let copy = api.tables.sharing().load().copies.get(&key).cloned();
    let exists = copy.is_some_and(|it| it.hosts.iter().any(|host| host.has_addr(ip, port.into())));
    if !mirror.disabled_instances.contains(&instance) && (is_enabled || !exists) {
        let what = if is_enabled { "locally disabled instance" } else { "instance" };
        return Err(not_found(format!(
            "service {}/{} of mirror {} has no {what} {ip:.128}:{port}",
            instance.group, instance.service, mirror.namespace
        )));
    }

    mirror.disabled_instances.retain(|it| *it != instance);
    mirror.disabled_instances.extend((!is_enabled).then_some(instance));
    commit_mirror(api, input, mirror).await
}

pub async fn delete_mirror(api: &Api, input: &Input<'_>, request: DeleteMirror) -> JsonResult {
    let namespace = find_mirror(api, request.namespace_id.trim())?.namespace.clone();

    let links = dependent_links(&api.tables.sharing().rules(), &namespace).join(", ");
    if !links.is_empty() && !request.force {
        return Err(conflict(format!(
            "these links use mirror {namespace} and would lose their source: {links:.400}; \
             delete them first, or use force"
        )));
    }

    let (user, at_ms) = (user_name(input), api.authenticator.now().unix_ms);
    let edit = SiteEdit::DeleteMirror { namespace, user, at_ms };
    commit_sharing_command(api, edit_command(&edit)).await
}

/// Records an operator's decision on the config changes that are pending now.
pub async fn decide(
    api: &Api,
    input: &Input<'_>,
    pending: &PendingChanges,
    decision: Decision<'_>,
) -> JsonResult {
    let mut mirror = Mirror::clone(&*find_mirror(api, pending.namespace_id.trim())?);
    let namespace = mirror.namespace.clone();

    let status = local_status(control(api), &namespace);
    let status = status.filter(|it| !matches!(&*it.state, "connecting" | "stale"));
    let status = status.ok_or_else(|| {
        conflict(format!("mirror {namespace} cannot read its origin, so its changes are unknown"))
    })?;
    if pending.listing.as_ref().is_some_and(|listing| *listing != status.listing) {
        return Err(conflict("the origin's configs have changed: review them again".to_owned()));
    }

    match decision {
        Decision::Confirm if status.state == "paused" => {
            mirror.confirmations += 1;
            mirror.holds_deletions = false;
            mirror.origin_cluster_id = status.origin_cluster_id;
        }
        Decision::Confirm => return Err(conflict(format!("mirror {namespace} is not paused"))),
        Decision::ReleaseOne(request) => release_config(api, request, &status, &mut mirror)?,
        Decision::Release => mirror.releases += 1,
    }
    commit_mirror(api, input, mirror).await
}

fn release_config(
    api: &Api,
    request: &ReleaseMirrorConfig,
    status: &MirrorStatus,
    mirror: &mut Mirror,
) -> Result<(), CallError> {
    let group = request.group_name.as_deref().unwrap_or(DEFAULT_GROUP);
    let data_id = &*request.data_id;
    validate::config::check_name([data_id, group, &mirror.namespace].map(Some), &api.info.config)?;

    // The status lists only the first pending configs.
    let is_truncated = status.pending_count > status.pending.len();
    let pending = status.pending.iter().find(|it| it.group_name == group && it.data_id == data_id);
    if !pending.map_or(is_truncated, |it| it.waits_for == "delay") {
        let text = format!("mirror {} delays no change of {group}/{data_id}", mirror.namespace);
        return Err(not_found(text));
    }

    if mirror.config_releases.len() >= CONFIG_RELEASES_MAX {
        mirror.config_releases.remove(0);
    }
    mirror.config_releases.push(ConfigRelease {
        group: group.to_owned(),
        data_id: data_id.to_owned(),
        revision: mirror.revision,
    });
    Ok(())
}
