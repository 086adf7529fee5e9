//! Deadlines of calls and time limits for requests.

use super::*;
use crate::http2::stream::{REMOTE_CLOSED, Stream};

enum StreamDeadline {
    Never,
    At(u32),
    /// The client's timeout has passed, or its request did not end in time.
    Expired,
    /// The response was sent, but the client did not end its request in time.
    Lingering,
}

impl Connection {
    /// When to call [`Self::check_deadlines`] next, on the clock passed to `receive`. The time may
    /// be early, but never late. `None` if there is no deadline.
    pub fn next_deadline_check_ms(&self, codec: &Codec) -> Option<u64> {
        let now = codec.now_ms;
        let absolute = |due: u32| {
            let ahead = due.wrapping_sub(now as u32) as i32;
            now.saturating_add_signed(i64::from(ahead))
        };
        let transport = self.http2.next_timeout_check(&codec.http2).map(absolute);
        let calls = self.calls_due.map(absolute);
        match (transport, calls) {
            (Some(one), Some(other)) => Some(one.min(other)),
            (one, other) => one.or(other),
        }
    }

    /// Handles passed deadlines: ends calls with DEADLINE_EXCEEDED, sends a keep-alive PING, or
    /// closes the connection of a peer that is too slow. In that case `out` ends with a GOAWAY.
    pub fn check_deadlines(
        &mut self,
        now_ms: u64,
        codec: &mut Codec,
        out: &mut Vec<u8>,
        service: &mut impl Service,
    ) -> Result<(), Closed> {
        codec.set_now(now_ms);
        if self.http2.has_stalled_streams(&codec.http2) {
            self.reset_stalled(codec, out, service);
        }
        self.http2.check_timeouts(&mut codec.http2, out)?;
        let now = codec.http2.now_ms;
        let passed = |due: u32| now.wrapping_sub(due) as i32 >= 0;
        if !self.calls_due.is_some_and(passed) {
            return Ok(());
        }
        self.calls_due = None;
        let mut overdue = Vec::new();
        let mut upcoming = Vec::new();
        for stream in self.http2.streams().iter() {
            match next_deadline(stream, now, codec.limits.request_ms) {
                StreamDeadline::Never => {}
                StreamDeadline::At(time) => upcoming.push(time),
                StreamDeadline::Expired => overdue.push((stream.id, true)),
                StreamDeadline::Lingering => overdue.push((stream.id, false)),
            }
        }
        for time in upcoming {
            self.schedule_timeout_check(time);
        }
        for (stream, expired) in overdue {
            self.expire_call(stream, expired, codec, out, service);
        }
        Ok(())
    }

    /// Resets the streams that the peer does not read if the connection has a working bidirectional
    /// stream, on which registered instances may depend. Otherwise closes the connection.
    fn reset_stalled(&mut self, codec: &mut Codec, out: &mut Vec<u8>, service: &mut impl Service) {
        let (stalled, others): (Vec<_>, Vec<_>) =
            self.http2.streams().iter().partition(|stream| stream.pending.is_some());
        if !others.iter().any(|stream| stream.call.method.kind == CallKind::Bidi) {
            return;
        }
        for stream in Vec::from_iter(stalled.iter().map(|stream| stream.id)) {
            codec.http2.counters.streams_reset_by_us += 1;
            if let Some(method) = self.reset_stream(stream, ErrorCode::EnhanceYourCalm, codec, out)
            {
                service.on_reset(stream, method);
            }
        }
    }

    fn expire_call(
        &mut self,
        stream: u32,
        expired: bool,
        codec: &mut Codec,
        out: &mut Vec<u8>,
        service: &mut impl Service,
    ) {
        if expired {
            codec.counters.deadlines_exceeded += 1;
            let open = self.http2.streams().get(stream);
            let method = open.map(|open| open.call.method);
            self.fail(
                stream,
                Status::DeadlineExceeded,
                "the call exceeded its deadline",
                codec,
                out,
            );
            if let Some(method) = method {
                service.on_reset(stream, method);
            }
        }
        // Does nothing if the client had ended its request: sending the trailers closed the stream.
        self.reset_stream(stream, ErrorCode::Cancel, codec, out);
    }
}

fn next_deadline(stream: &Stream<CallState>, now: u32, request_ms: u32) -> StreamDeadline {
    let call = &stream.call;
    let age = now.wrapping_sub(call.started_ms);
    let ended = stream.has_flag(REMOTE_CLOSED);
    let unary = call.method.kind == CallKind::Unary;
    // A bidirectional stream may idle between messages, but each message has a time limit.
    let unfinished_since = match &call.partial {
        _ if ended => None,
        _ if unary || call.stage == CallStage::Done => Some(call.started_ms),
        partial => partial.as_ref().map(|partial| partial.started_ms),
    };
    let request_left = unfinished_since.map(|at| request_ms.saturating_sub(now.wrapping_sub(at)));
    match call.stage {
        CallStage::Done if request_left == Some(0) => StreamDeadline::Lingering,
        CallStage::Reading if request_left == Some(0) => StreamDeadline::Expired,
        CallStage::Reading | CallStage::Serving
            if call.timeout_ms > 0 && age >= call.timeout_ms =>
        {
            StreamDeadline::Expired
        }
        _ => {
            let timeout = call.timeout_ms > 0 && call.stage != CallStage::Done;
            let timeout_left = timeout.then(|| call.timeout_ms - age);
            let soonest = timeout_left.into_iter().chain(request_left).min();
            soonest.map_or(StreamDeadline::Never, |left| StreamDeadline::At(now.wrapping_add(left)))
        }
    }
}
