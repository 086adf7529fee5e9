//! Connects to a host that has several addresses (Happy Eyeballs, RFC 8305).

use futures_lite::future;
use rustix::io::Errno;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

/// The delay before the next address is tried in parallel (RFC 8305, section 5).
pub const FALLBACK_DELAY: Duration = Duration::from_millis(250);

/// Returns the first connection that succeeds. The next attempt starts when one fails or `delay`
/// has passed, and earlier attempts continue. Works on any executor.
///
/// Fails if there is no address or all attempts fail. The error is "connection refused" only if
/// every address that this host can use has refused, because that proves that nothing listens.
pub async fn connect_any<T, C: Future<Output = io::Result<T>>, D: Future>(
    addresses: Vec<SocketAddr>,
    connect: impl Fn(SocketAddr) -> C,
    delay: impl Fn() -> D,
) -> io::Result<T> {
    let mut untried = alternate_families(addresses).into_iter();
    let (mut attempts, mut errors) = (Vec::new(), Vec::new());
    loop {
        attempts.extend(untried.next().map(|address| Box::pin(connect(address))));
        if attempts.is_empty() {
            let unknown = "the host name does not resolve to an address";
            let error = errors.into_iter().min_by_key(error_priority);
            return Err(error.unwrap_or_else(|| io::Error::new(ErrorKind::NotFound, unknown)));
        }
        let is_last = untried.len() == 0;
        let next_is_due = async {
            if is_last {
                future::pending::<()>().await;
            }
            delay().await;
            None
        };
        match future::or(async { Some(first_finished(&mut attempts).await) }, next_is_due).await {
            Some(Ok(connection)) => return Ok(connection),
            Some(Err(error)) => errors.push(error),
            None => {}
        }
    }
}

/// Waits for the first of the futures to finish, removes it and returns its output.
async fn first_finished<F: Future>(futures: &mut Vec<Pin<Box<F>>>) -> F::Output {
    poll_fn(|cx| {
        for index in 0..futures.len() {
            if let Poll::Ready(output) = futures[index].as_mut().poll(cx) {
                drop(futures.remove(index));
                return Poll::Ready(output);
            }
        }
        Poll::Pending
    })
    .await
}

/// Interleaves IPv6 and IPv4 addresses, so that a broken family delays only one attempt.
fn alternate_families(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let mut counts = [0_usize; 2];
    let with_round = |address: SocketAddr| {
        let count = &mut counts[usize::from(address.is_ipv6())];
        *count += 1;
        (*count, address)
    };
    let mut addresses: Vec<_> = addresses.into_iter().map(with_round).collect();
    addresses.sort_by_key(|(round, _)| *round);
    addresses.into_iter().map(|(_, address)| address).collect()
}

fn error_priority(error: &io::Error) -> u8 {
    match Errno::from_io_error(error) {
        // This host cannot use the address, usually because it has no IPv6.
        Some(Errno::AFNOSUPPORT | Errno::ADDRNOTAVAIL | Errno::NETUNREACH) => 2,
        Some(Errno::CONNREFUSED) => 1,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executor::{now, simulated, sleep};

    /// A simulated connection attempt: its duration in milliseconds, and its result.
    type Attempt = (u64, Result<(), Errno>);

    const CONNECTS_IMMEDIATELY: Attempt = (0, Ok(()));
    const CONNECTS_SLOWLY: Attempt = (1_000, Ok(()));
    const TIMES_OUT: Attempt = (3_000, Err(Errno::TIMEDOUT));
    const REFUSES: Attempt = (0, Err(Errno::CONNREFUSED));
    const NO_ROUTE: Attempt = (0, Err(Errno::NETUNREACH));

    /// Returns the index of the connected address, and the elapsed time in fallback delays.
    fn run_attempts(attempts: &'static [Attempt]) -> (Result<u16, ErrorKind>, u128) {
        let addresses = (0..attempts.len() as u16).map(|port| ([127, 0, 0, 1], port).into());
        let connect = async |address: SocketAddr| {
            let (ms, result) = attempts[usize::from(address.port())];
            sleep(Duration::from_millis(ms)).await;
            Ok(result.map(|()| address.port())?)
        };
        let timed = async move {
            let start = now();
            let result = connect_any(addresses.collect(), connect, || sleep(FALLBACK_DELAY)).await;
            let delays = (now() - start).as_millis() / FALLBACK_DELAY.as_millis();
            (result.map_err(|error| error.kind()), delays)
        };
        simulated::run(0, timed).expect("an executor")
    }

    #[test]
    fn unresponsive_address_delays_fallback_once() {
        assert_eq!(run_attempts(&[CONNECTS_IMMEDIATELY, CONNECTS_IMMEDIATELY]), (Ok(0), 0));
        assert_eq!(run_attempts(&[REFUSES, NO_ROUTE, CONNECTS_IMMEDIATELY]), (Ok(2), 0));
        assert_eq!(run_attempts(&[TIMES_OUT, TIMES_OUT, CONNECTS_IMMEDIATELY]), (Ok(2), 2));
        assert_eq!(run_attempts(&[CONNECTS_SLOWLY, REFUSES, TIMES_OUT]), (Ok(0), 4));
    }

    #[test]
    fn connection_refused_only_if_all_usable_addresses_refuse() {
        assert_eq!(run_attempts(&[]).0, Err(ErrorKind::NotFound));
        assert_eq!(
            run_attempts(&[NO_ROUTE, REFUSES, REFUSES]).0,
            Err(ErrorKind::ConnectionRefused)
        );
        assert_eq!(run_attempts(&[REFUSES, TIMES_OUT, REFUSES]).0, Err(ErrorKind::TimedOut));
    }

    #[test]
    fn address_families_alternate_in_resolver_order() {
        let [a, b, c, d] =
            ["[::1]:1", "[::1]:2", "[::1]:3", "127.0.0.1:4"].map(|it| it.parse().unwrap());
        assert_eq!(alternate_families(vec![a, b, c, d]), [a, d, b, c]);
    }
}
