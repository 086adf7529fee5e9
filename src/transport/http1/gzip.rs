use crate::DEFLATE_LEVEL;
use crate::http1::limits::GZIP_BYTES_MIN;
use crate::http1::reply::{Reply, ResponseBody};
use bytes::Bytes;
use flate2::write::GzEncoder;
use futures_lite::{Stream, StreamExt, stream};
use hyper::header::{self, HeaderValue};
use nacre_runtime::executor::yield_if_slice_ended;
use std::io::{self, Write};

/// Largest body that is compressed in one step (up to 2 ms). Larger bodies are streamed.
const ONE_SHOT_BYTES_MAX: usize = 256 << 10;

/// The number of bytes of a streamed body that are compressed in one step.
const STEP_BYTES: usize = 32 << 10;

#[derive(Clone)]
struct CompressibleMarker;

/// Marks a streamed response as compressible. Others, such as archives, are sent uncompressed.
pub fn mark_compressible(mut reply: Reply) -> Reply {
    reply.extensions_mut().insert(CompressibleMarker);
    reply
}

/// Compresses a large response if `accept-encoding` allows gzip. Small ones stay uncompressed:
/// compressing a 4 KiB list of ten instances would cost more than the rest of the request.
pub fn compress_if_accepted(mut reply: Reply, accept_encoding: Option<&str>) -> Reply {
    let length = reply.body().bytes().len();
    let is_streamed =
        reply.body().is_streamed() && reply.extensions().get::<CompressibleMarker>().is_some();
    if length < GZIP_BYTES_MIN && !is_streamed
        || !accept_encoding.is_some_and(allows_gzip)
        || reply.headers().contains_key(header::CONTENT_ENCODING)
    {
        return reply;
    }
    if is_streamed || length > ONE_SHOT_BYTES_MAX {
        let chunks = std::mem::take(reply.body_mut()).into_stream();
        *reply.body_mut() = ResponseBody::streamed(compress_chunks(chunks));
        reply.headers_mut().remove(header::CONTENT_LENGTH);
    } else {
        let bytes = compress(reply.body().bytes());
        reply.headers_mut().insert(header::CONTENT_LENGTH, HeaderValue::from(bytes.len()));
        *reply.body_mut() = ResponseBody::new(bytes);
    }
    let headers = reply.headers_mut();
    headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    headers.insert(header::VARY, HeaderValue::from_static("accept-encoding"));
    reply
}

pub fn compress(bytes: &[u8]) -> Vec<u8> {
    let mut gzip = new_encoder();
    gzip.write_all(bytes).and_then(|()| gzip.finish()).expect("written to memory")
}

pub fn allows_gzip(accept_encoding: &str) -> bool {
    let is_zero = |part: &str| part.strip_prefix("q=").is_some_and(|it| it.parse() == Ok(0.0));
    accept_encoding.split(',').any(|coding| {
        let mut parts = coding.split(';').map(str::trim);
        parts.next().is_some_and(|name| name.eq_ignore_ascii_case("gzip")) && !parts.any(is_zero)
    })
}

fn new_encoder() -> GzEncoder<Vec<u8>> {
    GzEncoder::new(Vec::new(), DEFLATE_LEVEL)
}

fn compress_chunks(
    chunks: impl Stream<Item = io::Result<Bytes>> + Unpin,
) -> impl Stream<Item = io::Result<Bytes>> {
    stream::try_unfold(Some((chunks, Bytes::new(), new_encoder())), |state| async {
        let Some((mut chunks, mut input, mut gzip)) = state else { return Ok(None) };
        while gzip.get_ref().len() < STEP_BYTES {
            if input.is_empty() {
                let Some(chunk) = chunks.next().await else {
                    return Ok(Some((Bytes::from(gzip.finish()?), None)));
                };
                input = chunk?;
            }
            yield_if_slice_ended().await;
            gzip.write_all(&input.split_to(input.len().min(STEP_BYTES)))?;
        }
        let output = Bytes::from(std::mem::take(gzip.get_mut()));
        Ok(Some((output, Some((chunks, input, gzip)))))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http1::reply::text;
    use flate2::read::GzDecoder;
    use hyper::StatusCode;
    use std::io::Read;

    #[test]
    fn long_responses_are_compressed_if_the_client_accepts_gzip() {
        let numbers: Vec<u8> = (0..ONE_SHOT_BYTES_MAX).flat_map(usize::to_le_bytes).collect();
        let long = &numbers[..GZIP_BYTES_MIN];
        for (accepts, bytes, expected) in [
            (Some("gzip,deflate,sdch"), long, true),
            (Some("deflate, GZIP;q=0.5"), long, true),
            (Some("gzip;q=0, identity"), long, false),
            (Some("gzip;q=0.000"), long, false),
            (Some("identity"), long, false),
            (None, long, false),
            (Some("gzip"), &long[1..], false),
            (Some("gzip"), &numbers, true),
        ] {
            let (head, body) =
                compress_if_accepted(text(StatusCode::OK, bytes.to_vec()), accepts).into_parts();
            assert_eq!(
                head.headers.contains_key(header::CONTENT_ENCODING),
                expected,
                "{accepts:?}"
            );
            let chunks = body.into_stream().try_collect::<_, _, Vec<_>>();
            let sent = nacre_runtime::executor::run(chunks).unwrap().unwrap().concat();
            let length = (bytes.len() <= ONE_SHOT_BYTES_MAX).then(|| HeaderValue::from(sent.len()));
            assert_eq!(head.headers.get(header::CONTENT_LENGTH), length.as_ref());
            if expected {
                let mut back = Vec::new();
                GzDecoder::new(&sent[..]).read_to_end(&mut back).unwrap();
                assert!(back == bytes);
            }
        }
    }
}
