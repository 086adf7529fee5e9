//! Console login through an OpenID provider (`auth.md` 17): the browser is redirected to it,
//! returns with an authorization code, and the page exchanges the code for a token of this server.
//!
//! The server stores no login state: it derives the state from a random value in an HttpOnly
//! cookie. The token never appears in a URL.

use nacre_api::http_api::identity::{denial_to_error, login_reply};
use nacre_api::http_api::input::Input;
use nacre_api::http_api::{Api, Outcome};
use nacre_auth::oidc::attempt::LoginAttempt;
use nacre_auth::oidc::client::CodeGrant;
use nacre_auth::oidc::{OidcProvider, url_encode};
use nacre_messages::requests::FinishSingleSignOn;
use nacre_proto::code::Code;
use nacre_shards::auth::Denial;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_transport::http1::header::{self, HeaderValue};
use nacre_transport::http1::reply::{self, Reply};

const LOGIN_TIMEOUT_S: u32 = 600;

pub(super) fn require_provider(api: &Api) -> Result<&OidcProvider, CallError> {
    let oidc = api.authenticator.policy().oidc.as_deref();
    oidc.filter(|oidc| !oidc.settings.redirect_uri.is_empty()).ok_or_else(|| {
        let text = "single sign-on is not configured; see nacre.auth.oidc.redirect-uri";
        CallError::new(ErrorKind::NotFound, Code::ResourceNotFound, text)
    })
}

pub(super) async fn begin_login(api: &Api, oidc: &OidcProvider) -> Outcome {
    let metadata = api.authenticator.provider_metadata().await.map_err(denial_to_error)?;
    let attempt = LoginAttempt::generate();
    let rules = &oidc.settings;
    let mut address = metadata.authorization_url.clone();
    let mut separator = if address.contains('?') { '&' } else { '?' };
    for (name, value) in [
        ("response_type", "code"),
        ("client_id", &rules.client_id),
        ("redirect_uri", &rules.redirect_uri),
        ("scope", &rules.scope),
        ("state", &attempt.state()),
        ("nonce", &attempt.nonce()),
        ("code_challenge", &attempt.pkce_challenge()),
        ("code_challenge_method", "S256"),
    ] {
        address.push_str(&format!("{separator}{name}={}", url_encode(value)));
        separator = '&';
    }
    Ok(with_login_cookie(redirect(&address), oidc, &attempt.cookie(), LOGIN_TIMEOUT_S))
}

/// Redirects to the login page with the authorization code in the URL fragment, which browsers do
/// not send to servers. The URL is relative, because a proxy may add a path prefix.
pub(super) fn handle_callback(input: &Input<'_>) -> Outcome {
    let mut address = "../../../#/login".to_owned();
    let mut separator = '?';
    for name in ["code", "state", "error"] {
        if let Some(value) = input.get(name) {
            address.push_str(&format!("{separator}{name}={}", url_encode(value)));
            separator = '&';
        }
    }
    Ok(redirect(&address))
}

pub(super) async fn finish_login(
    api: &Api,
    input: &Input<'_>,
    FinishSingleSignOn { code, state }: FinishSingleSignOn,
) -> Outcome {
    let oidc = require_provider(api)?;
    let name = login_cookie_name(oidc);
    let cookies = input.headers.get_all(header::COOKIE).iter();
    let mut cookies = cookies.filter_map(|line| line.to_str().ok()).flat_map(|it| it.split(';'));
    let value = cookies.find_map(|cookie| cookie.trim().strip_prefix(name)?.strip_prefix('='));
    let attempt =
        value.and_then(LoginAttempt::from_cookie).filter(|attempt| attempt.state() == state);
    let Some(attempt) = attempt else {
        let text = "this login was not started in this browser or has timed out; log in again";
        return Err(CallError::new(ErrorKind::Forbidden, Code::AccessDenied, text));
    };
    let (verifier, nonce) = (attempt.pkce_verifier(), attempt.nonce());
    let exchange = CodeGrant { code, verifier, nonce };
    let login = api.authenticator.exchange_code(exchange, input.source).await.map_err(
        |denial| match denial {
            Denial::InvalidToken | Denial::BadAlgorithm | Denial::Expired => {
                let text = "the identity provider did not confirm this login; see the server log";
                CallError::new(ErrorKind::Forbidden, Code::AccessDenied, text)
            }
            other => denial_to_error(other),
        },
    )?;
    Ok(with_login_cookie(login_reply(&login), oidc, "", 0))
}

fn redirect(address: &str) -> Reply {
    reply::with_header(
        nacre_api::console::redirect(address),
        header::REFERRER_POLICY,
        "no-referrer",
    )
}

/// With the `__Host-` prefix, browsers accept the cookie only from this host and over TLS.
fn login_cookie_name(oidc: &OidcProvider) -> &'static str {
    if is_over_tls(oidc) { "__Host-nacre-login" } else { "nacre-login" }
}

fn is_over_tls(oidc: &OidcProvider) -> bool {
    oidc.settings.redirect_uri.starts_with("https://")
}

fn with_login_cookie(mut reply: Reply, oidc: &OidcProvider, value: &str, seconds: u32) -> Reply {
    let secure = if is_over_tls(oidc) { "; Secure" } else { "" };
    let name = login_cookie_name(oidc);
    let cookie =
        format!("{name}={value}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Lax{secure}");
    if let Ok(cookie) = HeaderValue::from_str(&cookie) {
        reply.headers_mut().insert(header::SET_COOKIE, cookie);
    }
    reply
}
