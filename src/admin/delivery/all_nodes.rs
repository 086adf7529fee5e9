//! Reports which clients, on all nodes, have the latest state of a config or service.

use super::{NodeReport, merge_reports, polls};
use crate::controllers::{RequestCaller, control, gather};
use crate::delivery;
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::{Encoded, Json};
use nacre_control::processes::names;
use nacre_control::query::NodeQuery;
use nacre_messages::delivery::{DeliveryReport, DeliveryStatus, NodeVersion, PollStatus};
use nacre_shards::key::{ConfigKey, ConfigName, ServiceKey};
use nacre_shards::message::result::CallError;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WatchKind {
    Config,
    Service,
}

/// The optional parts of a delivery status.
#[derive(Debug, Clone, Copy)]
pub struct Extras {
    /// The long-polling clients that have an outdated config.
    pub with_polls: bool,
    /// The applications of the clients that report none. That takes a survey of all nodes.
    pub with_names: bool,
}

/// Collects the delivery status from all nodes. `name` is `[namespace, group, name]`.
pub async fn delivery_status(
    api: &Api,
    input: &Input<'_>,
    kind: WatchKind,
    name: [&str; 3],
    Extras { with_polls, with_names }: Extras,
) -> Result<Encoded<DeliveryStatus>, CallError> {
    let name = ResourceName::from(name);
    let query = DeliveryStatusQuery { of: kind, name: name.clone() };
    let (reports, missing) = gather(api, &query).await?.into_parts();

    let mut total = DeliveryReport::default();
    let mut versions = Vec::new();
    for (node, NodeReport { report, md5 }) in reports {
        versions.push(NodeVersion { node, md5 });
        merge_reports(&mut total, report);
    }

    if with_names {
        let clients = total.rows.iter_mut().map(|it| (&*it.client_id, &*it.ip, &mut it.app_name));
        let caller = RequestCaller { api, input };
        names::complete_within(control(api), &caller, &name.namespace, clients.collect()).await;
    }

    let mut polls = None;
    if with_polls {
        let outdated_polls = polls::find_outdated_clients(api, name, missing.len()).await?;
        polls = Some(PollStatus { outdated_polls });
    }

    let versions = (kind == WatchKind::Config).then_some(versions);
    let status = DeliveryStatus { report: total, versions, polls, silent: missing };
    Ok(Encoded::buffered(Json::new(&status)))
}

/// Reports which of the node's clients have the latest state of a config or service.
#[derive(Serialize, Deserialize)]
pub struct DeliveryStatusQuery {
    of: WatchKind,
    name: ResourceName,
}

impl NodeQuery for DeliveryStatusQuery {
    const NAME: &str = "Delivery";
    type State = Api;
    type Reply = NodeReport;

    async fn run_locally(&self, api: &Api) -> Result<Self::Reply, CallError> {
        query_local_delivery(api, self.of, &self.name).await
    }
}

async fn query_local_delivery(
    api: &Api,
    kind: WatchKind,
    name: &ResourceName,
) -> Result<NodeReport, CallError> {
    let ResourceName { namespace, group, name } = name;
    match kind {
        WatchKind::Config => {
            let name = ConfigName { data_id: name, group, namespace };
            delivery::local_config_delivery(api, ConfigKey::new(name)?).await
        }
        WatchKind::Service => {
            delivery::local_service_delivery(api, ServiceKey::new(namespace, group, name)?).await
        }
    }
}
