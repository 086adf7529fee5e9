//! How SDKs renew their tokens (`auth.md` 5). `sdk` is the version text of a connection's setup.

const JAVA_PREFIX: &str = "Nacos-Java-Client:v";

/// Whether the SDK logs in again while a fifteenth of its token's lifetime remains, or earlier.
/// Python waits until ten seconds remain.
pub fn renews_early(sdk: &str) -> bool {
    sdk.starts_with(JAVA_PREFIX) || sdk.starts_with("Nacos-Go-Client")
}

/// The JVM option that the SDK's config client needs on a host with few CPUs. Without it, endless
/// loops occupy all its worker threads, so that it logs in only once.
pub fn login_thread_option(sdk: &str) -> Option<&'static str> {
    let parts: Vec<_> = sdk.strip_prefix(JAVA_PREFIX)?.split(['.', '-']).take(3).collect();
    match parts[..] {
        ["3", "0", "0" | "1" | "2" | "3"] | ["3", "1", "0"] => Some("-DclientWorkerThreadCount=4"),
        ["2", "0", "0" | "1" | "2" | "3"] => Some("-XX:ActiveProcessorCount=2"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_affected_versions_get_a_jvm_option() {
        let option = |version: &str| login_thread_option(&format!("{JAVA_PREFIX}{version}"));

        assert_eq!(option("3.0.0-BETA"), Some("-DclientWorkerThreadCount=4"));
        assert_eq!(option("3.1.0"), Some("-DclientWorkerThreadCount=4"));
        assert_eq!(option("2.0.3"), Some("-XX:ActiveProcessorCount=2"));
        assert_eq!(["2.0.4", "3.1.1", "3.0.30", ""].map(option), [None; 4]);
        assert_eq!(login_thread_option("Nacos-Go-Client:v2.0.3"), None);
    }
}
