//! Turns a type name and a JSON body into a [`Request`], or an error.

use crate::config::{
    ConfigBatchListenRequest, ConfigFuzzyWatchRequest, ConfigPublishRequest, ConfigQueryRequest,
    ConfigRemoveRequest,
};
pub use crate::fault::ParseError;
use crate::form::{self, FromJsonObject};
use crate::lock::LockOperationRequest;
use crate::naming::{
    BatchInstanceRequest, FuzzyWatchRequest, Instance, InstanceRequest, ServiceListRequest,
    ServiceQueryRequest, SubscribeServiceRequest,
};
use crate::scan::Scanner;
use crate::text::Text;
use crate::value::LIST_ITEMS_MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Module {
    /// Connection, lock and unhandled requests; served whichever modules are enabled.
    Internal,
    Naming,
    Config,
}

/// Generates [`Kind`] and [`Request`] from one row per handled request: variant and type, wire type
/// names, module, rate limit point (`""` if Nacos has none), and the extra JSON fields of a failed
/// response. Frequent requests come first, because names are compared in this order.
macro_rules! requests {
    ($(
        $variant:ident($form:ident)
            $name:literal => $response:literal, $module:ident, $point:literal, $kept:literal;
    )*) => {
        /// The kind of a payload, derived from its type name alone (`grpc-protocol.md` 4, 11).
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum Kind {
            HealthCheck,
            $($variant,)*
            /// A request of the AI registry: see [`ai_response_type`].
            Ai,
            /// `ServerCheckRequest`, which is handled before any check. Its body is never parsed.
            ServerCheck,
            /// `ConnectionSetupRequest`. Must be first on the stream; error 302 as a unary call.
            ConnectionSetup,
            /// A request that only cluster members may send; error 502 on the client port.
            ClusterOnly,
            /// Any response type. Acknowledges a push on the stream; error 302 as a unary call.
            Response,
            /// A Nacos type without a handler here: a legacy request (`PushAckRequest`) or one that
            /// only servers send. Error 302 as a unary call, dropped on the stream.
            NoHandler,
            /// Unknown or missing type name: error 302 as a unary call, dropped on the stream.
            Unknown,
        }

        impl Kind {
            /// Every kind, in the order of [`Kind::index`].
            pub const ALL: [Kind; Kind::Unknown as usize + 1] = [
                Kind::HealthCheck,
                $(Kind::$variant,)*
                Kind::Ai,
                Kind::ServerCheck,
                Kind::ConnectionSetup,
                Kind::ClusterOnly,
                Kind::Response,
                Kind::NoHandler,
                Kind::Unknown,
            ];

            /// Looks up a type name. Case matters, as in Nacos.
            pub fn from_type_name(resolve_tag: &str) -> Kind {
                match resolve_tag {
                    "HealthCheckRequest" => Kind::HealthCheck,
                    $($name => Kind::$variant,)*
                    "NotifySubscriberResponse"
                    | "ClientDetectionResponse"
                    | "ConfigChangeNotifyResponse" => Kind::Response,
                    "ServerCheckRequest" => Kind::ServerCheck,
                    "ConnectionSetupRequest" => Kind::ConnectionSetup,
                    _ => lookup_rare_kind(resolve_tag),
                }
            }

            /// Whether this is a unary request with a handler, which [`Request::parse`] reads.
            pub const fn has_handler(self) -> bool {
                matches!(self, Kind::HealthCheck $(| Kind::$variant)*)
            }

            /// The label in metrics and logs: the wire name if any, never text from a client.
            pub const fn name(self) -> &'static str {
                match self {
                    Kind::HealthCheck => "HealthCheckRequest",
                    $(Kind::$variant => $name,)*
                    Kind::ServerCheck => "ServerCheckRequest",
                    Kind::ConnectionSetup => "ConnectionSetupRequest",
                    Kind::Ai => "ai",
                    Kind::ClusterOnly => "cluster-only",
                    Kind::Response => "response",
                    Kind::NoHandler => "no-handler",
                    Kind::Unknown => "unknown",
                }
            }

            /// The response's type name, used for failures too because SDKs cast to it. It is
            /// `ErrorResponse` for kinds that are always rejected.
            pub const fn response_kind(self) -> &'static str {
                match self {
                    Kind::HealthCheck => "HealthCheckResponse",
                    $(Kind::$variant => $response,)*
                    Kind::ServerCheck => "ServerCheckResponse",
                    Kind::Ai
                    | Kind::ConnectionSetup
                    | Kind::ClusterOnly
                    | Kind::Response
                    | Kind::NoHandler
                    | Kind::Unknown => ERROR_RESPONSE,
                }
            }

            pub const fn module(self) -> Module {
                match self {
                    $(Kind::$variant => Module::$module,)*
                    _ => Module::Internal,
                }
            }

            /// Nacos' name for the rate limit point of these requests; empty if there is none.
            pub const fn rate_limit_point(self) -> &'static str {
                match self {
                    Kind::HealthCheck => "HealthCheck",
                    $(Kind::$variant => $point,)*
                    _ => "",
                }
            }

            /// Extra JSON fields of a failed response, which SDKs always read as Java primitives.
            pub const fn failure_json_fields(self) -> &'static str {
                match self {
                    $(Kind::$variant => $kept,)*
                    _ => "",
                }
            }
        }

        /// A parsed unary request. Strings borrow from the received bytes where possible.
        #[derive(Debug, Clone, PartialEq)]
        pub enum Request<'a> {
            HealthCheck,
            $($variant($form<'a>),)*
        }

        impl<'a> Request<'a> {
            /// Parses the body of a request that has a handler. Returns `Ok(None)` for JSON `null`.
            /// An error's text is sent to the client. Kinds without a handler are an error too;
            /// callers reject them before parsing.
            pub fn parse(kind: Kind, body: &'a [u8]) -> Result<Option<Request<'a>>, ParseError> {
                fn parse_as<'a, F: FromJsonObject<'a>>(
                    body: &'a [u8],
                    wrap: fn(F) -> Request<'a>,
                ) -> Result<Option<Request<'a>>, ParseError> {
                    Ok(form::parse(body)?.map(wrap))
                }
                match kind {
                    Kind::HealthCheck => parse_as(body, |EmptyRequest| Request::HealthCheck),
                    $(Kind::$variant => parse_as(body, Request::$variant),)*
                    _ => Err(ParseError::new("this type is not a request", 0)),
                }
            }

            pub fn kind(&self) -> Kind {
                match self {
                    Request::HealthCheck => Kind::HealthCheck,
                    $(Request::$variant(_) => Kind::$variant,)*
                }
            }
        }
    };
}

