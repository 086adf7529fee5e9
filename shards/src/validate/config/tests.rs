use super::*;
use nacre_proto::request::{Kind, Request};

const NOW: Now = Now { tick_ms: 1, unix_ms: 1_795_264_950_755 };

fn caller() -> Caller<'static> {
    Caller { client_ip: "192.0.2.2", user: "", now: NOW }
}

/// Validates a publish with this body. Returns the encoded command, or the error's code and text.
fn try_publish(json: &str, rules: &ConfigSettings) -> Result<Bytes, (i32, String)> {
    let request = Request::parse(Kind::ConfigPublish, json.as_bytes()).unwrap().unwrap();
    let Request::ConfigPublish(request) = request else { panic!("{request:?}") };
    publish(&request, None, &Tables::default(), rules, caller()).map_err(|error| {
        let rejection = GrpcRejection::from(error);
        assert!(rejection.typed && rejection.result_code == RESULT_FAIL, "{rejection:?}");
        (rejection.error_code, rejection.message.into_owned())
    })
}

fn valid_publish_command(json: &str) -> Bytes {
    try_publish(json, &ConfigSettings::default())
        .unwrap_or_else(|rejection| panic!("{rejection:?}"))
}

fn body(members: &str) -> String {
    format!("{{\"dataId\":\"d\",\"group\":\"g\",\"content\":\"c\",\"additionMap\":{{{members}}}}}")
}

#[test]
fn publish_request_is_converted_to_a_command() {
    let json = r#"{"headers":{},"dataId":"j31.yaml","group":"DEFAULT_GROUP","tenant":"",
        "content":"a: v2\n","casMd5":"c32ab5951a0460cb3dd1724bdc4f00f2",
        "additionMap":{"encryptedDataKey":"","type":"yaml","appName":"shop","src_user":null,
        "config_tags":"x,y","desc":"about","use":"u","effect":"e","schema":"s"},"module":"config"}"#;
    let bytes = valid_publish_command(json);
    let Ok(Command::Publish(publish)) = Command::decode(&bytes) else { panic!("{bytes:?}") };
    let name = ConfigName { data_id: "j31.yaml", group: "DEFAULT_GROUP", namespace: "public" };
    assert_eq!((publish.name, publish.gray), (name, None));
    assert_eq!(publish.cas_md5, "c32ab5951a0460cb3dd1724bdc4f00f2");
    assert!(publish.md5.eq_hex("3dbe5484f30f9119f04f7bd20bb62434"));
    assert_eq!((publish.content, publish.at_ms), ("a: v2\n", NOW.unix_ms));
    assert_eq!(publish.limits, ConfigSettings::default().limits());
    let details = Details {
        config_type: "yaml",
        encrypted_data_key: "",
        app_name: "shop",
        tags: "x,y",
        description: "about",
        usage: "u",
        effect: "e",
        schema: "s",
        source_user: "",
        source_ip: "192.0.2.2",
    };
    assert_eq!(publish.details, details);
}

