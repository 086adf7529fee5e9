use super::*;
use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use nacre_shards::auth::identities::ROLE_ADMIN;
use serde_json::{Value, json};

const ISSUER: &str = "https://id.example.org/main";
const NOW_S: u64 = 1_000_000;
const NOW: Now = Now { tick_ms: 7, unix_ms: NOW_S * 1_000 };

pub fn settings() -> OidcSettings {
    OidcSettings {
        issuer: ISSUER.to_owned(),
        client_id: "nacre".to_owned(),
        client_secret: Password(String::new()),
        scope: "openid".to_owned(),
        redirect_uri: String::new(),
        audiences: vec!["nacre".to_owned(), "registry".to_owned()],
        algorithms: vec![Algorithm::RS256, Algorithm::ES256],
        name_claim: "preferred_username".to_owned(),
        roles_claim: String::new(),
        admin_role: "chiefs".to_owned(),
        skew_s: 60,
        keys_ttl_s: 3_600,
        local_users: false,
        trust: None,
    }
}

fn discovery_document() -> Value {
    json!({
        "issuer": ISSUER,
        "jwks_uri": "https://id.example.org/keys",
        "authorization_endpoint": "https://id.example.org/auth",
        "token_endpoint": "https://id.example.org/token",
    })
}

struct TestProvider {
    pair: EcdsaKeyPair,
    oidc: OidcProvider,
}

impl TestProvider {
    fn new(rules: OidcSettings) -> Self {
        let random = SystemRandom::new();
        let algorithm = &ECDSA_P256_SHA256_FIXED_SIGNING;
        let pair = EcdsaKeyPair::generate_pkcs8(algorithm, &random).expect("a key");
        let pair = EcdsaKeyPair::from_pkcs8(algorithm, pair.as_ref()).expect("the same key");
        let oidc = OidcProvider::new(rules);
        let mut provider = Self { pair, oidc };
        let set = json!({ "keys": [provider.jwk()] });
        let published = ProviderMetadata::from_discovery(
            &discovery_document(),
            &provider.oidc.settings,
            |_| Ok(set),
        )
        .expect("good");
        provider.oidc.metadata = ArcSwapOption::from_pointee(published);
        provider
    }

    fn jwk(&self) -> Value {
        let point = self.pair.public_key().as_ref();
        let part = |part: &[u8]| URL_SAFE_NO_PAD.encode(part);
        let (x, y) = (part(&point[1..33]), part(&point[33..]));
        json!({ "kty": "EC", "crv": "P-256", "kid": "one", "use": "sig", "x": x, "y": y })
    }

