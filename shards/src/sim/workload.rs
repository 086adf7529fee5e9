//! Generates the random actions of simulated clients.

use crate::key::ServiceKey;
use crate::sim::client::{Instance, Op, Session};
use crate::sim::configs;
use crate::sim::random::Random;

pub const SERVICE_GROUPS: [(&str, &str); 2] = [("public", "g0"), ("dev", "g1")];

/// The clusters that simulated instances use, and the cluster filters that requests use.
const CLUSTERS: [&str; 3] = ["DEFAULT", "east", "west"];
const FILTERS: [&str; 4] = ["", "", "east", "west,DEFAULT"];

pub const PATTERNS: [&str; 4] = ["public>>*>>*", "dev>>g1>>s*", "public>>g0>>s1*", "dev>>*>>s3"];

#[derive(Debug)]
pub enum WorkloadAction {
    Call(Op),
    SetReading(bool),
    /// The client does nothing for this many milliseconds.
    Freeze(u64),
    /// Disconnects. If `is_graceful`, the server still receives everything sent before.
    Leave {
        is_graceful: bool,
    },
}

/// The services of a run. Each combination of group and name is unique.
pub fn services(count: u64) -> Vec<ServiceKey> {
    let service = |n: u64| {
        let (namespace, group) = SERVICE_GROUPS[n as usize % 2];
        ServiceKey::from_valid(namespace, group, &format!("s{n}"))
    };
    (0..count).map(service).collect()
}

pub fn next_client_action(
    online: &Session,
    number: u64,
    ports: &mut u16,
    services: &[ServiceKey],
    configs: u64,
    random: &mut Random,
) -> WorkloadAction {
    if random.chance(configs) {
        return WorkloadAction::Call(configs::random_op(online, number, ports, random));
    }
    let service = random.pick(services);
    let op = match random.below(100) {
        0..25 => Op::Register(service, random_instance(number, ports, random)),
        25..32 => {
            let count = random.below(4);
            Op::Batch(service, (0..count).map(|_| random_instance(number, ports, random)).collect())
        }
        32..44 => Op::Deregister(pick_service(online.expected.published.keys(), service, random)),
        44..58 => Op::Subscribe(service, random.pick(&FILTERS)),
        58..66 => {
            Op::Unsubscribe(pick_service(online.expected.subscriptions.keys(), service, random))
        }
        66..74 => Op::Query(service, random.pick(&FILTERS)),
        74..76 => {
            let (namespace, group) = random.pick(&SERVICE_GROUPS);
            Op::List(namespace, group)
        }
        76..82 => random_fuzzy_watch(online, random),
        82..84 => Op::Cancel(random.pick(&PATTERNS)),
        84..90 => return WorkloadAction::SetReading(!online.is_reading),
        90..93 => return WorkloadAction::Freeze(random.pick(&[500, 3_000, 30_000])),
        93..98 => return WorkloadAction::Leave { is_graceful: random.chance(50) },
        _ => Op::Health,
    };
    WorkloadAction::Call(op)
}

fn random_fuzzy_watch(online: &Session, random: &mut Random) -> Op {
    let pattern = random.pick(&PATTERNS);
    let known = online.known_names.get(pattern).filter(|_| random.chance(50));
    Op::Watch(pattern, known.map(|known| known.iter().cloned().collect()))
}

/// Picks one of the client's own services 90 % of the time, otherwise `other`.
fn pick_service<'a>(
    own: impl Iterator<Item = &'a ServiceKey>,
    other: ServiceKey,
    random: &mut Random,
) -> ServiceKey {
    let own: Vec<_> = own.collect();
    if own.is_empty() || random.chance(10) { other } else { random.pick(&own).clone() }
}

fn random_instance(number: u64, ports: &mut u16, random: &mut Random) -> Instance {
    *ports += 1;
    Instance {
        ip: format!("10.1.0.{number}"),
        port: *ports,
        cluster: random.pick(&CLUSTERS),
        enabled: random.chance(90),
    }
}
