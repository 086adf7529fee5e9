use super::{detail, dispatch_v1_delete, dispatch_v1_post, search, write};
use crate::http_api::input::Input;
use crate::http_api::operation::prelude::*;
use crate::http_api::operation::{ConfigReadKind, InlineHandler};
use nacre_transport::http1::StatusCode;
use nacre_transport::http1::reply;

/// Size limit of a long poll's body. Fits 10,000 form-encoded config names of typical length.
const POLL_BYTES_MAX: usize = 8 * 1024 * 1024;

pub const CONFIG: &str = "dataId! 12/group! 3/groupName! 1/tenant 23/namespaceId";

/// The parameters of `ConfigFilter`, under the names that each API version has for them.
pub const FILTER: &str = "dataId 12/group 3/groupName 12/tenant 3/namespaceId appName 1/types \
    23/type 12/config_tags 3/configTags 12/config_detail 3/configDetail ignoreCase:b \
    includeInternal:b";

pub static OPERATIONS: &[Operation] = &[
    Operation::from_inline_handler(InlineHandler::Config(ConfigReadKind::Get))
        .config()
        .exceeds_target_if(is_bulk_operation)
        .point(Point::ConfigQuery)
        .histogram(HttpRequestKind::ConfigQuery)
        .v1_format(ReplyFormat::Text)
        .takes(&[CONFIG, "tag show search beta export exportV2 ids @Vipserver-Tag", FILTER, PAGES])
        .console_request_if(is_console_operation)
        .legacy_route(Get, "/v1/cs/configs", Open, READ),
    config!(dispatch_v1_post)
        .target(AuthTarget::ConfigOrImport)
        .content()
        .exceeds_target_if(is_bulk_operation)
        .point(Point::ConfigPublish)
        .histogram(HttpRequestKind::ConfigPublish)
        .v1_format(ReplyFormat::Text)
        .takes(&[
            CONFIG,
            "&content! tag appName src_user config_tags type desc use effect schema",
            "encryptedDataKey comment import:b clone:b policy @betaIps @casMd5",
            "namespace targetNamespaceId casMd5s",
        ])
        .console_request_if(is_console_operation)
        .legacy_route(Post, "/v1/cs/configs", Open, WRITE),
    config!(dispatch_v1_delete)
        .exceeds_target_if(is_bulk_operation)
        .point(Point::ConfigRemove)
        .v1_format(ReplyFormat::Text)
        .takes(&[CONFIG, "tag delType ids beta:b"])
        .console_request_if(is_console_operation)
        .legacy_route(Delete, "/v1/cs/configs", Open, WRITE),
    Operation::from_inline_handler(InlineHandler::Config(ConfigReadKind::Content))
        .config()
        .point(Point::ConfigQuery)
        .histogram(HttpRequestKind::ConfigQuery)
        .takes(&[CONFIG, "tag @Vipserver-Tag"])
        .serves_clients()
        .legacy_route(Get, "/v2/cs/config", Admin, READ),
    Operation::from_inline_handler(InlineHandler::Config(ConfigReadKind::Query))
        .config()
        .point(Point::ConfigQuery)
        .histogram(HttpRequestKind::ConfigQuery)
        .takes(&[CONFIG, "tag @Vipserver-Tag"])
        .route(Get, "/v3/client/cs/config", READ),
    Operation::from_inline_handler(InlineHandler::Config(ConfigReadKind::Poll))
        .config()
        .authenticated()
        .body_limit(POLL_BYTES_MAX)
        .point(Point::ConfigListen)
        .effect(AuditEffect::Read)
        .v1_format(ReplyFormat::Text)
        .takes(&["&Listening-Configs! @Long-Pulling-Timeout @Long-Pulling-Timeout-No-Hangup"])
        .legacy_route(Post, "/v1/cs/configs/listener", Open, READ),
    reader!(|api, input| detail::get_config_detail(api, input))
        .point(Point::ConfigQuery)
        .takes(&[CONFIG])
        .route(Get, "/v3/admin/cs/config", READ_ADMIN)
        .route(Get, "/v3/console/cs/config", READ_CONSOLE),
    config!(write::publish)
        .content()
        .point(Point::ConfigPublish)
        .histogram(HttpRequestKind::ConfigPublish)
        .takes(&[
            CONFIG,
            "&content! srcUser configTags @betaIps @casMd5",
            "tag appName type desc use effect schema encryptedDataKey comment",
        ])
        .serves_clients()
        .legacy_route(Post, "/v2/cs/config", Admin, WRITE)
        .route(Post, "/v3/admin/cs/config", WRITE_ADMIN)
        .route(Post, "/v3/console/cs/config", WRITE_CONSOLE),
    config!(write::remove_config)
        .point(Point::ConfigRemove)
        .takes(&[CONFIG, "tag"])
        .serves_clients()
        .legacy_route(Delete, "/v2/cs/config", Admin, WRITE)
        .route(Delete, "/v3/admin/cs/config", WRITE_ADMIN)
        .route(Delete, "/v3/console/cs/config", WRITE_CONSOLE),
    reader!(|api, input| search::list_configs(api, input, is_exact_search(input)).await)
        .filters_rows()
        .with_v2_format(ReplyFormat::Json)
        .takes(&["2/dataId! 2/group! search 3/orphanedGrays:b 3/grays:b", FILTER, PAGES])
        .legacy_route(Get, "/v2/cs/config/searchDetail", Console, READ)
        .route(Get, "/v3/admin/cs/config/list", READ_ADMIN)
        .route(Get, "/v3/console/cs/config/list", READ_CONSOLE)
        .route(Get, "/v3/console/cs/config/searchDetail", READ_CONSOLE),
    config!(|_, _| reply::text(StatusCode::OK, "UP"))
        .v1_format(ReplyFormat::Text)
        .serves_clients()
        .legacy_route(Get, "/v1/cs/health", Admin, NO_PERMISSION),
];

/// Whether a parameter of a v1 request selects an operation on several configs.
fn is_bulk_operation(input: &Input<'_>) -> bool {
    const BULK_PARAMS: [&str; 6] = ["import", "clone", "delType", "export", "exportV2", "ids"];
    BULK_PARAMS.iter().any(|name| input.get(name).is_some())
}

/// `search` is not among these, because the Go and Python SDKs send it.
fn is_console_operation(input: &Input<'_>) -> bool {
    input.form.iter().any(|parameter| {
        matches!(
            parameter,
            ("export" | "exportV2" | "import" | "clone" | "beta", "true")
                | ("show", "all")
                | ("delType", "ids")
        )
    })
}

fn is_exact_search(input: &Input<'_>) -> bool {
    input.get("search") == Some("accurate")
}
