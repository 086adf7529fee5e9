//! The two gRPC methods (`grpc-protocol.md` 1.1).

use nacre_transport::grpc::{CallKind, Method};

/// `/Request/request`: the unary method, with one request and one response payload.
pub const UNARY: Method = Method { id: 0, kind: CallKind::Unary };

/// `/BiRequestStream/requestBiStream`: receives the setup and acknowledgements, and sends pushes.
pub const STREAM: Method = Method { id: 1, kind: CallKind::Bidi };

/// Maps a request path to its method. `None` results in `UNIMPLEMENTED`.
pub fn method_for_path(path: &[u8]) -> Option<Method> {
    match path {
        b"/Request/request" => Some(UNARY),
        b"/BiRequestStream/requestBiStream" => Some(STREAM),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_paths_match_a_method() {
        assert_eq!(method_for_path(b"/Request/request"), Some(UNARY));
        assert_eq!(method_for_path(b"/BiRequestStream/requestBiStream"), Some(STREAM));
        for wrong in
            ["", "/", "/Request", "/request/request", "/Request/request/", "/Request/requestX"]
        {
            assert_eq!(method_for_path(wrong.as_bytes()), None, "{wrong}");
        }
    }
}