requests! {
    Instance(InstanceRequest)
        "InstanceRequest" => "InstanceResponse",
        Naming, "RemoteNamingInstanceRegisterDeregister", "";
    ServiceQuery(ServiceQueryRequest)
        "ServiceQueryRequest" => "QueryServiceResponse",
        Naming, "RemoteNamingServiceQuery", "";
    SubscribeService(SubscribeServiceRequest)
        "SubscribeServiceRequest" => "SubscribeServiceResponse",
        Naming, "RemoteNamingServiceSubscribeUnSubscribe", "";
    ConfigPublish(ConfigPublishRequest)
        "ConfigPublishRequest" => "ConfigPublishResponse",
        Config, "ConfigPublish", "";
    ConfigQuery(ConfigQueryRequest)
        "ConfigQueryRequest" => "ConfigQueryResponse",
        Config, "ConfigQuery", r#","lastModified":0,"beta":false"#;
    ConfigBatchListen(ConfigBatchListenRequest)
        "ConfigBatchListenRequest" => "ConfigChangeBatchListenResponse",
        Config, "ConfigListen", r#","changedConfigs":[]"#;
    BatchInstance(BatchInstanceRequest)
        "BatchInstanceRequest" => "BatchInstanceResponse",
        Naming, "RemoteNamingInstanceBatchRegister", "";
    PersistentInstance(InstanceRequest)
        "PersistentInstanceRequest" => "InstanceResponse",
        Naming, "RemoteNamingInstanceRegisterDeregister", "";
    ServiceList(ServiceListRequest)
        "ServiceListRequest" => "ServiceListResponse",
        Naming, "RemoteNamingServiceListQuery", r#","count":0"#;
    NamingFuzzyWatch(FuzzyWatchRequest)
        "NamingFuzzyWatchRequest" => "NamingFuzzyWatchResponse",
        Naming, "", "";
    Lock(LockOperationRequest)
        "LockOperationRequest" => "LockOperationResponse",
        Internal, "", r#","result":false"#;
    ConfigRemove(ConfigRemoveRequest)
        "ConfigRemoveRequest" => "ConfigRemoveResponse",
        Config, "ConfigRemove", "";
    ConfigFuzzyWatch(ConfigFuzzyWatchRequest)
        "ConfigFuzzyWatchRequest" => "ConfigFuzzyWatchResponse",
        Config, "ConfigFuzzyWatch", "";
}

