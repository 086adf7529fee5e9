//! Checks whether the operations that clients saw on one key are linearizable.
//!
//! The general problem is exponential. Here the order of writes is known, because a key has either
//! one writer or only compare-and-swap (CAS) writers. A history is then linearizable if and only if
//! no operation has an earlier position in that order than one that completed before it began.

use std::collections::HashMap;

/// Nanoseconds since the start of the test.
pub type Timestamp = u64;

#[derive(Debug, Clone)]
pub struct Operation {
    pub key: usize,
    pub kind: OperationKind,
    pub begin: Timestamp,
    /// When the response arrived. If `None`, the operation may take effect at any time, or never.
    pub end: Option<Timestamp>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OperationKind {
    Read(u64),
    /// A write of the unique value `number`. For a CAS, `replaces` is the expected current value.
    Write {
        number: u64,
        replaces: Option<u64>,
        outcome: WriteOutcome,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteOutcome {
    Done,
    CasFailed,
    /// The server responded that nothing was written.
    Rejected,
    Unknown,
}

/// Checks that the operations on one key, whose initial value was `base`, are linearizable. Returns
/// the key's final value. Unconditional writes are assumed to occur in the order of their numbers.
pub fn check_linearizable(base: u64, operations: &[Operation]) -> Result<u64, String> {
    let (positions, last) = write_order(base, operations)?;
    let mut ordered = Vec::new();
    for operation in operations {
        match operation.kind {
            OperationKind::Read(number) => {
                let position = positions.get(&number);
                let position = position.ok_or_else(|| {
                    format!("{number} was read, but was rejected or never written")
                })?;
                ordered.push((operation, *position, false));
            }
            OperationKind::Write {
                number,
                outcome: WriteOutcome::Done | WriteOutcome::Unknown,
                ..
            } => {
                // A write missing from the write order had no effect, which is legal if unacked.
                if let Some(position) = positions.get(&number) {
                    ordered.push((operation, *position, true));
                }
            }
            OperationKind::Write { .. } => {}
        }
    }
    check_real_time_order(&mut ordered)?;
    for operation in operations {
        if let OperationKind::Write {
            replaces: Some(number),
            outcome: WriteOutcome::CasFailed,
            ..
        } = operation.kind
        {
            check_failed_cas(operation, positions.get(&number).copied(), &ordered)?;
        }
    }
    Ok(last)
}

/// Returns each written value's position in the order of writes, and the last value.
fn write_order(base: u64, operations: &[Operation]) -> Result<(HashMap<u64, u64>, u64), String> {
    let mut positions = HashMap::from([(base, 0)]);
    let mut next: HashMap<u64, u64> = HashMap::new();
    let (mut applied_count, mut conditional) = (0, false);
    let read: std::collections::HashSet<u64> = operations
        .iter()
        .filter_map(|operation| match operation.kind {
            OperationKind::Read(number) => Some(number),
            OperationKind::Write { replaces, .. } => replaces,
        })
        .collect();
    let mut unconditional = Vec::new();
    for operation in operations {
        let OperationKind::Write { number, replaces, outcome: outcome_kind } = operation.kind
        else {
            continue;
        };
        let applied = outcome_kind == WriteOutcome::Done
            || (outcome_kind == WriteOutcome::Unknown && read.contains(&number));
        match replaces {
            None if applied => unconditional.push(number),
            Some(before) if applied => {
                (applied_count, conditional) = (applied_count + 1, true);
                if let Some(other) = next.insert(before, number) {
                    return Err(format!("{number} and {other} both replaced {before}"));
                }
            }
            _ => {}
        }
    }
    unconditional.sort_unstable();
    let mut last = base;
    for (at, number) in unconditional.iter().enumerate() {
        positions.insert(*number, at as u64 + 1);
        last = *number;
    }
    while let Some(number) = next.get(&last).filter(|_| conditional) {
        positions.insert(*number, positions.len() as u64);
        last = *number;
    }
    if conditional && positions.len() != applied_count + 1 {
        return Err(format!(
            "{applied_count} writes applied, but the chain from {base} ends at {last}"
        ));
    }
    Ok((positions, last))
}

/// If one operation completed before another began, it must not come later in the write order.
fn check_real_time_order(ordered: &mut [(&Operation, u64, bool)]) -> Result<(), String> {
    ordered.sort_by_key(|(operation, ..)| operation.begin);
    let mut ended: Vec<_> = ordered.to_vec();
    ended.retain(|(operation, ..)| operation.end.is_some());
    ended.sort_by_key(|(operation, ..)| operation.end);
    let (mut passed, mut reached) = (0, None::<(&Operation, u64)>);
    for (operation, position, is_write) in ordered {
        while let Some((earlier, at, _)) = ended.get(passed) {
            if earlier.end >= Some(operation.begin) {
                break;
            }
            if reached.is_none_or(|(_, reached)| *at > reached) {
                reached = Some((*earlier, *at));
            }
            passed += 1;
        }
        if let Some((earlier, reached)) = reached
            && (reached > *position || (*is_write && reached == *position))
        {
            return Err(format!("{earlier:?} ended before {operation:?} but is ordered later"));
        }
    }
    Ok(())
}

/// A CAS may fail only if another value was current at some time between request and response.
fn check_failed_cas(
    lost: &Operation,
    expected: Option<u64>,
    ordered: &[(&Operation, u64, bool)],
) -> Result<(), String> {
    let before = |(operation, ..): &&(&Operation, u64, bool)| {
        operation.end.is_some_and(|end| end < lost.begin)
    };
    let after = |(operation, ..): &&(&Operation, u64, bool)| {
        lost.end.is_some_and(|end| end < operation.begin)
    };
    let least = ordered.iter().filter(before).map(|(_, position, _)| *position).max().unwrap_or(0);
    let most = ordered.iter().filter(after);
    let most = most.map(|(_, position, is_write)| position - u64::from(*is_write)).min();
    if expected == Some(least) && most == Some(least) {
        return Err(format!("{lost:?} failed although its expected value was current throughout"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operation(
        kind: OperationKind,
        begin: Timestamp,
        end: impl Into<Option<Timestamp>>,
    ) -> Operation {
        Operation { key: 0, kind, begin, end: end.into() }
    }

    fn get_op(number: u64, begin: Timestamp, end: Timestamp) -> Operation {
        operation(OperationKind::Read(number), begin, end)
    }

    fn put_op(number: u64, begin: Timestamp, end: Option<Timestamp>) -> Operation {
        let outcome = if end.is_some() { WriteOutcome::Done } else { WriteOutcome::Unknown };
        operation(OperationKind::Write { number, replaces: None, outcome }, begin, end)
    }

    fn cas_op(
        before: u64,
        number: u64,
        outcome: WriteOutcome,
        begin: Timestamp,
        end: Timestamp,
    ) -> Operation {
        let end = (outcome != WriteOutcome::Unknown).then_some(end);
        operation(OperationKind::Write { number, replaces: Some(before), outcome }, begin, end)
    }

    #[test]
    fn checker_accepts_only_linearizable_single_writer_histories() {
        let writes = [put_op(1, 10, Some(20)), put_op(2, 30, Some(40)), put_op(3, 50, None)];
        let with = |reads: &[Operation]| check_linearizable(0, &[&writes[..], reads].concat());
        assert_eq!(with(&[]), Ok(2));
        assert_eq!(with(&[get_op(0, 5, 15), get_op(1, 12, 18), get_op(1, 25, 35)]), Ok(2));
        assert_eq!(with(&[get_op(2, 60, 70)]), Ok(2), "an unacknowledged write may be lost");
        assert_eq!(with(&[get_op(2, 60, 70), get_op(3, 80, 90)]), Ok(3), "or may apply late");
        assert!(with(&[get_op(1, 60, 70)]).is_err(), "an acknowledged write is lost");
        assert!(with(&[get_op(3, 60, 70), get_op(2, 80, 90)]).is_err(), "a read goes backwards");
        assert!(with(&[get_op(2, 21, 25)]).is_err(), "read before the write began");
        assert!(with(&[get_op(9, 60, 70)]).is_err(), "never written");
        let rejected =
            OperationKind::Write { number: 4, replaces: None, outcome: WriteOutcome::Rejected };
        let rejected = operation(rejected, 60, 70);
        assert_eq!(with(std::slice::from_ref(&rejected)), Ok(2));
        assert!(with(&[rejected, get_op(4, 80, 90)]).is_err(), "a rejected write is read");
    }

    #[test]
    fn checker_accepts_only_linearizable_cas_histories() {
        let chain =
            [cas_op(0, 7, WriteOutcome::Done, 10, 20), cas_op(7, 3, WriteOutcome::Done, 15, 40)];
        let with = |more: &[Operation]| check_linearizable(0, &[&chain[..], more].concat());
        assert_eq!(with(&[get_op(0, 12, 18), get_op(7, 12, 30), get_op(3, 41, 50)]), Ok(3));
        assert!(with(&[get_op(7, 41, 50)]).is_err(), "an acknowledged write is lost");
        assert!(with(&[cas_op(7, 5, WriteOutcome::Done, 15, 40)]).is_err(), "two CAS writes won");
        assert_eq!(with(&[cas_op(7, 5, WriteOutcome::Unknown, 15, 0)]), Ok(3));
        assert!(with(&[cas_op(7, 5, WriteOutcome::Unknown, 15, 0), get_op(5, 60, 70)]).is_err());
        assert_eq!(with(&[cas_op(3, 5, WriteOutcome::Unknown, 45, 0), get_op(5, 60, 70)]), Ok(5));
        assert!(with(&[cas_op(8, 5, WriteOutcome::Done, 45, 50)]).is_err(), "8 was never written");
        assert_eq!(with(&[cas_op(7, 5, WriteOutcome::CasFailed, 30, 45)]), Ok(3), "3 came between");
        assert_eq!(
            with(&[cas_op(3, 5, WriteOutcome::CasFailed, 45, 50)]),
            Ok(3),
            "allowed without a later read"
        );
        let alone = [cas_op(3, 5, WriteOutcome::CasFailed, 45, 50), get_op(3, 60, 70)];
        assert!(with(&alone).is_err(), "the CAS failed without a competing write");
    }
}
