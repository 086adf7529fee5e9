//! Serves the web console. `build.rs` embeds its files in the binary, or a status page if it could
//! not be built. The console uses the HTTP API like any other client.

use bytes::Bytes;
use flate2::read::GzDecoder;
use nacre_transport::http1::StatusCode;
use nacre_transport::http1::header::{self, HeaderName};
use nacre_transport::http1::reply::{self, Reply};
use std::io::Read;

include!(concat!(env!("OUT_DIR"), "/pages.rs"));

/// Content Security Policy: allows only our own scripts and requests to this server.
const CONTENT_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

const INDEX_PATHS: [&str; 2] = ["", "index.html"];

/// Paths of Nacos' other consoles. They redirect to the index page, whose URLs are relative.
const OTHER_CONSOLES: [&str; 2] = ["next", "legacy"];

#[derive(Debug, Clone, Copy)]
pub struct BrowserHeaders<'a> {
    pub accepts_gzip: bool,
    pub if_none_match: Option<&'a str>,
}

pub fn serve_page(path: &str, context_path: &str, browser: BrowserHeaders<'_>) -> Option<Reply> {
    if path == "/" && !context_path.is_empty() {
        return Some(redirect(&format!("{}/", context_path.trim_start_matches('/'))));
    }
    if path == context_path && !path.is_empty() {
        let dir = context_path.rsplit('/').next().unwrap_or_default();
        return Some(redirect(&format!("{dir}/")));
    }
    let rest = path.strip_prefix(context_path)?.strip_prefix('/')?;
    if let Some(suffix) = OTHER_CONSOLES.iter().find_map(|other| rest.strip_prefix(other))
        && matches!(suffix, "" | "/" | "/index.html")
    {
        return Some(redirect(if suffix.is_empty() { "./" } else { "../" }));
    }
    if INDEX_PATHS.contains(&rest) {
        if browser.if_none_match == Some(TAG) {
            return Some(with_cache_and_csp(reply::text(StatusCode::NOT_MODIFIED, ""), "no-cache"));
        }
        let reply = with_header(serve_file("index.html", browser)?, header::ETAG, TAG);
        return Some(with_cache_and_csp(reply, "no-cache"));
    }
    // Other files can be cached forever, because their names contain a hash of their content.
    Some(with_cache_and_csp(serve_file(rest, browser)?, "public, max-age=31536000, immutable"))
}

/// Redirects to a relative URL, because a proxy may serve this server under a path prefix.
pub(crate) fn redirect(to: &str) -> Reply {
    let mut reply = reply::text(StatusCode::FOUND, "");
    if let Ok(to) = to.parse() {
        reply.headers_mut().insert(header::LOCATION, to);
    }
    reply
}

fn serve_file(name: &str, browser: BrowserHeaders<'_>) -> Option<Reply> {
    let (_, kind, gzipped) = PAGES.iter().find(|(page_name, ..)| *page_name == name)?;
    if browser.accepts_gzip {
        let reply = reply::with_type(StatusCode::OK, kind, Bytes::from_static(gzipped));
        return Some(with_header(reply, header::CONTENT_ENCODING, "gzip"));
    }
    let mut plain = Vec::new();
    GzDecoder::new(*gzipped).read_to_end(&mut plain).ok()?;
    Some(reply::with_type(StatusCode::OK, kind, plain))
}

fn with_cache_and_csp(reply: Reply, cache_control: &'static str) -> Reply {
    let reply = with_header(reply, header::CACHE_CONTROL, cache_control);
    let reply = with_header(reply, header::CONTENT_SECURITY_POLICY, CONTENT_POLICY);
    let reply = with_header(reply, header::REFERRER_POLICY, "no-referrer");
    let reply = with_header(reply, header::VARY, "accept-encoding");
    with_header(reply, HeaderName::from_static("cross-origin-opener-policy"), "same-origin")
}

fn with_header(reply: Reply, name: HeaderName, value: &'static str) -> Reply {
    reply::with_header(reply, name, value)
}

#[cfg(test)]
mod tests {
    use super::*;

    const BROWSER: BrowserHeaders<'_> = BrowserHeaders { accepts_gzip: true, if_none_match: None };

