//! The registry's access to services: reads endpoints, and adds and removes fixed addresses.

use super::{Store, unexpected_response};
use crate::{Error, Result, work};
use nacre_api::registration::Registrant;
use nacre_proto::code::Code;
use nacre_proto::naming::Instance as WireInstance;
use nacre_proto::text::Pairs;
use nacre_runtime::executor;
use nacre_shards::message::call::{
    Call, ExistenceCheck, RawAddress, RawCluster, RawName, RawSettings,
};
use nacre_shards::message::result::{CallResult, ErrorKind};
use nacre_shards::naming::host::DEFAULT_CLUSTER;
use nacre_shards::naming::replicated::Entry;
use nacre_shards::problems::Client;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const NO_HEALTH_CHECK: &str = r#"{"type":"NONE"}"#;

/// Maximum attempts to add a fixed address. Creating the service and registering in it are separate
/// commands, and a concurrent request may create or remove the service in between.
const PUT_ATTEMPTS_MAX: u32 = 5;
const PUT_BACKOFF: Duration = Duration::from_millis(50);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Service {
    pub namespace: String,
    pub group: String,
    pub name: String,
}

impl Service {
    pub fn new(
        namespace: impl Into<String>,
        group: impl Into<String>,
        name: impl Into<String>,
    ) -> Self {
        Self { namespace: namespace.into(), group: group.into(), name: name.into() }
    }

    pub fn to_name(&self) -> RawName {
        let Self { namespace, group, name } = self.clone();
        RawName { namespace, group, service: name }
    }
}

/// A persistent service, without health checks, that holds an MCP version's configured address.
#[derive(Debug, Clone)]
pub struct FixedAddressService {
    pub service: Service,
    /// The service's metadata. Its first key marks the service as created by the AI registry, which
    /// never removes unmarked services.
    pub metadata: &'static [(&'static str, &'static str)],
    /// The instances to register. If there are none, the service is left unchanged.
    pub instances: Vec<Instance>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
pub struct Instance {
    pub ip: String,
    pub port: u16,
    #[serde(rename = "clusterName")]
    pub cluster: String,
    pub weight: f64,
    pub healthy: bool,
    pub enabled: bool,
    #[serde(deserialize_with = "deserialize_map_without_nulls")]
    pub metadata: BTreeMap<String, String>,
}

fn deserialize_map_without_nulls<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, String>, D::Error> {
    let pairs = BTreeMap::<String, Option<String>>::deserialize(deserializer)?;
    Ok(pairs.into_iter().filter_map(|(key, value)| Some((key, value?))).collect())
}

impl Instance {
    pub fn new(ip: impl Into<String>, port: u16) -> Self {
        Self {
            ip: ip.into(),
            port,
            cluster: DEFAULT_CLUSTER.to_owned(),
            weight: 1.0,
            healthy: true,
            enabled: true,
            metadata: BTreeMap::new(),
        }
    }

    pub fn to_wire(&self, ephemeral: bool) -> WireInstance<'static> {
        let metadata = self.metadata.clone().into_iter();
        WireInstance {
            ip: Some(self.ip.clone().into()),
            port: self.port.into(),
            weight: self.weight,
            healthy: self.healthy,
            enabled: self.enabled,
            ephemeral,
            cluster_name: Some(self.cluster.clone().into()),
            metadata: Pairs(metadata.map(|(key, value)| (key.into(), value.into())).collect()),
            ..WireInstance::default()
        }
    }
}

impl Store {
    /// Returns the enabled instances of a service, healthy or not.
    pub async fn instances(&self, service: &Service) -> Result<Vec<Instance>> {
        #[derive(Deserialize)]
        struct InstanceList {
            hosts: Vec<Instance>,
        }
        let call = Call::List {
            name: service.to_name(),
            clusters: String::new(),
            healthy_only: false,
            needs: ExistenceCheck::OwnOrEmpty,
            poller: None,
        };
        let CallResult::Instances { view, filter } = self.call_shard(call).await? else {
            return Err(unexpected_response());
        };
        let _reservation = work::reserve(view.json_len() * work::TREE_COPIES_MAX)?;
        let list: InstanceList = work::parse_json(&view.body(&filter))?
            .map_err(|error| Error::internal(format!("invalid instance list: {error}")))?;
        Ok(list.hosts)
    }

    fn replicated_entry(&self, service: &Service) -> Result<Option<Arc<Entry>>> {
        let key = service.to_name().required_key()?;
        Ok(self.tables.services().get(&key))
    }

    fn is_marked_persistent(&self, service: &Service, marker: &str) -> bool {
        let entry = self.replicated_entry(service).ok().flatten();
        entry.as_ref().and_then(|entry| entry.explicit.as_ref()).is_some_and(|explicit| {
            let metadata = serde_json::from_str::<Value>(&explicit.settings.metadata);
            !explicit.ephemeral && metadata.is_ok_and(|metadata| metadata.get(marker).is_some())
        })
    }

    pub fn has_address(&self, service: &Service, host: &str, port: u16) -> bool {
        let entry = self.replicated_entry(service).ok().flatten();
        entry.is_some_and(|entry| entry.instance(host, port.into()).is_some())
    }

