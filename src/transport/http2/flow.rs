//! Flow control (RFC 9113, 5.2 and 6.9) in both directions.

use super::limits::WINDOW_BYTES_MAX;

/// Bytes that may be sent. Negative if the peer lowered its window below the bytes in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SendWindow(i32);

impl SendWindow {
    /// A window of `bytes`, which is at most 2^31-1.
    pub fn new(bytes: u32) -> Self {
        Self(bytes as i32)
    }

    pub fn available(self) -> usize {
        self.0.max(0) as usize
    }

    /// Adds credit, or a change of the initial window. `false` if the window would exceed 2^31-1.
    #[must_use]
    pub fn try_add_credit(&mut self, bytes: i64) -> bool {
        let sum = i64::from(self.0) + bytes;
        if !(-WINDOW_BYTES_MAX..=WINDOW_BYTES_MAX).contains(&sum) {
            return false;
        }
        self.0 = sum as i32;
        true
    }

    /// Subtracts sent bytes, at most [`SendWindow::available`].
    pub fn consume(&mut self, bytes: usize) {
        debug_assert!(bytes <= self.available());
        self.0 -= bytes as i32;
    }
}

/// Bytes received since the last WINDOW_UPDATE. Input is consumed immediately, so the window needs
/// no other state. Body sizes are limited by the layer above, not by flow control.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct ReceiveWindow(u32);

impl ReceiveWindow {
    /// Adds received bytes; `false` if they exceed the window.
    #[must_use]
    pub fn try_consume(&mut self, bytes: usize, window: u32) -> bool {
        if bytes > (window - self.0) as usize {
            return false;
        }
        self.0 += bytes as u32;
        true
    }

    /// Returns the increment for a WINDOW_UPDATE once half of the window is used.
    pub fn take_window_update(&mut self, window: u32) -> Option<u32> {
        (self.0 >= window / 2).then(|| std::mem::take(&mut self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn window_update_is_sent_after_half_the_window() {
        let mut window = ReceiveWindow::default();
        assert!(window.try_consume(49, 100));
        assert_eq!(window.take_window_update(100), None);
        assert!(window.try_consume(51, 100), "the whole window is usable");
        assert!(!window.try_consume(1, 100), "the window is exhausted");
        assert_eq!(window.take_window_update(100), Some(100));
        assert!(window.try_consume(100, 100));
    }

    #[test]
    fn send_window_may_be_negative_but_not_overflow() {
        let mut window = SendWindow::new(10);
        assert!(window.try_add_credit(-15));
        assert_eq!(window.available(), 0);
        assert!(window.try_add_credit(6));
        assert_eq!(window.available(), 1);
        assert!(!window.try_add_credit(WINDOW_BYTES_MAX));
        assert!(window.try_add_credit(WINDOW_BYTES_MAX - 1));
    }
}
