//! Forwarding of HTTP clients' calls to the node that must execute them.
//!
//! A client without a connection sends each heartbeat to any node. Exactly one node must track its
//! liveness, so all nodes derive that node from the client's address and forward its calls there.

use crate::codec::{DecodeError, Reader, Writer};
use crate::key::{NameError, ServiceKey};
use crate::message::checked_call::{CheckedCall, InstanceAddr};
use crate::message::result::{CallError, CallResult, ErrorKind};
use crate::naming::host::{HeartbeatTimes, Host};
use nacre_proto::code::Code;

/// The client's address, if the call must be executed by the node responsible for that client.
pub fn client_address(call: &CheckedCall) -> Option<(&str, i32)> {
    match call {
        CheckedCall::Register { host, .. } => Some((host.ip(), host.port())),
        CheckedCall::Deregister { address, .. }
        | CheckedCall::DeregisterMirror { address, .. }
        | CheckedCall::Heartbeat { address, .. } => Some((&address.ip, address.port)),
        _ => None,
    }
}

const REGISTER: u8 = 1;
const DEREGISTER: u8 = 2;
const HEARTBEAT: u8 = 3;
const DEREGISTER_MIRROR: u8 = 4;

/// Encodes a call for forwarding. [`client_address`] must return `Some` for the call.
pub fn encode_call(call: &CheckedCall) -> Vec<u8> {
    let mut writer = Writer::with_capacity(160);
    match call {
        CheckedCall::Register { service, host, timeouts } => {
            write_header(&mut writer, REGISTER, service);
            write_host(&mut writer, host, *timeouts);
        }
        CheckedCall::Deregister { service, address } => {
            write_header(&mut writer, DEREGISTER, service);
            write_address(&mut writer, address);
        }
        CheckedCall::DeregisterMirror { service, address } => {
            write_header(&mut writer, DEREGISTER_MIRROR, service);
            write_address(&mut writer, address);
        }
        CheckedCall::Heartbeat { service, address, register } => {
            write_header(&mut writer, HEARTBEAT, service);
            write_address(&mut writer, address);
            writer.u8(u8::from(register.is_some()));
            if let Some((host, timeouts)) = register {
                write_host(&mut writer, host, *timeouts);
            }
        }
        other => unreachable!("{other:?} is carried out where it arrives"),
    }
    writer.finish()
}

pub fn decode(bytes: &[u8]) -> Result<CheckedCall, DecodeError> {
    let mut reader = Reader::new(bytes);
    let kind = reader.u8()?;
    let (namespace, group, name) = (reader.text()?, reader.text()?, reader.text()?);
    let service = ServiceKey::new(namespace, group, name).map_err(|_| NameError::MESSAGE)?;
    let call = match kind {
        REGISTER => {
            let (host, timeouts) = read_host(&mut reader)?;
            CheckedCall::Register { service, host, timeouts }
        }
        DEREGISTER => CheckedCall::Deregister { service, address: read_address(&mut reader)? },
        DEREGISTER_MIRROR => {
            CheckedCall::DeregisterMirror { service, address: read_address(&mut reader)? }
        }
        HEARTBEAT => {
            let address = read_address(&mut reader)?;
            let has_host = reader.u8()? != 0;
            let register = has_host.then(|| read_host(&mut reader)).transpose()?;
            CheckedCall::Heartbeat { service, address, register }
        }
        _ => return Err("unknown forwarded call type"),
    };
    reader.finish()?;
    Ok(call)
}

fn write_header(writer: &mut Writer, kind: u8, service: &ServiceKey) {
    writer.u8(kind);
    writer.text(service.namespace());
    writer.text(service.group());
    writer.text(service.service());
}

fn write_address(writer: &mut Writer, address: &InstanceAddr) {
    writer.text(&address.ip);
    writer.u64(u64::from(address.port as u32));
    writer.text(&address.cluster);
}

fn read_address(reader: &mut Reader<'_>) -> Result<InstanceAddr, DecodeError> {
    let ip = reader.text()?.into();
    let port = reader.u32()? as i32;
    Ok(InstanceAddr { ip, port, cluster: reader.text()?.into() })
}

fn write_host(writer: &mut Writer, host: &Host, timeouts: HeartbeatTimes) {
    host.encode(writer);
    for time_ms in [timeouts.interval_ms, timeouts.timeout_ms, timeouts.delete_ms] {
        writer.u64(time_ms as u64);
    }
}

fn read_host(reader: &mut Reader<'_>) -> Result<(Host, HeartbeatTimes), DecodeError> {
    let host = Host::decode(reader)?.into_ephemeral();
    let mut time_ms = || reader.u64().map(|time_ms| time_ms as i64);
    let timeouts =
        HeartbeatTimes { interval_ms: time_ms()?, timeout_ms: time_ms()?, delete_ms: time_ms()? };
    Ok((host, timeouts))
}

