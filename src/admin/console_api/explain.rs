//! What a client receives for a config or service, and why: `/v3/console/nacre/explain/…`.

pub mod config;
pub mod service;

use super::may_read;
use crate::controllers::{RequestCaller, control};
use nacre_api::http_api::Api;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::input::Input;
use nacre_control::mirrors::local_status;
use nacre_control::problems::catalog::Namespaces;
use nacre_control::problems::{self, concerns_client, presence};
use nacre_control::processes::names;
use nacre_control::query::Gathered;
use nacre_messages::explain::{ExplanationContext, WatchingClient};
use nacre_messages::problems::{ClientProblem, NearMatch};
use nacre_messages::sites::MirrorStatus;
use nacre_messages::verdict::Verdict;
use nacre_shards::auth::{Resource, ResourceKind};
use nacre_shards::config::sharing::record::Kind as SharedKind;
use nacre_shards::message::inspection::diagnosis::Watcher;
use nacre_shards::message::result::CallError;
use nacre_shards::problems::Kind;
use std::net::IpAddr;

/// Maximum clients in an explanation. A node reports one more, to show that there are others.
const CLIENTS_MAX: usize = 100;

/// The parameter `client`, in the form in which nodes write addresses.
fn parse_client(client: Option<&str>) -> Result<Option<String>, CallError> {
    let address = client.map(|text| text.trim().parse::<IpAddr>()).transpose();
    let address = address.map_err(|_| CallError::invalid("invalid client: expected an IP address"));
    Ok(address?.map(|address| address.to_canonical().to_string()))
}

fn watching_client(watcher: &Watcher, [namespace, group, _]: [&str; 3]) -> WatchingClient {
    let client = &watcher.client;
    WatchingClient {
        client_id: client.id().unwrap_or_default(),
        address: match &*client.reported_address {
            "" => client.address.to_string(),
            reported => reported.to_owned(),
        },
        app_name: client.app.to_string(),
        user: client.user.to_string(),
        node: String::new(),
        namespace_id: namespace.to_owned(),
        group_name: group.to_owned(),
        withheld: watcher.is_withheld,
        too_large: watcher.is_too_large,
    }
}

/// The name that is explained.
#[derive(Clone, Copy)]
struct Subject<'a> {
    api: &'a Api,
    input: &'a Input<'a>,
    kind: ResourceKind,
    name: [&'a str; 3],
}

impl Subject<'_> {
    /// Whether the caller may read the same name in another namespace or group.
    fn may_read_in(self, namespace: &str, group: &str) -> bool {
        let resource = Resource::Item { namespace, group, kind: self.kind, name: self.name[2] };
        may_read(self.api, self.input, &resource)
    }

    /// Merges the clients of all nodes, without those of namespaces that the caller may not read.
    async fn clients<T>(
        self,
        gathered: Gathered<Vec<T>>,
        common: impl Fn(&mut T) -> &mut WatchingClient,
        context: &mut ExplanationContext,
    ) -> Vec<T> {
        let (replies, missing) = gathered.into_parts();
        context.silent.extend(missing);
        context.silent.sort();
        context.silent.dedup();

        let mut all = Vec::new();
        for (node, rows) in replies {
            for mut row in rows {
                let client = common(&mut row);
                client.node.clone_from(&node);
                if self.may_read_in(&client.namespace_id, &client.group_name) {
                    all.push(row);
                }
            }
        }

        if !all.is_empty() {
            context.connected = context.connected.and(Some(Verdict::Yes));
            // These clients are admitted, so a failed login at their address is someone else's.
            context.problems.retain(|problem| problem.resource.is_some());
        }

        context.has_more_clients = all.len() > CLIENTS_MAX;
        all.truncate(CLIENTS_MAX);

        let caller = RequestCaller { api: self.api, input: self.input };
        let fields =
            all.iter_mut().map(common).map(|it| (&*it.client_id, &*it.address, &mut it.app_name));
        names::complete(control(self.api), &caller, fields.collect()).await;
        all
    }

    /// The mirrors that the name is in or links to, with only this name's pending change. Only
    /// users on call get addresses and errors.
    fn mirrors(self) -> Vec<MirrorStatus> {
        let is_service = self.kind == ResourceKind::Naming;
        let kind = if is_service { SharedKind::Service } else { SharedKind::Config };
        let rules = self.api.tables.sharing().rules();
        let is_on_call = ReadAccess::new(self.api, self.input).is_on_call();

        let names = std::iter::once(self.name).chain(rules.sources(kind, self.name));
        let describe = |[namespace, group, name]: [&str; 3]| {
            let mut status = local_status(control(self.api), namespace)?;
            status.pending.retain(|it| !is_service && it.group_name == group && it.data_id == name);
            if !is_on_call {
                status.set_reason(None);
                status.set_last_error(None);
                status.server.clear();
            }
            Some(status)
        };
        names.filter_map(describe).collect()
    }

    async fn context(
        self,
        client: Option<&str>,
        mut matches: Vec<NearMatch>,
    ) -> Result<ExplanationContext, CallError> {
        let [namespace, group, name] = self.name;
        let namespaces = Namespaces::load(control(self.api)).await?;
        matches.splice(..0, namespaces.matches(namespace));
        let caller = RequestCaller { api: self.api, input: self.input };
        problems::restrict_matches(&caller, self.kind, &mut matches);

        let concerns_name = |problem: &ClientProblem| {
            let own =
                problem.resource.iter().map(|it| [&it.namespace_id, &it.group_name, &it.name]);
            let meant =
                problem.matches.iter().map(|it| [&it.namespace_id, &it.group_name, &it.name]);
            let is_about_namespace = problem.kind == Kind::UnknownNamespace.name();
            // A client that means this namespace may want any of its names.
            let meant = meant.filter(|_| !is_about_namespace || client.is_some());
            own.chain(meant).any(|other| {
                other[0] == namespace && (is_about_namespace || other[1..] == [group, name])
            })
        };
        let is_candidate = |problem: &ClientProblem| {
            let concerns_any_name =
                problem.resource.is_none() || problem.kind == Kind::InvalidRequest.name();
            concerns_name(problem) || client.is_some() && concerns_any_name
        };
        // A failed check explains to every client why an instance is missing.
        let is_wanted = |problem: &ClientProblem| {
            problem.kind == Kind::FailedCheck.name()
                || client.is_none_or(|client| concerns_client(problem, client))
        };
        let selection = problems::Selection {
            namespace: Some(namespace),
            is_candidate: &is_candidate,
            is_wanted: &is_wanted,
            names: None,
        };
        let problems = problems::collect(control(self.api), &caller, selection).await?;

        let connected = match client.and_then(|text| text.parse().ok()) {
            Some(address) => {
                Some(presence::find(control(self.api), [(address, None)].into()).await?(address))
            }
            None => None,
        };

        Ok(ExplanationContext {
            connected,
            namespace_id: namespace.to_owned(),
            group_name: group.to_owned(),
            name: name.to_owned(),
            namespace_exists: namespaces.contains(namespace),
            matches,
            problems: problems.rows,
            mirrors: self.mirrors(),
            has_more_clients: false,
            silent: problems.silent,
        })
    }
}
