use super::*;
use proptest::prelude::*;

const EXPIRES_S: u64 = 1_795_283_426;
const NOW_S: u64 = EXPIRES_S - 60;

/// Reference tokens for the user `nacos`, expiring at [`EXPIRES_S`], each with its key length. They
/// were signed by Python's `hmac` with the key bytes 0, 1, 2, ….
const GOLDEN: [(u8, &str); 5] = [
    (
        32,
        "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJuYWNvcyIsImV4cCI6MTc5NTI4MzQyNn0.\
         tH9Avg-aJ_ayFIMJ7bixPmWg-c8hK9Y51AkUGAUH3Q0",
    ),
    (
        47,
        "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJuYWNvcyIsImV4cCI6MTc5NTI4MzQyNn0.\
         fx9R72_lXYzBuP5z4SEt1I52xrhGGDen2sjFPOqIgNg",
    ),
    (
        48,
        "eyJhbGciOiJIUzM4NCJ9.eyJzdWIiOiJuYWNvcyIsImV4cCI6MTc5NTI4MzQyNn0.\
         Zc8hrWhBl5Wn4xoxnm8GRzNNyRiYdkGrpfT4Mg7-4KDLPfhm7CTE7ZzRgreSsfcv",
    ),
    (
        63,
        "eyJhbGciOiJIUzM4NCJ9.eyJzdWIiOiJuYWNvcyIsImV4cCI6MTc5NTI4MzQyNn0.\
         r0u1GzY2i7iajHci4QCZOMB2gGCY9EJM6Z6SYvkCYm4avC7-wTZdZOEZ76Vt9Sdl",
    ),
    (
        64,
        "eyJhbGciOiJIUzUxMiJ9.eyJzdWIiOiJuYWNvcyIsImV4cCI6MTc5NTI4MzQyNn0.\
         Oo3kfD7IOnpK21HEx-5DGvgTG68wRbH9RWOIQboZGGfkL0jyRxsP3380-7vipqPuQ_NDo1aA5zKm06z-VG49hA",
    ),
];

fn test_signer(bytes: u8) -> TokenSigner {
    TokenSigner::new(&(0..bytes).collect::<Vec<u8>>()).unwrap()
}

fn encode_base64(json: &str) -> String {
    URL_SAFE_NO_PAD.encode(json)
}

fn signed_token(signer: &TokenSigner, header: &str, payload: &str) -> String {
    let text = format!("{}.{}", encode_base64(header), encode_base64(payload));
    let signature = URL_SAFE_NO_PAD.encode(signer.sign(text.as_bytes()));
    format!("{text}.{signature}")
}

#[test]
fn tokens_match_nacos_byte_for_byte() {
    for (bytes, token) in GOLDEN {
        let signer = test_signer(bytes);
        assert_eq!(signer.issue(&"nacos".into(), EXPIRES_S), token);
        let claims = Claims { user: "nacos".into(), expires_s: EXPIRES_S };
        assert_eq!(signer.verify(token, NOW_S), Ok(claims));
    }
}

/// This token has a `typ` header and an extra claim, as tokens of other JWT libraries do.
#[test]
fn accepts_standard_tokens_of_other_issuers() {
    let token = "eyJ0eXAiOiJKV1QiLCJhbGciOiJIUzI1NiJ9.\
                 eyJleHAiOjE3OTUyODM0MjYsInN1YiI6Im5hY29zIiwiaWF0IjoxfQ.\
                 NBDHWfSYZx4UnbYPQxsvHccMPUCA202b5SWWq3Vq3MM";
    assert_eq!(test_signer(32).verify(token, NOW_S).unwrap().user, "nacos".into());
}

#[test]
fn token_is_valid_through_its_expiry_second() {
    let (bytes, token) = GOLDEN[0];
    assert!(test_signer(bytes).verify(token, EXPIRES_S).is_ok());
    assert_eq!(test_signer(bytes).verify(token, EXPIRES_S + 1), Err(Denial::Expired));
}

