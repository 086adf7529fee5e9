//! Limits and timeouts of the socket engine.

/// Pending accepts per ring. They are one-shot, because multishot accepts do not report the peer's
/// address; 64 of them took 100,000 connections in 3.8 s, as fast as multishot.
pub const ACCEPTS_IN_FLIGHT: usize = 64;

/// Time between two batches of accepts on a core that has input pending, but is on time.
pub const OVERLOADED_ACCEPT_INTERVAL_MS: u64 = 25;

/// The longest sleep of a core that has postponed a batch of accepts.
pub const POSTPONED_ACCEPT_RETRY_MS: u64 = 100;

/// Each further lag of this length halves a late core's batch of accepts. At a lag of one second,
/// the batch is a single connection.
pub const LAG_MS_PER_HALVED_BATCH: u64 = 125;

/// Slots per ring reserved for accepting and immediately closing connections when all others are in
/// use, so that no client hangs in the listen backlog.
pub const REJECT_SLOTS: u32 = 64;

/// Maximum sockets per ring. To cancel a request, the kernel walks one of 64 hash buckets (one per
/// 32 completion entries). That is 1,024 entries at this limit, but would be 16,384 with a million
/// pending receives.
pub const RING_SLOTS_MAX: u32 = 65_536;

/// Maximum rings per engine. With 20,000 files each (a low `nofile`), 64 hold a million sockets.
pub const RINGS_MAX: usize = 64;

/// Rings of up to this many slots are never polled. They come from the default open-files limit,
/// and a core that fills one of them is still mostly idle.
pub const SMALL_RING_SLOTS: u32 = 1_024;

/// The interval at which further rings are polled grows to their idle time divided by this number,
/// and at most to the maximum. A hundred SDK connections keep a ring from being idle that long.
pub const RING_POLL_IDLE_DIVISOR: u64 = 64;
pub const RING_POLL_MS_MAX: u64 = 20;

/// Free file slots tolerated below the highest used one before the kernel's search for a free slot
/// is reset to the lowest. Large enough that a burst of disconnects does not cause a reset.
pub const SLOT_GAP_MAX: u32 = 512;

/// Submission queue entries of a ring. A full queue is submitted early; nothing is dropped.
pub const SUBMISSIONS_MAX: u32 = 512;

/// Completion queue entries of a ring. The kernel keeps further completions until they are fetched.
pub const COMPLETIONS_MAX: u32 = 2_048;

/// Completions copied out of a ring at a time (16 bytes each, on the stack). A turn's budget is
/// checked between batches.
pub const COMPLETION_BATCH: usize = 16;

/// Completions handled per event-loop iteration, so that sockets cannot starve cross-core messages.
pub const EVENTS_PER_TURN_MAX: usize = 1_024;

/// A turn that ends early reduces its batches of closes and pushes by at most this factor.
pub const BATCH_DIVISOR_MAX: usize = 8;

/// Sockets closed in one batch; an event-loop iteration has one, or two if no input is pending.
/// A close costs the kernel several times as much as noticing the disconnect, so after a mass
/// disconnect the closes wait, and the other clients' requests do not. At least one batch of
/// accepts, so that closes keep up with them.
pub const CLOSES_PER_BATCH_MAX: usize = ACCEPTS_IN_FLIGHT;

/// Capacity kept after a burst by the queue of sockets that await their close (8 bytes each).
pub const CLOSE_QUEUE_CAPACITY: usize = 512;

/// Receive buffers per ring, a power of two. Buffers are returned within the batch that used them.
/// If none is left, the receive fails with ENOBUFS and is queued to be re-armed.
pub const RECEIVE_BUFFERS: u16 = 256;

/// Receive buffers that a ring starts with. The kernel uses all that it has in turn, which makes
/// them resident. So it gets more only when it has run out.
pub const INITIAL_RECEIVE_BUFFERS: u16 = 16;

/// Capacity kept after a burst by a ring's queue of sockets that await a buffer (8 bytes each).
pub const UNBUFFERED_QUEUE_CAPACITY: usize = 512;

/// Size of one receive buffer. Small requests touch only its first cache lines; a 16 KiB HTTP/2
/// frame takes four buffers. A ring has 1 MiB in total, resident only once used.
pub const RECEIVE_BUFFER_BYTES: u32 = 4_096;

/// Maximum unsent bytes per client before it is disconnected ([`BacklogFull`]). Exceeds the largest
/// message (10 MiB) with its framing.
///
/// [`BacklogFull`]: crate::engine::CloseCause::BacklogFull
pub const BACKLOG_BYTES_MAX: usize = 12 * 1_024 * 1_024;

/// Unsent bytes that the kernel accepts for one socket (TCP_NOTSENT_LOWAT); bytes in flight are not
/// limited. By default it accepts up to 4 MiB, so a thousand slow readers would exhaust the host's
/// TCP memory with copies of one list, and the kernel would drop other clients' packets.
pub const KERNEL_UNSENT_BYTES_MAX: i32 = 64 * 1_024;

/// Total capacity of the empty send buffers that a core pools for reuse. The rest are freed.
pub const POOL_BYTES_MAX: usize = 512 * 1_024;

/// Send buffers larger than this are freed, not pooled. It fits a busy connection's responses in
/// one event-loop iteration: a few lists of ten instances take 20 KiB.
pub const POOLED_BUFFER_BYTES_MAX: usize = 64 * 1_024;

/// Initial capacity of a send buffer, in bytes: most responses of a turn fit without growing.
pub const SEND_BUFFER_BYTES: usize = 512;

/// Timeout of a graceful close in milliseconds: time for the client to read the last response.
pub const LINGER_MS: u64 = 2_000;

/// Milliseconds until the next accept after one failed for lack of memory or descriptors.
pub const ACCEPT_RETRY_MS: u64 = 100;

/// The listen backlog, in connections. The kernel caps it at `net.core.somaxconn`.
pub const LISTEN_BACKLOG: u32 = 4_096;

/// Milliseconds that dropping the engine waits for the kernel to release the I/O buffers. After
/// that they are leaked, because the kernel may still write to them.
pub const DROP_WAIT_MS: u64 = 2_000;

const _: () = assert!(RECEIVE_BUFFERS.is_power_of_two());
const _: () = assert!(ACCEPTS_IN_FLIGHT <= REJECT_SLOTS as usize, "all may be turned away");
const _: () = assert!(RING_SLOTS_MAX <= 1 << 20, "a completion's tag has 20 bits for the slot");
const _: () = assert!((RINGS_MAX as u64) * (RING_SLOTS_MAX as u64) < u32::MAX as u64);

/// Locked memory that the rings of one core need. Recent kernels count rings against
/// `RLIMIT_MEMLOCK`, summed over all processes of a user.
pub const MEMLOCK_BYTES_PER_CORE: u64 = 256 * 1024;
