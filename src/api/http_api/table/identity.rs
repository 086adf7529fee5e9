//! The routes of logins, users, roles and permissions.

use crate::http_api::identity;
use crate::http_api::operation::Requirement::{UserManagement, UserManagementOrOwnPassword};
use crate::http_api::operation::prelude::*;
use crate::http_api::single_sign_on::{self, provider};

pub static OPERATIONS: &[Operation] = &[
    handler!(identity::login)
        .public()
        .effect(Effect::Login)
        .format(Format::Json)
        .takes(&["username! &password!"])
        .legacy(Post, "/v1/auth/login", Open, NO_PERMISSION)
        .legacy(Post, "/v1/auth/users/login", Open, NO_PERMISSION)
        .route(Post, "/v3/auth/user/login", NO_PERMISSION),
    // Nacos has the next two only under /v1; the callback is the providers' redirect URI.
    handler!(|api, _| single_sign_on::begin(api, provider(api)?).await)
        .public()
        .effect(Effect::Login)
        .format(Format::Json)
        .route(Get, "/v1/auth/oidc/login", NO_PERMISSION),
    handler!(|api, input| provider(api).and_then(|_| single_sign_on::callback(input)))
        .public()
        .effect(Effect::Login)
        .format(Format::Json)
        .takes(&["code state error"])
        .route(Get, "/v1/auth/oidc/callback", NO_PERMISSION),
    handler!(|api, input| single_sign_on::finish(api, provider(api)?, input).await)
        .public()
        .effect(Effect::Login)
        .format(Format::Json)
        .takes(&["&code! &state!"])
        .route(Post, "/v3/auth/oidc/login", NO_PERMISSION),
    handler!(identity::first_administrator)
        .on("console/users")
        .public()
        .effect(Effect::Durable)
        .takes(&["&password token"])
        .legacy(Post, "/v1/auth/admin", Console, NO_PERMISSION)
        .legacy(Post, "/v1/auth/users/admin", Console, NO_PERMISSION)
        .route(Post, "/v3/auth/user/admin", NO_PERMISSION),
    // One route for all methods; each method uses some of the parameters.
    handler!(identity::users)
        .on("console/users")
        .requires(UserManagementOrOwnPassword)
        .takes(&["username &password &newPassword", PAGES])
        .legacy(Any, "/v1/auth", Console, WRITE)
        .legacy(Any, "/v1/auth/users", Console, WRITE)
        .route(Any, "/v3/auth/user", WRITE),
    handler!(|api, input| identity::user_list(api, input))
        .on("console/users")
        .requires(UserManagement)
        .takes(&[REQUIRED_PAGES, "username search"])
        .route(Get, "/v3/auth/user/list", READ),
    handler!(|api, input| identity::user_search(api, input))
        .on("console/users")
        .requires(UserManagement)
        .takes(&["username!"])
        .legacy(Get, "/v1/auth/search", Console, WRITE)
        .legacy(Get, "/v1/auth/users/search", Console, WRITE)
        .route(Get, "/v3/auth/user/search", WRITE),
    handler!(identity::roles)
        .on("console/roles")
        .requires(UserManagement)
        .takes(&["role username", PAGES])
        .legacy(Any, "/v1/auth/roles", Console, WRITE)
        .route(Any, "/v3/auth/role", WRITE),
    handler!(|api, input| identity::role_list(api, input))
        .on("console/roles")
        .requires(UserManagement)
        .takes(&[REQUIRED_PAGES, "role username search"])
        .route(Get, "/v3/auth/role/list", READ),
    handler!(|api, input| identity::role_search(api, input))
        .on("console/roles")
        .requires(UserManagement)
        .takes(&["role!"])
        .legacy(Get, "/v1/auth/roles/search", Console, READ)
        .route(Get, "/v3/auth/role/search", READ),
    handler!(identity::permissions)
        .on("console/permissions")
        .requires(UserManagement)
        .takes(&["role resource action", PAGES])
        .legacy(Any, "/v1/auth/permissions", Console, WRITE)
        .route(Any, "/v3/auth/permission", WRITE),
    handler!(|api, input| identity::permission_list(api, input))
        .on("console/permissions")
        .requires(UserManagement)
        .takes(&[REQUIRED_PAGES, "role search"])
        .route(Get, "/v3/auth/permission/list", READ),
];
