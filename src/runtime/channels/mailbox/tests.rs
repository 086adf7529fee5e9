use super::*;
use crate::engine::event_fd;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::io::Read;
use std::time::{Duration, Instant};

const SIZES: ChannelSizes = ChannelSizes { requests_max: 4, replies_max: 6 };

fn create_mesh(cores: usize, sizes: ChannelSizes) -> Vec<Port<u32, u64>> {
    let core_wakers: Vec<_> =
        (0..cores).map(|_| Arc::new(CoreWaker::new(event_fd().unwrap()))).collect();
    create_ports(&core_wakers, sizes)
}

fn drain_messages(port: &mut Port<u32, u64>, budget: usize) -> Vec<(u16, MeshMessage<u32, u64>)> {
    let mut messages = Vec::new();
    port.drain(budget, |from, message| messages.push((from.0, message)));
    messages
}

#[test]
fn messages_between_each_pair_of_cores_keep_their_order() {
    let mut ports = create_mesh(3, SIZES);
    for (from, port) in ports.iter_mut().enumerate() {
        for to in (0..3_u16).filter(|&to| usize::from(to) != from) {
            port.send_request(Core(to), 10 * from as u32 + u32::from(to)).unwrap();
            port.send_reply(Core(to), 1_000 + from as u64).unwrap();
            port.send_reply(Core(to), 2_000 + from as u64).unwrap();
        }
    }
    for (to, port) in ports.iter_mut().enumerate() {
        let messages = drain_messages(port, 100);
        for from in (0..3_u16).filter(|&from| usize::from(from) != to) {
            let theirs: Vec<_> =
                messages.iter().filter(|(f, _)| *f == from).map(|(_, message)| message).collect();
            let from = u64::from(from);
            let expected = [
                MeshMessage::CoreRequest(10 * from as u32 + to as u32),
                MeshMessage::CoreReply(1_000 + from),
                MeshMessage::CoreReply(2_000 + from),
            ];
            assert_eq!(theirs, expected.iter().collect::<Vec<_>>());
        }
        assert!(port.is_idle());
    }
}

#[test]
fn full_request_channel_does_not_block_replies() {
    let mut ports = create_mesh(2, SIZES);
    for i in 0..4 {
        ports[0].send_request(Core(1), i).unwrap();
    }
    assert_eq!(ports[0].send_request(Core(1), 99), Err(99));
    ports[0].send_reply(Core(1), 7).unwrap();
    assert!(!ports[1].is_idle());
    assert_eq!(drain_messages(&mut ports[1], 1), [(0, MeshMessage::CoreRequest(0))]);
    ports[0].send_request(Core(1), 4).unwrap();
    assert_eq!(ports[0].send_request(Core(1), 99), Err(99));
    assert_eq!(drain_messages(&mut ports[1], 9).len(), 5);
}

#[test]
fn busy_core_does_not_use_up_the_queue_capacity_of_other_cores() {
    let mut ports = create_mesh(3, SIZES);
    while ports[1].send_reply(Core(0), 1).is_ok() {}
    ports[2].send_reply(Core(0), 2).unwrap();
    assert_eq!(drain_messages(&mut ports[0], 1).len(), 1);
    ports[1].send_reply(Core(0), 3).unwrap();
    let rest = drain_messages(&mut ports[0], 100);
    assert_eq!(rest[5..], [(2, MeshMessage::CoreReply(2)), (1, MeshMessage::CoreReply(3))]);
}

#[test]
fn reply_capacity_is_reported_again_only_for_channels_in_use() {
    let mut ports = create_mesh(64, SIZES);
    let capacity = |port: &mut Port<u32, u64>| {
        let mut reported = Vec::new();
        port.report_reply_capacity(|core, capacity| reported.push((core.0, capacity)));
        reported
    };
    assert_eq!(capacity(&mut ports[0]), (1..64).map(|core| (core, 6)).collect::<Vec<_>>());
    assert_eq!(capacity(&mut ports[0]), []);
    ports[0].send_reply(Core(9), 1).unwrap();
    assert_eq!(capacity(&mut ports[0]), [(9, 5)]);
    assert_eq!(capacity(&mut ports[0]), [(9, 5)]);
    drain_messages(&mut ports[9], 1);
    assert_eq!(capacity(&mut ports[0]), [(9, 6)]);
    assert_eq!(capacity(&mut ports[0]), []);
}

#[test]
fn eventfd_is_written_once_and_only_for_a_sleeping_core() {
    let mut ports = create_mesh(2, SIZES);
    let core_waker = ports[1].core_waker().clone();
    let mut on_event = std::fs::File::from(core_waker.duplicate_fd().unwrap());
    let mut count = [0; 8];
    ports[0].send_request(Core(1), 1).unwrap();
    ports[0].wake_receivers();
    assert!(on_event.read(&mut count).is_err(), "an awake core needs no eventfd write");
    core_waker.announce_sleep();
    ports[0].wake_receivers();
    assert!(on_event.read(&mut count).is_err(), "nothing was written since");
    ports[0].send_request(Core(1), 2).unwrap();
    ports[0].wake_receivers();
    ports[0].send_request(Core(1), 3).unwrap();
    ports[0].wake_receivers();
    assert_eq!(on_event.read(&mut count).unwrap(), 8);
    assert_eq!(u64::from_ne_bytes(count), 1);
}

/// Sleeps on the waker as an idle core does. Returns false if no wake-up arrives in time.
fn wait_for_wake(core_waker: &CoreWaker) -> bool {
    let mut waits = [PollFd::new(core_waker, PollFlags::IN)];
    let timeout = Timespec { tv_sec: 10, tv_nsec: 0 };
    poll(&mut waits, Some(&timeout)) == Ok(1) && core_waker.clear_eventfd()
}

/// Two cores exchange a number and sleep whenever their queues are empty. A lost wake-up shows as a
/// core that sleeps although a message waits.
#[test]
fn no_wake_up_is_lost() {
    const MESSAGES: u64 = 30_000;
    let mut ports = create_mesh(2, SIZES);
    let (second, mut first) = (ports.pop().unwrap(), ports.pop().unwrap());
    first.send_reply(Core(1), 1).unwrap();
    first.wake_receivers();
    let run = |mut port: Port<u32, u64>, to: Core| {
        move || {
            let mut last = 0;
            let mut sleeps = 0;
            while last < MESSAGES {
                let mut caught = None;
                port.drain(10, |_, message| {
                    if let MeshMessage::CoreReply(number) = message {
                        caught = Some(number);
                    }
                });
                if let Some(number) = caught {
                    last = number + 1;
                    port.send_reply(to, last).unwrap();
                    port.wake_receivers();
                    continue;
                }
                port.core_waker().announce_sleep();
                if port.is_idle() {
                    sleeps += 1;
                    assert!(wait_for_wake(port.core_waker()), "a wake-up was lost at {last}");
                }
                port.core_waker().end_sleep();
            }
            sleeps
        }
    };
    let start = now();
    let other = spawn_thread(run(second, Core(0)));
    let sleeps = run(first, Core(1))() + other.join().unwrap();
    assert!(sleeps > 0, "no core slept, so no wake-up was tested");
    assert!(now().duration_since(start) < Duration::from_secs(60));
}

#[allow(clippy::disallowed_methods)] // The timeout of a test.
fn now() -> Instant {
    Instant::now()
}

#[allow(clippy::disallowed_methods)] // Joined by the test.
fn spawn_thread<T: Send + 'static>(
    run: impl FnOnce() -> T + Send + 'static,
) -> std::thread::JoinHandle<T> {
    std::thread::spawn(run)
}
