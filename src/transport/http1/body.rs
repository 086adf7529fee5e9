//! Reads request bodies into memory, up to a limit.

use crate::upload::{self, UploadGuard};
use bytes::Bytes;
use hyper::body::Body;
use nacre_runtime::heap;
use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BodyError {
    /// The body exceeds the size limit. Respond with 413.
    TooLong,
    /// The body does not match its declared framing, or the client disconnected.
    Incomplete,
    /// The core's body budget, the node's upload limit or its memory is used up. Respond with 503.
    OverBudget,
}

/// The memory budget that all bodies of one core share; cheap to clone.
#[derive(Debug, Clone)]
pub struct BodyBudget {
    left: Rc<Cell<usize>>,
    total: usize,
}

impl BodyBudget {
    pub fn new(bytes: usize) -> Self {
        Self { left: Rc::new(Cell::new(bytes)), total: bytes }
    }

    pub fn used_bytes(&self) -> usize {
        self.total - self.left.get()
    }

    /// Reserves `bytes` more for a body that then totals `body_bytes`. False if over budget.
    fn reserve(&self, bytes: usize, body_bytes: usize) -> bool {
        let fits = self.used_bytes() + bytes <= upload::usable_budget(self.total, body_bytes);
        if fits {
            self.left.set(self.left.get() - bytes);
        }
        fits
    }

    fn release(&self, bytes: usize) {
        self.left.set(self.left.get() + bytes);
    }
}

/// A body in memory. Dropping it returns its bytes to the budget.
#[derive(Debug)]
pub struct BufferedBody {
    bytes: Bytes,
    reserved: usize,
    budget: BodyBudget,
}

impl BufferedBody {
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }
}

impl Drop for BufferedBody {
    fn drop(&mut self) {
        self.budget.release(self.reserved);
    }
}

/// Like [`read`], within the shared budget of the core. Bytes are counted as they arrive, not as
/// declared, so a client cannot reserve memory with a header.
pub async fn read_budgeted<B>(
    body: B,
    bytes_max: usize,
    budget: &BodyBudget,
) -> Result<BufferedBody, BodyError>
where
    B: Body<Data = Bytes> + Unpin,
{
    let mut buffered = BufferedBody { bytes: Bytes::new(), reserved: 0, budget: budget.clone() };
    let reserved = &mut buffered.reserved;
    let bytes = collect_chunks(body, bytes_max, |bytes| {
        let admitted = heap::admit_request(budget.used_bytes() + bytes, *reserved + bytes)
            && budget.reserve(bytes, *reserved + bytes);
        *reserved += if admitted { bytes } else { return false };
        true
    })
    .await?;
    buffered.bytes = bytes;
    Ok(buffered)
}

/// Reads a body of at most `bytes_max` bytes. A longer declared length fails without reading.
pub async fn read<B>(body: B, bytes_max: usize) -> Result<Bytes, BodyError>
where
    B: Body<Data = Bytes> + Unpin,
{
    collect_chunks(body, bytes_max, |_| true).await
}

async fn collect_chunks<B>(
    mut body: B,
    bytes_max: usize,
    mut admit: impl FnMut(usize) -> bool,
) -> Result<Bytes, BodyError>
where
    B: Body<Data = Bytes> + Unpin,
{
    if body.size_hint().lower() > bytes_max as u64 {
        return Err(BodyError::TooLong);
    }
    let mut first: Option<Bytes> = None;
    let (mut joined, mut upload) = (Vec::new(), UploadGuard::default());
    let expected = body.size_hint().exact().map_or(bytes_max, |bytes| bytes as usize);
    while let Some(frame) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
        let frame = frame.map_err(|_| BodyError::Incomplete)?;
        let Ok(data) = frame.into_data() else { continue };
        let received = first.as_ref().map_or(0, Bytes::len) + joined.len() + data.len();
        if received > bytes_max {
            return Err(BodyError::TooLong);
        }
        let is_exempt = received <= upload::EXEMPT_BYTES || body.is_end_stream();
        if !(is_exempt || upload.try_grow_to(received)) || !admit(data.len()) {
            return Err(BodyError::OverBudget);
        }
        // A single-chunk body, the common case, is not copied.
        match first.take() {
            None if joined.is_empty() => first = Some(data),
            earlier => {
                upload::append_bounded(&mut joined, &earlier.unwrap_or_default(), expected);
                upload::append_bounded(&mut joined, &data, expected);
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

    struct MockBody(VecDeque<Result<&'static [u8], ()>>);

    impl Body for MockBody {
        type Data = Bytes;
        type Error = ();

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _cx: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, ()>>> {
            let chunk = self.0.pop_front();
            Poll::Ready(chunk.map(|chunk| chunk.map(|b| Frame::data(Bytes::from_static(b)))))
        }
    }

    #[test]
    fn chunks_are_joined_up_to_the_limit() {
        type TestCase = (&'static [&'static [u8]], usize, Result<&'static [u8], BodyError>);
        let cases: &[TestCase] = &[
            (&[], 0, Ok(b"")),
            (&[b"abc"], 3, Ok(b"abc")),
            (&[b"ab", b"", b"c", b"d"], 4, Ok(b"abcd")),
            (&[b"abc"], 2, Err(BodyError::TooLong)),
            (&[b"a", b"b", b"c"], 2, Err(BodyError::TooLong)),
        ];
        for (chunks, max, expected) in cases {
            let body = MockBody(chunks.iter().map(|chunk| Ok(*chunk)).collect());
            let read = block_on(read(body, *max));
            assert_eq!(read.as_deref(), expected.as_deref(), "{chunks:?} {max}");
        }
    }

    #[test]
    fn request_bodies_share_a_memory_budget_and_release_it() {
        let budget = BodyBudget::new(5);
        let body = |chunks: &[&'static [u8]]| MockBody(chunks.iter().map(|it| Ok(*it)).collect());
        let first = block_on(read_budgeted(body(&[b"abc"]), 9, &budget)).unwrap();
        assert_eq!(&first.bytes()[..], b"abc");
        let second = block_on(read_budgeted(body(&[b"d", b"ef"]), 9, &budget));
        assert_eq!(second.map(|_| ()), Err(BodyError::OverBudget));
        assert_eq!(budget.used_bytes(), 3, "a rejected body releases its budget");
        drop(first);
        assert_eq!(budget.used_bytes(), 0);
    }

    #[test]
    fn part_of_the_budget_is_reserved_for_small_bodies() {
        let budget = BodyBudget::new(25_000);
        let read = |bytes| block_on(read_budgeted(MockBody([Ok(bytes)].into()), 25_000, &budget));
        let _large = read(&[7; 20_000]).unwrap();
        assert_eq!(read(&[7; 5_000]).map(drop), Err(BodyError::OverBudget));
        assert_eq!(read(&[7; 4_000]).map(drop), Ok(()));
    }

    #[test]
    fn body_stream_error_is_reported() {
        let body = MockBody([Ok(&b"a"[..]), Err(())].into());
        assert_eq!(block_on(read(body, 9)), Err(BodyError::Incomplete));
    }

    #[test]
    fn body_with_oversized_declared_length_is_rejected_without_reading() {
        let body = crate::http1::reply::ResponseBody::new("abc");
        assert_eq!(block_on(read(body, 2)), Err(BodyError::TooLong));
    }
}
