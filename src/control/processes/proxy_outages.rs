//! Decides for how long a trusted proxy may still keep its former clients out.

use nacre_shards::absences::ExpectedReturns;
use nacre_shards::proxies::Proxies;
use nacre_types::absence::SUSPENSION_MS;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// The trusted proxies of some nodes. Each time is an age.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct ProxyAges {
    emptied: Vec<(IpAddr, u64)>,
    in_use: Vec<(IpAddr, u64)>,
}

impl ProxyAges {
    pub fn new(proxies: &Proxies, tick_ms: u64) -> Self {
        let to_ages = |times: Vec<(IpAddr, u64)>| {
            times
                .into_iter()
                .map(|(address, at_ms)| (address, tick_ms.saturating_sub(at_ms)))
                .collect()
        };
        Self { emptied: to_ages(proxies.emptied()), in_use: to_ages(proxies.in_use()) }
    }

    pub fn add(&mut self, other: Self) {
        self.emptied.extend(other.emptied);
        self.in_use.extend(other.in_use);
    }

    /// A proxy that has lost its clients is down until any node has one from it.
    pub fn prolong(&self, returns: &mut ExpectedReturns) {
        for (address, age_ms) in self.emptied.iter().filter(|_| returns.pause_ms > 0) {
            let uses = self.in_use.iter().filter(|(other, _)| other == address);
            let for_pause_ms = uses.map(|(_, up_ms)| returns.pause_ms.saturating_sub(*up_ms)).min();
            let wait_ms =
                for_pause_ms.unwrap_or(u64::MAX).min(SUSPENSION_MS.saturating_sub(*age_ms));
            returns.wait_ms = returns.wait_ms.max(wait_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait_ms(emptied_ms: u64, in_use: &[(u8, u64)], pause_ms: u64) -> u64 {
        let address = |last| IpAddr::from([127, 0, 0, last]);
        let in_use = in_use.iter().map(|(last, age_ms)| (address(*last), *age_ms)).collect();
        let mut returns = ExpectedReturns { wait_ms: 0, pause_ms };
        ProxyAges { emptied: vec![(address(1), emptied_ms)], in_use }.prolong(&mut returns);
        returns.wait_ms
    }

    #[test]
    fn clients_are_expected_until_their_pause_after_the_return_of_their_proxy() {
        assert_eq!(wait_ms(60_000, &[(2, 500_000)], 10_000), SUSPENSION_MS - 60_000);
        assert_eq!(wait_ms(60_000, &[(1, 4_000), (1, 1_000)], 10_000), 6_000);
        assert_eq!(wait_ms(SUSPENSION_MS, &[], 10_000), 0);
        assert_eq!(wait_ms(60_000, &[], 0), 0);
    }
}
