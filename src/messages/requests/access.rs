//! Sessions, users, API tokens, the observe mode, and the networks of a namespace.

use super::form;
use crate::enforcement::EnforcementCheck;
use crate::networks::{NamespaceNetworks, NetworkPreview};
use crate::permissions::PermissionPreview;
use crate::session::UserSession;
use crate::tokens::{ApiToken, CreatedApiToken};
use serde_json::Value;

requests! {
    GetLoginOptions() -> Value: Get "/v3/console/nacre/login-options" {}

    /// Exchanges the authorization code of an identity provider for a token.
    FinishSingleSignOn() -> Value: Post "/v3/auth/oidc/login" {
        #[serde(deserialize_with = "form::secret")]
        code: String,
        #[serde(deserialize_with = "form::secret")]
        state: String,
    }

    GetSession() -> UserSession: Get "/v3/console/nacre/me" {
        /// Another user, whom only an administrator may name.
        username: Option<String>,
    }

    GrantAdministrator() -> Value: Put "/v3/auth/administrator" { username: String }

    RevokeAdministrator() -> Value: Delete "/v3/auth/administrator" { username: String }

    ImportUser() -> Value: Post "/v3/auth/user/import" {
        username: String,
        /// Empty for no password.
        #[serde(deserialize_with = "form::content")]
        password_hash: String,
        overwrite: bool,
        dry_run: bool,
    }

    PreviewPermission() -> PermissionPreview: Get "/v3/auth/permission/preview" {
        resource: String,
    }

    ListTokens() -> Vec<ApiToken>: Get "/v3/auth/token/list" {}

    CreateToken() -> CreatedApiToken: Post "/v3/auth/token" {
        name: String,
        role: String,
        ttl_seconds: i32,
    }

    RevokeToken() -> Value: Delete "/v3/auth/token" { name: String }

    CheckEnforcement() -> EnforcementCheck: Get "/v3/auth/enforcement" {
        namespace_id: Option<String>,
        window_seconds: Option<i32>,
    }

    SetEnforcement() -> Value: Put "/v3/auth/enforcement" {
        namespace_id: String,
        #[serde(deserialize_with = "form::required")]
        enforced: bool,
    }

    GetNetworks() -> NamespaceNetworks: Get "/v3/console/nacre/networks" { namespace_id: String }

    PreviewNetworks() -> NetworkPreview: Get "/v3/console/nacre/networks/preview" {
        namespace_id: String,
        networks: String,
    }

    SetNetworks() -> NamespaceNetworks: Put "/v3/console/nacre/networks" {
        namespace_id: String,
        networks: String,
    }
}
