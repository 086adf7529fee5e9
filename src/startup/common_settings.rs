//! The settings that members compare, because a client may reach any of them, or because they
//! delete replicated data.

use crate::settings::certificates::ClientAuthMode;
use crate::settings::{Settings, keys};
use crate::startup::retention;
use nacre_auth::keys::{AcceptedKey, ConfiguredKeys};
use nacre_auth::token::TokenSigner;
use nacre_node::hooks::webhook;
use nacre_node::telemetry::members::Members;
use nacre_shards::config::function_mode::Module;
use serde_json::json;
use std::collections::BTreeSet;

/// Records the values in effect, so that two spellings of a value are equal. A setting without
/// effect is omitted, and so is not compared.
pub fn record(settings: &Settings, members: &Members) {
    let set = |key: &keys::Key, value: &[u8]| members.common_settings().set(key.name, value);
    let Settings { auth, tls, .. } = settings;

    set(&keys::CONTEXT_PATH, settings.context_path.as_bytes());
    set(&keys::DATASOURCE, &[settings.database.is_some().into()]);
    set(&keys::AUTH, &[(auth.clients && !auth.observes).into()]);
    set(&keys::AUTH_OBSERVE, &[auth.observes.into()]);
    set(&keys::AUTH_ADMIN, &[auth.admin.into()]);
    set(&keys::AUTH_CONSOLE, &[auth.console.into()]);
    if auth.clients || auth.admin || auth.console {
        set(&keys::AUTH_TYPE, &[auth.directory.is_some().into(), auth.oidc.is_some().into()]);
        set(&keys::security::AUTH_METRICS, &[auth.metrics.into()]);
        record_token_keys(members, &auth.token_keys, None);
    }

    // The policy service may be a sidecar, so its address may differ.
    set(&keys::EXT_AUTHZ, &[auth.ext_authz.is_some().into()]);
    if let Some(policy) = &auth.ext_authz {
        let namespaces = json!(BTreeSet::from_iter(&policy.namespaces));
        set(&keys::EXT_AUTHZ_NAMESPACES, namespaces.to_string().as_bytes());
        set(&keys::EXT_AUTHZ_FAILURE, &[policy.fail_open.into()]);
    }

    let quotas = &settings.memory.quotas;
    for (key, quota) in
        [(&keys::INSTANCE_QUOTA, &quotas.instances), (&keys::STORAGE_QUOTA, &quotas.stored_bytes)]
    {
        set(key, retention::quota_text(quota).as_bytes());
    }
    set(&keys::CAPACITY_CHECK, &[settings.shard.config.quotas.is_some().into()]);
    let quota_keys = [&keys::CLUSTER_QUOTA, &keys::NAMESPACE_QUOTA, &keys::CONTENT_QUOTA];
    let values =
        settings.shard.config.quotas.map(|it| [it.cluster, it.namespace, it.content_bytes]);
    for (key, quota) in quota_keys.into_iter().zip(values.into_iter().flatten()) {
        set(key, &quota.to_le_bytes());
    }

    for (port, [enabled, plaintext, mutual]) in [
        (&tls.grpc, [&keys::TLS, &keys::TLS_PLAIN, &keys::TLS_MUTUAL]),
        (&tls.http, [&keys::HTTPS, &keys::HTTPS_PLAIN, &keys::HTTPS_CLIENTS]),
    ] {
        set(enabled, &[port.is_some().into()]);
        let Some(port) = port else { continue };

        let clients = match port.clients {
            ClientAuthMode::None => "none",
            ClientAuthMode::Any => "any",
            ClientAuthMode::Optional => "optional",
            ClientAuthMode::Required => "required",
        };
        set(plaintext, &[port.allows_plaintext.into()]);
        set(mutual, clients.as_bytes());
    }

    record_webhooks(settings, members);
    retention::record(settings, members);
}

/// Also records the absent webhooks, because a node without one loses events.
fn record_webhooks(settings: &Settings, members: &Members) {
    let plugin = settings.serves(Module::Config).then_some(None);
    for number in webhook::NUMBERS.map(Some).into_iter().chain(plugin) {
        let webhook = settings.plugins.webhooks.iter().find(|it| it.number == number);
        let value = webhook.map(webhook::Settings::common_value).unwrap_or_default();
        members.webhook_settings().set(number.unwrap_or_default(), value.as_bytes());
    }
}

/// Records the keys that differ from `old`, each by an expired token that it signs.
pub fn record_token_keys(members: &Members, new: &ConfiguredKeys, old: Option<&ConfiguredKeys>) {
    let token = |signer: &TokenSigner| signer.issue(&"".into(), 0);

    if old.is_none_or(|old| old.signing != new.signing) {
        let value = new.signing.as_deref().map(token).unwrap_or_default();
        members.common_settings().set(keys::TOKEN_KEY.name, value.as_bytes());
    }

    if old.is_none_or(|old| old.accepted != new.accepted) {
        let value = match &new.accepted {
            None => String::new(),
            Some(AcceptedKey::Generated) => "generated".to_owned(),
            Some(AcceptedKey::Configured(signer)) => token(signer),
        };
        members.common_settings().set(keys::security::ACCEPTED_TOKEN_KEY.name, value.as_bytes());
    }
}