    fn header_value<'r>(reply: &'r Reply, name: &str) -> &'r str {
        reply.headers().get(name).map_or("", |value| value.to_str().expect("an ASCII header value"))
    }

    #[test]
    fn serves_index_and_redirects_to_it() {
        for (path, context_path, to) in [
            ("/", "/nacos", "nacos/"),
            ("/nacos", "/nacos", "nacos/"),
            ("/", "/a/b", "a/b/"),
            ("/a/b", "/a/b", "b/"),
            ("/nacos/next", "/nacos", "./"),
            ("/nacos/next/", "/nacos", "../"),
            ("/next/index.html", "", "../"),
            ("/legacy/", "", "../"),
        ] {
            let moved = serve_page(path, context_path, BROWSER).expect(path);
            assert_eq!(
                (moved.status().as_u16(), header_value(&moved, "location")),
                (302, to),
                "{path}"
            );
        }
        for (path, context_path) in
            [("/nacos/", "/nacos"), ("/nacos/index.html", "/nacos"), ("/", "")]
        {
            let first = serve_page(path, context_path, BROWSER).expect(path);
            assert!(header_value(&first, "content-type").starts_with("text/html"), "{path}");
            assert_eq!(header_value(&first, "content-encoding"), "gzip");
        }
        for path in [
            "/nacos/v1/ns/instance",
            "/nacos/serverlist",
            "/nacos/nextdoor",
            "/nacos/next/x",
            "/nacos/ui/index-0.js",
            "/nacos/licenses.json",
            "/x",
            "",
        ] {
            assert!(serve_page(path, "/nacos", BROWSER).is_none(), "{path}");
        }
    }

    fn embedded_text(name: &str) -> String {
        let reply =
            serve_file(name, BrowserHeaders { accepts_gzip: false, ..BROWSER }).expect(name);
        String::from_utf8(reply.body().bytes().to_vec()).expect("UTF-8")
    }

    /// The files that `index.html` refers to. Vite lists every statically imported script there.
    fn files_referenced_by_index() -> Vec<String> {
        let html = embedded_text("index.html");
        html.split('"').filter_map(|part| part.strip_prefix("./")).map(str::to_owned).collect()
    }

    #[test]
    #[cfg_attr(not(console_built), ignore = "built without the console")]
    fn initial_load_is_at_most_150_kb_and_cached() {
        let names = files_referenced_by_index();
        for extension in [".js", ".css", ".svg"] {
            assert!(names.iter().any(|name| name.ends_with(extension)), "{names:?}");
        }
        let mut bytes = serve_page("/", "", BROWSER).expect("index.html").body().bytes().len();
        for name in names {
            let reply = serve_page(&format!("/{name}"), "", BROWSER).expect(&name);
            assert!(header_value(&reply, "cache-control").contains("immutable"), "{name}");
            bytes += reply.body().bytes().len();
        }
        assert!(bytes <= 150_000, "{bytes} bytes, compressed");
    }

    #[test]
    #[cfg_attr(not(console_built), ignore = "built without the console")]
    fn the_editor_and_the_charts_load_on_demand() {
        let first = files_referenced_by_index();
        // The markers are a CSS class of CodeMirror (editor) and an event name of uPlot (charts).
        for marker in ["cm-announced", "dppxchange"] {
            let names = PAGES.iter().map(|(name, ..)| *name);
            let holders: Vec<&str> =
                names.filter(|name| embedded_text(name).contains(marker)).collect();
            assert!(!holders.is_empty(), "no file contains {marker}");
            assert!(!first.iter().any(|name| holders.contains(&name.as_str())), "{holders:?}");
        }
    }

    #[test]
    fn csp_forbids_inline_code_and_other_hosts() {
        let first = serve_page("/", "", BROWSER).expect("index.html");
        let policy = header_value(&first, "content-security-policy");
        assert!(policy.starts_with("default-src 'none';"), "{policy}");
        for source in policy.split(';').flat_map(|directive| directive.split_whitespace().skip(1)) {
            assert!(["'self'", "'none'", "'script'"].contains(&source), "{policy}");
        }
    }

    #[test]
    fn matching_etag_returns_not_modified() {
        let again = BrowserHeaders { if_none_match: Some(TAG), ..BROWSER };
        let reply = serve_page("/", "", again).expect("index.html is served");
        assert_eq!(reply.status(), StatusCode::NOT_MODIFIED);
    }
}
