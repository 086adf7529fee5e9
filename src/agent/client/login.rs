//! Obtains an access token.

use crate::http_client::{self, HttpError};
use crate::report::Report;
use crate::settings::connection::{Login, Server};
use http::{HeaderValue, StatusCode};
use serde_json::Value;
use url::form_urlencoded::Serializer;

#[derive(Debug, thiserror::Error)]
pub enum LoginError {
    #[error("{0}")]
    Secret(String),
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("the server did not respond in time")]
    Timeout,
    #[error("HTTP status {0}; check the user, the password and the context path")]
    Rejected(StatusCode),
    #[error("the token is missing or has invalid characters")]
    InvalidToken,
    #[error("the server requires authentication; use --user or --token-file")]
    NoCredentials,
}

/// The value of the `authorization` header.
pub async fn authorization(
    login: &Login,
    server: &Server,
    report: &Report,
) -> Result<HeaderValue, LoginError> {
    let token = match login {
        Login::None => return Err(LoginError::NoCredentials),
        Login::Token(token) => token.read().map_err(LoginError::Secret)?,
        Login::Password { user, password } => {
            let password = password.read().map_err(LoginError::Secret)?;
            let pairs = [("username", user), ("password", &password)];
            let form = Serializer::new(String::new()).extend_pairs(pairs).finish();
            let mut endpoint = server.endpoint.clone();
            endpoint.target.push_str("/v3/auth/user/login");
            let (status, body) =
                http_client::request(&endpoint, server.trust.as_ref(), Some(form), report).await?;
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
