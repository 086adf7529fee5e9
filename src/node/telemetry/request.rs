//! Request labels for metrics. They come from fixed lists, so clients cannot create time series.

use nacre_proto::request::{Kind, Module};

/// The labels of a request type in the `grpc_server_requests` metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestKindLabels {
    pub index: usize,
    pub class: &'static str,
    pub module: &'static str,
}

pub const KIND_COUNT: usize = Kind::ALL.len();

pub const fn kind_labels(kind: Kind) -> RequestKindLabels {
    let class = match kind {
        Kind::ClusterOnly => "cluster",
        Kind::NoHandler => "unsupported",
        named => named.name(),
    };
    let module = match kind {
        Kind::Ai => "ai",
        Kind::NoHandler | Kind::Unknown => "unknown",
        known => match known.module() {
            Module::Internal => "internal",
            Module::Naming => "naming",
            Module::Config => "config",
        },
    };
    RequestKindLabels { index: kind.index(), class, module }
}

/// Error codes that are counted separately. All other codes are counted as "other".
const CODES: [(i32, &str); 11] = [
    (0, "0"),
    (300, "300"),
    (301, "301"),
    (302, "302"),
    (400, "400"),
    (403, "403"),
    (500, "500"),
    (502, "502"),
    (503, "503"),
    (50310, "50310"),
    (50311, "50311"),
];

/// Number of error code labels: those in `CODES`, and "other".
pub const OUTCOMES: usize = CODES.len() + 1;

/// Returns the index of the counter for a response's `errorCode`. Code 0 is success.
pub fn outcome_index(error_code: i32) -> usize {
    CODES.iter().position(|(code, _)| *code == error_code).unwrap_or(CODES.len())
}

pub fn error_code_label(column: usize) -> &'static str {
    CODES.get(column).map_or("other", |(_, text)| text)
}

/// Separately counted HTTP statuses, with Nacos' `outcome` label. The rest count as "other".
const STATUS_TAGS: [(u16, &str, &str); 13] = [
    (200, "200", "SUCCESS"),
    (304, "304", "REDIRECTION"),
    (400, "400", "CLIENT_ERROR"),
    (401, "401", "CLIENT_ERROR"),
    (403, "403", "CLIENT_ERROR"),
    (404, "404", "CLIENT_ERROR"),
    (405, "405", "CLIENT_ERROR"),
    (409, "409", "CLIENT_ERROR"),
    (410, "410", "CLIENT_ERROR"),
    (413, "413", "CLIENT_ERROR"),
    (500, "500", "SERVER_ERROR"),
    (501, "501", "SERVER_ERROR"),
    (503, "503", "SERVER_ERROR"),
];

/// Number of status labels: those in `STATUS_TAGS`, and "other".
pub const STATUSES: usize = STATUS_TAGS.len() + 1;

pub fn status_index(status: u16) -> usize {
    STATUS_TAGS.iter().position(|(known, ..)| *known == status).unwrap_or(STATUS_TAGS.len())
}

pub fn status_labels(column: usize) -> (&'static str, &'static str) {
    STATUS_TAGS.get(column).map_or(("other", "UNKNOWN"), |(_, text, outcome)| (text, outcome))
}

/// HTTP methods that are counted separately. All other methods are counted as `UNKNOWN`.
pub const METHOD_TAGS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "DELETE", "PATCH", "UNKNOWN"];

pub const METHODS: usize = METHOD_TAGS.len();

pub fn method_index(method: &str) -> usize {
    METHOD_TAGS.iter().position(|known| *known == method).unwrap_or(METHODS - 1)
}

/// Upper bounds of the latency buckets, in microseconds: a 1-2-5 series up to 10 s.
pub const BUCKET_BOUNDS_US: [u64; 22] = [
    1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 20_000, 50_000, 100_000,
    200_000, 500_000, 1_000_000, 2_000_000, 5_000_000, 10_000_000,
];

/// Number of buckets: one per bound, and one for higher latencies.
pub const BUCKETS: usize = BUCKET_BOUNDS_US.len() + 1;

pub fn bucket_index(latency_us: u64) -> usize {
    BUCKET_BOUNDS_US.partition_point(|bound| *bound < latency_us)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_type_labels_match_those_of_earlier_releases() {
        for (kind, class, module) in [
            (Kind::ServerCheck, "ServerCheckRequest", "internal"),
            (Kind::HealthCheck, "HealthCheckRequest", "internal"),
            (Kind::Instance, "InstanceRequest", "naming"),
            (Kind::ConfigQuery, "ConfigQueryRequest", "config"),
            (Kind::ClusterOnly, "cluster", "internal"),
            (Kind::Response, "response", "internal"),
            (Kind::NoHandler, "unsupported", "unknown"),
            (Kind::Unknown, "unknown", "unknown"),
        ] {
            assert_eq!((kind_labels(kind).class, kind_labels(kind).module), (class, module));
        }
    }

    #[test]
    fn unlisted_error_codes_are_labelled_other() {
        assert_eq!(error_code_label(outcome_index(0)), "0");
        assert_eq!(error_code_label(outcome_index(503)), "503");
        assert_eq!(error_code_label(outcome_index(-401)), "other");
        assert_eq!(outcome_index(12345), OUTCOMES - 1);
    }

    #[test]
    fn bucket_bounds_are_inclusive() {
        for (at, bound) in BUCKET_BOUNDS_US.iter().enumerate() {
            assert_eq!(bucket_index(*bound), at);
            assert_eq!(bucket_index(*bound + 1), at + 1);
        }
        assert_eq!(bucket_index(0), 0);
        assert_eq!(bucket_index(u64::MAX), BUCKETS - 1);
    }
}
