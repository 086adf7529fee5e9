//! Encodes a service as JSON, in the format of each API version (`http-api.md` 3.2, 5, 7.3).

use nacre_proto::json;
use nacre_shards::naming::detail::{NO_SELECTOR, ServiceDetail};
use nacre_shards::naming::host::EscapedName;
use nacre_shards::naming::replicated::Cluster;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServiceFormat {
    /// The v1 API's format, in which the service's clusters are a JSON array.
    List,
    /// The v2 API's format, in which the service's clusters are a JSON map.
    Map,
    /// The v3 API's format, in which the clusters are a JSON map and include their instances.
    Full,
    /// A list item with the total and healthy instance counts.
    Summary,
    /// Like `Summary`, plus the counts of disabled and available instances, for the console.
    ConsoleSummary,
    /// The v1 catalog format: the service, followed by its clusters.
    Catalog,
    /// The v1 service list format that includes the instances.
    Hosts,
}

impl ServiceFormat {
    pub fn has_hosts(self) -> bool {
        matches!(self, Self::Full | Self::Hosts)
    }

    pub fn encode(self, service: &ServiceDetail) -> Vec<u8> {
        match self {
            Self::List => v1_service_json(service),
            Self::Map | Self::Full => cluster_map_service_json(service, self == Self::Full),
            Self::Summary | Self::ConsoleSummary => {
                summary_json(service, self == Self::ConsoleSummary)
            }
            Self::Catalog => catalog_json(service),
            Self::Hosts => catalog_with_hosts_json(service),
        }
    }
}

fn write_field(out: &mut Vec<u8>, key: &str, value: &str) {
    out.extend_from_slice(key.as_bytes());
    json::write_string(out, value);
}

fn write_service_settings(out: &mut Vec<u8>, service: &ServiceDetail) {
    let settings = service.settings.as_ref();
    out.extend_from_slice(b",\"protectThreshold\":");
    json::write_f64(
        out,
        settings.map_or(0.0, |settings| f32_to_decimal_f64(settings.protect_threshold)),
    );
    out.extend_from_slice(b",\"metadata\":");
    out.extend_from_slice(settings.map_or("{}", |settings| &settings.metadata).as_bytes());
    out.extend_from_slice(b",\"selector\":");
    out.extend_from_slice(settings.map_or(NO_SELECTOR, |settings| &settings.selector).as_bytes());
}

/// Converts an `f32` to the `f64` with the same decimal text: 0.8, not 0.800000011920929.
fn f32_to_decimal_f64(value: f32) -> f64 {
    value.to_string().parse().unwrap_or(0.0)
}

fn write_checker(out: &mut Vec<u8>, cluster: &Cluster) {
    out.extend_from_slice(b",\"healthChecker\":");
    out.extend_from_slice(cluster.checker.as_bytes());
    out.extend_from_slice(b",\"metadata\":");
    out.extend_from_slice(cluster.metadata.as_bytes());
}

/// `with_valid` repeats `healthy` as `valid`, its only name in the v1 catalog of Nacos.
fn write_cluster_hosts(
    out: &mut Vec<u8>,
    service: &ServiceDetail,
    cluster: &str,
    with_valid: bool,
) {
    let grouped = EscapedName::new(&service.key);
    out.extend_from_slice(b",\"hosts\":[");
    for (at, host) in service.hosts.iter().filter(|host| host.cluster() == cluster).enumerate() {
        if at > 0 {
            out.push(b',');
        }
        host.write_json(&grouped, out);
        if with_valid {
            out.pop();
            out.extend_from_slice(b",\"valid\":");
            json::write_bool(out, host.healthy());
            out.push(b'}');
        }
    }
    out.push(b']');
}

fn v1_service_json(service: &ServiceDetail) -> Vec<u8> {
    let mut out = Vec::new();
    write_field(&mut out, "{\"namespaceId\":", service.key.namespace());
    write_field(&mut out, ",\"groupName\":", service.key.group());
    write_field(&mut out, ",\"name\":", service.key.service());
    write_service_settings(&mut out, service);
    out.extend_from_slice(b",\"clusters\":[");
    for (at, cluster) in service.clusters.iter().enumerate() {
        write_field(&mut out, if at > 0 { ",{\"name\":" } else { "{\"name\":" }, &cluster.name);
        write_checker(&mut out, cluster);
        out.push(b'}');
    }
    out.extend_from_slice(b"]}");
    out
}

fn cluster_map_service_json(service: &ServiceDetail, with_hosts_list: bool) -> Vec<u8> {
    let mut out = Vec::new();
    let namespace = if with_hosts_list { "{\"namespaceId\":" } else { "{\"namespace\":" };
    write_field(&mut out, namespace, service.key.namespace());
    write_field(&mut out, ",\"serviceName\":", service.key.service());
    write_field(&mut out, ",\"groupName\":", service.key.group());
    out.extend_from_slice(b",\"clusterMap\":{");
    for (at, cluster) in service.clusters.iter().enumerate() {
        out.extend_from_slice(if at > 0 { b"," } else { b"" });
        json::write_string(&mut out, &cluster.name);
        write_field(&mut out, ":{\"clusterName\":", &cluster.name);
        write_checker(&mut out, cluster);
        out.extend_from_slice(b",\"healthyCheckPort\":");
        json::write_i64(&mut out, i64::from(cluster.check_port));
        out.extend_from_slice(b",\"useInstancePortForCheck\":");
        json::write_bool(&mut out, cluster.use_instance_port);
        if with_hosts_list {
            write_cluster_hosts(&mut out, service, &cluster.name, false);
        }
        out.push(b'}');
    }
    out.push(b'}');
    write_service_settings(&mut out, service);
    out.extend_from_slice(b",\"ephemeral\":");
    json::write_bool(&mut out, !service.persistent);
    out.push(b'}');
    out
}