impl Kind {
    /// An index below `Kind::ALL.len()`, for tables of counters.
    pub const fn index(self) -> usize {
        self as usize
    }

    /// Whether the response depends on this node's services: any naming request but (de)register.
    pub const fn reads_service_state(self) -> bool {
        matches!(self.module(), Module::Naming)
            && !matches!(self, Kind::Instance | Kind::BatchInstance | Kind::PersistentInstance)
    }
}

/// Maximum list items in an HTTP parameter or typed request; parsing that many takes about 3 ms.
pub const ELEMENTS_MAX: usize = 16_384;

/// An upper bound of the memory that parsing a JSON text or a list of key-value pairs allocates for
/// its elements. Strings are not included: they take at most the size of the text.
pub fn max_parsed_element_bytes(text: &[u8]) -> usize {
    // A list may have twice the capacity that it needs, and a map is copied once.
    const OBJECT_BYTES: usize = 2 * size_of::<Instance<'_>>();
    const ELEMENT_BYTES: usize = 2 * size_of::<(Text<'_>, Text<'_>)>();
    let (mut objects, mut elements) = (0, 0);
    for chunk in text.chunks(usize::from(u8::MAX)) {
        let count = |target: u8| chunk.iter().map(|byte| u8::from(*byte == target)).sum::<u8>();
        objects += usize::from(count(b'{'));
        elements += usize::from(count(b','));
    }
    objects.min(LIST_ITEMS_MAX) * OBJECT_BYTES + elements * ELEMENT_BYTES
}

impl Kind {
    /// An upper bound of the memory that [`Request::parse`] allocates for a body.
    pub fn max_parse_allocation(self, body: &[u8]) -> usize {
        const FULL_MAP_BYTES: usize = 3 * LIST_ITEMS_MAX * size_of::<(Text<'_>, Text<'_>)>();
        let elements = max_parsed_element_bytes(body);
        // Cap the estimate for a config publish: most of its commas are inside the content string.
        body.len()
            + if self == Kind::ConfigPublish { elements.min(FULL_MAP_BYTES) } else { elements }
    }
}

pub const ERROR_RESPONSE: &str = "ErrorResponse";

/// Looks up the type names that are rarely sent (`grpc-protocol.md` 11.1 to 11.5).
fn lookup_rare_kind(type_name: &str) -> Kind {
    match type_name {
        "ServerLoaderInfoRequest"
        | "ServerReloadRequest"
        | "MemberReportRequest"
        | "DistroDataRequest"
        | "ConfigChangeClusterSyncRequest" => Kind::ClusterOnly,
        "SetupAckRequest"
        | "ClientDetectionRequest"
        | "ConnectResetRequest"
        | "PushAckRequest"
        | "NotifySubscriberRequest"
        | "NamingFuzzyWatchSyncRequest"
        | "NamingFuzzyWatchChangeNotifyRequest"
        | "ConfigChangeNotifyRequest"
        | "ClientConfigMetricRequest"
        | "ConfigFuzzyWatchSyncRequest"
        | "ConfigFuzzyWatchChangeNotifyRequest"
        | "LockNotificationRequest" => Kind::NoHandler,
        "ServerCheckResponse"
        | "SetupAckResponse"
        | "HealthCheckResponse"
        | "ConnectResetResponse"
        | "ServerLoaderInfoResponse"
        | "ServerReloadResponse"
        | "MemberReportResponse"
        | "ErrorResponse"
        | "InstanceResponse"
        | "BatchInstanceResponse"
        | "QueryServiceResponse"
        | "SubscribeServiceResponse"
        | "ServiceListResponse"
        | "NamingFuzzyWatchResponse"
        | "NamingFuzzyWatchSyncResponse"
        | "NamingFuzzyWatchChangeNotifyResponse"
        | "DistroDataResponse"
        | "ConfigPublishResponse"
        | "ConfigQueryResponse"
        | "ConfigRemoveResponse"
        | "ConfigChangeBatchListenResponse"
        | "ClientConfigMetricResponse"
        | "ConfigFuzzyWatchResponse"
        | "ConfigFuzzyWatchSyncResponse"
        | "ConfigFuzzyWatchChangeNotifyResponse"
        | "ConfigChangeClusterSyncResponse"
        | "LockOperationResponse"
        | "LockNotificationResponse"
        | "QueryMcpServerResponse"
        | "ReleaseMcpServerResponse"
        | "McpServerEndpointResponse" => Kind::Response,
        _ if ai_response_type(type_name).is_some() => Kind::Ai,
        _ => Kind::Unknown,
    }
}

