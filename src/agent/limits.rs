//! Size and count limits. `agent.md` ("Limits") lists what happens when each is reached.

/// Maximum watched configs and services. With one call per registered service and the keepalive,
/// they must fit in a connection's 256 concurrent calls.
pub const WATCHES_MAX: usize = 200;
pub const SERVICES_MAX: usize = 50;

/// Maximum size of a settings, template, password, token or CA file.
pub const INPUT_FILE_BYTES_MAX: usize = 1 << 20;

/// Maximum size of a config or an instance list from the server.
pub const MESSAGE_BYTES_MAX: usize = 32 << 20;

/// Maximum size of the response to a login or a health check.
pub const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Maximum output size of a template, and maximum number of instructions that it may execute.
pub const TEMPLATE_BYTES_MAX: usize = 32 << 20;
pub const TEMPLATE_FUEL: u64 = 5_000_000;

/// Maximum connections to all local ports together; well below the usual 1,024 descriptors.
pub const CONNECTIONS_MAX: usize = 512;

/// Maximum size of a Redis command. This also bounds the recursion of the decoder.
pub const REDIS_COMMAND_BYTES_MAX: usize = 2_048;

pub const REDIS_SUBSCRIPTIONS_MAX: usize = 256;

/// Maximum total size of the variables from a config. Linux accepts this under any stack limit.
pub const ENVIRONMENT_BYTES_MAX: usize = 128 << 10;

/// Maximum size of a YAML or JSON config that the main thread parses into environment variables.
pub const ENVIRONMENT_DOCUMENT_BYTES_MAX: usize = 1 << 20;

/// Maximum nesting depth of a YAML config, because the parser is recursive.
pub const YAML_DEPTH_MAX: usize = 32;

/// Maximum number of scalars, lists and maps in a YAML config.
pub const YAML_NODES_MAX: usize = 250_000;

pub const LOG_LINES_MAX: usize = 256;
