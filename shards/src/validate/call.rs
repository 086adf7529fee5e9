//! Validates the naming calls of the HTTP API before the core that owns the service gets them.
//!
//! As in Nacos, the generic parameter check runs first; its error is plain text in every API
//! version. The handler's own checks follow, and their error format depends on the version.

use crate::durable::naming::{EditMode, NamingChange, ServiceRef};
use crate::key::{DEFAULT_GROUP, PUBLIC, ServiceKey};
use crate::limits::{CLUSTERS_BYTES_MAX, SERVICE_TEXT_BYTES_MAX};
use crate::message::call::{Call, RawAddress, RawName, RawSettings};
use crate::message::checked_call::{ApprovedCommand, CheckedCall, InstanceAddr, Precondition};
use crate::message::result::{CallError, ErrorKind};
use crate::message::waiter::Purpose;
use crate::naming::check;
use crate::naming::check::{Params, is_blank};
use crate::naming::host::{
    Edit, FIELD_BYTES_MAX, HeartbeatTimes, Host, IdGenerator, cluster_or_default,
};
use crate::naming::rules::NamingSettings;
use crate::naming::services::{NO_SELECTOR, ServiceSettings};
use crate::naming::view::Filter;
use crate::time::Now;
use crate::validate::replicated::{
    deregister_persistent, register_persistent, settings_draft, validate_set_cluster,
};
use nacre_proto::code::Code;
use nacre_proto::naming::Instance;

#[derive(Debug)]
pub struct CallContext<'a> {
    pub rules: &'a NamingSettings,
    pub now: Now,
    /// This core's generator of snowflake instance ids.
    pub ids: &'a mut IdGenerator,
}

/// Validates a naming call and builds the request for the service's core. Errors match Nacos'.
pub fn validate_call(call: Call, context: &mut CallContext<'_>) -> Result<CheckedCall, CallError> {
    let rules = context.rules;
    match call {
        Call::Register { name, instance } => {
            check_instance(&name, &instance, rules)?;
            let service = name.required_key()?;
            check_stored_field_limits(&instance)?;
            if !instance.ephemeral {
                let (host, _) = checked_host(&service, instance, context)?;
                return Ok(register_persistent(service, &host, Purpose::Http));
            }
            let (host, timeouts) = checked_host(&service, instance, context)?;
            Ok(CheckedCall::Register { service, host, timeouts })
        }
        Call::Deregister { name, address, ephemeral } => {
            let (service, address) = checked_address(&name, address, rules)?;
            if !ephemeral {
                let InstanceAddr { ip, port, .. } = address;
                return Ok(deregister_persistent(service, &ip, port, Purpose::Http));
            }
            Ok(CheckedCall::Deregister { service, address })
        }
        Call::DeregisterMirror { name, address } => {
            let (service, address) = checked_address(&name, address, rules)?;
            Ok(CheckedCall::DeregisterMirror { service, address })
        }
        Call::Edit { name, address, edit, mode } => checked_edit(&name, address, edit, mode, rules),
        Call::GetInstance { name, mut address } => {
            address.cluster = cluster_or_default(&address.cluster).to_owned();
            let (service, address) = checked_address(&name, address, rules)?;
            Ok(CheckedCall::GetInstance { service, address })
        }
        Call::Heartbeat { name, address, instance } => {
            let (service, address) = checked_address(&name, address, rules)?;
            let register = instance.map(|instance| {
                check_instance(&name, &instance, rules)?;
                check_stored_field_limits(&instance)?;
                checked_host(&service, instance, context)
            });
            Ok(CheckedCall::Heartbeat { service, address, register: register.transpose()? })
        }
        call => validate_service_call(call, rules),
    }
}

