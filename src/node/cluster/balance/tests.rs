use super::*;

fn light(clients: u64) -> Load {
    Load { clients, work: clients, busy_percent: 0 }
}

fn lights(clients: &[u64]) -> Vec<Load> {
    clients.iter().copied().map(light).collect()
}

/// Runs one round, and returns the number of clients that it redirects.
fn redirect(rebalancer: &mut Rebalancer, local: Load, peers: &[Load]) -> u64 {
    let RebalanceStep::Redirect(batch) = rebalancer.next_step(local, peers) else { return 0 };
    rebalancer.record_redirects(batch.clients);
    batch.clients
}

/// Runs a cluster of light clients, which take three rounds to show up on their new node. `arrive`
/// divides a batch among the other nodes. Returns the clients of each node, and the redirects.
fn run_cluster(
    nodes: &[u64],
    rounds: usize,
    arrive: fn(u64, &[Load]) -> Vec<u64>,
) -> (Vec<u64>, u64) {
    let mut nodes = nodes.to_vec();
    let mut rebalancers: Vec<_> = nodes.iter().map(|_| Rebalancer::default()).collect();
    let mut arrivals = VecDeque::from(vec![vec![0; nodes.len()]; 3]);
    let mut redirected = 0;

    for _ in 0..rounds {
        let mut moving = vec![0; nodes.len()];
        for (node, rebalancer) in rebalancers.iter_mut().enumerate() {
            let others: Vec<usize> = (0..nodes.len()).filter(|it| *it != node).collect();
            let peers: Vec<Load> = others.iter().map(|it| light(nodes[*it])).collect();
            let count = redirect(rebalancer, light(nodes[node]), &peers);

            let mut left = count;
            for (other, share) in others.into_iter().zip(arrive(count, &peers)) {
                let share = share.min(left);
                (moving[other], left) = (moving[other] + share, left - share);
            }
            nodes[node] -= count - left;
            redirected += count;
        }
        arrivals.push_back(moving);
        nodes.iter_mut().zip(arrivals.pop_front().unwrap()).for_each(|(node, new)| *node += new);
    }
    (nodes, redirected)
}

#[test]
fn node_redirects_after_a_lasting_imbalance() {
    let heavy = Load { clients: 1_000, work: 9_000, busy_percent: 0 };
    for (local, peers, expected) in [
        (light(1_000), &[1_000, 0][..], 10),
        (light(1_000), &[950, 900], 0),
        (light(15), &[0, 0], 0),
        (light(16), &[0, 0], 1),
        (light(24), &[24, 0], 1),
        (light(23), &[20, 17], 0),
        (light(100_000), &[88_000, 90_000], 0),
        (light(110_000), &[80_000, 90_000], FIRST_BATCH_MAX),
        (light(0), &[500, 0], 0),
        (light(100), &[], 0),
        (heavy, &[1_000, 1_000], 10),
    ] {
        let mut rebalancer = Rebalancer::default();
        let counts = (0..WINDOW_ROUNDS).map(|_| redirect(&mut rebalancer, local, &lights(peers)));

        let wanted = [&[0; WINDOW_ROUNDS - 1][..], &[expected]].concat();
        assert_eq!(Vec::from_iter(counts), wanted, "{local:?} and {peers:?}");
    }
}

#[test]
fn work_is_even_within_45_rounds_and_no_client_moves_in_vain() {
    for before in
        [&[150, 150, 0][..], &[300, 0, 0], &[500_000, 500_000, 0], &[1_250, 1_250, 1_250, 1_250, 0]]
    {
        let (after, redirected) = run_cluster(before, 45, divide_among_peers);

        let average = before.iter().sum::<u64>() / before.len() as u64;
        let is_even = |it: &u64| (average * 79..=average * 111).contains(&(it * 100));
        assert!(after.iter().all(is_even), "{before:?} became {after:?}");
        let lost = before.iter().zip(&after).map(|(before, after)| before.saturating_sub(*after));
        assert_eq!(redirected, lost.sum::<u64>(), "{before:?} became {after:?}");
    }
}

