//! Sends the latest state of a watched resource to a stream.
//!
//! Nothing is queued: the state is read when the client can receive a message, so a stream that
//! waits holds no outdated copy, and changes in the meantime are coalesced.

use super::RpcResult;
use super::error::RpcError;
use nacre_node::reactor::task_calls::{ClientHandle, EncodedMessage};
use nacre_runtime::executor::sleep;
use nacre_runtime::heap;
use nacre_shards::message::result::CallError;
use nacre_transport::http2::limits::STALL_MS;
use std::time::Duration;

/// The interval at which a stream retries while there is no memory for its message.
const RETRY_MS: u32 = 200;

/// Maximum retries before the stream ends with UNAVAILABLE. Retrying takes long enough for the
/// server to close stalled connections and free their memory.
const RETRIES_MAX: u32 = 2 * STALL_MS / RETRY_MS;

/// Sends one update and waits until the client can receive another.
///
/// `read` returns the current state and its approximate encoded size; `None` means nothing to send.
/// `encode` returns the message and a description of it. Both may be called repeatedly.
pub async fn send_latest<S, T>(
    client: &ClientHandle,
    mut read: impl FnMut() -> RpcResult<Option<(S, usize)>>,
    mut encode: impl FnMut(S) -> RpcResult<(EncodedMessage, T)>,
) -> RpcResult<Option<T>> {
    let mut retries = 0;
    let (message, sent) = loop {
        let bytes = |state: &RpcResult<Option<(S, usize)>>| match state {
            Ok(Some((_, bytes))) => Some(*bytes),
            _ => None,
        };
        let Some((state, _)) = client.when_ready(&mut read, bytes).await? else { return Ok(None) };
        let error = match encode(state) {
            Ok((message, sent)) if message.fits_in_memory() => break (message, sent),
            Ok(_) => RpcError::from(CallError::busy(heap::RESPONSE_REJECTED)),
            Err(error) => error,
        };
        if error.text != heap::RESPONSE_REJECTED || retries == RETRIES_MAX {
            return Err(error);
        }
        retries += 1;
        // Box the timer, so that it does not enlarge the future of every idle stream.
        Box::pin(sleep(Duration::from_millis(RETRY_MS.into()))).await;
    };
    client.push_admitted(message).await;
    Ok(Some(sent))
}
