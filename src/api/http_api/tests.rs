use super::*;
use route::Verb;
use std::net::IpAddr;

fn request_parts(query: &str, headers: &[(&'static str, &str)]) -> Parts {
    let mut request = http::Request::builder().uri(format!("/x?{query}"));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request.body(()).unwrap().into_parts().0
}

fn find_route(context_path: &str, method: &Method, path: &str) -> Option<(Verb, &'static str)> {
    match Router::new(&table::ROWS, context_path).find(method, path) {
        RouteMatch::Route(route) => Some((route.verb, route.path)),
        _ => None,
    }
}

#[test]
fn every_route_matches_under_any_context_path() {
    for context_path in ["/nacos", "", "/a/b"] {
        let routes = Router::new(&table::ROWS, context_path);
        for row in table::ROWS.iter() {
            let method = match row.verb {
                Verb::Get | Verb::Any => Method::GET,
                Verb::Post => Method::POST,
                Verb::Put => Method::PUT,
                Verb::Delete => Method::DELETE,
                Verb::Patch => Method::PATCH,
            };
            let path = row.full_path(context_path);
            for path in [path.clone(), format!("{path}/")] {
                match routes.find(&method, &path) {
                    RouteMatch::Route(route) => assert_eq!(route.path, row.path),
                    other => panic!("{method} {path}: {other:?}"),
                }
            }
        }
    }
}

#[test]
fn only_console_routes_match_without_the_context_path() {
    for (path, bare) in [
        ("/v1/console/health/liveness", true),
        ("/v3/admin/core/state/readiness", true),
        ("/v3/auth/user/list", true),
        ("/metrics", true),
        ("/actuator/prometheus", true),
        ("/v1/ns/instance/list", false),
        ("/v3/client/ns/instance/list", false),
        ("/v1/cs/configs", false),
        ("/serverlist", false),
    ] {
        assert_eq!(find_route("/nacos", &Method::GET, path).is_some(), bare, "{path}");
    }
}

#[test]
fn unmatched_two_segment_paths_are_routed_to_the_address_server_api() {
    let list = Some((Verb::Any, route::PRODUCT_LIST));
    for (context_path, path, expected) in [
        ("/nacos", "/shop/east", list),
        ("/nacos", "/shop/east/", list),
        ("/nacos", "/nacos/east", list),
        ("/nacos", "/actuator/prometheus", Some((Verb::Get, "/actuator/prometheus"))),
        ("/nacos", "/nacos/serverlist", Some((Verb::Get, "/serverlist"))),
        ("/nacos", "/nacos/shop/east", None),
        ("/nacos", "/shop", None),
        ("/nacos", "/shop//", None),
        ("/nacos", "//east", None),
        ("/nacos", "/shop/east/1", None),
        ("", "/shop/east", list),
        ("", "/v0/servers", find_route("/nacos", &Method::GET, "/nacos/v0/servers")),
        ("/a/b", "/shop/east", list),
        ("/a/b", "/a/b", list),
        ("/a/b", "/a/b/shop/east", None),
    ] {
        assert_eq!(find_route(context_path, &Method::GET, path), expected, "{context_path} {path}");
    }
    let routes = Router::new(&table::ROWS, "/nacos");
    let RouteMatch::Route(route) = routes.find(&Method::GET, "/s%2Fp/east/") else {
        panic!("there")
    };
    assert_eq!(route.path_params("/s%2Fp/east/"), [("cluster", "east"), ("product", "s%2Fp")]);
}

#[test]
fn path_parameters_match_one_segment() {
    let routes = Router::new(&table::ROWS, "/nacos");
    let named = |path: &'static str| match routes.find(&Method::GET, path) {
        RouteMatch::Route(route) => Some((route.path, route.path_params(path))),
        _ => None,
    };
    let targets = |named: &[(&'static str, &'static str)]| {
        let path = [
            "/prometheus",
            "/prometheus/namespaceId/{namespaceId}",
            "/prometheus/namespaceId/{namespaceId}/service/{serviceName}",
        ][named.len()];
        Some((path, named.iter().rev().copied().collect::<Vec<_>>()))
    };
    assert_eq!(named("/nacos/prometheus"), targets(&[]));
    let params = [("namespaceId", "a.b"), ("serviceName", "s%2Ft")];
    assert_eq!(named("/nacos/prometheus/namespaceId/a.b"), targets(&params[..1]));
    assert_eq!(named("/nacos/prometheus/namespaceId/a.b/service/s%2Ft"), targets(&params));
    assert_eq!(named("/nacos/prometheus/namespaceId/a.b/service/s%2Ft/"), targets(&params));
    for path in [
        "/nacos/prometheus/namespaceId",
        "/nacos/prometheus/namespaceId/",
        "/nacos/prometheus/namespaceId//service/s",
        "/nacos/prometheus/namespaceId/n/service",
        "/nacos/prometheus/namespaceId/n/service/s/t",
        "/nacos/prometheus/NamespaceId/n",
        "/prometheus/namespaceId/n",
        "/prometheus",
    ] {
        assert_eq!(named(path), None, "{path}");
    }
}

#[test]
fn console_port_serves_only_console_routes() {
    for (context_path, before) in [("", ""), ("/c", "/c")] {
        let routes = Router::for_console(&table::ROWS, context_path);
        let is_served =
            |path: &str| matches!(routes.find(&Method::GET, path), RouteMatch::Route(_));
        for path in ["/v3/console/cs/config/list", "/v3/auth/user/list", "/v1/console/namespaces"] {
            assert!(is_served(&format!("{before}{path}")), "{path}");
        }
        for path in ["/v3/admin/core/state", "/v1/cs/configs", "/v3/client/ns/instance/list"] {
            assert!(!is_served(&format!("{before}{path}")), "{path}");
        }
        assert!(!is_served("/nacos/v3/console/server/state"));
    }
}

#[test]
fn request_paths_are_routed_without_decoding_or_normalizing() {
    for path in [
        "/",
        "",
        "//",
        "/nacos",
        "/nacos/",
        "/nacos/metrics//",
        "/nacos//metrics",
        "/nacos/%6detrics",
        "/nacos/metrics;x",
        "/nacos/metrics/;x",
        "/nacos/x/../metrics",
        "/NACOS/metrics",
        "/nacos/nacos/metrics",
        "/nacos/v1/ns/instance/list;a=b",
        "/nacos/v1/ns//instance/list",
        "/nacos/v1/ns/instance%2flist",
        "/nacosmetrics",
    ] {
        let matched = find_route("/nacos", &Method::GET, path);
        assert!(
            matched.is_none_or(|(_, other)| other == route::PRODUCT_LIST),
            "{path} {matched:?}"
        );
    }
}

#[test]
fn routes_match_by_http_method() {
    let instance = "/nacos/v1/ns/instance";
    let table = [
        (Method::GET, Some(Verb::Get)),
        (Method::HEAD, Some(Verb::Get)),
        (Method::POST, Some(Verb::Post)),
        (Method::PUT, Some(Verb::Put)),
        (Method::PATCH, Some(Verb::Patch)),
        (Method::DELETE, Some(Verb::Delete)),
        (Method::OPTIONS, None),
        (Method::TRACE, None),
        (Method::CONNECT, None),
    ];
    for (method, verb) in table {
        let expected = verb.map(|verb| (verb, "/v1/ns/instance"));
        assert_eq!(find_route("/nacos", &method, instance), expected, "{method}");
    }
    // A `Verb::Any` route accepts only the methods that `Verb` lists.
    let any = "/nacos/v1/ns/health/server";
    assert!(find_route("/nacos", &Method::DELETE, any).is_some());
    assert!(find_route("/nacos", &Method::TRACE, any).is_none());
    let routes = Router::new(&table::ROWS, "/nacos");
    let RouteMatch::OtherMethods(rows, at) = routes.find(&Method::OPTIONS, instance) else {
        panic!("there")
    };
    let allowed = route::allow_header_value(rows, &at);
    assert_eq!(allowed, "POST, DELETE, PUT, PATCH, GET, HEAD, OPTIONS");
}

#[test]
fn forwarded_addresses_require_a_trusted_proxy() {
    let ip = |text: &str| text.parse::<IpAddr>().unwrap();
    let trusted = [nacre_shards::health::policy::Network::parse("10.0.0.0/24").unwrap()];
    type ForwardedAddressCase =
        (&'static str, &'static [(&'static str, &'static str)], &'static str);
    let table: &[ForwardedAddressCase] = &[
        ("9.9.9.9", &[("x-forwarded-for", "1.1.1.1")], "9.9.9.9"),
        ("10.0.0.1", &[], "10.0.0.1"),
        ("10.0.0.1", &[("x-forwarded-for", "1.1.1.1")], "1.1.1.1"),
        // An address that the client has prepended is not trusted.
        ("10.0.0.1", &[("x-forwarded-for", "6.6.6.6, 1.1.1.1, 10.0.0.2")], "1.1.1.1"),
        ("10.0.0.1", &[("x-forwarded-for", "6.6.6.6"), ("x-forwarded-for", "1.1.1.1")], "1.1.1.1"),
        ("10.0.0.1", &[("x-forwarded-for", "10.0.0.7"), ("x-real-ip", "6.6.6.6")], "10.0.0.7"),
        ("10.0.0.1", &[("x-real-ip", "1.1.1.1")], "1.1.1.1"),
        ("10.0.0.1", &[("x-forwarded-for", "6.6.6.6, nonsense, 1.1.1.1")], "1.1.1.1"),
        ("10.0.0.1", &[("x-forwarded-for", "6.6.6.6, nonsense")], "10.0.0.1"),
        ("10.0.0.1", &[("x-forwarded-for", "nonsense")], "10.0.0.1"),
        ("9.9.9.9", &[("x-real-ip", "1.1.1.1")], "9.9.9.9"),
    ];
    for (peer, headers, expected) in table {
        let head = request_parts("", headers);
        assert_eq!(client_ip(ip(peer), &head, &trusted), ip(expected), "{peer} {headers:?}");
    }
}

#[test]
fn parses_query_form_and_multipart_parameters() {
    let parse = |query: &str, kind: &str, body: &'static str| {
        let head = request_parts(query, &[]);
        let body = bytes::Bytes::from_static(body.as_bytes());
        let mut files = Vec::new();
        let form = collect_parameters(&head, &table::ROWS[0], kind, &body, &mut files);
        let form = futures_lite::future::block_on(form).map_err(|error| error.text)?;
        let pairs = form.iter().map(|(name, value)| format!("{name}={value}"));
        Ok::<_, std::borrow::Cow<'static, str>>((pairs.collect::<Vec<_>>(), files.len()))
    };
    let pairs = |pairs: &[&str]| pairs.iter().map(|pair| (*pair).to_owned()).collect::<Vec<_>>();
    let form = "application/x-www-form-urlencoded; charset=GBK";
    assert_eq!(parse("a=1", form, "b=%E4%BD%A0&"), Ok((pairs(&["a=1", "b=\u{4f60}"]), 0)));
    assert_eq!(parse("", form, "a=1%0A&b=2\r\n"), Ok((pairs(&["a=1\n", "b=2"]), 0)));
    assert_eq!(parse("a=1", "application/json", "{\"b\":2}"), Ok((pairs(&["a=1"]), 0)));
    let parts = "--x\r\nContent-Disposition: form-data; name=\"b\"\r\n\r\n2\r\n--x\r\n\
                 Content-Disposition: form-data; name=\"file\"; filename=\"f\"\r\n\r\n3\r\n--x--";
    let multipart = "multipart/form-data; boundary=x";
    assert_eq!(parse("a=1", multipart, parts), Ok((pairs(&["a=1", "b=2"]), 1)));
    assert!(parse("a=%", "", "").unwrap_err().starts_with("parameter 'a' has a %"));
    assert!(parse("", multipart, "--x").unwrap_err().starts_with("the multipart body has"));
}

/// Size limit of a response future. Hyper moves the future, and a long poll keeps it in memory.
const FUTURE_BYTES_MAX: usize = 3 * 1024;

#[test]
fn response_future_stays_within_its_size_limit() {
    fn size_of_future<F>(_: impl FnOnce(Rc<Api>, ConnectionInfo, Request) -> F) -> usize {
        size_of::<F>()
    }
    let bytes = size_of_future(|api, conn, request| api.handle(conn, request));
    assert!(bytes <= FUTURE_BYTES_MAX, "{bytes}");
}
