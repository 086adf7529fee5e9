//! Checks responses for valid protobuf, the expected type, success, and the expected content.
//! Byte-equal responses are decoded only once, so that the generator outpaces the server.

use nacre_client::envelope;
use nacre_proto::client::response::Response;

/// Maximum number of cached valid responses: one for each service or page that is requested.
const CACHED_MAX: usize = 64;

/// Larger responses bypass the main cache; only the latest of them is kept.
const CACHED_BYTES_MAX: usize = 16 << 10;

/// An additional check of the body of a successful response.
pub type BodyCheck = Box<dyn Fn(&[u8]) -> Result<(), String>>;

pub struct ResponseChecker {
    /// Expected response type; `None` if the responses are not a `Payload`.
    kind: Option<&'static str>,
    check_body: BodyCheck,
    cached: Vec<Vec<u8>>,
    cached_large: Option<Vec<u8>>,
    wrong_count: u64,
    first_error: Option<String>,
}

impl ResponseChecker {
    /// Accepts successful responses of type `kind` whose body passes `test`.
    pub fn new(kind: &'static str, test: BodyCheck) -> Self {
        Self { kind: Some(kind), ..Self::without_envelope(test) }
    }

    /// Accepts any message that passes `test`, without decoding it as a Nacos `Payload`.
    pub fn without_envelope(test: BodyCheck) -> Self {
        Self {
            kind: None,
            check_body: test,
            cached: Vec::new(),
            cached_large: None,
            wrong_count: 0,
            first_error: None,
        }
    }

    pub fn accept_any(kind: &'static str) -> Self {
        Self::new(kind, Box::new(|_| Ok(())))
    }

    /// Returns whether the response is valid, and counts it as wrong if not.
    pub fn check(&mut self, message: &[u8]) -> bool {
        if let Some(at) = self.cached.iter().position(|cached| cached == message) {
            if at > 0 {
                self.cached.swap(at, at - 1);
            }
            return true;
        }
        if self.cached_large.as_deref() == Some(message) {
            return true;
        }
        match self.validate(message) {
            Ok(()) => {
                if message.len() <= CACHED_BYTES_MAX {
                    self.cached.truncate(CACHED_MAX - 1);
                    self.cached.push(message.to_vec());
                } else {
                    self.cached_large = Some(message.to_vec());
                }
                true
            }
            Err(reason) => {
                self.wrong_count += 1;
                self.first_error.get_or_insert(reason);
                false
            }
        }
    }

    fn validate(&self, message: &[u8]) -> Result<(), String> {
        let Some(kind) = self.kind else { return (self.check_body)(message) };
        let payload = envelope::decode(message).map_err(|error| error.to_string())?;
        let show = || format!("{} {}", payload.kind, String::from_utf8_lossy(payload.body));
        let outcome: Response = serde_json::from_slice(payload.body)
            .map_err(|error| format!("{error} in {}", show()))?;
        if payload.kind != kind || outcome.result_code != 200 {
            return Err(format!("wanted a successful {kind}, got {}", show()));
        }
        (self.check_body)(payload.body).map_err(|reason| format!("{reason} in {}", show()))
    }

    /// Returns the number of wrong responses so far, and resets it.
    pub fn take_wrong_count(&mut self) -> u64 {
        self.first_error = None;
        std::mem::take(&mut self.wrong_count)
    }

    pub fn errors(&self) -> (u64, Option<&str>) {
        (self.wrong_count, self.first_error.as_deref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_proto::client::response::ServiceListResponse;

    fn encode_payload(kind: &str, body: &str) -> Vec<u8> {
        let mut out = Vec::new();
        envelope::encode(kind, "", &[], body.as_bytes(), &mut out);
        out
    }

    #[test]
    fn accepts_only_successful_responses_of_expected_type() {
        let mut checker = ResponseChecker::accept_any("HealthCheckResponse");
        let good = encode_payload("HealthCheckResponse", r#"{"resultCode":200}"#);
        assert!(checker.check(&good) && checker.check(&good));
        assert_eq!(checker.errors(), (0, None));
        for bad in [
            encode_payload("HealthCheckResponse", r#"{"resultCode":500,"errorCode":301}"#),
            encode_payload("InstanceResponse", r#"{"resultCode":200}"#),
            encode_payload("HealthCheckResponse", "{"),
            vec![0xff],
        ] {
            assert!(!checker.check(&bad));
        }
        let (wrong, first) = checker.errors();
        assert_eq!(wrong, 4);
        assert!(first.unwrap().contains("301"), "{first:?}");
    }

    #[test]
    fn cached_valid_response_does_not_hide_a_different_invalid_one() {
        let test = |body: &[u8]| {
            let list: ServiceListResponse = serde_json::from_slice(body).unwrap();
            if list.count == 2 { Ok(()) } else { Err(format!("count {}", list.count)) }
        };
        let mut checker = ResponseChecker::new("ServiceListResponse", Box::new(test));
        assert!(checker.check(&encode_payload("ServiceListResponse", r#"{"count":2}"#)));
        assert!(!checker.check(&encode_payload("ServiceListResponse", r#"{"count":1}"#)));
        assert!(checker.check(&encode_payload("ServiceListResponse", r#"{"count":2}"#)));
        assert_eq!(checker.errors().0, 1);
    }
}