/// Validates calls about a whole service, several instances, or service names.
fn validate_service_call(call: Call, rules: &NamingSettings) -> Result<CheckedCall, CallError> {
    match call {
        Call::EditMany { name, instances, mut edit, mode } => {
            edit.weight = edit.weight.map(checked_weight).transpose()?;
            check(&Params { metadata: edit.metadata.as_ref(), ..name.params() }, rules)?;
            Ok(CheckedCall::EditMany { service: name.required_key()?, instances, edit, mode })
        }
        Call::InstanceRefs { name, addresses, ephemeral } => {
            check(&name.params(), rules)?;
            Ok(CheckedCall::InstanceRefs { service: name.required_key()?, addresses, ephemeral })
        }
        Call::SetHealth { name, mut address, healthy } => {
            address.cluster = cluster_or_default(&address.cluster).to_owned();
            let (service, address) = checked_address(&name, address, rules)?;
            Ok(CheckedCall::SetHealth { service, address, healthy })
        }
        Call::SetCluster { name, cluster } => validate_set_cluster(&name, &cluster, rules),
        Call::List { name, clusters, healthy_only, needs, poller } => {
            check(&Params { clusters: Some(&clusters), ..name.params() }, rules)?;
            if clusters.len() > CLUSTERS_BYTES_MAX {
                return Err(CallError::invalid_plain(check::too_long_message(
                    "cluster",
                    CLUSTERS_BYTES_MAX,
                )));
            }
            let filter = Filter { clusters: Some(clusters.into()), healthy_only };
            Ok(CheckedCall::List { service: name.required_key()?, filter, needs, poller })
        }
        Call::Names { name, page_no, page_size, hidden } => {
            check(&name.params(), rules)?;
            let key = name.to_key()?;
            let (namespace, group) = (key.namespace().into(), key.group().into());
            Ok(CheckedCall::Names { namespace, group, page_no, page_size, hidden })
        }
        Call::Search { name, case, page_no, page_size } => {
            let namespace = if is_blank(&name.namespace) { PUBLIC } else { &name.namespace };
            let params = Params { namespace: Some(namespace), ..Params::default() };
            check(&params, rules)?;
            let namespace = namespace.into();
            Ok(CheckedCall::Search { namespace, name, case, page_no, page_size })
        }
        Call::Sources { name } => Ok(CheckedCall::Sources { service: name.required_key()? }),
        Call::FindByLabels { name } => {
            let namespace = name.namespace.as_str().into();
            Ok(CheckedCall::FindByLabels { namespace, name })
        }
        Call::Create { name, settings, ephemeral } => {
            let (service, settings) = checked_settings(&name, settings, rules)?;
            Ok(CheckedCall::Create { service, settings, persistent: !ephemeral })
        }
        Call::Update { name, settings } => validate_update(&name, settings, rules),
        Call::KeepPersistent { name } => {
            check(&name.params(), rules)?;
            Ok(CheckedCall::KeepPersistent { service: name.required_key()? })
        }
        Call::Delete { name } => {
            check(&name.params(), rules)?;
            Ok(CheckedCall::Delete { service: name.required_key()? })
        }
        Call::Service { name, with_instances } => {
            check(&name.params(), rules)?;
            Ok(CheckedCall::Service { service: name.required_key()?, with_instances })
        }
        other => unreachable!("{other:?} is handled before"),
    }
}

fn validate_update(
    name: &RawName,
    settings: RawSettings,
    rules: &NamingSettings,
) -> Result<CheckedCall, CallError> {
    let (service, settings) = checked_settings(name, settings, rules)?;
    let draft = settings_draft(&settings);
    let change = NamingChange::Update { service: ServiceRef::from_key(&service), settings: draft };

    let approved = ApprovedCommand::new(change, Purpose::Http);
    Ok(CheckedCall::ProposeIf { service, check: Precondition::Exists, approved })
}

impl RawName {
    pub fn from_key(key: &ServiceKey) -> Self {
        let [namespace, group, service] =
            [key.namespace(), key.group(), key.service()].map(str::to_owned);
        Self { namespace, group, service }
    }

    pub fn params(&self) -> Params<'_> {
        Params {
            namespace: Some(&self.namespace),
            service: Some(&self.service),
            group: Some(&self.group),
            ..Params::default()
        }
    }

    fn to_key(&self) -> Result<ServiceKey, CallError> {
        let or = |text: &'_ str, default: &'static str| -> String {
            if is_blank(text) { default.to_owned() } else { text.to_owned() }
        };
        let namespace = or(&self.namespace, PUBLIC);
        let group = or(&self.group, DEFAULT_GROUP);
        let parts = [("namespaceId/tenant", &namespace), ("group", &group)];
        let parts = parts.into_iter().chain([("serviceName", &self.service)]);
        for (name, text) in parts {
            if text.len() > FIELD_BYTES_MAX {
                return Err(CallError::invalid_plain(check::too_long_message(
                    name,
                    FIELD_BYTES_MAX,
                )));
            }
        }
        Ok(ServiceKey::from_valid(&namespace, &group, &self.service))
    }

    pub fn required_key(&self) -> Result<ServiceKey, CallError> {
        if is_blank(&self.service) {
            return Err(CallError::new(
                ErrorKind::Invalid,
                Code::ParameterMissing,
                "Param 'serviceName' is required.",
            ));
        }
        self.to_key()
    }
}

/// Validates a name and returns its key, for calls that do not become a [`CheckedCall`].
pub fn validated_key(name: &RawName, param_check: bool) -> Result<ServiceKey, CallError> {
    if param_check {
        check(&name.params(), &NamingSettings::default())?;
    }
    name.required_key()
}

pub(super) fn check(params: &Params<'_>, rules: &NamingSettings) -> Result<(), CallError> {
    if !rules.param_check {
        return Ok(());
    }
    check::validate_params(params, rules.metadata_units_max)
        .map_err(|error| CallError::invalid_plain(error.to_string()))
}

fn check_instance(
    name: &RawName,
    instance: &Instance<'_>,
    rules: &NamingSettings,
) -> Result<(), CallError> {
    let params = Params {
        ip: instance.ip.as_deref(),
        port: Some(instance.port),
        cluster: instance.cluster_name.as_deref(),
        metadata: Some(&instance.metadata),
        ..name.params()
    };
    check(&params, rules)
}

