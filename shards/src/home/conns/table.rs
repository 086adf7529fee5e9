//! The table of one core's connections, indexed by slot.
//!
//! The socket engine assigns and reuses the slots. The generation in each [`ConnKey`] distinguishes
//! successive connections in one slot. Records are stored in pages, allocated and freed as needed.

use crate::home::conns::connection::Connection;
use crate::key::{ConnKey, Home};

/// Connections per table page. Small, so that a few connections cost little memory.
const PAGE_SLOTS: usize = 64;

type Page = Box<[Option<Connection>; PAGE_SLOTS]>;

#[derive(Debug)]
pub struct ConnectionTable {
    home: Home,
    pages: Vec<Option<(Page, usize)>>,
    len: usize,
}

impl ConnectionTable {
    pub fn home(&self) -> Home {
        self.home
    }

    pub fn new(home: Home) -> Self {
        Self { home, pages: Vec::new(), len: 0 }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// An exclusive upper bound of all slot numbers ever used, rounded up to a whole page.
    pub fn slot_count(&self) -> u32 {
        (self.pages.len() * PAGE_SLOTS) as u32
    }

    /// Stores a connection in its slot, which must be free.
    pub fn insert(&mut self, key: ConnKey, connection: Connection) {
        let (page, offset) = page_and_offset(key.slot);
        if self.pages.len() <= page {
            self.pages.resize_with(page + 1, || None);
        }
        let (records, used) =
            self.pages[page].get_or_insert_with(|| (Box::new([const { None }; PAGE_SLOTS]), 0));
        let before = records[offset].replace(connection);
        assert!(before.is_none(), "a slot is reused only after its connection's end was reported");
        *used += 1;
        self.len += 1;
    }

    pub fn remove(&mut self, key: ConnKey) -> Option<Connection> {
        self.get(key)?;
        let (page, offset) = page_and_offset(key.slot);
        let (records, used) = self.pages[page].as_mut()?;
        let connection = records[offset].take();
        *used -= 1;
        self.len -= 1;
        if *used == 0 {
            self.pages[page] = None;
        }
        connection
    }

    /// The connection, unless its slot has been reused.
    pub fn get(&self, key: ConnKey) -> Option<&Connection> {
        self.at_slot(key.slot).filter(|connection| connection.generation == key.generation)
    }

    pub fn get_mut(&mut self, key: ConnKey) -> Option<&mut Connection> {
        self.at_slot_mut(key.slot).filter(|connection| connection.generation == key.generation)
    }

    pub fn at_slot(&self, slot: u32) -> Option<&Connection> {
        let (page, offset) = page_and_offset(slot);
        self.pages.get(page)?.as_ref()?.0[offset].as_ref()
    }

    pub fn at_slot_mut(&mut self, slot: u32) -> Option<&mut Connection> {
        let (page, offset) = page_and_offset(slot);
        self.pages.get_mut(page)?.as_mut()?.0[offset].as_mut()
    }

    pub fn key_of(&self, slot: u32, connection: &Connection) -> ConnKey {
        ConnKey { home: self.home, slot, generation: connection.generation }
    }

    pub fn key_at_slot(&self, slot: u32) -> Option<ConnKey> {
        self.at_slot(slot).map(|connection| self.key_of(slot, connection))
    }
}

fn page_and_offset(slot: u32) -> (usize, usize) {
    (slot as usize / PAGE_SLOTS, slot as usize % PAGE_SLOTS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::Core;

    fn key(slot: u32, generation: u32) -> ConnKey {
        ConnKey { home: Home(Core(0)), slot, generation }
    }

    fn test_connection(key: ConnKey) -> Connection {
        Connection::new(key, "127.0.0.1:1".parse().unwrap(), 1, 0)
    }

    #[test]
    fn key_matches_only_its_generation() {
        let mut table = ConnectionTable::new(Home(Core(0)));
        table.insert(key(700, 1), test_connection(key(700, 1)));
        assert!(table.get(key(700, 1)).is_some());
        assert!(table.get(key(700, 2)).is_none());
        assert!(table.get(key(701, 1)).is_none());
        assert!(table.get(key(70_000, 1)).is_none());
        assert!(table.remove(key(700, 2)).is_none());
        assert!(table.remove(key(700, 1)).is_some());
        table.insert(key(700, 2), test_connection(key(700, 2)));
        assert!(table.get(key(700, 1)).is_none());
        assert_eq!(table.len(), 1);
    }

    #[test]
    fn empty_pages_are_freed() {
        let mut table = ConnectionTable::new(Home(Core(0)));
        for slot in 0..200 {
            table.insert(key(slot, 1), test_connection(key(slot, 1)));
        }
        for slot in 0..200 {
            table.remove(key(slot, 1));
        }
        assert!(table.pages.iter().all(Option::is_none));
        assert!(table.is_empty());
    }
}
