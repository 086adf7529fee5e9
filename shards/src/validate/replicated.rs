//! Builds the Raft commands of naming calls, and the preconditions that the owner core checks.

use crate::codec::Writer;
use crate::durable::command::Command;
use crate::durable::naming::{
    ClusterDraft, EncodedInstance, NamingChange, ServiceRef, ServiceSettingsDraft,
};
use crate::health::probe::Probe;
use crate::key::ServiceKey;
use crate::limits::SERVICE_TEXT_BYTES_MAX;
use crate::message::call::{RawCluster, RawName};
use crate::message::checked_call::{ApprovedCommand, CheckedCall, Precondition};
use crate::message::result::CallError;
use crate::message::waiter::Purpose;
use crate::naming::check as checks;
use crate::naming::check::Params;
use crate::naming::host::{FIELD_BYTES_MAX, Host};
use crate::naming::replicated::Checker;
use crate::naming::rules::NamingSettings;
use crate::naming::services::ServiceSettings;
use crate::validate::call::check;

impl ApprovedCommand {
    pub(super) fn new(change: NamingChange<'_>, purpose: Purpose) -> Self {
        Self { purpose, command: Command::Naming(change).encode() }
    }
}

/// Estimated bytes of an instance without its metadata.
const ENCODED_INSTANCE_BYTES: usize = 128;

pub fn register_persistent(service: ServiceKey, host: &Host, purpose: Purpose) -> CheckedCall {
    let mut encoded = Writer::with_capacity(ENCODED_INSTANCE_BYTES);
    host.encode(&mut encoded);
    let encoded = encoded.finish();
    let change = NamingChange::Register {
        service: ServiceRef::from_key(&service),
        instance: EncodedInstance(&encoded),
    };
    let approved = ApprovedCommand::new(change, purpose);
    CheckedCall::ProposeIf { service, check: Precondition::Persistent, approved }
}

pub fn deregister_persistent(
    service: ServiceKey,
    ip: &str,
    port: i32,
    purpose: Purpose,
) -> CheckedCall {
    let change = NamingChange::Deregister { service: ServiceRef::from_key(&service), ip, port };
    let approved = ApprovedCommand::new(change, purpose);
    CheckedCall::ProposeIf { service, check: Precondition::Nothing, approved }
}

pub fn settings_draft(settings: &ServiceSettings) -> ServiceSettingsDraft<'_> {
    ServiceSettingsDraft {
        protect_threshold_bits: settings.protect_threshold.to_bits(),
        metadata: &settings.metadata,
        selector: &settings.selector,
    }
}

pub(super) fn validate_set_cluster(
    name: &RawName,
    cluster: &RawCluster,
    rules: &NamingSettings,
) -> Result<CheckedCall, CallError> {
    let params =
        Params { cluster: Some(&cluster.name), port: Some(cluster.check_port), ..name.params() };
    check(&params, rules)?;
    let service = name.required_key()?;
    if cluster.name.len() > FIELD_BYTES_MAX {
        return Err(CallError::invalid_plain(checks::too_long_message("cluster", FIELD_BYTES_MAX)));
    }
    let check_port = i32::try_from(cluster.check_port)
        .map_err(|_| CallError::invalid_plain(checks::BAD_PORT.to_owned()))?;
    if cluster.metadata.len() + cluster.checker.len() > SERVICE_TEXT_BYTES_MAX {
        let text = format!("metadata and healthChecker exceed {SERVICE_TEXT_BYTES_MAX} bytes");
        return Err(CallError::invalid(text));
    }
    let checker = Checker::parse(&cluster.checker).ok_or_else(|| {
        CallError::invalid("Param 'healthChecker' is illegal, it should be JSON of a known type")
    })?;
    let probe = match &checker {
        Checker::Http { path, headers, .. } => Probe::http(path, headers),
        Checker::Mysql { user, password, command } => Probe::mysql(user, password, command),
        Checker::Tcp | Checker::None => Ok(Probe::Connect),
    };
    probe.map_err(|error| CallError::invalid(error.to_string()))?;
    let or = |text: &str| if text.trim().is_empty() { "{}".to_owned() } else { text.to_owned() };
    let draft = ClusterDraft {
        name: &cluster.name,
        check_port,
        use_instance_port: cluster.use_instance_port,
        checker: &checker.to_json(),
        metadata: &or(&cluster.metadata),
    };
    let change =
        NamingChange::SetCluster { service: ServiceRef::from_key(&service), cluster: draft };
    let approved = ApprovedCommand::new(change, Purpose::Http);
    Ok(CheckedCall::ProposeIf { service, check: Precondition::Exists, approved })
}