pub fn encode_result(result: &CallResult) -> Vec<u8> {
    let mut writer = Writer::with_capacity(16);
    match result {
        CallResult::Done => writer.u8(1),
        CallResult::Heartbeat { interval_ms } => {
            writer.u8(2);
            writer.u64(u64::from(*interval_ms));
        }
        CallResult::UnknownInstance => writer.u8(3),
        CallResult::Rejected(rejection) => {
            writer.u8(4);
            writer.u64(u64::from(rejection.reason.http_status()));
            writer.u64(rejection.code.number() as u64);
            writer.u8(u8::from(rejection.is_plain_text));
            writer.text(&rejection.text);
        }
        other => unreachable!("{other:?} answers no call that is handed over"),
    }
    writer.finish()
}

pub fn decode_result(bytes: &[u8]) -> Result<CallResult, DecodeError> {
    let mut reader = Reader::new(bytes);
    let result = match reader.u8()? {
        1 => CallResult::Done,
        2 => CallResult::Heartbeat { interval_ms: reader.u32()? },
        3 => CallResult::UnknownInstance,
        4 => {
            let reason =
                u16::try_from(reader.u32()?).map_err(|_| "a reason code exceeds 16 bits")?;
            let code = Code::from_number(reader.u64()? as i32).unwrap_or(Code::ServerError);
            let plain = reader.u8()? != 0;
            let text = reader.text()?.to_owned();
            CallResult::Rejected(CallError {
                is_plain_text: plain,
                ..CallError::new(ErrorKind::from_http_status(reason), code, text)
            })
        }
        _ => return Err("unknown response type"),
    };
    reader.finish()?;
    Ok(result)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::distro::LiveNodes;
    use crate::key::Core;
    use crate::naming::host::IdGenerator;
    use crate::time::Now;
    use nacre_proto::naming::Instance;

    fn sample_calls() -> Vec<CheckedCall> {
        let service = ServiceKey::from_valid("public", "g", "orders");
        let instance = Instance { ip: Some("10.0.0.1".into()), port: 80, ..Instance::default() };
        let now = Now { tick_ms: 0, unix_ms: 1 };
        let host = Host::new(&instance, &service, &mut IdGenerator::new(Core(0)), now);
        let address = InstanceAddr { ip: "10.0.0.1".into(), port: 80, cluster: "c".into() };
        let register = |host: &Host| Some((host.clone(), HeartbeatTimes::DEFAULT));
        vec![
            CheckedCall::Deregister { service: service.clone(), address: address.clone() },
            CheckedCall::DeregisterMirror { service: service.clone(), address: address.clone() },
            CheckedCall::Heartbeat {
                service: service.clone(),
                address: address.clone(),
                register: None,
            },
            CheckedCall::Heartbeat { service: service.clone(), address, register: register(&host) },
            CheckedCall::Register { service, host, timeouts: HeartbeatTimes::DEFAULT },
        ]
    }

    #[test]
    fn forwarded_calls_round_trip_and_truncated_ones_are_rejected() {
        for call in sample_calls() {
            let bytes = encode_call(&call);
            assert_eq!(decode(&bytes), Ok(call));
            for length in 0..bytes.len() {
                assert!(decode(&bytes[..length]).is_err(), "{length} of {} bytes", bytes.len());
            }
        }
        let rejection = CallError::new(ErrorKind::Invalid, Code::ParameterValidateError, "why");
        for result in [
            CallResult::Done,
            CallResult::Heartbeat { interval_ms: 5_000 },
            CallResult::UnknownInstance,
            CallResult::Rejected(rejection),
        ] {
            assert_eq!(decode_result(&encode_result(&result)), Ok(result));
        }
    }

    #[test]
    fn nodes_agree_on_client_owners_and_node_loss_reassigns_only_its_clients() {
        let nodes = [11, 22, 33];
        let owner_of = |local: u64, nodes: &[u64], port: i32| {
            let members = LiveNodes { local, nodes: nodes.to_vec() };
            members.remote_owner("10.0.0.1", port).unwrap_or(local)
        };
        let mut shares = [0; 3];
        for port in 0..3_000 {
            let all = owner_of(11, &nodes, port);
            assert!(nodes.iter().all(|local| owner_of(*local, &nodes, port) == all));
            shares[nodes.iter().position(|node| *node == all).unwrap()] += 1;
            let without = owner_of(11, &nodes[..2], port);
            assert!(all == 33 || all == without, "only clients of the lost node move");
        }
        assert!(shares.iter().all(|share| (800..1_200).contains(share)), "{shares:?}");
        assert_eq!(
            LiveNodes::default().remote_owner("10.0.0.1", 80),
            None,
            "a standalone node owns all clients"
        );
    }
}
