//! Tracks whether a client or an operator set an instance's values, and keeps the two separate.
//!
//! A server lists an instance as its registration with the operator's override applied. Only nacre
//! reports the override itself.

use super::http::{HttpError, Method};
use super::services::{Instance, InstanceKey, ServiceName};
use super::side::{Paths, Server, array, string};
use nacre_messages::requests::{GetProvenance, RemoveOverrideValues, ServiceParams};
use nacre_reconcile::instance::RegistrationStamp;
use nacre_remote::request::Encoded;
use nacre_shards::naming::host::mirror::{HOLD_KEY, HOLD_ON_NACOS};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;
use std::{fmt, thread};

/// The client detail endpoint, available since Nacos 2.2.
const CLIENT: Paths<'_> = Paths { v1: "/v2/ns/client", v3: "/v3/admin/ns/client" };

const OVERRIDE: Paths<'_> = Paths { v1: "/v1/ns/instance", v3: "/v3/admin/ns/instance" };
const OVERRIDE_METADATA: Paths<'_> =
    Paths { v1: "/v1/ns/instance/metadata/batch", v3: "/v3/admin/ns/instance/metadata/batch" };

/// Nacos' instance list shows a write about half a second after the write is acknowledged.
const LIST_POLL_INTERVAL: Duration = Duration::from_millis(200);
const LIST_POLLS_MAX: usize = 15;

/// Instance values that an operator has set; they survive the client's re-registration.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Override {
    pub weight: Option<f64>,
    pub enabled: Option<bool>,
}

impl Override {
    pub fn from_instance(instance: &Instance) -> Self {
        Self { weight: Some(instance.weight), enabled: Some(instance.enabled) }
    }

    pub fn is_empty(self) -> bool {
        self == Self::default()
    }

    /// Whether both `weight` and `enabled` are set, as in every override on Nacos.
    pub fn is_complete(self) -> bool {
        self.weight.is_some() && self.enabled.is_some()
    }

    /// The values that are set, as request parameters.
    fn to_params(self) -> Vec<(&'static str, String)> {
        let weight = self.weight.map(|it| ("weight", it.to_string()));
        weight.into_iter().chain(self.enabled.map(|it| ("enabled", it.to_string()))).collect()
    }
}

impl fmt::Display for Override {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pairs = self.to_params().into_iter().map(|(name, value)| format!("{name}={value}"));
        f.write_str(&pairs.collect::<Vec<_>>().join(" "))
    }
}

/// Disables an address on nacre until the bridge knows who has disabled it on Nacos.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hold {
    /// The client is registered on Nacos. nacre keeps it disabled even if its mirror expires.
    OnNacos,
    /// The client has left Nacos, so the hold that disables its address expires like any override.
    LeftNacos,
}

impl Hold {
    pub fn from_value(value: &str) -> Self {
        if value == HOLD_ON_NACOS { Self::OnNacos } else { Self::LeftNacos }
    }

    fn as_str(self) -> &'static str {
        match self {
            Self::OnNacos => HOLD_ON_NACOS,
            Self::LeftNacos => "was-disabled-on-nacos",
        }
    }
}

fn parse_overrides(provenance: &Value) -> HashMap<InstanceKey, Override> {
    let parse = |row: &Value| {
        let port = row["port"].as_u64().unwrap_or(0);
        let key = (string(row, &["ip"]), port, string(row, &["clusterName"]));
        (key, Override { weight: row["weight"].as_f64(), enabled: row["enabled"].as_bool() })
    };
    array(provenance, &["overrides"]).iter().map(parse).collect()
}

/// Maps the error for an unsupported route or a missing resource to `null`.
fn null_if_unavailable(response: Result<Value, HttpError>) -> Result<Value, HttpError> {
    match response {
        Err(error) if error.is_not_found() || error.is_unsupported_route() => Ok(Value::Null),
        response => response,
    }
}

fn service_params(name: &ServiceName) -> ServiceParams {
    ServiceParams::new(&name.namespace, &name.group, &name.service)
}

