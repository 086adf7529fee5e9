//! The table of the routes for accounts and single sign-on.

use super::single_sign_on::{self, require_provider};
use super::{accounts, permission_preview, user_import};
use nacre_api::http_api::operation::AuthRequirement::{
    UserManagement, UserManagementOrOwnPassword,
};
use nacre_api::http_api::operation::prelude::*;
use nacre_messages::requests::{
    FinishSingleSignOn, GrantAdministrator, ImportUser, PreviewPermission, RevokeAdministrator,
};

pub static OPERATIONS: &[Operation] = &[
    // Nacos has its OIDC login and callback only under /v1. The callback is the redirect URI.
    handler!(|api, _| single_sign_on::begin_login(api, require_provider(api)?).await)
        .public()
        .effect(AuditEffect::Login)
        .format(ReplyFormat::Json)
        .route(Get, "/v1/auth/oidc/login", NO_PERMISSION),
    handler!(
        |api, input| require_provider(api).and_then(|_| single_sign_on::handle_callback(input))
    )
    .public()
    .effect(AuditEffect::Login)
    .format(ReplyFormat::Json)
    .takes(&["code state error"])
    .route(Get, "/v1/auth/oidc/callback", NO_PERMISSION),
    handler!(FinishSingleSignOn => single_sign_on::finish_login)
        .public()
        .effect(AuditEffect::Login)
        .format(ReplyFormat::Json)
        .if_invalid(|api, _| Box::pin(async { Ok(require_provider(api).map(drop)?) }))
        .access(&[NO_PERMISSION]),
    handler!(accounts::create_first_administrator)
        .on("console/users")
        .public()
        .effect(AuditEffect::Durable)
        .takes(&["&password token"])
        .legacy_route(Post, "/v1/auth/admin", Console, NO_PERMISSION)
        .legacy_route(Post, "/v1/auth/users/admin", Console, NO_PERMISSION)
        .route(Post, "/v3/auth/user/admin", NO_PERMISSION),
    // One route for all methods; each method uses some of the parameters.
    handler!(accounts::handle_users_request)
        .on("console/users")
        .requires(UserManagementOrOwnPassword)
        .takes(&["username &password &newPassword search", PAGES])
        .legacy_route(Any, "/v1/auth", Console, WRITE)
        .legacy_route(Any, "/v1/auth/users", Console, WRITE)
        .route(Any, "/v3/auth/user", WRITE),
    handler!(GrantAdministrator => |api, input, request| {
        accounts::set_administrator(api, input, &request.username, true).await
    })
    .on("console/roles")
    .requires(UserManagement)
    .access(&[WRITE]),
    handler!(RevokeAdministrator => |api, input, request| {
        accounts::set_administrator(api, input, &request.username, false).await
    })
    .on("console/roles")
    .requires(UserManagement)
    .access(&[WRITE]),
    handler!(ImportUser => user_import::import_user)
        .on("console/users")
        .requires(UserManagement)
        .access(&[WRITE]),
    handler!(accounts::list_users)
        .on("console/users")
        .requires(UserManagement)
        .takes(&[REQUIRED_PAGES, "username search"])
        .route(Get, "/v3/auth/user/list", READ),
    handler!(accounts::search_users)
        .on("console/users")
        .requires(UserManagement)
        .takes(&["username!"])
        .legacy_route(Get, "/v1/auth/search", Console, WRITE)
        .legacy_route(Get, "/v1/auth/users/search", Console, WRITE)
        .route(Get, "/v3/auth/user/search", WRITE),
    handler!(accounts::handle_roles_request)
        .on("console/roles")
        .requires(UserManagement)
        .takes(&["role username search", PAGES])
        .legacy_route(Any, "/v1/auth/roles", Console, WRITE)
        .route(Any, "/v3/auth/role", WRITE),
    handler!(accounts::list_roles)
        .on("console/roles")
        .requires(UserManagement)
        .takes(&[REQUIRED_PAGES, "role username search"])
        .route(Get, "/v3/auth/role/list", READ),
    handler!(accounts::search_roles)
        .on("console/roles")
        .requires(UserManagement)
        .takes(&["role!"])
        .legacy_route(Get, "/v1/auth/roles/search", Console, READ)
        .route(Get, "/v3/auth/role/search", READ),
    handler!(accounts::handle_permissions_request)
        .on("console/permissions")
        .requires(UserManagement)
        .takes(&["role resource action search", PAGES])
        .legacy_route(Any, "/v1/auth/permissions", Console, WRITE)
        .route(Any, "/v3/auth/permission", WRITE),
    handler!(PreviewPermission => permission_preview::preview)
        .on("console/permissions")
        .requires(UserManagement)
        .exceeds_target()
        .access(&[READ]),
    handler!(accounts::list_permissions)
        .on("console/permissions")
        .requires(UserManagement)
        .takes(&[REQUIRED_PAGES, "role search"])
        .route(Get, "/v3/auth/permission/list", READ),
];
