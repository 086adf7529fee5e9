//! Credentials in a request (`auth.md` 2.1, 2.2).

/// Names of the credentials in gRPC and HTTP headers and in parameters; case is ignored.
pub const AUTHORIZATION: &str = "Authorization";
pub const ACCESS_TOKEN: &str = "accessToken";
pub const USERNAME: &str = "username";
pub const PASSWORD: &str = "password";

const BEARER: &str = "Bearer ";

#[derive(Clone, PartialEq, Eq)]
pub struct OwnedCredentials([Option<Box<str>>; 3]);

impl std::fmt::Debug for OwnedCredentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.as_credentials().fmt(f)
    }
}

impl OwnedCredentials {
    pub fn as_credentials(&self) -> Credentials<'_> {
        let [token, username, password] = self.0.each_ref().map(Option::as_deref);
        Credentials { bearer: token, token: None, username, password }
    }
}

/// The credentials of a request. Blank values count as absent.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Credentials<'a> {
    bearer: Option<&'a str>,
    token: Option<&'a str>,
    pub username: Option<&'a str>,
    pub password: Option<&'a str>,
}

impl std::fmt::Debug for Credentials<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Credentials")
            .field("token", &self.token().is_some())
            .field("username", &self.username)
            .field("password", &self.password.is_some())
            .finish()
    }
}

impl<'a> Credentials<'a> {
    /// Records a header or parameter if it is a credential. The last duplicate wins.
    pub fn add(&mut self, name: &str, value: &'a str) {
        // Comparing lengths first excludes almost every header.
        let slot = match name.len() {
            13 if name.eq_ignore_ascii_case(AUTHORIZATION) => {
                self.bearer = strip_bearer(value);
                return;
            }
            11 if name.eq_ignore_ascii_case(ACCESS_TOKEN) => &mut self.token,
            8 if name.eq_ignore_ascii_case(USERNAME) => &mut self.username,
            8 if name.eq_ignore_ascii_case(PASSWORD) => &mut self.password,
            _ => return,
        };
        // Fast path: a visible first character means that the value is not blank.
        let plain = value.as_bytes().first().is_some_and(u8::is_ascii_graphic);
        if plain || !value.trim().is_empty() {
            *slot = Some(value);
        }
    }

    pub fn to_owned_credentials(&self) -> OwnedCredentials {
        OwnedCredentials(
            [self.token(), self.username, self.password].map(|text| text.map(Into::into)),
        )
    }

    pub fn without_token(&self) -> Self {
        Self { bearer: None, token: None, ..*self }
    }

    /// The token. `Authorization` takes precedence over `accessToken`.
    pub fn token(&self) -> Option<&'a str> {
        self.bearer.or(self.token)
    }
}

fn strip_bearer(value: &str) -> Option<&str> {
    let (scheme, token) = value.split_at_checked(BEARER.len())?;
    let token = token.trim();
    (scheme.eq_ignore_ascii_case(BEARER) && !token.is_empty()).then_some(token)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_credentials(pairs: &[(&str, &'static str)]) -> Credentials<'static> {
        let mut credentials = Credentials::default();
        for (name, value) in pairs {
            credentials.add(name, value);
        }
        credentials
    }

    #[test]
    fn token_is_read_from_every_supported_header() {
        assert_eq!(parse_credentials(&[("accessToken", "t")]).token(), Some("t"));
        assert_eq!(parse_credentials(&[("ACCESSTOKEN", "t")]).token(), Some("t"));
        assert_eq!(parse_credentials(&[("authorization", "Bearer t")]).token(), Some("t"));
        assert_eq!(parse_credentials(&[("Authorization", "bearer  t ")]).token(), Some("t"));
        let both = [("Authorization", "Bearer a"), ("accessToken", "b")];
        assert_eq!(parse_credentials(&both).token(), Some("a"));
        let password = parse_credentials(&[("username", "u"), ("password", "p")]);
        assert_eq!((password.username, password.password), (Some("u"), Some("p")));
    }

    #[test]
    fn blank_and_unrelated_headers_are_ignored() {
        for pair in [
            ("accessToken", ""),
            ("accessToken", "  "),
            ("Authorization", "t"),
            ("Authorization", "Basic dTpw"),
            ("Authorization", "Bearer "),
            ("Authorization", "Beärer t"),
            ("User-Agent", "Nacos-Server"),
            ("serverIdentity", "security"),
            ("access-token", "t"),
        ] {
            assert_eq!(parse_credentials(&[pair]), Credentials::default(), "{pair:?}");
        }
    }

    #[test]
    fn debug_output_hides_secrets() {
        let debug_text = format!(
            "{:?}",
            parse_credentials(&[("password", "hidden"), ("accessToken", "hidden")])
        );
        assert!(!debug_text.contains("hidden"), "{debug_text}");
    }
}
