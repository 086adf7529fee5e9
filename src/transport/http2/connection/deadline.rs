//! Timeouts for idle and slow peers.

use super::*;

impl<C: Default> Connection<C> {
    /// When to next call [`Connection::check_timeouts`], if ever, on the [`Core::now_ms`] clock.
    pub fn next_timeout_check(&self, core: &Core) -> Option<u32> {
        let limits = &core.limits;
        let mut due: Option<u32> = None;
        let mut at = |since: u32, after: u32| {
            let time = since.wrapping_add(after);
            let sooner = due.is_none_or(|current| (time.wrapping_sub(current) as i32) < 0);
            if sooner {
                due = Some(time);
            }
        };
        if self.flags & SETTINGS_SEEN == 0 {
            at(self.opened_ms, limits.preface_ms);
        } else if self.flags & SETTINGS_ACKED == 0 {
            at(self.opened_ms, limits.preface_ms + limits.settings_ack_ms);
        }
        if self.flags & INPUT_INCOMPLETE != 0 {
            at(self.incomplete_since_ms, limits.frame_ms);
        }
        if self.flags & OUTPUT_BLOCKED != 0 {
            at(self.blocked_since_ms, limits.stall_ms);
        }
        if self.flags & PING_SENT != 0 {
            at(self.last_input_ms, limits.keep_alive_ms.saturating_add(limits.keep_alive_ack_ms));
        } else if limits.keep_alive_ms > 0 {
            at(self.last_input_ms, limits.keep_alive_ms);
        }
        due
    }

    /// Checks the time limits at [`Core::now_ms`]: closes the connection, or sends a PING.
    pub fn check_timeouts(&mut self, core: &mut Core, out: &mut Vec<u8>) -> Result<(), Closed> {
        let now = core.now_ms;
        let limits = core.limits;
        let passed = |since: u32, after: u32| now.wrapping_sub(since) >= after;
        let handshake_ms = limits.preface_ms + limits.settings_ack_ms;
        let reason = if self.flags & CLOSED != 0 {
            return Err(Closed { reason: Reason::Protocol });
        } else if self.flags & SETTINGS_SEEN == 0 && passed(self.opened_ms, limits.preface_ms) {
            Reason::PrefaceTimeout
        } else if self.flags & SETTINGS_ACKED == 0 && passed(self.opened_ms, handshake_ms) {
            Reason::SettingsTimeout
        } else if self.flags & INPUT_INCOMPLETE != 0
            && passed(self.incomplete_since_ms, limits.frame_ms)
        {
            Reason::FrameTimeout
        } else if self.flags & OUTPUT_BLOCKED != 0 && passed(self.blocked_since_ms, limits.stall_ms)
        {
            Reason::TooSlow
        } else {
            return self.check_keep_alive(core, out);
        };
        Err(self.close(reason, core, out))
    }

    /// Returns true if pending output has timed out only because of per-stream flow control: the
    /// peer still reads the socket and has connection credit.
    pub fn has_stalled_streams(&self, core: &Core) -> bool {
        self.flags & (OUTPUT_BLOCKED | CLOSED) == OUTPUT_BLOCKED
            && core.now_ms.wrapping_sub(self.blocked_since_ms) >= core.limits.stall_ms
            && self.backlog == 0
            && self.send.available() > 0
    }

    fn check_keep_alive(&mut self, core: &mut Core, out: &mut Vec<u8>) -> Result<(), Closed> {
        let interval = core.limits.keep_alive_ms;
        let idle_ms = core.now_ms.wrapping_sub(self.last_input_ms);
        if interval == 0 || idle_ms < interval {
            return Ok(());
        }
        if self.flags & PING_SENT == 0 {
            self.flags |= PING_SENT;
            frame::write_ping(out, 0, b"nacrekpa");
            return Ok(());
        }
        if idle_ms >= interval.saturating_add(core.limits.keep_alive_ack_ms) {
            return Err(self.close(Reason::KeepAlive, core, out));
        }
        Ok(())
    }
}
