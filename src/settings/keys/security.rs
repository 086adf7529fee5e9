//! The keys for the rotation of the token key, and for the access to the metrics.

use super::{Key, ValueType, keys};

// As Spring's keys accept more spellings than ours, none of their values is an error.
const SWITCH: ValueType = ValueType::Text("true or false");
const ACCESS: ValueType = ValueType::Text("none, read-only or unrestricted");
const ENDPOINTS: ValueType = ValueType::Text("names of endpoints, or an asterisk");

keys! {
    ACCEPTED_TOKEN_KEY = "nacre.auth.accepted-token-key", [],
        ValueType::Text("Base64 of at least 32 bytes, or generated"), "",
        "A second key, which verifies tokens but never signs one, for the rotation of the signing \
         key. `generated` is the cluster's generated key.";
    AUTH_METRICS = "nacre.auth.metrics.enabled", [], ValueType::Flag, "false",
        "Require a login or an API token for the metrics, the server state and the OpenAPI document.";
    EXPOSED = "management.endpoints.web.exposure.include", [], ENDPOINTS, "",
        "If set, the metrics are served only if it covers `prometheus`.";
    HIDDEN = "management.endpoints.web.exposure.exclude", [], ENDPOINTS, "",
        "Turns the metrics off if it covers `prometheus`.";
    PROMETHEUS_ENABLED = "management.endpoint.prometheus.enabled", [], SWITCH, "",
        "`false` turns the metrics off.";
    PROMETHEUS_ACCESS = "management.endpoint.prometheus.access", [], ACCESS, "",
        "`none` turns the metrics off.";
    DEFAULT_ENABLED = "management.endpoints.enabled-by-default", [], SWITCH, "",
        "Default of management.endpoint.prometheus.enabled.";
    DEFAULT_ACCESS = "management.endpoints.access.default", [], ACCESS, "",
        "Default of management.endpoint.prometheus.access.";
    ACCESS_MAX = "management.endpoints.access.max-permitted", [], ACCESS, "",
        "`none` turns the metrics off.";
    EXPORT_ENABLED = "management.prometheus.metrics.export.enabled",
        ["management.metrics.export.prometheus.enabled"], SWITCH, "",
        "`false` turns the metrics off.";
    ACTUATOR_PORT = "management.server.port", [], ValueType::Text("a port, or -1"), "",
        "`-1` turns the metrics off. Other ports are ignored.";
}
