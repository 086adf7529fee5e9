//! Calls that change replicated state: their commands for the Raft log, and what the owner core
//! checks before.

use crate::codec::Writer;
use crate::durable::command::Command;
use crate::durable::naming::{Change, ClusterDraft, Form, Named, SettingsDraft};
use crate::health::probe::Probe;
use crate::key::ServiceKey;
use crate::limits::SERVICE_TEXT_BYTES_MAX;
use crate::message::answer::Refused;
use crate::message::call::{Cluster, Name};
use crate::message::checked_call::{Approved, Check, CheckedCall};
use crate::message::waiter::Purpose;
use crate::naming::check as checks;
use crate::naming::check::Params;
use crate::naming::host::{FIELD_BYTES_MAX, Host};
use crate::naming::replicated::Checker;
use crate::naming::rules::Rules;
use crate::naming::services::ServiceSettings;
use crate::validate::call::check;

impl Approved {
    pub(super) fn of(change: Change<'_>, purpose: Purpose) -> Self {
        Self { purpose, command: Command::Naming(change).encode() }
    }
}

/// Estimated bytes of an instance without its metadata.
const FORM_BYTES: usize = 128;

/// A persistent registration, which the owner core has to approve.
pub fn register_persistent(service: ServiceKey, host: &Host, purpose: Purpose) -> CheckedCall {
    let mut form = Writer::with_capacity(FORM_BYTES);
    host.write_form(&mut form);
    let form = form.finish();
    let change = Change::Register { service: Named::of(&service), instance: Form(&form) };
    let approved = Approved::of(change, purpose);
    CheckedCall::Approve { service, check: Check::Persistent, approved }
}

/// A persistent deregistration. The owner core checks nothing.
pub fn deregister_persistent(
    service: ServiceKey,
    ip: &str,
    port: i32,
    purpose: Purpose,
) -> CheckedCall {
    let change = Change::Deregister { service: Named::of(&service), ip, port };
    let approved = Approved::of(change, purpose);
    CheckedCall::Approve { service, check: Check::Nothing, approved }
}

/// A service's settings as commands carry them.
pub fn texts(settings: &ServiceSettings) -> SettingsDraft<'_> {
    SettingsDraft {
        protect_threshold_bits: settings.protect_threshold.to_bits(),
        metadata: &settings.metadata,
        selector: &settings.selector,
    }
}

pub(super) fn clustered(
    name: &Name,
    cluster: &Cluster,
    rules: &Rules,
) -> Result<CheckedCall, Refused> {
    let params =
        Params { cluster: Some(&cluster.name), port: Some(cluster.check_port), ..name.params() };
    check(&params, rules)?;
    let service = name.key_of_named()?;
    if cluster.name.len() > FIELD_BYTES_MAX {
        return Err(Refused::param(checks::too_long("cluster", FIELD_BYTES_MAX)));
    }
    let check_port = i32::try_from(cluster.check_port)
        .map_err(|_| Refused::param(checks::BAD_PORT.to_owned()))?;
    if cluster.metadata.len() + cluster.checker.len() > SERVICE_TEXT_BYTES_MAX {
        let text = format!("metadata and healthChecker exceed {SERVICE_TEXT_BYTES_MAX} bytes");
        return Err(Refused::invalid(text));
    }
    let checker = Checker::parse(&cluster.checker).ok_or_else(|| {
        Refused::invalid("Param 'healthChecker' is illegal, it should be JSON of a known type")
    })?;
    let probe = match &checker {
        Checker::Http { path, headers, .. } => Probe::get(path, headers),
        Checker::Mysql { user, password, command } => Probe::query(user, password, command),
        Checker::Tcp | Checker::None => Ok(Probe::Connect),
    };
    probe.map_err(|error| Refused::invalid(error.to_string()))?;
    let or = |text: &str| if text.trim().is_empty() { "{}".to_owned() } else { text.to_owned() };
    let draft = ClusterDraft {
        name: &cluster.name,
        check_port,
        use_instance_port: cluster.use_instance_port,
        checker: &checker.json(),
        metadata: &or(&cluster.metadata),
    };
    let change = Change::SetCluster { service: Named::of(&service), cluster: draft };
    let approved = Approved::of(change, Purpose::Open);
    Ok(CheckedCall::Approve { service, check: Check::Known, approved })
}