#[test]
fn a_busy_receiver_keeps_the_pace_low() {
    for (busy_percent, expected) in [(BUSY_PERCENT - 1, 500..=5_000), (BUSY_PERCENT, 100..=100)] {
        let (mut rebalancer, mut moved, mut last) = (Rebalancer::default(), 0, 0);
        for _ in 0..2 * WINDOW_ROUNDS {
            let receiver = Load { busy_percent, ..light(moved) };
            last = redirect(&mut rebalancer, light(100_000 - moved), &[receiver]);
            moved += last;
        }
        assert!(expected.contains(&last), "{last} clients at {busy_percent} %");
    }
}

#[test]
fn pause_doubles_while_clients_return_and_is_reported_once() {
    let mut rebalancer = Rebalancer::default();
    let mut steps = Vec::new();
    for round in 1..=10_000 {
        let step = rebalancer.next_step(light(100), &lights(&[0, 0]));
        if let RebalanceStep::Redirect(batch) = step {
            assert_eq!(batch.clients, 1);
            rebalancer.record_redirects(1);
        }
        steps.extend((step != RebalanceStep::Wait).then_some((round, step)));
    }

    let reports = steps.iter().filter(|(_, step)| *step == RebalanceStep::BackOff);
    assert_eq!(Vec::from_iter(reports), [&(20, RebalanceStep::BackOff)]);
    let gaps = steps.windows(2).map(|pair| pair[1].0 - pair[0].0 - 1).filter(|gap| *gap > 0);
    assert_eq!(Vec::from_iter(gaps.take(7)), [60, 120, 240, 480, 960, 1_920, 1_920]);
}

#[test]
fn rebalancing_continues_when_an_empty_node_returns() {
    let (mut rebalancer, mut moved) = (Rebalancer::default(), 0);
    for round in 0..25 {
        let peers = if round < 13 { &[moved][..] } else { &[moved, 0] };
        let count = redirect(&mut rebalancer, light(600 - moved), &lights(peers));

        assert_eq!(count > 0, round >= WINDOW_ROUNDS - 1, "round {round}");
        moved += count;
    }
}

#[test]
fn nodes_that_fill_up_evenly_redirect_nothing() {
    for (per_round, delay_rounds) in [(50, 1), (5_000, 1), (5_000, 6)] {
        let mut rebalancer = Rebalancer::default();
        for round in 0..100_u64 {
            let reported = light(per_round * round.saturating_sub(delay_rounds));
            let step = rebalancer.next_step(light(per_round * round), &[reported; 2]);
            assert_eq!(step, RebalanceStep::Wait, "round {round}");
        }
    }
}

/// A round-robin load balancer returns a third of the redirected clients to their node.
#[test]
fn work_converges_behind_a_load_balancer() {
    let (after, redirected) =
        run_cluster(&[900, 600, 0], 120, |count, _| vec![count.div_ceil(3); 2]);

    assert!(after.iter().all(|clients| *clients <= 560), "{after:?}");
    assert!(redirected <= 1_500, "{redirected} redirects");
}

#[test]
fn work_goes_to_the_peers_with_the_least() {
    for (work, peers, expected) in [
        (100, &[100, 100][..], &[50, 50][..]),
        (150, &[150, 0], &[0, 150]),
        (200, &[100, 0, 900], &[50, 150, 0]),
        (100, &[], &[]),
    ] {
        assert_eq!(divide_among_peers(work, &lights(peers)), expected, "{work} among {peers:?}");
    }
}

#[test]
fn redirects_go_to_the_cores_that_have_clients() {
    assert_eq!(divide_among_cores(1, &[0, 0, 3, 1], 256), [0, 0, 1, 0]);
    assert_eq!(divide_among_cores(6, &[9, 0, 5, 1], 256), [5, 0, 1, 0]);
    assert_eq!(divide_among_cores(9, &[2, 0, 7], 4), [2, 0, 4]);
}

#[test]
fn clients_that_become_movable_late_get_a_whole_window() {
    let (mut rebalancer, peers) = (Rebalancer::default(), lights(&[0, 0]));
    for round in 0..2 * WINDOW_ROUNDS + 3 {
        let step = rebalancer.next_step(light(30), &peers);
        rebalancer.record_redirects(u64::from(round >= 2 * WINDOW_ROUNDS - 3));

        assert_ne!(step, RebalanceStep::BackOff, "round {round}");
    }
}