    fn sign(&self, header: &Value, payload: &Value) -> String {
        let text = unsigned_token(header, payload);
        let signature = self.pair.sign(&SystemRandom::new(), text.as_bytes()).expect("signs");
        format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    fn verify_token(&self, payload: &Value) -> Result<Claims, TokenError> {
        self.oidc.verify(&self.sign(&json!({ "alg": "ES256", "kid": "one" }), payload), NOW)
    }
}

fn unsigned_token(header: &Value, payload: &Value) -> String {
    let part = |part: &Value| URL_SAFE_NO_PAD.encode(part.to_string());
    format!("{}.{}", part(header), part(payload))
}

/// A valid payload with some members replaced; `null` removes one.
fn payload_with(changes: &Value) -> Value {
    let mut payload = json!({
        "iss": ISSUER, "aud": "nacre", "sub": "4711", "preferred_username": "ann",
        "exp": NOW_S + 100, "groups": ["dev"],
    });
    for (name, value) in changes.as_object().expect("an object") {
        payload[name] = value.clone();
    }
    payload.as_object_mut().expect("an object").retain(|_, value| !value.is_null());
    payload
}

#[test]
fn tokens_with_invalid_or_expired_claims_are_rejected() {
    let provider = TestProvider::new(settings());
    let invalid = Err(TokenError::Denied(Denial::InvalidToken));
    let expired = Err(TokenError::Denied(Denial::Expired));
    for (changes, expected) in [
        (json!({}), Ok(NOW_S + 160)),
        (json!({ "aud": ["other", "registry"] }), Ok(NOW_S + 160)),
        (json!({ "aud": "other" }), invalid),
        (json!({ "aud": "other", "azp": "nacre" }), invalid),
        (json!({ "aud": null }), invalid),
        (json!({ "aud": [] }), invalid),
        (json!({ "iss": "https://id.example.org/other" }), invalid),
        (json!({ "iss": null }), invalid),
        (json!({ "exp": NOW_S - 60 }), Ok(NOW_S)),
        (json!({ "exp": NOW_S - 61 }), expired),
        (json!({ "exp": (NOW_S + 1) as f64 + 0.5 }), Ok(NOW_S + 61)),
        (json!({ "exp": null }), invalid),
        (json!({ "exp": "soon" }), invalid),
        (json!({ "nbf": NOW_S + 60 }), Ok(NOW_S + 160)),
        (json!({ "nbf": NOW_S + 61 }), invalid),
        (json!({ "preferred_username": "a\nb" }), invalid),
        (json!({ "preferred_username": "a".repeat(200) }), invalid),
        (json!({ "preferred_username": null, "sub": null }), invalid),
    ] {
        let found = provider.verify_token(&payload_with(&changes)).map(|claims| claims.expires_s);
        assert_eq!(found, expected, "{changes}");
    }
}

#[test]
fn only_published_keys_and_allowed_algorithms_are_accepted() {
    let provider = TestProvider::new(settings());
    let good = payload_with(&json!({}));
    let algorithm = Err(TokenError::Denied(Denial::BadAlgorithm));
    let invalid = Err(TokenError::Denied(Denial::InvalidToken));
    let check = |token: &str| provider.oidc.verify(token, NOW).map(drop);

    let header = json!({ "alg": "ES256", "kid": "one" });
    let token = provider.sign(&header, &good);
    assert_eq!(check(&token), Ok(()));
    assert_eq!(check(&provider.sign(&json!({ "alg": "ES256" }), &good)), Ok(()), "the only key");
    for name in ["none", "None", "HS256", "ES384", "RS512", "", "X"] {
        let header = json!({ "alg": name, "kid": "one" });
        assert_eq!(check(&provider.sign(&header, &good)), algorithm, "{name}");
        assert_eq!(
            check(&format!("{}.", unsigned_token(&header, &good))),
            algorithm,
            "{name}, empty"
        );
    }
    // Algorithm confusion: sign with the public key as the HMAC secret.
    let text = unsigned_token(&json!({ "alg": "HS256", "kid": "one" }), &good);
    let secret = hmac::Key::new(hmac::HMAC_SHA256, provider.pair.public_key().as_ref());
    let forged = URL_SAFE_NO_PAD.encode(hmac::sign(&secret, text.as_bytes()));
    assert_eq!(check(&format!("{text}.{forged}")), algorithm);

    let other = TestProvider::new(settings());
    assert_eq!(check(&other.sign(&header, &good)), invalid, "another key with the same ID");
    let (_, signature) = token.rsplit_once('.').expect("a signature");
    let changed = unsigned_token(&header, &payload_with(&json!({ "groups": ["chiefs"] })));
    assert_eq!(check(&format!("{changed}.{signature}")), invalid);
    let extended = json!({ "alg": "ES256", "kid": "one", "ver": 2, "ctx": { "tenant": [1] } });
    assert_eq!(check(&provider.sign(&extended, &good)), Ok(()), "unknown parameters are ignored");
    assert_eq!(check(&provider.sign(&json!({ "alg": "ES256", "crit": null }), &good)), invalid);
    let wants = json!({ "alg": "ES256", "kid": "one", "crit": ["exp"] });
    assert_eq!(check(&provider.sign(&wants, &good)), invalid);
    assert_eq!(check(&format!("{}.{token}", "a".repeat(20_000))), invalid, "too long");
    for bad in ["", ".", "..", "a.b.c", "eyJhbGciOiJFUzI1NiJ9.e30"] {
        assert!(check(bad).is_err(), "{bad}");
    }
}

/// Any client can send made-up key IDs, so they must not each trigger a fetch.
#[test]
fn fetches_for_unknown_keys_are_rate_limited() {
    let provider = TestProvider::new(settings());
    let token = provider.sign(&json!({ "alg": "ES256", "kid": "two" }), &payload_with(&json!({})));
    let at = |tick_ms| provider.oidc.verify(&token, Now { tick_ms, ..NOW }).unwrap_err();
    assert_eq!(at(7), TokenError::UnknownKey);
    provider.oidc.record_fetch(7);
    assert_eq!(at(8), TokenError::Denied(Denial::InvalidToken));
    assert_eq!(at(7 + PROVIDER_BACKOFF_MS), TokenError::UnknownKey);
    let unknown = OidcProvider::new(settings());
    assert_eq!(unknown.verify(&token, NOW).unwrap_err(), TokenError::UnknownKey);
    unknown.record_fetch(7);
    assert_eq!(
        unknown.verify(&token, NOW).unwrap_err(),
        TokenError::Denied(Denial::IdpUnreachable)
    );
}

#[test]
fn token_claims_are_mapped_to_roles() {
    let found = |rules: OidcSettings, changes: Value| {
        let user =
            TestProvider::new(rules).verify_token(&payload_with(&changes)).expect("a user").user;
        let roles: Vec<String> = user.roles.iter().map(|role| role.to_string()).collect();
        (user.name.to_string(), roles)
    };
    let expected_user = |name: &str, roles: &[&str]| {
        (name.to_owned(), roles.iter().map(|role| (*role).to_owned()).collect::<Vec<_>>())
    };
    let usual = json!({
        "groups": ["b", "a"], "roles": "a", "realm_access": { "roles": ["c"] },
        "resource_access": { "nacre": { "roles": ["d"] }, "other": { "roles": ["chiefs"] } },
    });
    assert_eq!(found(settings(), usual.clone()), expected_user("OIDC_ann", &["a", "b", "c", "d"]));
    let named = |name: &str| OidcSettings { roles_claim: name.to_owned(), ..settings() };
    assert_eq!(found(named("realm_access.roles"), usual.clone()).1, ["c"]);
    assert_eq!(found(named("roles"), usual.clone()).1, ["a", "b", "c", "d"]);
    assert_eq!(found(named("$.roles"), usual.clone()).1, ["a"]);
    assert_eq!(found(named("nothing"), usual).1, [""; 0]);
    let address = "https://example.org/roles";
    assert_eq!(found(named(address), json!({ address: ["e", 5, null] })).1, ["e"]);

    let chief = json!({ "groups": ["chiefs"] });
    assert_eq!(found(settings(), chief.clone()).1, [ROLE_ADMIN, "chiefs"]);
    let nobody = OidcSettings { admin_role: String::new(), ..settings() };
    assert_eq!(found(nobody, json!({ "groups": ["chiefs", "", ROLE_ADMIN] })).1, ["chiefs"]);

    let unnamed = json!({ "preferred_username": null, "email": " ", "groups": null });
    assert_eq!(found(settings(), unnamed), expected_user("OIDC_4711", &[]));
}

#[test]
fn invalid_discovery_documents_are_rejected() {
    let provider = TestProvider::new(settings());
    let read = |changes: Value, keys: Value| {
        let mut document = discovery_document();
        for (name, value) in changes.as_object().expect("an object") {
            document[name] = value.clone();
        }
        ProviderMetadata::from_discovery(&document, &settings(), |_| Ok(keys))
            .map(|found| found.is_secret_in_body)
            .map_err(|error| error.to_string())
    };
    let keys = || json!({ "keys": [provider.jwk()] });
    assert_eq!(read(json!({}), keys()), Ok(false));
    assert_eq!(read(json!({ "issuer": format!("{ISSUER}/") }), keys()), Ok(false));
    let methods = json!({ "token_endpoint_auth_methods_supported": ["client_secret_post"] });
    assert_eq!(read(methods, keys()), Ok(true));
    for (changes, keys, reason) in [
        (json!({ "issuer": "https://elsewhere" }), keys(), "has issuer"),
        (json!({ "jwks_uri": "http://id.example.org/keys" }), keys(), "expected an https URL"),
        (json!({ "token_endpoint": null }), keys(), "lacks token_endpoint"),
        (json!({}), json!([]), "not a JSON Web Key Set"),
        (
            json!({}),
            json!({ "keys": [{ "kty": "oct", "k": "c2VjcmV0" }] }),
            "no usable signing key",
        ),
        (json!({}), json!({ "keys": [{ "kty": "new" }, 5] }), "no usable signing key"),
    ] {
        let found = read(changes, keys).unwrap_err();
        assert!(found.contains(reason), "{found}");
    }
}

#[test]
fn debug_output_hides_secrets() {
    let rules = OidcSettings { client_secret: Password("hidden".to_owned()), ..settings() };
    let grant = client::CodeGrant {
        code: "hidden".to_owned(),
        verifier: "hidden".to_owned(),
        nonce: "hidden".to_owned(),
    };
    let shown =
        format!("{:?} {grant:?} {:?}", OidcProvider::new(rules), attempt::LoginAttempt::generate());
    assert!(!shown.contains("hidden"), "{shown}");
}

/// Keycloak puts groups into the ID token, and roles into the access token.
#[test]
fn roles_and_groups_of_both_tokens_are_merged() {
    let object = |value: Value| value.as_object().expect("an object").clone();
    let mut payload = object(json!({ "sub": "1", "groups": ["a"], "email": "first" }));
    let roles = json!({ "roles": ["c"] });
    let access = json!({ "sub": "1", "groups": ["b"], "realm_access": roles, "email": "second" });
    claims::merge(&mut payload, object(access));
    claims::merge(&mut payload, object(json!({ "sub": "2", "groups": ["of another user"] })));
    let user = claims::extract_user(&payload, &settings()).expect("a user").user;
    assert_eq!((&*user.name, user.roles.join(",")), ("OIDC_first", "a,b,c".to_owned()));
}
