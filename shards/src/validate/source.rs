//! Checks where a registration comes from, and records the problems of its client.

use crate::auth::resource::for_service;
use crate::config::table::Tables;
use crate::key::ServiceKey;
use crate::message::inspection::clients::Address;
use crate::message::result::{CallError, ErrorKind};
use crate::naming::networks::is_uncallable;
use crate::problems::{Client, Kind, Report};
use nacre_proto::code::Code;

/// Checks a registration against its namespace's networks, and reports a refusal as a problem.
pub fn admit(
    tables: &Tables,
    client: Client<&str>,
    service: &ServiceKey,
    now_ms: u64,
) -> Result<(), CallError> {
    let namespace = service.namespace();
    if tables.networks().get(namespace).is_none_or(|it| it.allows(client.address)) {
        return Ok(());
    }

    let resource = Some(for_service(service));
    let report = Report { kind: Kind::RefusedNetwork, client, resource, detail: "" };
    tables.local().problems().record(&report, now_ms);

    let source = client.address.to_canonical();
    let text = format!(
        "namespace {namespace} accepts no registrations from {source}: that address is outside its \
         allowed networks"
    );
    Err(CallError::new(ErrorKind::Forbidden, Code::AccessDenied, text))
}

/// Remembers the client of an instance without a connection, if [`is_uncallable`] applies.
pub fn record_local_address(
    tables: &Tables,
    client: Client<&str>,
    service: &ServiceKey,
    (host, port): (&str, i64),
    now_ms: u64,
) {
    if is_uncallable(host, client.address) {
        let detail = &Address { ip: host.into(), port: port as i32 }.to_string();
        let resource = Some(for_service(service));
        tables
            .local()
            .problems()
            .record(&Report { kind: Kind::LocalAddress, client, resource, detail }, now_ms);
    }
}
