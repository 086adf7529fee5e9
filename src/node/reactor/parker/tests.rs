//! Tests how a core sleeps and wakes, with a real executor and socket engine.

use super::*;
use nacre_prerequisites::{allowed_cpus, probe_io_uring};
use nacre_runtime::channels::{ChannelSizes, MeshMessage, Port, create_ports};
use nacre_runtime::clock::{Clock, Epoch};
use nacre_runtime::engine::{
    CloseCause, EngineConfig, Handler, IoApi, SendQueues, Socket, event_fd,
};
use nacre_runtime::executor::Pollable;
use nacre_runtime::process::cores::spawn_core;
use nacre_shards::key::Core;
use std::cell::Cell;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::rc::Rc;

/// An echo handler. Sets `done` when its last connection closes.
#[derive(Default)]
struct EchoHandler {
    connections: usize,
    done: bool,
}

impl Handler for EchoHandler {
    fn on_accepted(&mut self, _: &mut SendQueues, _: Socket, _: SocketAddr) {
        self.connections += 1;
    }

    fn on_data(&mut self, sends: &mut SendQueues, socket: Socket, bytes: &[u8]) {
        sends.send(socket, bytes);
    }

    fn on_sent(&mut self, _: &mut SendQueues, _: Socket, _: usize) {}

    fn on_closed(&mut self, _: &mut SendQueues, _: Socket, _: CloseCause) {
        self.connections -= 1;
        self.done = self.connections == 0;
    }
}

fn core_waker() -> Arc<CoreWaker> {
    Arc::new(CoreWaker::new(event_fd().unwrap()))
}

/// Like the server, falls back to epoll on a host without io_uring.
fn engine_and_parker(core_waker: Arc<CoreWaker>) -> (Engine, Parker) {
    let kind = if probe_io_uring().is_ok() { IoApi::IoUring } else { IoApi::Epoll };
    let config = EngineConfig { kind, ..EngineConfig::default() };
    let mut engine = Engine::new(&config, &*core_waker).unwrap();
    let parker = Parker::new(core_waker, Epoch::now(), &mut engine).unwrap();
    (engine, parker)
}

#[test]
fn echo_server_core_sleeps_between_requests_and_answers_all_of_them() {
    let (sender, receiver) = std::sync::mpsc::sync_channel(1);
    let core = spawn_core(nth_cpu(0), move || async move {
        let (mut engine, parker) = engine_and_parker(core_waker());
        let address = engine.listen(&["127.0.0.1:0".parse().unwrap()]).unwrap()[0];
        sender.send(address).unwrap();
        let mut clock = Clock::new(Epoch::now());
        let (mut echo, mut sleeps) = (EchoHandler::default(), 0);
        while !echo.done {
            let now_ms = clock.start_iteration().now.tick_ms;
            let turn = engine.run_turn(now_ms, &mut echo);
            sleeps += u32::from(parker.park(&mut engine, turn, now_ms, None, || true).await);
        }
        sleeps
    })
    .unwrap();
    let mut stream = TcpStream::connect(receiver.recv().unwrap()).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    for i in 0..500_u32 {
        stream.write_all(&i.to_be_bytes()).unwrap();
        let mut back = [0; 4];
        stream.read_exact(&mut back).unwrap();
        assert_eq!(u32::from_be_bytes(back), i);
    }
    drop(stream);
    assert!(core.join().unwrap() > 0, "the core never slept");
}

#[test]
fn idle_core_sleeps_until_its_deadline() {
    let core = spawn_core(nth_cpu(0), || async {
        let (mut engine, parker) = engine_and_parker(core_waker());
        engine.listen(&["127.0.0.1:0".parse().unwrap()]).unwrap();
        let mut clock = Clock::new(parker.epoch);
        let (mut echo, mut turns) = (EchoHandler::default(), 0);
        let deadline = clock.start_iteration().now.tick_ms + 600;
        loop {
            let now_ms = clock.start_iteration().now.tick_ms;
            if now_ms >= deadline {
                return turns;
            }
            turns += 1;
            let turn = engine.run_turn(now_ms, &mut echo);
            parker.park(&mut engine, turn, now_ms, Some(deadline), || true).await;
        }
    })
    .unwrap();
    let turns = core.join().unwrap();
    assert!(turns < 20, "{turns} iterations in 600 idle ms");
}

