use super::*;
use crate::grpc::message::{Message, Prefix};
use crate::grpc::status;
use crate::http2::stream::REMOTE_CLOSED;
use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;

impl Connection {
    pub fn reply(
        &mut self,
        stream: u32,
        message: Message<'_>,
        codec: &mut Codec,
        out: &mut Vec<u8>,
    ) -> Outcome {
        self.send_message(
            stream,
            message,
            ResponseEnd::Trailers(HeaderBlock::OkTrailers),
            codec,
            out,
        )
    }

    /// Sends the response head of a stream before there is a message. Some clients wait for it, and
    /// a client that has not received it does not notice when the stream breaks.
    pub(super) fn send_response_head(
        &mut self,
        stream: u32,
        head: HeaderBlock<'_>,
        codec: &mut Codec,
        out: &mut Vec<u8>,
    ) {
        let head = match head {
            HeaderBlock::OkHeaders if self.accepts_gzip(stream) => {
                HeaderBlock::Plain(&codec.gzip_head)
            }
            head => head,
        };
        self.http2.send(stream, head, &Body::default(), ResponseEnd::Open, &mut codec.http2, out);
    }

    /// Sends part of a response as the service encoded it, for responses with custom metadata or
    /// compression. `body` is a message with its prefix, or empty.
    pub fn send(
        &mut self,
        stream: u32,
        (head, body, end): (HeaderBlock<'_>, &Body<'_>, ResponseEnd<'_>),
        codec: &mut Codec,
        out: &mut Vec<u8>,
    ) -> Outcome {
        if !matches!(end, ResponseEnd::Open) {
            self.end_call(stream, codec);
        }
        self.http2.send(stream, head, body, end, &mut codec.http2, out)
    }

    pub fn push(
        &mut self,
        stream: u32,
        message: Message<'_>,
        codec: &mut Codec,
        out: &mut Vec<u8>,
    ) -> Outcome {
        self.send_message(stream, message, ResponseEnd::Open, codec, out)
    }

    fn send_message(
        &mut self,
        stream: u32,
        message: Message<'_>,
        end: ResponseEnd<'_>,
        codec: &mut Codec,
        out: &mut Vec<u8>,
    ) -> Outcome {
        let Message { head, shared, tail, is_admitted, is_compressed } = message;
        let mut prefix = Prefix::encode(message.len());
        prefix[0] = is_compressed.into();

        let body = Body { prefix: &prefix, head, shared, tail, is_admitted };
        let headers = match is_compressed {
            true => HeaderBlock::Plain(&codec.gzip_head),
            false => HeaderBlock::OkHeaders,
        };
        self.http2.send(stream, headers, &body, end, &mut codec.http2, out)
    }

    pub fn finish_with_ok(&mut self, stream: u32, codec: &mut Codec, out: &mut Vec<u8>) -> Outcome {
        let end = ResponseEnd::Trailers(HeaderBlock::OkTrailers);
        self.send(stream, (HeaderBlock::OkHeaders, &Body::default(), end), codec, out)
    }

    /// Ends a call with a gRPC status. Further data from the client is discarded, but its
    /// flow-control credit is returned, so the connection stays usable.
    pub fn fail(
        &mut self,
        stream: u32,
        status: Status,
        text: &str,
        codec: &mut Codec,
        out: &mut Vec<u8>,
    ) -> Outcome {
        self.fail_with(stream, (status, text, &[]), codec, out)
    }

    /// Like [`Self::fail`], but also sends `details`, an encoded `google.rpc.Status`, if not empty.
    pub fn fail_with(
        &mut self,
        stream: u32,
        (status, text, details): (Status, &str, &[u8]),
        codec: &mut Codec,
        out: &mut Vec<u8>,
    ) -> Outcome {
        self.end_call(stream, codec);
        let mut block = std::mem::take(&mut codec.block);
        block.clear();
        let responded = self.http2.has_responded(stream);
        if !responded {
            encode::write_status(&mut block, "200");
            encode::write_literal(&mut block, b"content-type", b"application/grpc");
            if status == Status::Unimplemented {
                encode::write_literal(&mut block, b"grpc-accept-encoding", b"identity,gzip");
            }
        }
        status::write_trailers(&mut block, status, text);
        if !details.is_empty() {
            let coded = STANDARD_NO_PAD.encode(details);
            encode::write_literal(&mut block, b"grpc-status-details-bin", coded.as_bytes());
        }
        let outcome = if responded {
            let end = ResponseEnd::Trailers(HeaderBlock::Plain(&block));
            let body = Body::default();
            self.http2.send(stream, HeaderBlock::OkHeaders, &body, end, &mut codec.http2, out)
        } else {
            self.http2.send_headers_only(stream, HeaderBlock::Plain(&block), &mut codec.http2, out)
        };
        codec.block = block;
        outcome
    }

    fn end_call(&mut self, stream: u32, codec: &mut Codec) {
        let Some(open) = self.http2.streams_mut().get_mut(stream) else { return };
        if open.call.is_idle_stream() {
            self.idle_streams -= 1;
        }
        open.call.stage = CallStage::Done;
        if let Some(partial) = open.call.partial.take() {
            self.body_bytes -= partial.bytes.len() as u32;
            codec.body_bytes -= partial.bytes.len();
            codec.recycle_buffer(partial);
        }
        if !open.has_flag(REMOTE_CLOSED) {
            // Reset the stream if the client does not end its side in time.
            self.schedule_timeout_check(codec.http2.now_ms.wrapping_add(codec.limits.request_ms));
        }
    }

    /// Responds to `GET` or `HEAD` for a path that is not a gRPC method.
    pub(super) fn respond_plain(
        &mut self,
        stream: u32,
        path: usize,
        with_body: bool,
        codec: &mut Codec,
        out: &mut Vec<u8>,
    ) {
        let text = codec.limits.plain_paths[path].body.clone();
        let mut block = Vec::new();
        encode::write_status(&mut block, "200");
        encode::write_literal(&mut block, b"content-type", b"text/plain");
        encode::write_literal(&mut block, b"content-length", text.len().to_string().as_bytes());
        let head = HeaderBlock::Plain(&block);
        if with_body {
            let body = Body { shared: Some(&text), ..Body::default() };
            self.http2.send(stream, head, &body, ResponseEnd::Stream, &mut codec.http2, out);
        } else {
            self.http2.send_headers_only(stream, head, &mut codec.http2, out);
        }
    }

    pub(super) fn respond_with_status(
        &mut self,
        stream: u32,
        code: &str,
        codec: &mut Codec,
        out: &mut Vec<u8>,
    ) {
        let mut block = Vec::new();
        encode::write_status(&mut block, code);
        if code == "405" {
            encode::write_literal(&mut block, b"allow", b"POST");
        }
        encode::write_literal(&mut block, b"content-length", b"0");
        self.http2.send_headers_only(stream, HeaderBlock::Plain(&block), &mut codec.http2, out);
    }
}
