//! Tests of the executor through its public functions. A lost wake-up makes them hang.

use super::*;
use futures_lite::future;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::sync::mpsc::sync_channel;

const SHORT_SLEEP: Duration = Duration::from_millis(2);

#[test]
fn yielding_tasks_run_round_robin() {
    let order = run(async {
        let order = Rc::new(RefCell::new(Vec::new()));
        let tasks: Vec<_> = (0..3)
            .map(|name| {
                let order = order.clone();
                spawn(async move {
                    for _ in 0..3 {
                        order.borrow_mut().push(name);
                        yield_now().await;
                    }
                })
            })
            .collect();
        for task in tasks {
            task.await;
        }
        order.take()
    });
    assert_eq!(order.unwrap(), [0, 1, 2, 0, 1, 2, 0, 1, 2]);
}

/// Before a core's event loop sleeps, it checks whether any other task is ready.
#[test]
fn has_ready_includes_the_root_future() {
    let seen = run(async {
        let root = future::poll_fn(|context| std::task::Poll::Ready(context.waker().clone())).await;
        let task = spawn(async move {
            let before = has_ready_task();
            root.wake();
            (before, has_ready_task())
        });
        task.await
    });
    assert_eq!(seen.unwrap(), (false, true));
}

#[test]
fn timers_fire_in_order_and_not_early() {
    let order = run(async {
        let start = now();
        let order = Rc::new(RefCell::new(Vec::new()));
        let tasks: Vec<_> = [9_u64, 3, 6]
            .into_iter()
            .map(|ms| {
                let order = order.clone();
                spawn(async move {
                    sleep(Duration::from_millis(ms)).await;
                    assert!(now() - start >= Duration::from_millis(ms));
                    order.borrow_mut().push(ms);
                })
            })
            .collect();
        for task in tasks {
            task.await;
        }
        order.take()
    });
    assert_eq!(order.unwrap(), [3, 6, 9]);
}

#[test]
fn dropped_timer_is_removed() {
    run(async {
        future::or(sleep(Duration::from_secs(3_600)), sleep(SHORT_SLEEP)).await;
        assert_eq!(time_to_next_timer(), None);
        assert_eq!(future::poll_once(sleep(Duration::MAX)).await, None, "must not overflow");
    })
    .unwrap();
}

#[test]
fn socket_reader_and_writer_wait_independently() {
    let (ours, mut theirs) = UnixStream::pair().unwrap();
    ours.set_nonblocking(true).unwrap();
    let filled = run(async move {
        let ours = Rc::new(Pollable::new(ours).unwrap());
        let mut filled = 0;
        while let Ok(count) = ours.get_ref().write(&[7; 4_096]) {
            filled += count;
        }
        let (reader, writer) = (ours.clone(), ours.clone());
        let reading = spawn(async move { reader.readable().await });
        let writing = spawn(async move { writer.writable().await });
        sleep(SHORT_SLEEP).await;
        assert!(!reading.is_finished() && !writing.is_finished());
        // The writer must keep waiting when the socket becomes readable.
        theirs.write_all(b"x").unwrap();
        reading.await.unwrap();
        assert!(!writing.is_finished());
        theirs.read_exact(&mut vec![0; filled]).unwrap();
        writing.await.unwrap();
        assert_eq!(ours.get_ref().read(&mut [0; 8]).unwrap(), 1);
        drop(theirs);
        ours.readable().await.unwrap();
        filled
    });
    assert!(filled.unwrap() > 0);
}

#[test]
fn remote_waker_wakes_a_sleeping_executor() {
    for _ in 0..200 {
        let (wake, woken) = sync_channel::<Waker>(1);
        let other =
            spawn_thread("waker", None, move || async move { woken.recv().unwrap().wake() });
        let mut was_polled = false;
        let waited = std::future::poll_fn(move |cx| {
            if std::mem::replace(&mut was_polled, true) {
                return Poll::Ready(());
            }
            wake.send(cx.waker().clone()).unwrap();
            Poll::Pending
        });
        run(async { spawn(waited).await }).unwrap();
        other.unwrap().join().unwrap();
    }
}

#[test]
fn blocking_work_does_not_block_the_executor() {
    let (begun, ended) = run(async {
        let (go, wait) = sync_channel::<()>(1);
        let work = spawn(run_blocking(move || wait.recv().is_ok()));
        // The blocking job waits for this task, so it cannot have finished yet.
        sleep(SHORT_SLEEP).await;
        let begun = !work.is_finished();
        go.send(()).unwrap();
        let many = (0..500).map(|number| spawn(run_blocking(move || number))).collect::<Vec<_>>();
        let mut sum = 0;
        for one in many {
            sum += one.await;
        }
        assert_eq!(sum, 499 * 500 / 2);
        (begun, work.await)
    })
    .unwrap();
    assert!(begun && ended);
}

#[test]
fn remaining_tasks_are_dropped_on_exit() {
    let held = Rc::new(());
    let watched = Rc::clone(&held);
    run(async {
        let (ours, theirs) = UnixStream::pair().unwrap();
        let (timer, reader, chain) = (held.clone(), held.clone(), held.clone());
        spawn(async move {
            let _held = timer;
            sleep(Duration::from_secs(3_600)).await;
        })
        .detach();
        let reading = spawn(async move {
            let _held = (reader, theirs);
            let ours = Pollable::new(ours).unwrap();
            ours.readable().await.unwrap();
        });
        spawn(async move {
            let _held = chain;
            reading.await;
        })
        .detach();
        sleep(SHORT_SLEEP).await;
    })
    .unwrap();
    drop(held);
    assert_eq!(Rc::strong_count(&watched), 1);
}
