//! Events that the watch tasks send to the reconciler threads.

use super::objects::Object;

#[derive(Debug)]
pub struct WatchEvent {
    /// The leader term in which the watch was started. Events of earlier terms are ignored.
    pub term: u64,
    pub change: ObjectChange,
}

#[derive(Debug)]
pub enum ObjectChange {
    /// The complete list of objects in the watch scope with this index.
    Listed {
        scope: usize,
        objects: Vec<Object>,
    },
    Applied(Object),
    Deleted(Object),
}
