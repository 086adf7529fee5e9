//! Defects of client SDKs that the server works around (`docs/clients.md`).

/// The workarounds that one client needs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Quirks {
    /// The client cannot parse a `ServiceInfo` without `allIPs`, the Nacos 2.x name of `allIps`.
    pub requires_legacy_all_ips: bool,
    /// The client caches a subscribe response even if it has already received a newer push.
    pub caches_stale_responses: bool,
    /// After a reconnect, the client ignores the subscribe response, and caches the first push
    /// whatever its revision.
    pub ignores_resubscribe_responses: bool,
    /// The client cannot parse an agent card whose `securityRequirements` have the A2A 1.0 form.
    pub requires_flat_security: bool,
    pub receive_limit: ReceiveLimit,
}

/// The size of the largest gRPC message that an SDK accepts, after decompression.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ReceiveLimit {
    /// Probably gRPC's default of 4 MiB.
    #[default]
    Unknown,
    /// 4 MiB, which the application cannot raise.
    Fixed,
    /// 10 MiB, unless the application has raised it.
    Configurable,
}

impl ReceiveLimit {
    /// The limit of an application that has not changed it.
    pub const fn default_bytes(self) -> usize {
        match self {
            Self::Unknown | Self::Fixed => 4 << 20,
            Self::Configurable => 10 << 20,
        }
    }
}

/// Whether the SDK repeats a query without a pause while its response is too large. Only such an
/// SDK gets a delayed error instead; that error would stop the config listeners of the Rust SDK.
pub fn repeats_oversized_queries(client_version: &str) -> bool {
    client_version.starts_with("Nacos-Python-Client")
}

/// The first version of the Rust SDK that accepts `allIps`.
const RUST_ALL_IPS_SINCE: [u32; 3] = [0, 5, 2];

/// The first version of the Java SDK that accepts security requirements in the A2A 1.0 form.
const JAVA_WRAPPED_SECURITY_SINCE: [u32; 3] = [3, 3, 1];

impl Quirks {
    /// Derives the workarounds from the `clientVersion` of a connection setup or from an HTTP user
    /// agent. Unknown clients need none.
    pub fn new(client_version: &str) -> Self {
        let (sdk, version) = client_version.split_once(':').unwrap_or((client_version, ""));
        let is_old_rust = sdk == "Nacos-Rust-Client"
            && parse_version(version).is_some_and(|version| version < RUST_ALL_IPS_SINCE);
        let is_java_or_port = matches!(sdk, "Nacos-Java-Client" | "Nacos-CSharp-Client");
        let is_old_java = sdk == "Nacos-Java-Client"
            && parse_version(version).is_none_or(|version| version < JAVA_WRAPPED_SECURITY_SINCE);
        // The Java maintainer SDK sends only the user agent of the JDK.
        let is_maintainer = sdk.starts_with("Java/");
        let receive_limit = match sdk {
            "Nacos-Python-Client" | "Nacos-Rust-Client" | "Nacos-CSharp-Client" => {
                ReceiveLimit::Fixed
            }
            "Nacos-Java-Client" | "Nacos-Go-Client" => ReceiveLimit::Configurable,
            _ => ReceiveLimit::Unknown,
        };
        Self {
            receive_limit,
            requires_flat_security: is_old_java || is_maintainer,
            requires_legacy_all_ips: sdk == "Nacos-Hyperf-Client" || is_old_rust,
            caches_stale_responses: is_java_or_port,
            ignores_resubscribe_responses: is_java_or_port,
        }
    }
}

/// Parses `1.2.3`, `v1.2.3` or `1.2.3-beta`.
fn parse_version(text: &str) -> Option<[u32; 3]> {
    let mut numbers = text.trim_start_matches('v').split(['.', '-', '+']);
    let mut next = || numbers.next()?.parse().ok();
    Some([next()?, next()?, next()?])
}

/// Returns true if an HTTP request may come from a Nacos SDK, which may advertise gzip without
/// decoding it because Nacos never compresses. SDKs copy the Java SDK's `Accept-Encoding` with the
/// obsolete `sdch`; the C++ SDK sends `Client-Version` and no user agent.
pub fn may_lack_gzip_support(
    user_agent: &str,
    has_client_version: bool,
    accept_encoding: &str,
) -> bool {
    has_client_version || is_sdk(user_agent) || accept_encoding.contains("sdch")
}

pub fn is_sdk(agent: &str) -> bool {
    agent.get(..5).is_some_and(|start| start.eq_ignore_ascii_case("nacos"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quirks_depend_on_sdk_and_version() {
        for (client, requires_legacy_all_ips, caches_stale_responses) in [
            ("Nacos-Hyperf-Client:v3.1", true, false),
            ("Nacos-Hyperf-Client", true, false),
            ("Nacos-Rust-Client:0.3.0-alpha", true, false),
            ("Nacos-Rust-Client:0.5.1", true, false),
            ("Nacos-Rust-Client:0.5.2", false, false),
            ("Nacos-Rust-Client:0.10.0", false, false),
            ("Nacos-Rust-Client:unknown", false, false),
            ("Nacos-Java-Client:v2.5.1", false, true),
            ("Nacos-CSharp-Client:v1.3.10", false, true),
            ("Nacos-Go-Client:v2.2.7", false, false),
            ("", false, false),
        ] {
            let expected = Quirks {
                requires_legacy_all_ips,
                caches_stale_responses,
                ignores_resubscribe_responses: caches_stale_responses,
                requires_flat_security: client == "Nacos-Java-Client:v2.5.1",
                ..Quirks::new(client)
            };
            assert_eq!(Quirks::new(client), expected, "{client}");
        }
        assert!(Quirks::new("Nacos-Java-Client:v3.3.0").requires_flat_security);
        assert!(Quirks::new("Java/17.0.15").requires_flat_security);
        assert!(!Quirks::new("Nacos-Java-Client:v3.3.1").requires_flat_security);
    }

    #[test]
    fn gzip_is_disabled_for_any_request_with_an_sdk_header() {
        assert!(may_lack_gzip_support("", true, "gzip"));
        assert!(may_lack_gzip_support("nacos-go-sdk", false, "gzip"));
        assert!(may_lack_gzip_support("", false, "gzip,deflate,sdch"));
        assert!(!may_lack_gzip_support("curl/7.88.1", false, "deflate, gzip, br"));
        assert!(!may_lack_gzip_support("ééé", false, "gzip"));
    }
}
