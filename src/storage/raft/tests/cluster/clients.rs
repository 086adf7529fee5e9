//! Clients of a simulated Raft group. Each writes through a random member and reads back from it.

use super::history::{ClientOutcome, History};
use super::members::SimCluster;
use super::registers::RegisterWrite;
use super::{CLIENTS, FAULT_PERIOD};
use crate::raft::ProposeError;
use nacre_runtime::executor::{now, simulated, sleep, with_timeout};
use rand::RngExt;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

const KEYS: u8 = 4;

const WRITE_TIMEOUT: Duration = Duration::from_secs(25);

/// Writes until the fault period has ended. At least one write must succeed afterwards.
pub async fn run_writer(members: SimCluster, history: Rc<RefCell<History>>) -> Result<(), String> {
    let mut random = simulated::random();
    let until = now() + FAULT_PERIOD + Duration::from_secs(CLIENTS as u64);
    loop {
        let is_last = now() > until;
        let applied = write_once(&members, &history).await?;
        if is_last && applied {
            return Ok(());
        }
        if now() > until + 2 * WRITE_TIMEOUT {
            return Err("no write succeeds after the last fault".to_owned());
        }
        sleep(Duration::from_millis(random.random_range(1..400))).await;
    }
}

async fn write_once(members: &SimCluster, history: &RefCell<History>) -> Result<bool, String> {
    let mut random = simulated::random();
    let at = random.random_range(0..members.member_count());
    let Some((group, incarnation)) = members.group(at) else { return Ok(false) };
    let key = random.random_range(0..KEYS);
    let seen = group.with_machine(|state| state.version(key));
    let expected = random.random_bool(0.5).then_some(seen);
    let write = RegisterWrite { number: history.borrow_mut().next_write_id(), key, expected };
    let started_at = now();
    let result = with_timeout(WRITE_TIMEOUT, group.propose_and_wait(write.encode())).await;
    let is_same = members.incarnation(at) == Some(incarnation) && members.group(at).is_some();
    let response = match result {
        // A process that has exited sends no response.
        _ if !is_same => ClientOutcome::Unknown,
        None => return Err(format!("member {at} has not answered {write:?} in {WRITE_TIMEOUT:?}")),
        Some(Ok(outcome)) => ClientOutcome::Applied(outcome),
        Some(Err(ProposeError::Interrupted(_))) => ClientOutcome::Unknown,
        Some(Err(_)) => ClientOutcome::Rejected,
    };
    history.borrow_mut().record_write(write, started_at, now(), response);
    let ClientOutcome::Applied(outcome) = response else { return Ok(false) };
    let version = group.with_machine(|state| state.version(key));
    if version < outcome.version.max(seen) {
        return Err(format!("member {at} shows version {version} after {write:?}: {outcome:?}"));
    }
    Ok(true)
}
