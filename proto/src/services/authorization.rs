//! Messages of Envoy's external authorization service, `envoy.service.auth.v3`.

pub use crate::generated::external::authorization::*;

pub const CHECK: &str = "/envoy.service.auth.v3.Authorization/Check";

impl CheckResponse {
    pub fn is_allowed(&self) -> bool {
        self.status.as_ref().is_none_or(|status| status.code == 0) && self.denied_response.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message;

    /// The byte strings are responses as grpc-go encodes them.
    #[test]
    fn only_ok_response_allows_request() {
        for (bytes, allows) in [
            (&b""[..], true),
            (b"\x0a\x00", true),
            (b"\x0a\x00\x1a\x00", true),
            (b"\x0a\x02\x08\x07", false),
            (b"\x0a\x02\x08\x07\x12\x05\x0a\x03\x08\x93\x03", false),
            (b"\x12\x00", false),
        ] {
            let response = CheckResponse::decode(bytes).expect("a valid CheckResponse");
            assert_eq!(response.is_allowed(), allows, "{bytes:x?}");
        }
    }
}
