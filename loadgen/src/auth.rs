//! The access token that clients send with their requests.

use nacre_client::envelope;
use serde::Deserialize;
use std::net::SocketAddr;
use std::time::Duration;
use std::{fmt, io};

pub(crate) const LOGIN_PATH: &str = "/nacos/v1/auth/users/login";
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

/// An access token. `Debug` hides it.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AccessToken {
    access_token: String,
}

impl AccessToken {
    pub fn new(access_token: String) -> Self {
        Self { access_token }
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.access_token
    }

    /// Logs in over plain HTTP. `server` is the address of the HTTP port.
    pub fn log_in(server: SocketAddr, username: &str, password: &str) -> io::Result<Self> {
        let failed = |reason: &dyn fmt::Display| {
            io::Error::other(format!("failed to log in to {server} as {username}: {reason}"))
        };
        let config = ureq::Agent::config_builder().proxy(None).max_redirects(0);
        let agent = config.timeout_global(Some(LOGIN_TIMEOUT)).build().new_agent();
        let body = agent
            .post(format!("http://{server}{LOGIN_PATH}"))
            .send_form([("username", username), ("password", password)])
            .and_then(|mut response| response.body_mut().read_to_vec())
            .map_err(|error| failed(&error))?;
        serde_json::from_slice(&body).map_err(|_| failed(&"the response has no accessToken"))
    }

    /// Copies a gRPC request with the token added; `None` if SDKs send that request without one.
    pub(crate) fn add_to_request(&self, message: &[u8]) -> Option<Vec<u8>> {
        let mut request = envelope::decode(message.get(envelope::PREFIX_BYTES..)?).ok()?;
        if request.kind == "HealthCheckRequest" {
            return None;
        }
        request.headers.push(("accessToken", &self.access_token));
        let mut out = Vec::with_capacity(message.len() + 2 * self.access_token.len());
        let envelope::Envelope { kind, client_ip, headers, body } = request;
        envelope::encode_message(kind, client_ip, &headers, body, &mut out);
        Some(out)
    }
}

impl fmt::Debug for AccessToken {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Token(…)")
    }
}
