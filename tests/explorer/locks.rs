//! Clients that contend for one lock, and the check that their grants are exclusive.
//!
//! All times come from this process's monotonic clock, so the nodes' clocks do not matter.

use crate::explorer::violation::{Invariant, Violation};
use nacre_client::messages::GrpcStream;
use nacre_client::raw::RawError;
use nacre_proto::standard::Message;
use nacre_proto::typed::lock::{
    AcquireLockRequest, AcquireLockResponse, Key, ReleaseLockRequest, ReleaseLockResponse,
    RenewLockRequest, RenewLockResponse,
};
use nacre_testkit::random::Random;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

const CONTENDERS: u64 = 3;
const LEASE_MS: u32 = 800;
const LEASE: Duration = Duration::from_millis(LEASE_MS as u64);
const WAIT_MS: u32 = 1_500;
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
const PAUSE_MS_MAX: u64 = 150;

/// A committed grant of the lock, as observed by the client that received it.
#[derive(Debug, Clone)]
struct Grant {
    owner: String,
    token: u64,
    received_at: Instant,
    /// The earliest valid time for the next grant: when the lease expired or was released.
    held_until: Instant,
}

#[derive(Default)]
pub struct LockHistory {
    pub servers: Vec<SocketAddr>,
    /// The grants of the current cluster.
    grants: Vec<Grant>,
    /// The cluster generation, incremented by each recovery or restore.
    cluster: u64,
    pub granted: u64,
    pub last_error: String,
    pub violation: Option<Violation>,
    is_stopped: bool,
}

impl LockHistory {
    /// Discards all recorded lock grants, since a recovery or restore may lose them.
    pub fn discard_grants(&mut self) {
        self.grants.clear();
        self.cluster += 1;
    }

    /// Records a grant and checks it against all others. Grants may be recorded in any order.
    fn record(&mut self, grant: Grant) -> Result<(), Violation> {
        self.grants.iter().try_for_each(|other| check_grants_are_exclusive(other, &grant))?;
        self.grants.push(grant);
        Ok(())
    }
}

fn check_grants_are_exclusive(a: &Grant, b: &Grant) -> Result<(), Violation> {
    let (low, high) = if a.token <= b.token { (a, b) } else { (b, a) };
    let problem = if low.token == high.token {
        "the token was granted twice".to_owned()
    } else if low.held_until <= high.received_at {
        return Ok(());
    } else if high.held_until <= low.received_at {
        "the lower token was granted later".to_owned()
    } else {
        format!("the second was granted {:.0?} early", low.held_until - high.received_at)
    };
    let [low, high] = [low, high].map(|grant| format!("{} has token {}", grant.owner, grant.token));
    Err(Invariant::MutualExclusion.violation(format!("{low} and {high}, but {problem}")))
}

/// Handle to the lock clients, which run until it is dropped.
#[derive(Default)]
pub struct LockContenders(Arc<Mutex<LockHistory>>);

impl LockContenders {
    pub fn start(&self) {
        for index in 0..CONTENDERS {
            let mut contender =
                LockContender { history: self.0.clone(), random: Random::new(index) };
            thread::spawn(move || {
                for round in 0.. {
                    if contender.run_lock_cycle(format!("client-{index}-{round}")).is_none() {
                        break;
                    }
                }
            });
        }
    }

    pub fn history(&self) -> MutexGuard<'_, LockHistory> {
        self.0.lock().expect("no client has panicked")
    }
}

impl Drop for LockContenders {
    fn drop(&mut self) {
        self.history().is_stopped = true;
    }
}

struct LockContender {
    history: Arc<Mutex<LockHistory>>,
    random: Random,
}

