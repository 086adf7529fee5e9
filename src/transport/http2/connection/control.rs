//! HTTP/2 control frames: SETTINGS, PING, WINDOW_UPDATE, RST_STREAM, PRIORITY and GOAWAY.

use super::*;

pub(super) fn stream_dependency(priority: &[u8; 5]) -> u32 {
    u32::from_be_bytes([priority[0], priority[1], priority[2], priority[3]]) & 0x7fff_ffff
}

impl<C: Default> Connection<C> {
    pub(super) fn on_settings(
        &mut self,
        frame: &Frame,
        payload: &[u8],
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<(), Reason> {
        if frame.stream != 0 {
            return Err(Reason::Protocol);
        }
        self.limiter.take_token(FrameClass::Control, core.now_ms)?;
        if frame.has_flag(frame::ACK) {
            if !payload.is_empty() {
                return Err(Reason::FrameSize);
            }
            self.flags |= SETTINGS_ACKED;
            return Ok(());
        }
        let settings = settings::parse(payload)?;
        self.flags |= SETTINGS_SEEN;
        if let Some(bytes) = settings.header_table_bytes {
            self.encoder.set_peer_table_size(bytes, &core.presets);
        }
        if let Some(window) = settings.initial_window {
            let change = i64::from(window) - i64::from(self.peer_window);
            self.peer_window = window;
            for stream in self.streams.iter_mut() {
                if !stream.send.try_add_credit(change) {
                    return Err(Reason::FlowControl);
                }
            }
        }
        self.check_unread_output(out)?;
        frame::write_header(out, 0, FrameKind::Settings, frame::ACK, 0);
        if settings.initial_window.is_some() {
            self.flush_pending(core, out);
        }
        Ok(())
    }

    pub(super) fn on_ping(
        &mut self,
        frame: &Frame,
        payload: &[u8],
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<(), Reason> {
        if frame.stream != 0 {
            return Err(Reason::Protocol);
        }
        if payload.len() != 8 {
            return Err(Reason::FrameSize);
        }
        self.limiter.take_token(FrameClass::Control, core.now_ms)?;
        if frame.has_flag(frame::ACK) {
            return Ok(());
        }
        self.check_unread_output(out)?;
        frame::write_ping(out, frame::ACK, payload);
        Ok(())
    }

    /// Fails if `out` holds too much output that the client has not read. This is the only bound on
    /// acks and HEADERS, which are not flow-controlled. The socket's backlog is not counted: it was
    /// already checked while in `out`, and a download's DATA may fill both buffers.
    pub(super) fn check_unread_output(&self, out: &[u8]) -> Result<(), Reason> {
        let bound = limits::OUT_BYTES_MAX + limits::OUT_CONTROL_BYTES_MAX;
        if out.len() > bound { Err(Reason::Unread) } else { Ok(()) }
    }

    pub(super) fn on_window_update<'i>(
        &mut self,
        frame: &Frame,
        payload: &[u8],
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<Option<Event<'i, C>>, Reason> {
        let Ok(bytes) = <[u8; 4]>::try_from(payload) else { return Err(Reason::FrameSize) };
        let increment = i64::from(u32::from_be_bytes(bytes) & 0x7fff_ffff);
        self.limiter.take_token(FrameClass::Idle, core.now_ms)?;
        if frame.stream == 0 {
            if increment == 0 {
                return Err(Reason::Protocol);
            }
            if !self.send.try_add_credit(increment) {
                return Err(Reason::FlowControl);
            }
            self.flush_pending(core, out);
            return Ok(None);
        }
        self.check_stream_was_opened(frame.stream)?;
        let Some(stream) = self.streams.get_mut(frame.stream) else { return Ok(None) };
        if increment == 0 {
            return self.reset_on_error(frame.stream, ErrorCode::Protocol, core, out);
        }
        if !stream.send.try_add_credit(increment) {
            return self.reset_on_error(frame.stream, ErrorCode::FlowControl, core, out);
        }
        if stream.pending.is_some() {
            self.flush_pending(core, out);
        }
        Ok(None)
    }

    pub(super) fn on_rst_stream<'i>(
        &mut self,
        frame: &Frame,
        payload: &[u8],
        core: &mut Core,
    ) -> Result<Option<Event<'i, C>>, Reason> {
        if frame.stream == 0 {
            return Err(Reason::Protocol);
        }
        if payload.len() != 4 {
            return Err(Reason::FrameSize);
        }
        self.check_stream_was_opened(frame.stream)?;
        core.counters.streams_reset_by_peer += 1;
        self.limiter.take_token(FrameClass::Reset, core.now_ms)?;
        let call = self.remove_stream(frame.stream, false, core);
        Ok(call.map(|call| Event::Reset { stream: frame.stream, call }))
    }

    pub(super) fn on_priority<'i>(
        &mut self,
        frame: &Frame,
        payload: &[u8],
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<Option<Event<'i, C>>, Reason> {
        if frame.stream == 0 {
            return Err(Reason::Protocol);
        }
        self.limiter.take_token(FrameClass::Idle, core.now_ms)?;
        let Ok(priority) = <[u8; 5]>::try_from(payload) else {
            return self.reset_on_error(frame.stream, ErrorCode::FrameSize, core, out);
        };
        if stream_dependency(&priority) == frame.stream {
            return self.reset_on_error(frame.stream, ErrorCode::Protocol, core, out);
        }
        Ok(None)
    }

    pub(super) fn on_go_away(
        &mut self,
        frame: &Frame,
        payload: &[u8],
        core: &mut Core,
    ) -> Result<(), Reason> {
        if frame.stream != 0 {
            return Err(Reason::Protocol);
        }
        if payload.len() < 8 {
            return Err(Reason::FrameSize);
        }
        // GOAWAY needs no action: the client opens no more streams, and closes when it is done.
        self.limiter.take_token(FrameClass::Idle, core.now_ms)
    }

    /// A frame for a stream that was never opened is a connection error (RFC 9113, 5.1).
    fn check_stream_was_opened(&self, id: u32) -> Result<(), Reason> {
        let idle = id > self.last_stream || id.is_multiple_of(2);
        if idle { Err(Reason::Protocol) } else { Ok(()) }
    }

    /// Starts a graceful close: no new streams are accepted, open ones continue.
    pub fn go_away(&mut self, debug: &str, out: &mut Vec<u8>) {
        if self.flags & CLOSED == 0 {
            self.flags |= GOING_AWAY;
            frame::write_go_away(out, self.last_stream, ErrorCode::NoError, debug);
        }
    }

    /// Resets a stream. Returns the data stored with it, if it was open.
    pub fn reset_stream(
        &mut self,
        id: u32,
        code: ErrorCode,
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Option<C> {
        self.streams.position(id)?;
        frame::write_reset(out, id, code);
        self.remove_stream(id, true, core)
    }
}
