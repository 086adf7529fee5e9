//! Whether the settings of Spring Boot's actuator turn the metrics off, as they do in Nacos.

use super::Reader;
use super::keys::security as actuator;
use super::keys::{self, Key, KeyLookup};
use super::source::Origin;
use nacre_proto::list;

pub(super) fn serves_metrics(reader: &mut Reader<'_>) -> bool {
    let Some(key) = find_disabling_key(reader) else {
        if reader.valid_value(&actuator::ACTUATOR_PORT).is_some() {
            reader.warnings.push(format!(
                "{} is ignored: the metrics are on the HTTP port; {}=true protects them",
                actuator::ACTUATOR_PORT.name,
                actuator::AUTH_METRICS.name
            ));
        }
        return true;
    };

    reader.warnings.push(format!(
        "{} turns the metrics off, so Prometheus cannot monitor this node; to serve them only \
         with a token, replace it with {}=true",
        key.name,
        actuator::AUTH_METRICS.name
    ));
    false
}

fn find_disabling_key(reader: &mut Reader<'_>) -> Option<&'static Key> {
    let is_emptied = is_in_file(reader, &actuator::EXPOSED);
    let mut read = |key: &'static Key, disables: fn(&str) -> bool| {
        reader.valid_value(key).map(|(value, _)| (key, disables(&value)))
    };
    let is_false = |value: &str| keys::parse_bool(value) == Some(false);
    let is_none = |value: &str| value.eq_ignore_ascii_case("none");

    // The most specific of these decides.
    let access = [
        read(&actuator::PROMETHEUS_ACCESS, is_none),
        read(&actuator::PROMETHEUS_ENABLED, is_false),
        read(&actuator::DEFAULT_ACCESS, is_none),
        read(&actuator::DEFAULT_ENABLED, is_false),
    ];
    let exposure = read(&actuator::EXPOSED, |names| !covers_metrics(names));

    let conditions = [
        access.into_iter().flatten().next(),
        exposure.or(Some((&actuator::EXPOSED, is_emptied))),
        read(&actuator::HIDDEN, covers_metrics),
        read(&actuator::ACCESS_MAX, is_none),
        read(&actuator::EXPORT_ENABLED, is_false),
        read(&actuator::ACTUATOR_PORT, |port| port.starts_with('-')),
    ];
    conditions.into_iter().flatten().find_map(|(key, disables)| disables.then_some(key))
}

/// Whether the properties file has the key, even without a value.
fn is_in_file(reader: &Reader<'_>, wanted: &Key) -> bool {
    reader.layers.assignments().iter().any(|it| {
        matches!(it.value.origin, Origin::File { .. })
            && matches!(it.lookup, KeyLookup::Used { key, .. } if key == wanted)
    })
}

fn covers_metrics(endpoints: &str) -> bool {
    let mut names = list::words(endpoints).map(|name| name.trim_matches(['"', '\'']));
    names.any(|name| name == "*" || name.eq_ignore_ascii_case("prometheus"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::source::SettingLayers;

    #[test]
    fn metrics_follow_the_rules_of_spring_boot() {
        for (settings, expected) in [
            ("endpoints.jmx.exposure.exclude=*", true),
            ("endpoints.web.exposure.include=*", true),
            ("endpoints.web.exposure.include=health,Prometheus", true),
            ("endpoints.web.exposure.include=health", false),
            ("endpoints.web.exposure.include=", false),
            ("endpoints.web.exposure.exclude=env,heapdump", true),
            ("endpoints.web.exposure.include=prometheus endpoints.web.exposure.exclude=*", false),
            ("endpoints.enabled-by-default=false", false),
            ("endpoints.enabled-by-default=false endpoint.prometheus.enabled=true", true),
            ("endpoints.access.default=NONE", false),
            ("endpoints.access.default=none endpoint.prometheus.access=read-only", true),
            ("endpoints.access.max-permitted=none endpoint.prometheus.access=read-only", false),
            ("metrics.export.prometheus.enabled=false", false),
            ("server.port=-1", false),
            ("server.port=9000", true),
        ] {
            let file = format!("management.{}", settings.replace(' ', "\nmanagement."));
            let mut layers = SettingLayers::default();
            layers.add_file("a.properties".as_ref(), file.as_bytes()).unwrap();

            assert_eq!(serves_metrics(&mut Reader::new(&layers)), expected, "{settings}");
        }
    }
}
