//! The registry's access to services: reading endpoints, and fixed addresses.

use super::{Store, unexpected_answer};
use crate::{Error, Result};
use nacre_proto::naming::Instance as WireInstance;
use nacre_proto::text::Pairs;
use nacre_shards::message::answer::Answer;
use nacre_shards::message::call::{Address, Call, Cluster, Name, Needs, Settings};
use nacre_shards::naming::host::DEFAULT_CLUSTER;
use nacre_shards::naming::replicated::Entry;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

const NO_HEALTH_CHECK: &str = r#"{"type":"NONE"}"#;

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

    pub fn to_name(&self) -> Name {
        let Self { namespace, group, name } = self.clone();
        Name { namespace, group, service: name }
    }
}

/// A persistent service without health checks, for the fixed address of a version.
#[derive(Debug, Clone)]
pub struct FixedService {
    pub service: Service,
    /// Its first key marks the service as the registry's. No other service is ever removed.
    pub metadata: &'static [(&'static str, &'static str)],
    /// Empty: the service is left as it is.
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
    #[serde(deserialize_with = "without_nulls")]
    pub metadata: BTreeMap<String, String>,
}

fn without_nulls<'de, D: serde::Deserializer<'de>>(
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
    /// The enabled instances of a service, healthy or not.
    pub async fn instances(&self, service: &Service) -> Result<Vec<Instance>> {
        #[derive(Deserialize)]
        struct List {
            hosts: Vec<Instance>,
        }
        let call = Call::List {
            name: service.to_name(),
            clusters: String::new(),
            healthy_only: false,
            needs: Needs::Nothing,
            poller: None,
        };
        let Answer::Instances { view, filter } = self.ask(call).await? else {
            return Err(unexpected_answer());
        };
        let list: List = serde_json::from_slice(&view.body(&filter))
            .map_err(|error| Error::internal(format!("invalid instance list: {error}")))?;
        Ok(list.hosts)
    }

    fn replicated(&self, service: &Service) -> Result<Option<Arc<Entry>>> {
        let key = service.to_name().key_of_named()?;
        Ok(self.backend.tables.services().get(&key))
    }

    /// Whether a service is persistent and has this metadata key.
    pub fn is_fixed(&self, service: &Service, marker: &str) -> bool {
        let entry = self.replicated(service).ok().flatten();
        entry.as_ref().and_then(|entry| entry.explicit.as_ref()).is_some_and(|explicit| {
            let metadata = serde_json::from_str::<Value>(&explicit.settings.metadata);
            !explicit.ephemeral && metadata.is_ok_and(|metadata| metadata.get(marker).is_some())
        })
    }

    /// Whether a service has exactly the addresses of `fixed`.
    pub fn has_addresses(&self, fixed: &FixedService) -> Result<bool> {
        Ok(self.replicated(&fixed.service)?.is_some_and(|entry| {
            entry.instances.len() == fixed.instances.len()
                && fixed.instances.iter().all(|it| entry.instance(&it.ip, it.port.into()).is_some())
        }))
    }

    /// Fails if the name of a fixed service is in use by ephemeral instances.
    pub async fn validate_service(&self, fixed: &FixedService) -> Result<()> {
        let is_new = !fixed.instances.is_empty() && self.replicated(&fixed.service)?.is_none();
        if is_new && !self.instances(&fixed.service).await?.is_empty() {
            let name = &fixed.service.name;
            let message =
                format!("service {name} has live instances, so it cannot have a fixed address");
            return Err(Error::conflict(message));
        }
        Ok(())
    }

    /// Creates or updates a fixed service. Idempotent.
    pub async fn put_service(&self, fixed: &FixedService) -> Result<()> {
        let FixedService { service, metadata, instances } = fixed;
        let exists = || Ok::<_, Error>(self.replicated(service)?.is_some());
        if !exists()? {
            let metadata = serde_json::json!(metadata.iter().copied().collect::<BTreeMap<_, _>>());
            let settings = Settings { metadata: metadata.to_string(), ..Settings::default() };
            let call = Call::Create { name: service.to_name(), settings, ephemeral: false };
            if let Err(error) = self.decide(call).await {
                // A concurrent request may have created it.
                self.catch_up().await?;
                exists()?.then_some(()).ok_or(error)?;
            }
        }
        for instance in instances {
            let cluster = Cluster {
                name: instance.cluster.clone(),
                check_port: 80,
                use_instance_port: true,
                checker: NO_HEALTH_CHECK.to_owned(),
                metadata: String::new(),
            };
            self.decide(Call::SetCluster { name: service.to_name(), cluster }).await?;
            let instance = instance.to_wire(false);
            self.decide(Call::Register { name: service.to_name(), instance }).await?;
        }
        self.remove_other_instances(service, instances).await
    }

    async fn remove_other_instances(&self, service: &Service, kept: &[Instance]) -> Result<()> {
        let Some(entry) = self.replicated(service)? else { return Ok(()) };
        for host in entry.instances.iter().map(|instance| &instance.host) {
            if !kept.iter().any(|it| it.ip == host.ip() && i32::from(it.port) == host.port()) {
                let (ip, cluster) = (host.ip().to_owned(), host.cluster().to_owned());
                let address = Address { ip, port: host.port().into(), cluster };
                let name = service.to_name();
                self.decide(Call::Deregister { name, address, ephemeral: false }).await?;
            }
        }
        Ok(())
    }

    /// Removes a fixed service. Succeeds if there is none.
    pub async fn remove_service(&self, service: &Service) -> Result<()> {
        self.remove_other_instances(service, &[]).await?;
        if self.replicated(service)?.is_some() {
            self.decide(Call::Delete { name: service.to_name() }).await?;
        }
        Ok(())
    }
}