/// Encodes a service list item. `triggerFlag` tells whether the protection threshold is reached.
fn summary_json(service: &ServiceDetail, for_console: bool) -> Vec<u8> {
    let mut out = Vec::new();
    write_field(&mut out, "{\"name\":", service.key.service());
    write_field(&mut out, ",\"groupName\":", service.key.group());
    let standard = [
        (",\"clusterCount\":", service.clusters.len()),
        (",\"ipCount\":", service.instances),
        (",\"healthyInstanceCount\":", service.healthy),
    ];
    let extra = [
        (",\"disabledInstanceCount\":", service.disabled),
        (",\"availableInstanceCount\":", service.available),
    ];
    for (name, number) in standard.into_iter().chain(extra.into_iter().filter(|_| for_console)) {
        out.extend_from_slice(name.as_bytes());
        json::write_i64(&mut out, number as i64);
    }
    write_field(
        &mut out,
        ",\"triggerFlag\":",
        if service.has_reached_threshold() { "true" } else { "false" },
    );
    out.push(b'}');
    out
}

fn catalog_json(service: &ServiceDetail) -> Vec<u8> {
    let mut out = Vec::new();
    write_field(&mut out, "{\"service\":{\"name\":", service.key.service());
    write_field(&mut out, ",\"groupName\":", service.key.group());
    write_service_settings(&mut out, service);
    out.extend_from_slice(b"},\"clusters\":[");
    for (at, cluster) in service.clusters.iter().enumerate() {
        out.extend_from_slice(if at > 0 { b"," } else { b"" });
        write_field(&mut out, "{\"serviceName\":", service.key.grouped());
        write_field(&mut out, ",\"name\":", &cluster.name);
        write_checker(&mut out, cluster);
        out.extend_from_slice(b",\"defaultPort\":80,\"defaultCheckPort\":");
        json::write_i64(&mut out, i64::from(cluster.check_port));
        // The names of Nacos 3 and of earlier versions.
        for key in [b",\"useIpPort4Check\":", b",\"useIPPort4Check\":"] {
            out.extend_from_slice(key);
            json::write_bool(&mut out, cluster.use_instance_port);
        }
        out.push(b'}');
    }
    out.extend_from_slice(b"]}");
    out
}

fn catalog_with_hosts_json(service: &ServiceDetail) -> Vec<u8> {
    let mut out = Vec::new();
    write_field(&mut out, "{\"namespace\":", service.key.namespace());
    write_field(&mut out, ",\"serviceName\":", service.key.service());
    write_field(&mut out, ",\"groupName\":", service.key.group());
    out.extend_from_slice(b",\"clusterMap\":{");
    for (at, cluster) in service.clusters.iter().enumerate() {
        out.extend_from_slice(if at > 0 { b"," } else { b"" });
        json::write_string(&mut out, &cluster.name);
        write_field(&mut out, ":{\"clusterName\":", &cluster.name);
        write_checker(&mut out, cluster);
        write_cluster_hosts(&mut out, service, &cluster.name, true);
        out.push(b'}');
    }
    out.push(b'}');
    write_service_settings(&mut out, service);
    out.extend_from_slice(b",\"ephemeral\":");
    json::write_bool(&mut out, !service.persistent);
    out.push(b'}');
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_shards::key::ServiceKey;
    use nacre_shards::naming::detail::ServiceSettings;
    use serde_json::{Value, json};

    fn sample_service() -> ServiceDetail {
        let settings = ServiceSettings {
            protect_threshold: 0.8,
            metadata: r#"{"a":"b"}"#.into(),
            selector: NO_SELECTOR.into(),
        };
        ServiceDetail {
            key: ServiceKey::new("public", "G", "s").unwrap(),
            persistent: false,
            settings: Some(settings),
            clusters: vec![Cluster::with_defaults("east"), Cluster::with_defaults("we\"st")],
            instances: 4,
            healthy: 3,
            disabled: 1,
            available: 2,
            hosts: Vec::new(),
        }
    }

    #[test]
    fn each_service_format_uses_the_field_names_of_its_api_version() {
        let cases = [
            (ServiceFormat::List, "/clusters/1/name", json!("we\"st")),
            (ServiceFormat::List, "/protectThreshold", json!(0.8)),
            (ServiceFormat::Map, "/clusterMap/east/clusterName", json!("east")),
            (ServiceFormat::Map, "/namespace", json!("public")),
            (ServiceFormat::Full, "/clusterMap/east/hosts", json!([])),
            (ServiceFormat::Full, "/namespaceId", json!("public")),
            (ServiceFormat::Summary, "/healthyInstanceCount", json!(3)),
            (ServiceFormat::ConsoleSummary, "/availableInstanceCount", json!(2)),
            (ServiceFormat::Summary, "/triggerFlag", json!("true")),
            (ServiceFormat::Catalog, "/service/metadata/a", json!("b")),
            (ServiceFormat::Catalog, "/clusters/0/defaultCheckPort", json!(80)),
            (ServiceFormat::Hosts, "/metadata/a", json!("b")),
        ];
        for (form, path, expected) in cases {
            let actual: Value =
                serde_json::from_slice(&form.encode(&sample_service())).expect("JSON");
            assert_eq!(actual.pointer(path), Some(&expected), "{form:?} {path}");
        }
    }
}
