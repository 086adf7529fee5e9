//! Reads request bodies into memory, up to a limit.

use crate::upload::{self, Upload};
use bytes::Bytes;
use hyper::body::Body;
use nacre_runtime::heap;
use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;

/// Why a body was not read completely.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BodyRefusal {
    /// Longer than the limit; nothing beyond it was kept. Respond with 413.
    TooLong,
    /// The body does not match its declared framing, or the client disconnected.
    Broken,
    /// The core's body budget is exhausted, too many uploads are unfinished, or memory is low.
    /// Respond with 503.
    NoRoom,
}

/// The memory budget that all bodies of one core share; cheap to clone.
#[derive(Debug, Clone)]
pub struct Room {
    left: Rc<Cell<usize>>,
    whole: usize,
}

impl Room {
    pub fn new(bytes: usize) -> Self {
        Self { left: Rc::new(Cell::new(bytes)), whole: bytes }
    }

    /// Total size of the bodies that are currently buffered.
    pub fn taken(&self) -> usize {
        self.whole - self.left.get()
    }

    /// Reserves `bytes` more for a body whose size is then `body_bytes`.
    fn take(&self, bytes: usize, body_bytes: usize) -> bool {
        let fits = self.taken() + bytes <= upload::usable(self.whole, body_bytes);
        if fits {
            self.left.set(self.left.get() - bytes);
        }
        fits
    }

    fn give_back(&self, bytes: usize) {
        self.left.set(self.left.get() + bytes);
    }
}

/// A body in memory. Dropping it returns its bytes to the budget.
#[derive(Debug)]
pub struct BufferedBody {
    bytes: Bytes,
    taken: usize,
    room: Room,
}

impl BufferedBody {
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }
}

impl Drop for BufferedBody {
    fn drop(&mut self) {
        self.room.give_back(self.taken);
    }
}

/// Like [`read`], within the shared budget of the core. Bytes are counted as they arrive, not as
/// declared, so a client cannot reserve memory with a header.
///
/// # Errors
/// See [`BodyError`].
pub async fn read_within<B>(
    body: B,
    bytes_max: usize,
    room: &Room,
) -> Result<BufferedBody, BodyRefusal>
where
    B: Body<Data = Bytes> + Unpin,
{
    let mut kept = BufferedBody { bytes: Bytes::new(), taken: 0, room: room.clone() };
    let taken = &mut kept.taken;
    let bytes = pieces(body, bytes_max, |bytes| {
        let has_room = heap::admit_request(room.taken() + bytes, *taken + bytes)
            && room.take(bytes, *taken + bytes);
        *taken += if has_room { bytes } else { return false };
        true
    })
    .await?;
    kept.bytes = bytes;
    Ok(kept)
}

/// Reads a body of at most `bytes_max` bytes. A body that declares more is rejected without being
/// read.
///
/// # Errors
/// See [`BodyError`].
pub async fn read<B>(body: B, bytes_max: usize) -> Result<Bytes, BodyRefusal>
where
    B: Body<Data = Bytes> + Unpin,
{
    pieces(body, bytes_max, |_| true).await
}

async fn pieces<B>(
    mut body: B,
    bytes_max: usize,
    mut has_room: impl FnMut(usize) -> bool,
) -> Result<Bytes, BodyRefusal>
where
    B: Body<Data = Bytes> + Unpin,
{
    if body.size_hint().lower() > bytes_max as u64 {
        return Err(BodyRefusal::TooLong);
    }
    let mut first: Option<Bytes> = None;
    let (mut joined, mut upload) = (Vec::new(), Upload::default());
    let expected = body.size_hint().exact().map_or(bytes_max, |bytes| bytes as usize);
    while let Some(frame) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
        let frame = frame.map_err(|_| BodyRefusal::Broken)?;
        let Ok(data) = frame.into_data() else { continue };
        let received = first.as_ref().map_or(0, Bytes::len) + joined.len() + data.len();
        if received > bytes_max {
            return Err(BodyRefusal::TooLong);
        }
        let is_exempt = received <= upload::EXEMPT_BYTES || body.is_end_stream();
        if !(is_exempt || upload.grow_to(received)) || !has_room(data.len()) {
            return Err(BodyRefusal::NoRoom);
        }
        // A single-chunk body, the common case, is not copied.
        match first.take() {
            None if joined.is_empty() => first = Some(data),
            earlier => {
                upload::append(&mut joined, &earlier.unwrap_or_default(), expected);
                upload::append(&mut joined, &data, expected);
            }
        }
    }
    Ok(first.unwrap_or_else(|| joined.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_lite::future::block_on;
    use hyper::body::Frame;
    use std::collections::VecDeque;
    use std::task::{Context, Poll};

    struct Pieces(VecDeque<Result<&'static [u8], ()>>);

    impl Body for Pieces {
        type Data = Bytes;
        type Error = ();

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _cx: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, ()>>> {
            let piece = self.0.pop_front();
            Poll::Ready(piece.map(|piece| piece.map(|b| Frame::data(Bytes::from_static(b)))))
        }
    }

    #[test]
    fn pieces_are_joined_within_the_bound() {
        type Case = (&'static [&'static [u8]], usize, Result<&'static [u8], BodyRefusal>);
        let cases: &[Case] = &[
            (&[], 0, Ok(b"")),
            (&[b"abc"], 3, Ok(b"abc")),
            (&[b"ab", b"", b"c", b"d"], 4, Ok(b"abcd")),
            (&[b"abc"], 2, Err(BodyRefusal::TooLong)),
            (&[b"a", b"b", b"c"], 2, Err(BodyRefusal::TooLong)),
        ];
        for (pieces, max, expected) in cases {
            let body = Pieces(pieces.iter().map(|piece| Ok(*piece)).collect());
            let read = block_on(read(body, *max));
            assert_eq!(read.as_deref(), expected.as_deref(), "{pieces:?} {max}");
        }
    }

    #[test]
    fn bodies_share_a_room_and_give_it_back() {
        let room = Room::new(5);
        let of = |pieces: &[&'static [u8]]| Pieces(pieces.iter().map(|piece| Ok(*piece)).collect());
        let first = block_on(read_within(of(&[b"abc"]), 9, &room)).unwrap();
        assert_eq!(&first.bytes()[..], b"abc");
        let second = block_on(read_within(of(&[b"d", b"ef"]), 9, &room));
        assert_eq!(second.map(|_| ()), Err(BodyRefusal::NoRoom));
        assert_eq!(room.taken(), 3, "what was refused is given back");
        drop(first);
        assert_eq!(room.taken(), 0);
    }

    #[test]
    fn large_bodies_leave_room_for_small_ones() {
        let room = Room::new(25_000);
        let read = |bytes| block_on(read_within(Pieces([Ok(bytes)].into()), 25_000, &room));
        let _large = read(&[7; 20_000]).unwrap();
        assert_eq!(read(&[7; 5_000]).map(drop), Err(BodyRefusal::NoRoom));
        assert_eq!(read(&[7; 4_000]).map(drop), Ok(()));
    }

    #[test]
    fn a_broken_body() {
        let body = Pieces([Ok(&b"a"[..]), Err(())].into());
        assert_eq!(block_on(read(body, 9)), Err(BodyRefusal::Broken));
    }

    #[test]
    fn what_is_announced_too_long_is_not_read() {
        let body = crate::http1::reply::Content::new("abc");
        assert_eq!(block_on(read(body, 2)), Err(BodyRefusal::TooLong));
    }
}