/// Also covers the blank `betaIps` and `tag` values that the Go and Python SDKs send.
#[test]
fn beta_ips_and_tag_select_gray_release() {
    let table = [
        (r#""tag":"","betaIps":"""#, None),
        (r#""tag":" ","betaIps":null"#, None),
        (r#""betaIps":"10.0.0.1,10.0.0.2""#, Some(("beta", "10.0.0.1,10.0.0.2", i32::MAX))),
        (r#""tag":"t1""#, Some(("tag_t1", "t1", i32::MAX - 1))),
        (r#""tag":"t1","betaIps":"10.0.0.1""#, Some(("beta", "10.0.0.1", i32::MAX))),
    ];
    for (members, expected) in table {
        let bytes = valid_publish_command(&body(members));
        let Ok(Command::Publish(publish)) = Command::decode(&bytes) else { panic!("{bytes:?}") };
        let gray = publish.gray.map(|gray| (gray.name, gray.rule.expression, gray.rule.priority));
        assert_eq!(gray, expected, "{members}");
    }
}

#[test]
fn blank_tenant_means_public() {
    for (tenant, expected) in
        [("null", "public"), (r#""""#, "public"), (r#"" ""#, "public"), (r#""dev""#, "dev")]
    {
        let json = format!(r#"{{"dataId":"d","group":"g","tenant":{tenant},"content":"c"}}"#);
        let bytes = valid_publish_command(&json);
        let Ok(Command::Publish(publish)) = Command::decode(&bytes) else { panic!("{bytes:?}") };
        assert_eq!(publish.name.namespace, expected);
    }
}

/// Covers errors from both the parameter check, which runs first, and the publish handler.
#[test]
fn publish_errors_match_nacos_messages() {
    let long = |units: usize| "x".repeat(units);
    let table = [
        (r#"{"group":"g","content":"c"}"#.to_owned(), 400, "invalid dataId : null"),
        (r#"{"dataId":" ","group":"g","content":"c"}"#.to_owned(), 400, "invalid dataId :  "),
        (r#"{"dataId":"d","content":"c"}"#.to_owned(), 400, "invalid group : null"),
        (r#"{"dataId":"d","group":"g"}"#.to_owned(), 400, "content is blank : null"),
        (r#"{"dataId":"d","group":"g","content":" \n"}"#.to_owned(), 400, "content is blank :  \n"),
        (body(r#""tag":"a b""#), 500, "invalid tag : a b"),
        (body(r#""tag":"12345678901234567""#), 500, "too long tag, over 16"),
        (body(r#""config_tags":"1,2,3,4,5,6""#), 500, "too much config_tags, over 5"),
        (body(&format!(r#""config_tags":"1,{}""#, long(65))), 500, "too long tag, over 64"),
        (body(&format!(r#""desc":"{}""#, long(129))), 500, "too long desc, over 128"),
        (body(&format!(r#""use":"{}""#, long(33))), 500, "too long use, over 32"),
        (body(&format!(r#""effect":"{}""#, long(33))), 500, "too long effect, over 32"),
        (body(&format!(r#""type":"{}""#, long(33))), 500, "too long type, over 32"),
        (body(&format!(r#""schema":"{}""#, long(32_769))), 500, "too long schema, over 32768"),
        (
            r#"{"dataId":"déjà","group":"g","content":"c"}"#.to_owned(),
            400,
            "Param check invalid:Param 'dataId' is illegal, illegal characters should not appear \
             in the param.",
        ),
        (
            format!(r#"{{"dataId":"{}","group":"g","content":"c"}}"#, long(257)),
            400,
            "Param check invalid:Param 'dataId' is illegal, the param length should not exceed 256.",
        ),
        (
            r#"{"dataId":"d","group":"g","tenant":"a.b","content":"c"}"#.to_owned(),
            400,
            "Param check invalid:Param 'namespaceId/tenant' is illegal, illegal characters should \
             not appear in the param.",
        ),
    ];
    for (json, code, text) in table {
        let rejection = try_publish(&json, &ConfigSettings::default()).unwrap_err();
        assert_eq!((rejection.0, rejection.1.as_str()), (code, text), "{json:.80}");
    }
    let at_limit = body(&format!(r#""desc":"{}","use":"{}""#, long(128), long(32)));
    valid_publish_command(&at_limit);
}

#[test]
fn publish_handler_validates_data_ids_even_with_param_check_off() {
    let rules = ConfigSettings { param_check: false, ..ConfigSettings::default() };
    let json = |data_id: &str| format!(r#"{{"dataId":"{data_id}","group":"g","content":"c"}}"#);
    assert!(try_publish(&json("déjà"), &rules).is_ok(), "non-ASCII letters are allowed");
    let rejection = |data_id: &str| try_publish(&json(data_id), &rules).unwrap_err();
    assert_eq!(rejection("a+b"), (400, "invalid dataId : a+b".to_owned()));
    assert_eq!(rejection("😀"), (400, "invalid dataId : 😀".to_owned()));
    assert_eq!(rejection(&"x".repeat(70_000)).0, 400);
}

#[test]
fn content_length_counts_utf16_units() {
    let rules = ConfigSettings { content_units_max: 4, ..ConfigSettings::default() };
    let json = |content: &str| format!(r#"{{"dataId":"d","group":"g","content":"{content}"}}"#);
    for fits in ["1234", "éééé", "😀😀"] {
        assert!(try_publish(&json(fits), &rules).is_ok(), "{fits}");
    }
    for long in ["12345", "😀😀x"] {
        let rejection = try_publish(&json(long), &rules).unwrap_err();
        assert_eq!(rejection, (400, "invalid content, over 4".to_owned()));
    }
}

#[test]
fn remove_request_is_converted_to_a_command() {
    let json = br#"{"dataId":"d","group":"g","tenant":"dev","tag":"t1"}"#;
    let request = Request::parse(Kind::ConfigRemove, json).unwrap().unwrap();
    let Request::ConfigRemove(request) = request else { panic!("{request:?}") };
    let bytes = removal_command(&request, &Tables::default(), &ConfigSettings::default(), caller())
        .unwrap();
    let Ok(Command::Remove(remove)) = Command::decode(&bytes) else { panic!("{bytes:?}") };
    assert_eq!((remove.gray, remove.name.namespace, remove.source_ip), ("t1", "dev", "192.0.2.2"));
}

#[test]
fn invalid_listen_tag_is_rejected_with_a_generic_error_response() {
    assert_eq!(validate_listen_tag(None), Ok(None));
    assert_eq!(validate_listen_tag(Some(" ")), Ok(None));
    assert_eq!(validate_listen_tag(Some("t1")), Ok(Some("t1")));
    let rejection = validate_listen_tag(Some("12345678901234567")).unwrap_err();
    assert_eq!((rejection.typed, rejection.error_code), (false, 500));
}
