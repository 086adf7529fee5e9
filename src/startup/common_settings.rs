//! The settings that members compare, because a client may reach any of them.

use crate::settings::certificates::ClientAuthMode;
use crate::settings::{Settings, keys};
use nacre_auth::token::TokenSigner;
use nacre_node::telemetry::members::Members;

/// Records the values in effect, so that two spellings of a value are equal. A setting without
/// effect is omitted, and so is not compared.
pub fn record(settings: &Settings, members: &Members) {
    let set = |key: &keys::Key, value: &[u8]| members.common_settings().set(key.name, value);
    let Settings { auth, tls, .. } = settings;

    set(&keys::CONTEXT_PATH, settings.context_path.as_bytes());
    set(&keys::DATASOURCE, &[settings.database.is_some().into()]);
    set(&keys::AUTH, &[auth.clients.into()]);
    set(&keys::AUTH_ADMIN, &[auth.admin.into()]);
    set(&keys::AUTH_CONSOLE, &[auth.console.into()]);
    if auth.clients || auth.admin || auth.console {
        set(&keys::AUTH_TYPE, &[auth.directory.is_some().into(), auth.oidc.is_some().into()]);
        record_signing_key(members, auth.signer.as_ref());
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
}

/// Records the configured key by an expired token that it signs. `None` is the replicated key.
pub fn record_signing_key(members: &Members, signer: Option<&TokenSigner>) {
    let token = signer.map(|signer| signer.issue(&"".into(), 0)).unwrap_or_default();
    members.common_settings().set(keys::TOKEN_KEY.name, token.as_bytes());
}
