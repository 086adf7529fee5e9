//! A key, and the macro that declares a table of keys.

use super::{DefaultValue, ValueType, notifications, row, security};

#[derive(Debug, PartialEq, Eq)]
pub struct Key {
    pub name: &'static str,
    /// Legacy names and container image variables. Within one source, `name` overrides them.
    pub aliases: &'static [&'static str],
    pub value_type: ValueType,
    pub default: DefaultValue,
    pub help: &'static str,
}

impl Key {
    /// Whether a value must not be shown: it is a secret, or a URL that may contain one.
    pub fn is_sensitive(&self, value: &str) -> bool {
        const SECRETS: &[&str] = &[
            row::TOKEN_KEY.name,
            security::row::ACCEPTED_TOKEN_KEY.name,
            row::ADMIN_PASSWORD.name,
            row::OIDC_SECRET.name,
            row::LDAP_PASSWORD.name,
            row::CLUSTER_SECRET.name,
            row::DB_PASSWORD.name,
            row::DB_PASSWORD_1.name,
            row::DB_PASSWORD_2.name,
            row::DB_PASSWORD_3.name,
            row::TLS_PASSWORD.name,
            row::HTTPS_PASSWORD.name,
            row::HTTPS_TRUST_PASSWORD.name,
            row::WEBHOOK_URL.name,
            row::WEBHOOK_SECRET.name,
            row::ROLLOUT_PROMETHEUS_URL.name,
            row::ROLLOUT_PROMETHEUS_AUTHORIZATION.name,
        ];
        let value = value.to_ascii_lowercase();
        let markers = ["@", "password", "pwd=", "secret", "token"];
        let is_url = self.name.starts_with("db.url") || value.contains("://");
        SECRETS.contains(&self.name)
            || notifications::is_secret(self)
            || value.contains("-----begin")
            || (is_url && markers.iter().any(|marker| value.contains(marker)))
    }
}

/// Declares each key twice. Tables about keys use `row::NAME`. Only the code that reads a key uses
/// `NAME`, which is therefore dead code if nothing does.
macro_rules! keys {
    ($(
        $id:ident = $name:literal, $others:expr, $shape:expr, $default:expr, $help:literal;
    )*) => {
        pub(super) mod row {
            use super::*;

            $(pub const $id: Key = Key {
                name: $name,
                aliases: &$others,
                value_type: $shape,
                default: crate::settings::keys::DefaultValue(|| $default.to_string()),
                help: $help,
            };)*
        }

        $(
            #[doc = $help]
            pub(crate) const $id: Key = row::$id;
        )*
        /// The keys of this table, in the order in which `--help` shows them.
        pub const USED: &[Key] = &[$(row::$id),*];
    };
}

pub(super) use keys;
