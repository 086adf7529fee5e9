//! All error codes of the protocol (`grpc-protocol.md` 3.3).

/// `resultCode` of a success.
pub const RESULT_OK: i32 = 200;

/// The `resultCode` of a failed request. The reason is in `errorCode`.
pub const RESULT_FAIL: i32 = 500;

/// Declares the error codes, each with its doc, name, number and Nacos' default text (or "").
macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident = $number:literal, $text:literal;)*) => {
        /// An error code: the `errorCode` of a gRPC response, or the `code` of an HTTP result.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[repr(i32)]
        pub enum Code { $($(#[$doc])* $name = $number,)* }

        impl Code {
            pub const ALL: &[Code] = &[$(Code::$name),*];

            pub const fn from_number(number: i32) -> Option<Code> {
                match number {
                    $($number => Some(Code::$name),)*
                    _ => None,
                }
            }

            /// Nacos' default text; empty for codes whose text differs with each use.
            pub const fn text(self) -> &'static str {
                match self { $(Code::$name => $text,)* }
            }
        }
    };
}

impl Code {
    /// The queried config does not exist. SDKs distinguish this use of 300 by the response type.
    pub const CONFIG_NOT_FOUND: Code = Code::InvalidServerStatus;

    pub const fn number(self) -> i32 {
        self as i32
    }
}

codes! {
    Success = 0, "success";
    /// A message could not be serialized to JSON.
    Serialize = 100, "";
    /// A message could not be parsed as JSON before it reached a handler.
    Deserialize = 101, "";

    /// Never sent by a server: the client itself rejects a parameter.
    ClientInvalidParam = -400, "";
    /// The client registered or subscribed on a connection that was not set up for naming.
    ClientDisconnect = -401, "";
    /// Defined by the protocol, but never sent by a server.
    ClientNotFound = -404, "";
    /// Defined by the protocol, but never sent by a server.
    ClientError = -500, "";
    /// Never sent by a server.
    ClientOverThreshold = -503, "";

    /// The server is still starting.
    InvalidServerStatus = 300, "";
    /// The connection is not registered. Reserved for this case, because clients reconnect on it.
    UnRegister = 301, "";
    NoHandler = 302, "";
    /// HTTP only: the write must be sent to another node.
    WriteRedirect = 307, "";
    InvalidParam = 400, "";
    /// Permission denied. The client logs in again.
    NoRight = 403, "";
    /// The named object does not exist. Used for MCP servers.
    NotFound = 404, "";
    /// The object already exists. Used for versions of MCP servers.
    Conflict = 409, "";
    /// Used by HTTP only.
    ConfigAlreadyExists = 410, "";
    ServerError = 500, "";
    /// The protocol defines the operation, but this server does not implement it.
    ServerNotImplemented = 501, "";
    /// The body is malformed, or the sender is not allowed to send this request type.
    BadGateway = 502, "";
    /// Rate limited. The response is delayed by a second to slow down clients that retry in a loop.
    OverThreshold = 503, "";

    /// Response to a heartbeat: the instance is registered.
    NamingOk = 10_200, "";
    /// Response to a heartbeat: the instance is unknown, the client must register it again.
    NamingNotFound = 20_404, "";
    /// A naming request failed and must not be retried.
    NamingNoNeedRetry = 21_600, "";

    ClusterQuotaReached = 5031, "cluster quota reached";
    GroupQuotaReached = 5032, "group quota reached";
    TenantQuotaReached = 5033, "tenant quota reached";
    ContentTooLarge = 5034, "content size over limit";

    ParameterMissing = 10_000, "parameter missing";
    AccessDenied = 10_001, "access denied";
    DataAccessError = 10_002, "data access error";

    TenantParamError = 20_001, "'tenant' parameter error";
    ParameterValidateError = 20_002, "parameter validate error";
    MediaTypeError = 20_003, "MediaType Error";
    ResourceNotFound = 20_004, "resource not found";
    ResourceConflict = 20_005, "resource conflict";
    ConfigListenerIsNull = 20_006, "config listener is null";
    ConfigListenerError = 20_007, "config listener error";
    InvalidDataId = 20_008, "invalid dataId";
    ParameterMismatch = 20_009, "parameter mismatch";
    GrayOverMaxVersion = 20_010, "gray version over max count";
    GrayRuleFormatInvalid = 20_011, "gray rule format invalid";
    GrayRuleVersionInvalid = 20_012, "gray rule version invalid";
    GrayNameUnrecognized = 20_013, "gray name not recognized";
    /// An approval policy forbids a direct write. Nacos does not have this code.
    ApprovalRequired = 20_100, "approval required";

    ServiceNameError = 21_000, "service name error";
    WeightError = 21_001, "weight error";
    InstanceMetadataError = 21_002, "instance metadata error";
    InstanceNotFound = 21_003, "instance not found";
    InstanceError = 21_004, "instance error";
    ServiceMetadataError = 21_005, "service metadata error";
    SelectorError = 21_006, "selector error";
    ServiceAlreadyExist = 21_007, "service already exist";
    ServiceNotExist = 21_008, "service not exist";
    ServiceDeleteFailure = 21_009, "service delete failure";
    HealthyParamMiss = 21_010, "healthy param miss";
    HealthCheckRunning = 21_011, "health check still running";

    IllegalNamespace = 22_000, "illegal namespace";
    NamespaceNotExist = 22_001, "namespace not exist";
    NamespaceAlreadyExist = 22_002, "namespace already exist";

    IllegalState = 23_000, "illegal state";
    NodeInfoError = 23_001, "node info error";
    NodeDownFailure = 23_002, "node down failure";

    /// Used in HTTP results; the gRPC equivalent is [`Code::ServerError`].
    ResultServerError = 30_000, "server error";
    ApiDeprecated = 40_000, "API deprecated.";
    ApiFunctionDisabled = 40_001, "API function disabled.";

    McpServerNotFound = 50_000, "MCP server not found";
    McpVersionNotFound = 50_001, "MCP server version not found";
    McpVersionExists = 50_002, "MCP server version has existed";
    McpEndpointNotFound = 50_003, "MCP endpoint service not found";
    /// An AI registry client's HTTP endpoints have expired; it must register them again.
    HttpClientNotFound = 50_404, "HTTP client not found";

    /// Too many distinct fuzzy watch patterns on this node.
    FuzzyWatchPatternOverLimit = 50_310, "fuzzy watch pattern over limit";
    /// A pattern matches more names than allowed; the watch stays active.
    FuzzyWatchMatchOverLimit = 50_311, "fuzzy watch pattern matched count over limit";

    ImportMetadataIllegal = 100_002, "imported metadata invalid";
    ImportNoValidData = 100_003, "no valid data was read";
    ImportParseFailed = 100_004, "failed to parse data";
    ImportFileEmpty = 100_005, "imported file is empty";
    ImportNothingSelected = 100_006, "no configuration selected";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_codes_are_one_to_one() {
        for code in Code::ALL {
            assert_eq!(Code::from_number(code.number()), Some(*code));
        }
        assert_eq!(Code::from_number(1), None);
        assert_eq!(Code::UnRegister.number(), 301);
        assert_eq!(Code::CONFIG_NOT_FOUND.number(), 300);
        assert_eq!(Code::FuzzyWatchPatternOverLimit.text(), "fuzzy watch pattern over limit");
    }
}
