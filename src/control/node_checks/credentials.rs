//! What expires on a node, and which of its credentials and login services already fail.

use nacre_auth::AuthPolicy;
use nacre_auth::keys::AcceptedKeyUse;
use nacre_auth::ldap::LdapDirectory;
use nacre_auth::oidc::OidcProvider;
use nacre_messages::expiry::{self, Expiry, format_duration};
use nacre_messages::health::{Check, HealthFinding};
use nacre_messages::reason;
use nacre_node::telemetry::expiry::{Expiries, token_warning_s};

/// The node's own certificates and the CAs that it trusts, in no order.
pub fn list_certificates(expiries: &Expiries) -> Vec<Expiry> {
    let now_s = expiries.now_s();
    let mut all = Vec::new();
    for (name, it) in expiries.trusted_cas.load().iter() {
        all.push(Expiry::new(expiry::CA, name, it.expires_s, it.warning_s, now_s));
    }

    for tls in &expiries.ports {
        let port = tls.handshakes.port;
        let dates = tls.expiry();
        for (kind, name, deadline) in [
            (expiry::CERTIFICATE, port, dates.leaf()),
            (expiry::CA, &format!("{port} certificate"), dates.issuer()),
            (expiry::CLIENT_CA, port, dates.client_ca),
        ] {
            all.extend(
                deadline.map(|it| Expiry::new(kind, name, it.expires_s, it.warning_s, now_s)),
            );
        }
    }
    all
}

/// Adds the valid API tokens, which are the same on all nodes, and sorts the list.
pub fn with_api_tokens(mut entries: Vec<Expiry>, expiries: &Expiries) -> Vec<Expiry> {
    let now_s = expiries.now_s();
    for (name, token) in expiries.tables.identities().load().api_tokens() {
        let expires_s = token.expires_ms / 1_000;
        if expires_s >= now_s {
            entries.push(Expiry::new(
                expiry::API_TOKEN,
                name,
                expires_s,
                token_warning_s(token),
                now_s,
            ));
        }
    }

    expiry::sort(&mut entries);
    entries
}

pub(super) fn check(policy: &AuthPolicy, expiries: &Expiries) -> Vec<HealthFinding> {
    let now_s = expiries.now_s();
    let mut findings = Vec::new();

    // An expired CA is only a warning, because the others in its file stay usable.
    for port in &expiries.ports {
        if let Err(error) = port.expiry().check(now_s) {
            let message = format!("the certificate of port {} {error}", port.handshakes.port);
            findings.push(HealthFinding::new(Check::Certificate, message));
        }
    }

    if policy.is_enabled() {
        findings.extend(policy.directory.iter().flat_map(|it| check_directory(it)));
        findings.extend(policy.oidc.iter().flat_map(|it| check_provider(it)));
        findings.extend(policy.keys.accepted_key_use().map(|it| describe_key_use(it, now_s)));
    }
    findings
}

fn check_directory(directory: &LdapDirectory) -> Vec<HealthFinding> {
    let mut findings = Vec::new();
    if let Some(rejection) = directory.account_rejection() {
        let effect = match rejection.uses_previous {
            true => "logins use the previous password, and would fail after a restart",
            false => "LDAP users cannot log in",
        };
        let message = format!(
            "the LDAP directory rejects the search account's nacos.core.auth.ldap.password; {effect}"
        );
        findings.push(HealthFinding::new(Check::LdapPassword, message));
    }

    for (server, error) in directory.server_failures() {
        let message = format!("{server} is unavailable: {error}");
        findings.push(HealthFinding::new(Check::Ldap, message));
    }
    findings
}

fn check_provider(provider: &OidcProvider) -> Vec<HealthFinding> {
    let mut findings = Vec::new();
    if provider.is_secret_rejected() {
        let message =
            "the identity provider rejects the OIDC client ID or secret, so single sign-on fails";
        findings.push(HealthFinding::new(Check::IdentityProviderSecret, message));
    }

    if let Some(error) = provider.failure() {
        let message = format!("failed to fetch the keys of the OIDC identity provider: {error}");
        findings.push(HealthFinding::new(Check::IdentityProvider, message));
    }
    findings
}

fn describe_key_use(key: AcceptedKeyUse, now_s: u64) -> HealthFinding {
    let age = format_duration(now_s.saturating_sub(key.last_used_s.unwrap_or(key.since_s)));
    let reason = match key.last_used_s {
        Some(_) => reason!(AcceptedKeyUsed, "last used {age} ago", age),
        None => reason!(AcceptedKeyUnused, "not used since it was loaded {age} ago", age),
    };
    HealthFinding::from_reason(Check::AcceptedTokenKey, reason)
}