    /// Returns the address of a service that has one persistent instance and the metadata `marker`.
    pub fn sole_address(&self, service: &Service, marker: &str) -> Option<(String, u16)> {
        let entry = self.replicated_entry(service).ok()??;
        let host = &entry.instances.first()?.host;
        let address = (host.ip().to_owned(), u16::try_from(host.port()).ok()?);
        (entry.instances.len() == 1 && self.is_marked_persistent(service, marker))
            .then_some(address)
    }

    /// Whether a service is persistent (`None` if missing). Fails if it has ephemeral instances.
    async fn is_persistent(&self, service: &Service) -> Result<Option<bool>> {
        match self
            .call_shard(Call::Service { name: service.to_name(), with_instances: false })
            .await
        {
            Ok(CallResult::Service(detail)) if !detail.persistent && detail.instances > 0 => {
                Err(Error::conflict(format!(
                    "service {} has ephemeral instances, so it cannot have a fixed address",
                    service.name
                )))
            }
            Ok(CallResult::Service(detail)) => {
                // Also check the replicated entry. Updating a cluster just after the service's
                // removal leaves it marked ephemeral there, which rejects registrations even though
                // the owner core reports it as persistent.
                let entry = self.replicated_entry(service)?;
                let explicit = entry.as_ref().and_then(|entry| entry.explicit.as_ref());
                Ok(Some(detail.persistent && explicit.is_none_or(|it| !it.ephemeral)))
            }
            Ok(_) => Err(unexpected_response()),
            Err(error) if error.code == Code::ServiceNotExist => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Fails if ephemeral instances already use the service's name.
    pub async fn check_not_ephemeral(&self, fixed: &FixedAddressService) -> Result<()> {
        if !fixed.instances.is_empty() {
            self.is_persistent(&fixed.service).await?;
        }
        Ok(())
    }

    /// Registers the configured addresses in their service, keeping other instances. Idempotent.
    pub async fn put_fixed_address(&self, fixed: &FixedAddressService) -> Result<()> {
        for attempt in 1..PUT_ATTEMPTS_MAX {
            match self.try_put_fixed_address(fixed).await {
                Err(error) if error.reason == ErrorKind::Invalid => {}
                result => return result,
            }
            executor::sleep(PUT_BACKOFF * attempt).await;
            self.catch_up().await?;
        }
        self.try_put_fixed_address(fixed).await
    }

    async fn try_put_fixed_address(&self, fixed: &FixedAddressService) -> Result<()> {
        let FixedAddressService { service, metadata, instances } = fixed;
        let is_persistent = self.is_persistent(service).await?;
        if is_persistent == Some(false) {
            // Delete the empty ephemeral service, because it would reject persistent instances.
            self.commit_write(Call::Delete { name: service.to_name() }).await?;
        }
        if is_persistent != Some(true) {
            let metadata = serde_json::json!(metadata.iter().copied().collect::<BTreeMap<_, _>>());
            let settings = RawSettings { metadata: metadata.to_string(), ..RawSettings::default() };
            self.commit_write(Call::Create { name: service.to_name(), settings, ephemeral: false })
                .await?;
        }
        self.commit_write(Call::KeepPersistent { name: service.to_name() }).await?;
        for instance in instances {
            let cluster = RawCluster {
                name: instance.cluster.clone(),
                check_port: 80,
                use_instance_port: true,
                checker: NO_HEALTH_CHECK.to_owned(),
                metadata: String::new(),
            };
            self.commit_write(Call::SetCluster { name: service.to_name(), cluster }).await?;
            let instance = instance.to_wire(false);
            self.commit_write(Call::Register { name: service.to_name(), instance }).await?;
        }
        Ok(())
    }

    /// Fails unless the service's namespace accepts registrations from the caller's network.
    pub fn admit_endpoint(&self, service: &Service, endpoint: &Instance) -> Result<()> {
        let registrant = Registrant {
            tables: &self.tables,
            client: Client { user: &*self.user, ..Client::at(self.source) },
            now_ms: self.now().unix_ms,
        };
        Ok(registrant.admit(&service.to_name(), (&endpoint.ip, endpoint.port.into()))?)
    }

    pub async fn remove_address(&self, service: &Service, host: &str, port: u16) -> Result<()> {
        let (ip, cluster) = (host.to_owned(), DEFAULT_CLUSTER.to_owned());
        let address = RawAddress { ip, port: port.into(), cluster };
        self.commit_write(Call::Deregister { name: service.to_name(), address, ephemeral: false })
            .await
    }

    pub fn is_marked_and_empty(&self, service: &Service, marker: &str) -> bool {
        let entry = self.replicated_entry(service).ok().flatten();
        entry.is_some_and(|entry| entry.instances.is_empty())
            && self.is_marked_persistent(service, marker)
    }

    /// Removes a service. Succeeds without effect if it is missing or has instances again.
    pub async fn remove_service(&self, service: &Service) -> Result<()> {
        let is_superseded =
            |code| matches!(code, Code::ServiceNotExist | Code::ServiceDeleteFailure);
        match self.commit_write(Call::Delete { name: service.to_name() }).await {
            Err(error) if is_superseded(error.code) => Ok(()),
            result => result,
        }
    }
}
