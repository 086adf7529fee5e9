//! `nacos.functionMode`, and the integrations that depend on each module.

use super::Reader;
use super::keys::{self, Key};
use nacre_shards::config::function_mode::{FunctionMode, Module};

/// The keys that enable an integration, with the module that it needs.
const SWITCHES: [(&Key, Module); 8] = [
    (&keys::CONSUL, Module::Naming),
    (&keys::DNS_PORT, Module::Naming),
    (&keys::DNS_AS_NACOS, Module::Naming),
    (&keys::XDS_SERVER, Module::Naming),
    (&keys::KUBERNETES, Module::Naming),
    (&keys::KUBERNETES_AS_NACOS, Module::Naming),
    (&keys::KUBERNETES_PUBLISH, Module::Naming),
    (&keys::WEBHOOK, Module::Config),
];

/// Reads `nacos.functionMode`. Nacos' modes `microservice` and `ai` enable both modules.
pub(super) fn read_function_mode(reader: &mut Reader<'_>) -> FunctionMode {
    match reader.text(&keys::FUNCTION_MODE).0.to_ascii_lowercase().as_str() {
        "naming" => FunctionMode::Naming,
        "config" => FunctionMode::Config,
        _ => FunctionMode::All,
    }
}

pub(super) fn ignored_setting_warnings(reader: &mut Reader<'_>, mode: FunctionMode) -> Vec<String> {
    let mut warnings = Vec::new();
    for (key, module) in SWITCHES.into_iter().filter(|(_, module)| !mode.serves(*module)) {
        if reader.valid_value(key).is_some_and(|(value, _)| keys::parse_bool(&value) != Some(false))
        {
            warnings.push(format!("{} is ignored: {}", key.name, module.disabled_message()));
        }
    }
    if mode != FunctionMode::All && reader.valid_value(&keys::KUBERNETES_RESOURCES).is_some() {
        let (kind, module) = match mode {
            FunctionMode::Naming => ("DynamicConfiguration", Module::Config),
            _ => ("ServiceDiscovery", Module::Naming),
        };
        let (key, reason) = (keys::KUBERNETES_RESOURCES.name, module.disabled_message());
        warnings.push(format!("{key}: {kind} resources are ignored: {reason}"));
    }
    warnings
}