fn port_param((_, port, _): &InstanceKey) -> i32 {
    i32::try_from(*port).unwrap_or(i32::MAX)
}

impl Server {
    fn get_provenance(
        &self,
        name: &ServiceName,
        key: Option<&InstanceKey>,
    ) -> Result<Value, HttpError> {
        if !self.is_nacre() {
            return Ok(Value::Null);
        }
        let request = Encoded::new(&GetProvenance {
            service: service_params(name),
            ip: key.map(|key| key.0.clone()),
            port: key.map(port_param),
        });
        let paths = Paths { v1: request.path, v3: request.path };
        null_if_unavailable(self.get_if_ready(paths, &request.pairs()))
    }

    /// The instance overrides of a service; empty if the server does not report overrides.
    pub fn get_overrides(
        &self,
        name: &ServiceName,
    ) -> Result<HashMap<InstanceKey, Override>, HttpError> {
        Ok(parse_overrides(&self.get_provenance(name, None)?))
    }

    /// Loads a persistent instance's override from the server, and returns its registration stamp.
    pub fn read_provenance(
        &self,
        name: &ServiceName,
        instance: &mut Instance,
    ) -> Result<Option<RegistrationStamp>, HttpError> {
        let key = instance.key();
        let value = if self.is_nacre() {
            let provenance = self.get_provenance(name, Some(&key))?;
            instance.overridden = parse_overrides(&provenance).remove(&key).unwrap_or_default();
            let numbers = provenance["revision"].as_u64().zip(provenance["renewal"].as_u64());
            numbers.map(|(revision, renewal)| revision ^ renewal.rotate_left(u32::BITS))
        } else if self.supports_overrides() {
            // This registration stamp is inexact: it also changes on health checks, on restarts,
            // and when other services at the same address change.
            let id = format!("{}:{}#false", instance.ip, instance.port);
            null_if_unavailable(self.get(CLIENT, &[("clientId", &id)]))?["lastUpdatedTime"].as_u64()
        } else {
            instance.last_beat
        };
        Ok(value.map(|value| RegistrationStamp { value, is_exact: self.is_nacre() }))
    }

    /// Returns false for Nacos 1.x, which has no overrides and edits the registration itself.
    fn supports_overrides(&self) -> bool {
        self.is_nacre() || !self.version.starts_with("1.")
    }

    /// Whether the server supports instance overrides, but has no API that reports them.
    pub fn hides_overrides(&self) -> bool {
        self.supports_overrides() && !self.is_nacre()
    }

    /// Sets an operator's override. Nacos can only override weight and `enabled` together, which
    /// could freeze a value that the client sets, so an override of only one is skipped on Nacos.
    pub fn set_override(
        &self,
        name: &ServiceName,
        instance: &Instance,
        values: Override,
    ) -> Result<(), HttpError> {
        let (method, path) = match (values.weight, values.enabled) {
            (Some(_), Some(_)) if self.supports_overrides() => {
                (Method::Put, OVERRIDE.select(self.generation))
            }
            _ if self.is_nacre() => (Method::Patch, "/v2/ns/instance"),
            _ => return Ok(()),
        };
        let (grouped, key, port) = (name.grouped_name(), instance.key(), instance.port.to_string());
        let params = values.to_params();
        let mut pairs = self.instance_params(name, &grouped, &key, &port, instance.ephemeral);
        pairs.extend(params.iter().map(|(name, value)| (*name, value.as_str())));
        pairs.push(("metadata", "{}"));
        self.http.call_raw(method, path, &pairs, &[]).map(drop)
    }

    /// Removes `values` from the override of an ephemeral instance on nacre, if it still has them.
    pub fn remove_override_values(
        &self,
        name: &ServiceName,
        key: &InstanceKey,
        values: Override,
    ) -> Result<(), HttpError> {
        let request = RemoveOverrideValues {
            service: service_params(name),
            ip: key.0.clone(),
            port: port_param(key),
            cluster_name: Some(key.2.clone()),
            weight: values.weight,
            enabled: values.enabled,
        };
        Encoded::new(&request).send_to(&self.http).map(drop)
    }

