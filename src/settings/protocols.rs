//! Reads the settings of the gRPC port and of the HTTP API.

use super::{Reader, actuator, keys, proxies};
use bytes::Bytes;
use nacre_api::http_api::consul::ConsulSettings;
use nacre_api::http_api::{ApiSettings, LegacyApiSwitches};
use nacre_proto::list;
use nacre_shards::health::policy::Policy;
use nacre_transport::{grpc, http2};

/// Paths that serve a plain `GET` on the gRPC port, for load balancers and test tools.
const HEALTH_PATHS: [&str; 2] = ["/health", "/"];

pub(super) fn read_grpc(reader: &mut Reader<'_>) -> grpc::Limits {
    let body = Bytes::from_static(b"{\"status\":\"UP\"}");
    let plain = |path: &str| grpc::PlainHttpPath { path: path.into(), body: body.clone() };

    grpc::Limits {
        message_bytes_max: reader.integer(&keys::MESSAGE_BYTES) as usize,
        http2: http2::Limits {
            keep_alive_ms: reader.integer(&keys::KEEP_ALIVE_TIME) as u32,
            keep_alive_ack_ms: reader.integer(&keys::KEEP_ALIVE_TIMEOUT) as u32,
            ..http2::Limits::default()
        },
        gzip_responses: reader.flag(&keys::COMPRESSION),
        plain_paths: HEALTH_PATHS.map(plain).into(),
        ..grpc::Limits::default()
    }
}

pub(super) fn read_http_api(reader: &mut Reader<'_>, probes: &Policy) -> ApiSettings {
    let consul = ConsulSettings {
        remove_after_ms: reader.integer(&keys::CONSUL_REMOVE_AFTER) * 1_000,
        probes: probes.clone(),
    };

    ApiSettings {
        switches: LegacyApiSwitches {
            client: reader.flag(&keys::OPEN_CLIENT),
            admin: reader.flag(&keys::OPEN_ADMIN),
            console: reader.flag(&keys::OPEN_CONSOLE),
        },
        discovery: reader.flag(&keys::DISCOVERY),
        serves_metrics: actuator::serves_metrics(reader),
        consul: reader.flag(&keys::CONSUL).then_some(consul),
        hosts: Some(read_allowed_hosts(reader)),
        trusted_proxies: proxies::read_networks(reader, &keys::TRUSTED_PROXIES),
    }
}

fn read_allowed_hosts(reader: &mut Reader<'_>) -> Vec<String> {
    let (key, (value, _)) = (keys::HTTP_HOSTS.name, reader.text(&keys::HTTP_HOSTS));
    for entry in list::words(&value).filter(|entry| entry.contains([':', '/', '*'])) {
        reader.warnings.push(format!("{key}: {entry:?} is ignored; expected only a host name"));
    }
    list::words(&value).map(str::to_ascii_lowercase).collect()
}