/// Returns the response type name for an AI registry request. Failures must use that type too,
/// because an `ErrorResponse` makes the Java SDK reconnect.
pub fn ai_response_type(type_name: &str) -> Option<&'static str> {
    Some(match type_name {
        "QueryMcpServerRequest" => "QueryMcpServerResponse",
        "ReleaseMcpServerRequest" => "ReleaseMcpServerResponse",
        "McpServerEndpointRequest" => "McpServerEndpointResponse",
        "QueryAgentCardRequest" => "QueryAgentCardResponse",
        "ReleaseAgentCardRequest" => "ReleaseAgentCardResponse",
        "AgentEndpointRequest" | "BatchAgentEndpointRequest" => "AgentEndpointResponse",
        "QueryPromptRequest" => "QueryPromptResponse",
        "AgentSearchRpcRequest" => "AgentSearchResponse",
        "AgentDiscoveryRpcRequest" => "AgentDiscoveryResponse",
        "AgentPublishRpcRequest" => "AgentPublishRpcResponse",
        "AgentEndpointRegisterRpcRequest" | "AgentEndpointDeregisterRpcRequest" => {
            "AgentEndpointOperationResponse"
        }
        "AgentSubscribeRpcRequest" => "AgentSubscribeRpcResponse",
        "AgentUnsubscribeRpcRequest" => "AgentUnsubscribeRpcResponse",
        _ => return None,
    })
}

