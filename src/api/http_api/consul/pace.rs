//! Spreads a core's Consul work over event-loop iterations. One change wakes all of a service's
//! watchers, and the executor runs every ready task before the core reads its sockets again.

use nacre_runtime::executor::{spawn, yield_now};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

/// Work units per event-loop iteration, about 0.5 ms. One unit is the time to send one byte.
pub const TURN_BUDGET: usize = 512 << 10;

/// The waker of a task that waits for budget. The queue admits the task by dropping its `Rc`.
type Waiter = Rc<Cell<Option<Waker>>>;

#[derive(Default)]
struct WorkPacer {
    /// Work units admitted since [`admit_waiters`] last reset the budget.
    spent: usize,
    /// Waiting tasks, each with its cost in work units; at most one task per connection.
    queue: VecDeque<(usize, Waiter)>,
    is_running: bool,
}

thread_local! {
    static PACER: RefCell<WorkPacer> = RefCell::default();
}

/// Waits, in FIFO order, for an event-loop iteration with budget for `work`.
pub async fn wait_for_budget(work: usize) {
    let waiter = PACER.with_borrow_mut(|pacer| {
        if pacer.queue.is_empty() && pacer.spent < TURN_BUDGET {
            pacer.spent += work;
            return None;
        }
        let waiter = Waiter::default();
        pacer.queue.push_back((work, waiter.clone()));
        if !std::mem::replace(&mut pacer.is_running, true) {
            spawn(admit_waiters()).detach();
        }
        Some(waiter)
    });
    let Some(waiter) = waiter else { return };
    poll_fn(|context| {
        waiter.set(Some(context.waker().clone()));
        if Rc::strong_count(&waiter) == 1 { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

async fn admit_waiters() {
    let admit = |pacer: &mut WorkPacer| {
        pacer.spent = 0;
        while pacer.spent < TURN_BUDGET
            && let Some((work, waiter)) = pacer.queue.pop_front()
        {
            pacer.spent += work;
            waiter.take().into_iter().for_each(Waker::wake);
        }
        pacer.is_running = !pacer.queue.is_empty();
        pacer.is_running
    };
    while PACER.with_borrow_mut(admit) {
        yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn burst_of_consul_requests_is_admitted_in_order_over_several_iterations() {
        let served = Rc::new(RefCell::new(Vec::new()));
        let burst = async {
            for number in 0..100 {
                let served = served.clone();
                let request = async move {
                    wait_for_budget(TURN_BUDGET / 4).await;
                    served.borrow_mut().push(number);
                };
                spawn(request).detach();
            }
            while served.borrow().len() < 100 {
                let before = served.borrow().len();
                yield_now().await;
                assert!(served.borrow().len() <= before + 4);
            }
        };
        nacre_runtime::executor::run(burst).unwrap();
        assert_eq!(*served.borrow(), Vec::from_iter(0..100));
    }
}