/// Checks an instance's field sizes even if `param_check` is off, because the instance is stored.
fn check_stored_field_limits(instance: &Instance<'_>) -> Result<(), CallError> {
    let fields = [("ip", &instance.ip), ("cluster", &instance.cluster_name)];
    for (name, text) in fields {
        if text.as_ref().is_some_and(|text| text.len() > FIELD_BYTES_MAX) {
            return Err(CallError::invalid_plain(check::too_long_message(name, FIELD_BYTES_MAX)));
        }
    }
    if i32::try_from(instance.port).is_err() {
        return Err(CallError::invalid_plain(check::BAD_PORT.to_owned()));
    }
    Ok(())
}

/// The largest weight that Nacos accepts.
const WEIGHT_MAX: f64 = 10_000.0;

fn checked_weight(value: f64) -> Result<f64, CallError> {
    if !(0.0..=WEIGHT_MAX).contains(&value) {
        let text = "instance format invalid: The weights range from 0.0 to 10000.0";
        return Err(CallError::new(ErrorKind::Invalid, Code::WeightError, text));
    }
    Ok(value)
}

fn checked_host(
    service: &ServiceKey,
    mut instance: Instance<'static>,
    context: &mut CallContext<'_>,
) -> Result<(Host, HeartbeatTimes), CallError> {
    instance.weight = checked_weight(instance.weight)?;
    let timeouts = HeartbeatTimes::from_metadata(&instance.metadata);
    let cluster = cluster_or_default(instance.cluster_name.as_deref().unwrap_or("")).to_owned();
    check::validate_registration(timeouts, &cluster)
        .map_err(|error| CallError::invalid(error.to_string()))?;
    instance.cluster_name = Some(cluster.into());
    Ok((Host::new(&instance, service, context.ids, context.now), timeouts))
}

fn checked_address(
    name: &RawName,
    address: RawAddress,
    rules: &NamingSettings,
) -> Result<(ServiceKey, InstanceAddr), CallError> {
    let params = Params {
        ip: Some(&address.ip),
        port: Some(address.port),
        cluster: Some(&address.cluster),
        ..name.params()
    };
    check(&params, rules)?;
    let service = name.required_key()?;
    let port = i32::try_from(address.port)
        .map_err(|_| CallError::invalid_plain(check::BAD_PORT.to_owned()))?;
    let checked = InstanceAddr { ip: address.ip.into(), port, cluster: address.cluster.into() };
    Ok((service, checked))
}

fn checked_edit(
    name: &RawName,
    mut address: RawAddress,
    mut edit: Edit,
    mode: EditMode,
    rules: &NamingSettings,
) -> Result<CheckedCall, CallError> {
    check(&Params { metadata: edit.metadata.as_ref(), ..Params::default() }, rules)?;
    edit.weight = edit.weight.map(checked_weight).transpose()?;
    address.cluster = cluster_or_default(&address.cluster).to_owned();
    let (service, address) = checked_address(name, address, rules)?;
    Ok(CheckedCall::Edit { service, address, edit, mode })
}

fn checked_settings(
    name: &RawName,
    settings: RawSettings,
    rules: &NamingSettings,
) -> Result<(ServiceKey, ServiceSettings), CallError> {
    check(&name.params(), rules)?;
    let service = name.required_key()?;
    if settings.metadata.len() + settings.selector.len() > SERVICE_TEXT_BYTES_MAX {
        let text = format!("metadata and selector exceed {SERVICE_TEXT_BYTES_MAX} bytes");
        return Err(CallError::invalid(text));
    }
    if !settings.protect_threshold.is_finite() {
        return Err(CallError::invalid("Param 'protectThreshold' is illegal, it must be finite"));
    }
    let or = |text: String, default: &str| if is_blank(&text) { default.to_owned() } else { text };
    let settings = ServiceSettings {
        protect_threshold: settings.protect_threshold,
        metadata: or(settings.metadata, "{}").into(),
        selector: or(settings.selector, NO_SELECTOR).into(),
    };
    Ok((service, settings))
}

pub fn accepts_udp_pushes(agent: &str) -> bool {
    const MIN_VERSIONS: [(&str, [u32; 3]); 6] = [
        ("Nacos-Java-Client:v", [0, 1, 0]),
        ("Nacos-DNS:v", [0, 4, 3]),
        ("Nacos-C-Client:v", [1, 0, 12]),
        ("vip-client4cpp:v", [1, 0, 12]),
        ("Nacos-Go-Client:v", [0, 1, 0]),
        ("Nacos-CSharp-Client:v", [0, 9, 0]),
    ];
    let client = MIN_VERSIONS.iter().find_map(|(prefix, min_version)| {
        agent.strip_prefix(prefix).map(|version| (version, min_version))
    });
    client.is_some_and(|(version, min_version)| parse_version(version) >= *min_version)
}

/// The first three numbers of a version; a missing or non-numeric part is 0.
fn parse_version(version: &str) -> [u32; 3] {
    let mut numbers = [0; 3];
    for (number, part) in numbers.iter_mut().zip(version.split('.')) {
        let digits = part.bytes().take_while(u8::is_ascii_digit).count();
        *number = part[..digits].parse().unwrap_or(0);
    }
    numbers
}

#[cfg(test)]
mod tests;
