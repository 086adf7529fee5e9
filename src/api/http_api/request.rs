//! Extracts headers, parameters and the client's address from a request.

use super::route::Route;
use super::{CallError, request_budget};
use bytes::Bytes;
use http::request::Parts;
use nacre_proto::charset;
use nacre_runtime::heap;
use nacre_shards::health::policy::Network;
use nacre_transport::http1::form::{self, Form};
use nacre_transport::http1::header;
use std::borrow::Cow;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

pub(super) const X_FORWARDED_FOR: header::HeaderName =
    header::HeaderName::from_static("x-forwarded-for");
pub(super) const X_REAL_IP: header::HeaderName = header::HeaderName::from_static("x-real-ip");
pub(super) static CLIENT_VERSION: header::HeaderName =
    header::HeaderName::from_static("client-version");

pub static PROXY_HEADERS: [header::HeaderName; 3] = [X_FORWARDED_FOR, X_REAL_IP, header::FORWARDED];

pub(super) fn header_str(head: &Parts, name: header::HeaderName) -> Option<&str> {
    head.headers.get(name)?.to_str().ok()
}

/// Returns `User-Agent`, or `Client-Version` if that is missing.
pub(super) fn user_agent(head: &Parts) -> &str {
    let client_version = || head.headers.get(&CLIENT_VERSION)?.to_str().ok();
    header_str(head, header::USER_AGENT).or_else(client_version).unwrap_or_default()
}

/// Returns `Accept-Encoding`, unless the client is known to advertise gzip without decoding it.
pub fn decodable_encodings(headers: &header::HeaderMap) -> Option<&str> {
    let text = |name| headers.get(name)?.to_str().ok();
    text(header::ACCEPT_ENCODING).filter(|accepted| {
        let agent = text(header::USER_AGENT).unwrap_or_default();
        let has_client_version = headers.contains_key(&CLIENT_VERSION);
        !nacre_proto::quirks::may_lack_gzip_support(agent, has_client_version, accepted)
    })
}

/// Collects parameters from the path, then the query, then a urlencoded or multipart body. A
/// declared charset is ignored: real clients send UTF-8 whatever they declare (`http-api.md` 1.6).
pub(super) async fn collect_parameters<'a>(
    head: &'a Parts,
    route: &Route,
    content_type: &str,
    body: &'a bytes::Bytes,
    files: &mut Vec<form::MultipartPart>,
) -> Result<Form<'a>, CallError> {
    let malformed = |malformed: form::FormError| CallError::invalid(malformed.to_string());
    let (mut form, rest) =
        collect_cheap_parameters(head, route, content_type, body, files).map_err(malformed)?;
    if !rest.is_empty() {
        // Decoding precedes authentication, because the body may contain the credentials. That is
        // safe: the decoded form is flat and no larger than the text.
        let _reservation =
            heap::reserve_for_parsing(rest.len()).map_err(request_budget::memory_error)?;
        Box::pin(form.add_in_slices(rest)).await.map_err(malformed)?;
    }
    Ok(form)
}

/// Collects the parameters that are cheap to decode. A long urlencoded body is returned undecoded.
fn collect_cheap_parameters<'a>(
    head: &'a Parts,
    route: &Route,
    content_type: &str,
    body: &'a bytes::Bytes,
    files: &mut Vec<form::MultipartPart>,
) -> Result<(Form<'a>, &'a [u8]), form::FormError> {
    let mut form = Form::default();
    for (name, text) in route.path_params(head.uri.path()) {
        let text = form::decode_path(text.as_bytes());
        form.push(name.into(), text.map_err(|error| form::FormError::invalid_value(name, error))?)?;
    }
    form.add_urlencoded(head.uri.query().unwrap_or_default().as_bytes())?;
    let kind = content_type.split(';').next().unwrap_or_default().trim();
    if kind.eq_ignore_ascii_case("application/x-www-form-urlencoded") {
        // Strip the final line break of a form sent from a file, unless it may be config content.
        let line_end = |byte: &u8| matches!(byte, b'\r' | b'\n');
        let end = match route.operation.has_content {
            true => body.len(),
            false => body.iter().rposition(|byte| !line_end(byte)).map_or(0, |last| last + 1),
        };
        if end > form::SLICE_BYTES {
            return Ok((form, &body[..end]));
        }
        form.add_urlencoded(&body[..end])?;
    } else if let Some(boundary) = form::multipart_boundary(content_type) {
        for part in form::parse_multipart(body, boundary)? {
            if part.file_name.is_some() {
                files.push(part);
                continue;
            }
            let text = form::validate_unencoded(&part.content);
            let text =
                text.map_err(|error| form::FormError::invalid_value(&part.name, error))?.to_owned();
            form.push(part.name.into(), text.into())?;
        }
    }
    Ok((form, &[]))
}

/// Stands for a client whose proxy has named it in a form that cannot be read. The proxy's own
/// address would give it the proxy's access.
const UNKNOWN_CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// Parses one entry of any of the [`PROXY_HEADERS`]. It may have a port, brackets and quotes.
pub fn parse_forwarded_address(entry: &str) -> Option<IpAddr> {
    let mut parameters = entry.split(';').filter_map(|it| it.trim().split_once('='));
    let named = parameters.find(|(name, _)| name.eq_ignore_ascii_case("for"));
    let text = named.map_or(entry, |(_, value)| value).trim().trim_matches('"');

    let address = match text.parse::<SocketAddr>() {
        Ok(with_port) => with_port.ip(),
        Err(_) => text.trim_matches(['[', ']']).parse().ok()?,
    };
    Some(address.to_canonical())
}

/// Returns the client's address. Forwarding headers are accepted only from trusted proxies: the
/// client is the last entry of the first such header that is not a trusted proxy.
pub(super) fn client_ip(peer: IpAddr, head: &Parts, trusted: &[Network]) -> IpAddr {
    let is_trusted = |ip: IpAddr| trusted.iter().any(|network| network.contains(ip));
    if !is_trusted(peer) {
        return peer;
    }
    let Some(name) = PROXY_HEADERS.iter().find(|name| head.headers.contains_key(*name)) else {
        return peer;
    };

    // Read from the end, because the client can forge the first entries.
    let values = head.headers.get_all(name).iter().rev();
    let entries = values.flat_map(|value| value.as_bytes().rsplit(|byte| *byte == b','));
    let addresses = entries.map(|it| parse_forwarded_address(str::from_utf8(it).ok()?));

    // If all entries are trusted, the client is within the proxies' network.
    let client = addresses.reduce(|hop, next| if hop.is_some_and(is_trusted) { next } else { hop });
    client.flatten().unwrap_or(UNKNOWN_CLIENT)
}

/// Removes the byte order mark of a body, and converts UTF-16. An undecodable body is unchanged, so
/// that its parser rejects it.
pub(super) fn body_to_utf8(body: &Bytes) -> Bytes {
    match charset::to_utf8(body) {
        Ok(Cow::Borrowed(rest)) => body.slice_ref(rest),
        Ok(Cow::Owned(text)) => text.into(),
        Err(_) => body.clone(),
    }
}