#[test]
fn token_is_valid_from_its_nbf_second() {
    let ours = test_signer(32);
    let token = |nbf: &str| {
        let payload = format!(r#"{{"sub":"nacos","exp":{EXPIRES_S},"nbf":{nbf}}}"#);
        signed_token(&ours, r#"{"alg":"HS256"}"#, &payload)
    };
    let now = token(&NOW_S.to_string());
    assert!(ours.verify(&now, NOW_S).is_ok() && ours.verify(&now, EXPIRES_S).is_ok());
    assert_eq!(ours.verify(&now, NOW_S - 1), Err(Denial::InvalidToken));
    assert_eq!(ours.verify(&token(&(EXPIRES_S + 1).to_string()), NOW_S), Err(Denial::InvalidToken));
    assert_eq!(ours.verify(&token("\"soon\""), NOW_S), Err(Denial::InvalidToken));
}

#[test]
fn forged_tokens_are_rejected() {
    let ours = test_signer(32);
    let payload = r#"{"sub":"nacos","exp":1795283426}"#;
    let (_, golden) = GOLDEN[0];
    let unsigned = &golden[..golden.rfind('.').unwrap() + 1];
    for (token, denial) in [
        (signed_token(&ours, r#"{"alg":"none"}"#, payload), Denial::BadAlgorithm),
        (signed_token(&ours, r#"{"alg":"None"}"#, payload), Denial::BadAlgorithm),
        (signed_token(&ours, r#"{"alg":"RS256"}"#, payload), Denial::BadAlgorithm),
        (signed_token(&ours, r#"{"alg":"HS512"}"#, payload), Denial::BadAlgorithm),
        (signed_token(&ours, r#"{"alg":"HS256","crit":["x"]}"#, payload), Denial::BadAlgorithm),
        (signed_token(&ours, r#"{"alg":"HS256","crit":null}"#, payload), Denial::BadAlgorithm),
        (signed_token(&test_signer(33), r#"{"alg":"HS256"}"#, payload), Denial::InvalidToken),
        (signed_token(&ours, r#"{"alg":"HS256"}"#, r#"{"sub":"nacos"}"#), Denial::InvalidToken),
        (
            signed_token(&ours, r#"{"alg":"HS256"}"#, r#"{"sub":"","exp":1795283426}"#),
            Denial::InvalidToken,
        ),
        (
            signed_token(&ours, r#"{"alg":"HS256"}"#, r#"{"sub":"nacos","exp":-1}"#),
            Denial::InvalidToken,
        ),
        (signed_token(&ours, r#"{"alg":"HS256"}"#, "[]"), Denial::InvalidToken),
        (unsigned.to_owned(), Denial::InvalidToken),
        (unsigned[..unsigned.len() - 1].to_owned(), Denial::InvalidToken),
        (format!("{golden}="), Denial::InvalidToken),
        (format!("{golden}.{golden}"), Denial::InvalidToken),
        (format!(" {golden}"), Denial::BadAlgorithm),
        (golden.replace("eyJz", "eyJa"), Denial::InvalidToken),
        ("x".repeat(TOKEN_BYTES_MAX + 1), Denial::InvalidToken),
        ("AUTH_DISABLED".to_owned(), Denial::InvalidToken),
        ("..".to_owned(), Denial::BadAlgorithm),
        (String::new(), Denial::InvalidToken),
    ] {
        assert_eq!(ours.verify(&token, NOW_S), Err(denial), "{token}");
    }
}

#[test]
fn weak_or_malformed_signing_keys_are_rejected() {
    let fine = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";
    assert_eq!(decode_key(fine), Ok((0..32).collect()));
    assert_eq!(decode_key(fine.trim_end_matches('=')), Ok((0..32).collect()));
    for known in PUBLISHED_KEYS {
        assert!(decode_key(known).is_err(), "{known}");
        assert!(decode_key(&STANDARD.encode(known)).is_err(), "{known}, encoded again");
    }
    for (text, error) in [
        ("AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwd", KeyError::TooShort),
        ("not base64 at all, but quite long enough for it", KeyError::NotBase64),
        ("AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=", KeyError::Trivial),
    ] {
        assert_eq!(decode_key(text), Err(error), "{text}");
    }
    assert!(TokenSigner::new(&[1; 31]).is_none());
}

#[test]
fn signing_keys_are_decoded_as_by_nacos() {
    let key: Vec<u8> = (0..51).collect();
    let text = STANDARD.encode(&key);
    for spelling in [
        format!("{text}9"),
        format!("\"{text}\""),
        format!("-{text}!\n"),
        text.replacen('A', "=", 1),
    ] {
        assert_eq!(decode_key(&spelling).as_ref(), Ok(&key), "{spelling}");
    }
    assert_eq!(decode_key(&format!("{text}=")).as_deref(), Ok(&key[..50]));
}

#[test]
fn published_keys_are_recognized_by_their_bytes() {
    let example = PUBLISHED_KEYS[0];
    for spelling in [
        example[..68].to_owned(),
        format!("{}x", &example[..68]),
        format!("'-{example}'"),
        STANDARD.encode(format!("{example}\n")),
        STANDARD.encode("ThisIsMyCustomSecretKey012345678\r\n"),
    ] {
        assert_eq!(decode_key(&spelling), Err(KeyError::Published), "{spelling}");
    }
}

proptest! {
    #[test]
    fn arbitrary_token_is_rejected_without_panic(token in ".{0,200}", bits in any::<[u8; 3]>()) {
        prop_assert!(test_signer(32).verify(&token, NOW_S).is_err());
        let parts = bits.map(|bit| encode_base64(&format!("{{\"alg\":\"HS256\",\"x\":{bit}}}")));
        prop_assert!(test_signer(32).verify(&parts.join("."), NOW_S).is_err());
    }

    #[test]
    fn any_changed_byte_invalidates_the_token(at in 0usize..150, byte in any::<u8>()) {
        let (bytes, golden) = GOLDEN[0];
        let mut changed = golden.as_bytes().to_vec();
        let at = at % changed.len();
        prop_assume!(changed[at] != byte);
        changed[at] = byte;
        if let Ok(changed) = String::from_utf8(changed) {
            prop_assert!(test_signer(bytes).verify(&changed, NOW_S).is_err());
        }
    }

    #[test]
    fn any_user_name_round_trips_through_a_token(user in "\\PC{1,50}") {
        prop_assume!(!user.trim().is_empty());
        let token = test_signer(64).issue(&(&*user).into(), EXPIRES_S);
        prop_assert_eq!(test_signer(64).verify(&token, NOW_S).unwrap().user, (&*user).into());
    }
}
