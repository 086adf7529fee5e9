//! Which APIs require authentication, and the token settings (`auth.md` 1). Shared by all cores.

use super::baselines::UnboundTokens;
use super::ext_authz;
use super::keys::TokenKeys;
use super::known_passwords::KnownPasswords;
use super::ldap::{self, LdapDirectory};
use super::observation::Observations;
use super::oidc::{self, OidcProvider};
use nacre_shards::auth::api_token;
use std::sync::Arc;

/// A group of API operations for which authentication can be enabled separately.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// The client APIs, over gRPC and HTTP: `nacos.core.auth.enabled`.
    Clients,
    /// The admin API: `nacos.core.auth.admin.enabled`.
    Admin,
    /// The console: `nacos.core.auth.console.enabled`.
    Console,
}

#[derive(Debug, Clone, Default)]
pub struct AuthPolicy {
    pub clients: bool,
    pub admin: bool,
    pub console: bool,
    /// Whether the metrics, the server state and the OpenAPI document need a login.
    pub metrics: bool,
    /// Set in the observe mode, in which all three scopes are enabled.
    pub observations: Option<Arc<Observations>>,
    pub token_ttl_s: u64,
    /// If true, a user's logins return the same token until a tenth of its lifetime is left.
    pub token_cache: bool,
    pub unbound_tokens: UnboundTokens,
    pub directory: Option<Arc<LdapDirectory>>,
    pub oidc: Option<Arc<OidcProvider>>,
    pub ext_authz: Option<Arc<ext_authz::ExtAuthzSettings>>,
    /// The token signing key from the settings. If none is set, the replicated key is used.
    pub keys: Arc<TokenKeys>,
    pub known_passwords: Arc<KnownPasswords>,
}

/// Whether a name has the prefix of LDAP, OIDC or API token users. Such users must never log in
/// with a local password, because Nacos stores the password `nacos` for every LDAP user.
pub fn has_reserved_prefix(user: &str) -> bool {
    [ldap::PREFIX, oidc::PREFIX, api_token::USER_PREFIX].iter().any(|it| user.starts_with(it))
}

impl AuthPolicy {
    pub const fn is_enabled_for(&self, scope: Scope) -> bool {
        match scope {
            Scope::Clients => self.clients,
            Scope::Admin => self.admin,
            Scope::Console => self.console,
        }
    }

    pub const fn is_enabled(&self) -> bool {
        self.clients || self.admin || self.console
    }

    /// How clients are authenticated, as the status and the API report it.
    pub fn client_mode(&self) -> &'static str {
        match (&self.observations, self.clients) {
            (Some(_), _) => "observe",
            (None, true) => "on",
            (None, false) => "off",
        }
    }

    pub fn has_local_users(&self) -> bool {
        self.oidc.as_ref().is_none_or(|oidc| oidc.settings.local_users)
    }

    /// Whether a user name belongs to the configured LDAP directory or identity provider.
    pub fn is_external_user(&self, user: &str) -> bool {
        self.directory.is_some() && user.starts_with(ldap::PREFIX)
            || self.oidc.is_some() && user.starts_with(oidc::PREFIX)
    }

    /// Expiry of a token that is issued now, unix seconds. With `token_cache` the expiry is rounded
    /// to fixed points in time, which all cores and nodes compute alike, so they issue identical
    /// tokens without storing any. A token then stays the same for nine tenths of its lifetime, and
    /// has at least a tenth of it left.
    pub const fn token_expiry_s(&self, now_s: u64) -> u64 {
        let ttl_s = self.token_ttl_s;
        let min_left_s = ttl_s / 10;
        let period_s = ttl_s - min_left_s;
        if !self.token_cache || period_s == 0 {
            return now_s + ttl_s;
        }
        (now_s / period_s + 1) * period_s + min_left_s
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cached_token_keeps_its_expiry_for_nine_tenths_of_the_ttl() {
        let plain = AuthPolicy { token_ttl_s: 100, ..AuthPolicy::default() };
        assert_eq!(plain.token_expiry_s(7), 107);
        let cached = AuthPolicy { token_cache: true, ..plain };
        for now_s in 0..1_000 {
            let left = cached.token_expiry_s(now_s) - now_s;
            assert!((10..=100).contains(&left), "{now_s}: {left}");
            assert_eq!(cached.token_expiry_s(now_s), cached.token_expiry_s(now_s - now_s % 90));
        }
        let shortest = AuthPolicy { token_ttl_s: 1, ..cached };
        assert_eq!(shortest.token_expiry_s(7), 8);
    }
}