#[test]
fn messages_wake_a_sleeping_core() {
    const MESSAGES: u64 = 5_000;
    let core_wakers = [core_waker(), core_waker()];
    let sizes = ChannelSizes { requests_max: 4, replies_max: 4 };
    let mut ports = create_ports::<(), u64>(&core_wakers, sizes);
    let (second, mut first) = (ports.pop().unwrap(), ports.pop().unwrap());
    first.send_reply(Core(1), 1).unwrap();
    let ping_pong = |mut port: Port<(), u64>, to: Core| {
        move || async move {
            let (mut engine, parker) = engine_and_parker(port.core_waker().clone());
            let (mut echo, mut last, mut sleeps) = (EchoHandler::default(), 0, 0);
            while last < MESSAGES {
                let mut turn = engine.run_turn(0, &mut echo);
                let mut received = None;
                port.drain(10, |_, message| {
                    if let MeshMessage::CoreReply(number) = message {
                        received = Some(number + 1);
                    }
                });
                if let Some(number) = received {
                    last = number;
                    port.send_reply(to, number).unwrap();
                    turn.has_more = true;
                }
                port.wake_receivers();
                let slept = parker.park(&mut engine, turn, 0, None, || port.is_idle()).await;
                sleeps += u32::from(slept);
            }
            sleeps
        }
    };
    let cores = [
        spawn_core(nth_cpu(0), ping_pong(first, Core(1))).unwrap(),
        spawn_core(nth_cpu(1), ping_pong(second, Core(0))).unwrap(),
    ];
    let sleeps: u32 = cores.map(|core| core.join().unwrap()).iter().sum();
    assert!(sleeps > 0, "no core slept, so no wake-up was tested");
}

#[test]
fn a_wake_up_from_another_core_ends_a_nap() {
    let waker = core_waker();
    let own_waker = waker.clone();
    let core = spawn_core(nth_cpu(0), move || async move {
        let (mut engine, mut parker) = engine_and_parker(own_waker);
        parker.nap = Some(Duration::from_secs(3_600));
        parker.park(&mut engine, TurnProgress::default(), 0, None, || true).await
    });
    waker.wake();
    assert!(core.unwrap().join().unwrap());
    assert!(!waker.clear_eventfd(), "the wake-up would also end the next nap");
}

fn nth_cpu(index: usize) -> usize {
    let cpus = allowed_cpus();
    cpus[index % cpus.len()]
}

#[test]
fn tasks_run_on_busy_and_idle_cores() {
    for is_busy in [true, false] {
        let core = spawn_core(nth_cpu(0), move || async move {
            let (mut engine, parker) = engine_and_parker(core_waker());
            let on_event = Rc::new(Cell::new(0));
            let counting = on_event.clone();
            let (near, mut far) = UnixStream::pair().unwrap();
            near.set_nonblocking(true).unwrap();
            executor::spawn(async move {
                let near = Pollable::new(near).unwrap();
                while near.readable().await.is_ok() {
                    counting.set(counting.get() + near.get_ref().read(&mut [0; 64]).unwrap());
                }
            })
            .detach();
            executor::spawn(async move {
                for _ in 0..50 {
                    executor::sleep(Duration::from_millis(1)).await;
                    far.write_all(b"x").unwrap();
                }
                std::future::pending::<()>().await;
            })
            .detach();
            let mut clock = Clock::new(parker.epoch);
            while on_event.get() < 50 {
                let now_ms = clock.start_iteration().now.tick_ms;
                assert!(now_ms < 90_000, "{} of 50 in 90 s", on_event.get());
                let mut turn = engine.run_turn(now_ms, &mut EchoHandler::default());
                turn.has_more |= is_busy;
                parker.park(&mut engine, turn, now_ms, None, || true).await;
            }
        });
        core.unwrap().join().unwrap();
    }
}