impl LockContender {
    fn history(&self) -> MutexGuard<'_, LockHistory> {
        self.history.lock().expect("no client has panicked")
    }

    /// Calls a random node. Returns the time at which the request was sent, and the response.
    fn call<R: Message + Default>(
        &mut self,
        method: &str,
        request: &impl Message,
    ) -> Option<(Instant, R)> {
        let servers = self.history().servers.clone();
        let server = servers[self.random.below(servers.len() as u64) as usize];
        let call = || -> Result<_, RawError> {
            let path = format!("/nacre.lock.v1.LockService/{method}");
            let mut stream = GrpcStream::open(server, &path, &[], CALL_TIMEOUT)?;
            let sent_at = Instant::now();
            stream.send(request)?;
            stream.half_close()?;
            Ok((sent_at, stream.next(CALL_TIMEOUT)?))
        };
        call().map_err(|error| self.history().last_error = format!("{method}: {error}")).ok()
    }

    /// Acquires and renews the lock, then releases or abandons it. `None` if the run has ended.
    fn run_lock_cycle(&mut self, owner: String) -> Option<()> {
        let key = Some(Key { name: "explorer".into(), ..Key::default() });
        let acquire = AcquireLockRequest {
            key: key.clone(),
            owner: owner.clone(),
            lease_ms: LEASE_MS,
            wait_ms: WAIT_MS,
        };
        let (cluster, mut grant) = loop {
            let cluster = Some(self.history()).filter(|history| !history.is_stopped)?.cluster;
            if let Some((sent_at, response)) = self.call("AcquireLock", &acquire)
                && let AcquireLockResponse { acquired: true, fencing_token: token, .. } = response
            {
                let (received_at, held_until) = (Instant::now(), sent_at + LEASE);
                break (cluster, Grant { owner: owner.clone(), token, received_at, held_until });
            }
            thread::sleep(RETRY_INTERVAL);
        };
        self.history().granted += 1;
        let fencing_token = grant.token;
        let renew = RenewLockRequest { key, owner, fencing_token, lease_ms: LEASE_MS };
        for _ in 0..=self.random.below(2) {
            // Sometimes the renewal races with the expiry.
            let extra_ms = if self.random.below(16) == 0 { LEASE_MS.into() } else { 0 };
            thread::sleep(Duration::from_millis(self.random.below(PAUSE_MS_MAX) + extra_ms));
            if let Some((sent_at, RenewLockResponse { .. })) = self.call("RenewLock", &renew) {
                grant.held_until = sent_at + LEASE;
            }
        }
        if self.random.below(4) > 0 {
            grant.held_until = grant.held_until.min(Instant::now());
            let release = ReleaseLockRequest { key: renew.key, owner: renew.owner, fencing_token };
            self.call::<ReleaseLockResponse>("ReleaseLock", &release);
        }
        let mut history = self.history();
        if history.cluster == cluster
            && let Err(violation) = history.record(grant)
        {
            history.violation.get_or_insert(violation);
        }
        Some(())
    }
}

#[test]
fn overlapping_lock_grants_and_non_increasing_tokens_are_detected() {
    let start = Instant::now();
    let check = |grants: &[(u64, u64, u64)]| {
        let (mut history, at) = (LockHistory::default(), |ms| start + Duration::from_millis(ms));
        let record = |(index, &(token, from, until)): (usize, _)| {
            let (received_at, held_until) = (at(from), at(until));
            history.record(Grant { owner: format!("c{index}"), token, received_at, held_until })
        };
        grants.iter().enumerate().try_for_each(record).map_err(|violation| violation.to_string())
    };
    // Recorded out of order, and with a response that arrived after its lease had expired.
    assert_eq!(check(&[(5, 10, 20), (1, 0, 10), (7, 90, 25), (9, 30, 40)]), Ok(()));
    let overlap = "c0 has token 1 and c2 has token 2, but the second was granted 3ms early";
    let grants = [(1, 0, 10), (3, 20, 30), (2, 7, 15)];
    assert_eq!(check(&grants), Err(format!("MutualExclusion: {overlap}")));
    for (grants, problem) in [
        ([(2, 7, 15), (1, 0, 10)], "granted 3ms early"),
        ([(1, 0, 10), (1, 20, 30)], "the token was granted twice"),
        ([(2, 0, 10), (1, 20, 30)], "the lower token was granted later"),
    ] {
        assert!(check(&grants).is_err_and(|error| error.ends_with(problem)), "{grants:?}");
    }
}