// Requests are moved by value into `Message::Call`, so keep them within four cache lines.
const _: () = assert!(size_of::<Request<'_>>() <= 256);

/// A request whose JSON fields are all ignored.
#[derive(Default)]
struct EmptyRequest;

impl<'a> FromJsonObject<'a> for EmptyRequest {
    fn member(&mut self, _name: &str, scan: &mut Scanner<'a>) -> Result<(), ParseError> {
        scan.skip_value()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn type_names_map_to_kinds() {
        for kind in Kind::ALL {
            assert_eq!(Kind::ALL[kind.index()], kind);
            if kind.name().ends_with("Request") {
                assert_eq!(Kind::from_type_name(kind.name()), kind);
            }
            assert_eq!(
                Kind::from_type_name(kind.response_kind()),
                Kind::Response,
                "{} is a response",
                kind.response_kind()
            );
        }
        for (name, kind) in [
            ("", Kind::Unknown),
            ("healthcheckrequest", Kind::Unknown),
            ("HealthCheckRequest ", Kind::Unknown),
            ("com.alibaba.nacos.api.remote.request.HealthCheckRequest", Kind::Unknown),
            ("DistroDataRequest", Kind::ClusterOnly),
            ("ConfigChangeClusterSyncRequest", Kind::ClusterOnly),
            ("PushAckRequest", Kind::NoHandler),
            ("SetupAckRequest", Kind::NoHandler),
            ("NotifySubscriberRequest", Kind::NoHandler),
            ("ConfigChangeNotifyRequest", Kind::NoHandler),
            ("LockNotificationRequest", Kind::NoHandler),
            ("McpServerEndpointRequest", Kind::Ai),
            ("ErrorResponse", Kind::Response),
            ("NamingFuzzyWatchChangeNotifyResponse", Kind::Response),
        ] {
            assert_eq!(Kind::from_type_name(name), kind, "{name}");
        }
    }

    #[test]
    fn queries_subscriptions_and_fuzzy_watches_read_service_state() {
        let kinds: Vec<_> =
            Kind::ALL.into_iter().filter(|kind| kind.reads_service_state()).collect();
        let expected =
            [Kind::ServiceQuery, Kind::SubscribeService, Kind::ServiceList, Kind::NamingFuzzyWatch];
        assert_eq!(kinds, expected);
    }

    #[test]
    fn rejects_non_object_bodies() {
        for kind in Kind::ALL {
            let parse = |body: &'static str| Request::parse(kind, body.as_bytes());
            if !kind.has_handler() {
                assert!(parse("{}").is_err(), "{kind:?}");
                continue;
            }
            assert_eq!(parse("{}").unwrap().unwrap().kind(), kind);
            assert_eq!(parse(" null "), Ok(None), "{kind:?}");
            assert_eq!(parse("").unwrap_err().to_string(), "the body is empty, byte 0");
            for body in ["[]", "1", "\"{}\"", "true", "{", "{]", "nul", "{\"a\":}", "\u{0}"] {
                assert!(parse(body).is_err(), "{kind:?} {body}");
            }
        }
    }

    #[test]
    fn unknown_fields_are_skipped_but_must_be_valid_json() {
        let parse = |body: &'static str| Request::parse(Kind::HealthCheck, body.as_bytes());
        let body =
            r#"{"headers":{"a":"b"},"requestId":"1","module":"internal","x":[{"y":[null]}]}"#;
        assert_eq!(parse(body), Ok(Some(Request::HealthCheck)));
        assert!(parse(r#"{"x":[{"y":[nil]}]}"#).is_err());
    }

    #[test]
    fn absent_fields_get_java_defaults() {
        let body = br#"{"instance":{}}"#;
        let Ok(Some(Request::Instance(request))) = Request::parse(Kind::Instance, body) else {
            panic!("not read")
        };
        let instance = request.instance.unwrap();
        assert_eq!((instance.port, instance.weight), (0, 1.0));
        assert!(instance.healthy && instance.enabled && instance.ephemeral);
        assert_eq!((request.namespace, request.operation), (None, None));
    }

    #[test]
    fn explicit_json_nulls_override_field_defaults() {
        let body = br#"{"namespace":null,"instance":{"port":null,"weight":null,"healthy":null,
            "enabled":null,"ephemeral":null,"metadata":null,"ip":null,"clusterName":null}}"#;
        let Ok(Some(Request::Instance(request))) = Request::parse(Kind::Instance, body) else {
            panic!("not read")
        };
        let instance = request.instance.unwrap();
        assert_eq!((instance.port, instance.weight), (0, 0.0));
        assert!(!instance.healthy && !instance.enabled && !instance.ephemeral);
        assert!(instance.metadata.is_empty());
        assert_eq!((instance.ip, instance.cluster_name), (None, None));
    }

    #[test]
    fn last_duplicate_json_field_wins() {
        let body = br#"{"serviceName":"a","instance":{"ip":"x","port":1},"serviceName":"b",
            "instance":{"port":2,"port":3}}"#;
        let Ok(Some(Request::Instance(request))) = Request::parse(Kind::Instance, body) else {
            panic!("not read")
        };
        assert_eq!(request.service_name.as_deref(), Some("b"));
        let instance = request.instance.unwrap();
        assert_eq!((instance.ip, instance.port), (None, 3));
    }

    #[test]
    fn parse_errors_name_the_json_field() {
        for (kind, body, text) in [
            (
                Kind::Instance,
                r#"{"instance":{"port":"http"}}"#,
                "an integer was expected in 'port', byte 26",
            ),
            (Kind::Instance, r#"{"instance":[]}"#, "an object was expected in 'instance', byte 12"),
            (
                Kind::BatchInstance,
                r#"{"instances":[{},null]}"#,
                "expected an instance, found null in 'instances', byte 21",
            ),
            (
                Kind::ServiceQuery,
                r#"{"serviceName":{}}"#,
                "unexpected object in 'serviceName', byte 15",
            ),
            (
                Kind::SubscribeService,
                r#"{"subscribe":"on"}"#,
                "true or false was expected in 'subscribe', byte 17",
            ),
            (
                Kind::ServiceList,
                r#"{"pageNo":3000000000}"#,
                "a number is out of the 32-bit range in 'pageNo', byte 20",
            ),
            (
                Kind::NamingFuzzyWatch,
                r#"{"receivedGroupKeys":{}}"#,
                "an array was expected in 'receivedGroupKeys', byte 21",
            ),
        ] {
            let error = Request::parse(kind, body.as_bytes()).unwrap_err();
            assert_eq!(error.to_string(), text, "{body}");
        }
    }
}
