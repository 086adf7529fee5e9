use crate::http_api::identity;
use crate::http_api::operation::prelude::*;

pub static OPERATIONS: &[Operation] = &[handler!(identity::login)
    .public()
    .effect(AuditEffect::Login)
    .format(ReplyFormat::Json)
    .takes(&["username! &password"])
    .legacy_route(Post, "/v1/auth/login", Open, NO_PERMISSION)
    .legacy_route(Post, "/v1/auth/users/login", Open, NO_PERMISSION)
    .route(Post, "/v3/auth/user/login", NO_PERMISSION)];