    /// Removes metadata keys from the override of an ephemeral instance. Its registration stays.
    pub fn remove_override_keys(
        &self,
        name: &ServiceName,
        key: &InstanceKey,
        keys: &[&str],
    ) -> Result<(), HttpError> {
        if !self.supports_overrides() {
            return Ok(());
        }
        let metadata = keys.iter().map(|key| (*key, "")).collect();
        self.edit_override_metadata(Method::Delete, name, key, &metadata)
    }

    /// Sets or, with `None`, releases a `Hold`, which disables an ephemeral instance on nacre.
    pub fn set_instance_hold(
        &self,
        name: &ServiceName,
        key: &InstanceKey,
        hold: Option<Hold>,
    ) -> Result<(), HttpError> {
        let Some(hold) = hold else { return self.remove_override_keys(name, key, &[HOLD_KEY]) };
        self.edit_override_metadata(Method::Put, name, key, &[(HOLD_KEY, hold.as_str())].into())
    }

    fn edit_override_metadata(
        &self,
        method: Method,
        name: &ServiceName,
        (ip, port, cluster): &InstanceKey,
        metadata: &BTreeMap<&str, &str>,
    ) -> Result<(), HttpError> {
        let grouped = name.grouped_name();
        let instances = json!([{ "ip": ip, "port": port, "clusterName": cluster }]).to_string();
        let metadata = json!(metadata).to_string();
        let mut pairs = self.service_params(name, &grouped);
        pairs.extend([("instances", &*instances), ("metadata", &*metadata)]);
        pairs.push(("consistencyType", "ephemeral"));
        self.http.call_raw(method, OVERRIDE_METADATA.select(self.generation), &pairs, &[]).map(drop)
    }

    /// Registers a persistent instance with its operator's override, and waits until it is listed.
    /// A conflicting override is replaced only if `is_forced`.
    ///
    /// # Errors
    /// Fails if a conflicting override remains or a request fails.
    pub fn replace_persistent_instance(
        &self,
        name: &ServiceName,
        instance: &Instance,
        is_forced: bool,
    ) -> Result<(), HttpError> {
        self.register(name, instance)?;
        if !instance.overridden.is_empty() {
            self.set_override(name, instance, instance.overridden)?;
        }
        let (key, is_listed) = (instance.key(), |it: &Instance| it.has_same_values(instance));
        let listed = self.poll_until_written(name, &key, &|it| it.is_some_and(is_listed))?;
        let Some(listed) = listed.filter(|it| !is_listed(it)) else { return Ok(()) };
        if !is_forced {
            return Err(HttpError::permanent(
                "an operator's override on that server hides the values",
            ));
        }
        let is_pinned = |differs: bool| differs || !self.is_nacre();
        let values = Override {
            weight: is_pinned(listed.weight != instance.weight).then_some(instance.weight),
            enabled: is_pinned(listed.enabled != instance.enabled).then_some(instance.enabled),
        };
        self.set_override(name, instance, values)?;
        self.poll_until_written(name, &key, &|it| it.is_some_and(is_listed)).map(drop)
    }

    /// Polls a persistent instance until the list reflects a write, or the attempts run out.
    pub fn poll_until_written(
        &self,
        name: &ServiceName,
        key: &InstanceKey,
        is_written: &dyn Fn(Option<&Instance>) -> bool,
    ) -> Result<Option<Instance>, HttpError> {
        let mut listed = self.get_persistent_instance(name, key)?;
        for _ in 0..LIST_POLLS_MAX {
            if is_written(listed.as_ref()) {
                break;
            }
            thread::sleep(LIST_POLL_INTERVAL);
            listed = self.get_persistent_instance(name, key)?;
        }
        Ok(listed)
    }
}
