use super::*;
use crate::response::config::query_response;

fn variant_params<'a>(content: &'a str, details: Details<'a>) -> VariantParams<'a> {
    let md5 = Md5::digest(content);
    VariantParams { content, md5, id: 7, created_ms: 1, modified_ms: 1_795_264_950_755, details }
}

fn response_json(variant: &Variant) -> String {
    let found = query_response(variant);
    String::from_utf8(found.json.chunks().concat()).unwrap()
}

/// The expected responses were recorded from Nacos 3.1.1.
#[test]
fn query_responses_match_nacos() {
    let details = Details { config_type: "yaml", ..Details::default() };
    let formal = Variant::new(&variant_params("a: v1 é\n", details), None);
    assert_eq!(
        response_json(&formal),
        "{\"resultCode\":200,\"errorCode\":0,\"content\":\"a: v1 é\\n\",\"encryptedDataKey\":\"\",\
         \"contentType\":\"yaml\",\"md5\":\"c32ab5951a0460cb3dd1724bdc4f00f2\",\
         \"lastModified\":1795264950755,\"beta\":false,\"success\":true}"
    );
    let rule = Rule { kind: RuleKind::Beta, expression: "192.0.2.2", priority: i32::MAX };
    let beta = Variant::new(&variant_params("a: beta\n", details), Some(rule));
    assert_eq!(
        response_json(&beta),
        "{\"resultCode\":200,\"errorCode\":0,\"content\":\"a: beta\\n\",\"contentType\":\"yaml\",\
         \"md5\":\"90b676d147f5e8084c80fe67109c44b1\",\"lastModified\":1795264950755,\
         \"beta\":true,\"success\":true}"
    );
    let rule = Rule { kind: RuleKind::Tag, expression: "t 1/é", priority: 0 };
    let details = Details { encrypted_data_key: "k\"", ..details };
    let tagged = Variant::new(&variant_params("x", details), Some(rule));
    assert!(response_json(&tagged).contains(",\"encryptedDataKey\":\"k\\\"\",\"contentType\""));
    assert!(
        response_json(&tagged)
            .ends_with(",\"beta\":false,\"tag\":\"t+1%2F%C3%A9\",\"success\":true}")
    );
}

#[test]
fn content_round_trips_through_json_escaping() {
    for content in ["x", "a\nb\t\"c\" \\ é\u{1}", "", &"key=value\n".repeat(1_000)] {
        let variant = Variant::new(&variant_params(content, Details::default()), None);
        assert_eq!(variant.content(), content);
        assert_eq!(variant.details(), Details::default());
    }
}

#[test]
fn client_gets_the_matching_gray_variant_with_highest_priority() {
    use crate::key::ConfigName;
    let gray = |name: &str, kind, expression, priority| {
        let rule = Rule { kind, expression, priority };
        Gray::new(name, rule, &variant_params(name, Details::default()))
    };
    let mut grays = vec![
        gray("tag_b", RuleKind::Tag, "b", RuleKind::Tag.default_priority()),
        gray("z", RuleKind::Tag, "b", RuleKind::Tag.default_priority()),
        gray("beta", RuleKind::Beta, "10.0.0.1", RuleKind::Beta.default_priority()),
        gray("a", RuleKind::Tag, "a", RuleKind::Tag.default_priority()),
    ];
    sort_grays(&mut grays);
    let name = ConfigName { data_id: "d", group: "g", namespace: "public" };
    let formal = Variant::new(&variant_params("formal", Details::default()), None);
    let entry =
        Entry { key: ConfigKey::from_valid(name), formal: Some(formal), grays: grays.into() };
    let seen = |client_ip, tag| {
        let seen =
            entry.variant_for(Labels::new(client_ip, tag)).expect("the entry has a formal variant");
        seen.content().into_owned()
    };
    assert_eq!(seen("10.0.0.1", None), "beta");
    assert_eq!(seen("10.0.0.1", Some("a")), "beta");
    assert_eq!(seen("10.0.0.2", Some("a")), "a");
    assert_eq!(seen("10.0.0.2", Some("b")), "tag_b");
    assert_eq!(seen("10.0.0.2", Some("c")), "formal");
    assert_eq!(seen("10.0.0.2", None), "formal");
}

#[test]
fn content_is_unique_once_its_variant_is_gone() {
    let variant = Variant::new(&variant_params("a: 1", Details::default()), None);
    let cached = variant.escaped.clone();
    assert!(!cached.is_unique());

    drop(variant);
    assert!(cached.is_unique());
}
