//! The networks from which a namespace accepts registrations: `/v3/console/nacre/networks`.

use super::namespace_exists;
use crate::controllers::{RequestCaller, control};
use nacre_api::denial::missing_permission;
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::typed_reply::Json;
use nacre_control::caller::Caller;
use nacre_control::network_preview;
use nacre_messages::networks::{ALL_NETWORKS, NamespaceNetworks, NetworkPreview};
use nacre_messages::requests::{GetNetworks, PreviewNetworks, SetNetworks};
use nacre_node::reactor::proposal::propose;
use nacre_proto::code::Code;
use nacre_proto::list::words_or_whole_input;
use nacre_shards::auth::{Action, Resource, ResourceKind};
use nacre_shards::durable::command::Command;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::naming::networks::AllowedNetworks;

pub static OPERATIONS: &[Operation] = &[
    handler!(GetNetworks => get).authenticated().exceeds_target().access(&[READ_CONSOLE]),
    handler!(PreviewNetworks => preview)
        .on("console/namespaces")
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    handler!(SetNetworks => set).on("console/namespaces").exceeds_target().access(&[WRITE_CONSOLE]),
];

/// Rejects a mistyped ID, whose rule would protect nothing. A rule outlives its namespace.
async fn check_namespace(api: &Api, id: &str) -> Result<(), CallError> {
    let has_rule = api.tables.networks().contains_key(id);
    if has_rule || namespace_exists(api, id).await? {
        return Ok(());
    }
    Err(CallError::new(
        ErrorKind::NotFound,
        Code::NamespaceNotExist,
        "the namespace does not exist",
    ))
}

fn parse_networks(networks: &str) -> Result<AllowedNetworks, CallError> {
    match networks {
        ALL_NETWORKS => Ok(AllowedNetworks::default()),
        list => {
            let list = Vec::from_iter(words_or_whole_input(list)).join(",");
            AllowedNetworks::parse(&list).map_err(|error| CallError::invalid(error.to_string()))
        }
    }
}

async fn get(
    api: &Api,
    input: &Input<'_>,
    request: GetNetworks,
) -> Result<Json<NamespaceNetworks>, CallError> {
    let id = request.namespace_id.trim();
    let caller = RequestCaller { api, input };
    if !caller.may_read_in(id) && !caller.is_on_call() {
        let services =
            Resource::Item { namespace: id, group: "", kind: ResourceKind::Naming, name: "" };
        return Err(missing_permission(Action::Read, &services));
    }
    check_namespace(api, id).await?;

    let networks = api.tables.networks().get(id).map(|it| it.to_strings()).unwrap_or_default();
    Ok(Json::new(&NamespaceNetworks { namespace_id: id.to_owned(), networks }))
}

async fn preview(
    api: &Api,
    input: &Input<'_>,
    request: PreviewNetworks,
) -> Result<Json<NetworkPreview>, CallError> {
    let id = request.namespace_id.trim();
    let allowed = parse_networks(&request.networks)?;
    check_namespace(api, id).await?;

    let caller = RequestCaller { api, input };
    Ok(Json::new(&network_preview::preview(control(api), &caller, id, &allowed).await?))
}

async fn set(
    api: &Api,
    _: &Input<'_>,
    request: SetNetworks,
) -> Result<Json<NamespaceNetworks>, CallError> {
    let id = request.namespace_id.trim();
    let networks = parse_networks(&request.networks)?.to_strings();
    check_namespace(api, id).await?;

    let command = Command::SetNetworks { namespace: id, networks: &networks.join(",") }.encode();
    propose(&api.shard_client, &api.metrics, command).await?;
    Ok(Json::new(&NamespaceNetworks { namespace_id: id.to_owned(), networks }))
}
