//! Logs the agent in to a server to obtain an access token.

use crate::http_client;
use crate::report::Report;
use crate::settings::connection::{ConnectionSettings, Login, ServerEndpoint};
use http::{HeaderValue, StatusCode};
use nacre_transport::outbound::http::RequestError;
use serde_json::Value;

#[derive(Debug, thiserror::Error)]
pub enum LoginError {
    #[error("{0}")]
    Secret(String),
    #[error(transparent)]
    Http(#[from] RequestError),
    #[error("the server did not respond in time")]
    Timeout,
    #[error("HTTP status {0}; check the user, the password and the context path")]
    Rejected(StatusCode),
    #[error("the token is missing or has invalid characters")]
    InvalidToken,
    #[error("the server requires authentication; use --user or --token-file")]
    NoCredentials,
}

/// Returns the `authorization` header value, by logging in or by reading the configured token.
pub async fn authorization_header(
    settings: &ConnectionSettings,
    server: &ServerEndpoint,
    report: &Report,
) -> Result<HeaderValue, LoginError> {
    let token = match &settings.login {
        Login::None => return Err(LoginError::NoCredentials),
        Login::Token(token) => token.read().map_err(LoginError::Secret)?,
        Login::Password { user, password } => {
            let password = password.read().map_err(LoginError::Secret)?;
            let form = Some([("username", user.clone()), ("password", password)]);
            let (url, trust) =
                (server.endpoint.url() + "/v3/auth/user/login", server.trust.as_ref());
            let (status, body) =
                http_client::request(url, trust, form, settings.timeout, report).await?;
            if !status.is_success() {
                return Err(LoginError::Rejected(status));
            }
            let body: Value = serde_json::from_slice(&body).unwrap_or_default();
            body["accessToken"].as_str().ok_or(LoginError::InvalidToken)?.to_owned()
        }
    };
    let value = HeaderValue::try_from(format!("Bearer {token}"));
    let mut value = value.or(Err(LoginError::InvalidToken))?;
    value.set_sensitive(true);
    Ok(value)
}
