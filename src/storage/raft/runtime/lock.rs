//! An async mutex for tasks of one thread. It may be held across await points.

use super::WakerSet;
use openraft::async_runtime::Mutex;
use std::cell::{RefCell, RefMut};
use std::future::{Future, poll_fn};
use std::ops::{Deref, DerefMut};
use std::task::Poll;

#[derive(Debug)]
pub struct LocalMutex<T> {
    value: RefCell<T>,
    waiters: WakerSet,
}

#[derive(Debug)]
pub struct LocalGuard<'a, T> {
    value: Option<RefMut<'a, T>>,
    waiters: &'a WakerSet,
}

impl<T: 'static> Mutex<T> for LocalMutex<T> {
    type Guard<'a> = LocalGuard<'a, T>;

    fn new(value: T) -> Self {
        Self { value: RefCell::new(value), waiters: WakerSet::default() }
    }

    fn lock(&self) -> impl Future<Output = LocalGuard<'_, T>> {
        poll_fn(|cx| match self.value.try_borrow_mut() {
            Ok(value) => Poll::Ready(LocalGuard { value: Some(value), waiters: &self.waiters }),
            Err(_) => {
                self.waiters.add(cx);
                Poll::Pending
            }
        })
    }
}

impl<T> Deref for LocalGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.value.as_ref().expect("held until dropped")
    }
}

impl<T> DerefMut for LocalGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        self.value.as_mut().expect("held until dropped")
    }
}

impl<T> Drop for LocalGuard<'_, T> {
    fn drop(&mut self) {
        // Release the value before waking the tasks that wait for it.
        self.value = None;
        self.waiters.wake_all();
    }
}
