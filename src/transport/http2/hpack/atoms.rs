//! Interned header fields ("atoms"), stored once per core.
//!
//! SDKs send the same few fields on every connection: path, user-agent, content-type, authority. So
//! an entry of a dynamic table is an id into this table. Atoms are reference-counted: an atom lives
//! as long as a dynamic table, or the current head, refers to it, and no connection can evict the
//! fields of another. The memory of a core is limited by `atom_bytes_max`. A connection that would
//! exceed it is closed with ENHANCE_YOUR_CALM; connections with known fields are not affected.

use ahash::RandomState;

use super::fields::{FieldKind, classify_field};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AtomId(pub(super) u32);

const NONE: u32 = u32::MAX;
/// Reference count of a slot on the free list.
const FREE: u32 = u32::MAX;
/// Atom IDs have 31 bits, because dynamic tables use the highest bit as a flag.
const ATOMS_MAX: usize = (1 << 31) - 1;
/// Initial number of hash buckets. Doubled when there are as many atoms as buckets.
const BUCKETS_MIN: usize = 64;
/// Memory overhead per atom: the record, its share of the buckets, and allocator rounding.
const ATOM_OVERHEAD_BYTES: usize = 56;

struct Atom {
    text: Box<[u8]>,
    name_bytes: u16,
    kind: FieldKind,
    references: u32,
    hash: u32,
    /// Next atom of the bucket, or of the free list.
    next: u32,
}

pub struct Atoms {
    atoms: Vec<Atom>,
    buckets: Vec<u32>,
    free: u32,
    live: usize,
    bytes: usize,
    bytes_max: usize,
    /// Atoms with a reference count of 0, kept because the last decoded head may still use them.
    unreferenced: Vec<u32>,
    hasher: RandomState,
}

impl Atoms {
    pub fn new(bytes_max: usize) -> Self {
        Self {
            atoms: Vec::new(),
            buckets: vec![NONE; BUCKETS_MIN],
            free: NONE,
            live: 0,
            bytes: 0,
            bytes_max,
            unreferenced: Vec::new(),
            hasher: RandomState::new(),
        }
    }

    pub fn len(&self) -> usize {
        self.live
    }

    pub fn is_empty(&self) -> bool {
        self.live == 0
    }

    /// Total memory of all atoms, including overhead.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Interns a field and takes a reference. `None` if it is new and the memory limit is reached.
    pub fn intern(&mut self, name: &[u8], value: &[u8]) -> Option<AtomId> {
        let hash = self.hasher.hash_one((name, value)) as u32;
        let mut at = self.buckets[self.bucket_index(hash)];
        while at != NONE {
            let atom = &mut self.atoms[at as usize];
            if atom.hash == hash
                && usize::from(atom.name_bytes) == name.len()
                && atom.text[..name.len()] == *name
                && atom.text[name.len()..] == *value
            {
                atom.references += 1;
                return Some(AtomId(at));
            }
            at = atom.next;
        }
        self.insert(name, value, hash)
    }

    fn insert(&mut self, name: &[u8], value: &[u8], hash: u32) -> Option<AtomId> {
        let cost = name.len() + value.len() + ATOM_OVERHEAD_BYTES;
        let name_bytes = u16::try_from(name.len()).ok()?;
        if self.bytes + cost > self.bytes_max || self.atoms.len() >= ATOMS_MAX {
            return None;
        }
        if self.live == self.buckets.len() {
            self.rehash();
        }
        let bucket = self.bucket_index(hash);
        let atom = Atom {
            text: [name, value].concat().into_boxed_slice(),
            name_bytes,
            kind: classify_field(name, value),
            references: 1,
            hash,
            next: self.buckets[bucket],
        };
        let at = if self.free == NONE {
            self.atoms.push(atom);
            (self.atoms.len() - 1) as u32
        } else {
            let at = self.free;
            self.free = self.atoms[at as usize].next;
            self.atoms[at as usize] = atom;
            at
        };
        self.buckets[bucket] = at;
        self.live += 1;
        self.bytes += cost;
        Some(AtomId(at))
    }

    /// Drops a reference. The text stays readable until [`Atoms::free_unreferenced`].
    pub fn release(&mut self, id: AtomId) {
        let atom = &mut self.atoms[id.0 as usize];
        debug_assert!(atom.references != 0 && atom.references != FREE);
        atom.references -= 1;
        if atom.references == 0 {
            self.unreferenced.push(id.0);
        }
    }

    /// Frees unreferenced atoms. Call it before decoding a block, once the last head is unused.
    pub fn free_unreferenced(&mut self) {
        while let Some(at) = self.unreferenced.pop() {
            // The atom may have a reference again, or be listed twice and freed already.
            if self.atoms[at as usize].references == 0 {
                self.remove(at);
            }
        }
    }

    fn remove(&mut self, at: u32) {
        let atom = &mut self.atoms[at as usize];
        let (hash, next) = (atom.hash, atom.next);
        self.bytes -= atom.text.len() + ATOM_OVERHEAD_BYTES;
        self.live -= 1;
        atom.text = Box::default();
        atom.name_bytes = 0;
        atom.references = FREE;
        atom.next = self.free;
        self.free = at;
        let bucket = self.bucket_index(hash);
        if self.buckets[bucket] == at {
            self.buckets[bucket] = next;
            return;
        }
        let mut before = self.buckets[bucket];
        while self.atoms[before as usize].next != at {
            before = self.atoms[before as usize].next;
        }
        self.atoms[before as usize].next = next;
    }

    fn rehash(&mut self) {
        self.buckets = vec![NONE; self.buckets.len() * 2];
        for at in 0..self.atoms.len() {
            if self.atoms[at].references == FREE {
                continue;
            }
            let bucket = self.bucket_index(self.atoms[at].hash);
            self.atoms[at].next = self.buckets[bucket];
            self.buckets[bucket] = at as u32;
        }
    }

    fn bucket_index(&self, hash: u32) -> usize {
        hash as usize & (self.buckets.len() - 1)
    }

    pub fn get(&self, id: AtomId) -> (&[u8], &[u8], FieldKind) {
        let atom = &self.atoms[id.0 as usize];
        let (name, value) = atom.text.split_at(usize::from(atom.name_bytes));
        (name, value, atom.kind)
    }

    pub fn kind_and_bytes(&self, id: AtomId) -> (FieldKind, usize) {
        let atom = &self.atoms[id.0 as usize];
        (atom.kind, atom.text.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_fields_share_one_refcounted_atom() {
        let mut atoms = Atoms::new(10_000);
        let one = atoms.intern(b"te", b"trailers").unwrap();
        let two = atoms.intern(b"te", b"trailers").unwrap();
        assert_eq!(one, two);
        assert_ne!(atoms.intern(b"tet", b"railers").unwrap(), one, "name and value are kept apart");
        atoms.release(one);
        atoms.free_unreferenced();
        assert_eq!(atoms.get(two).1, b"trailers");
        atoms.release(two);
        assert_eq!(atoms.get(two).1, b"trailers", "readable until the sweep");
        atoms.free_unreferenced();
        assert_eq!(atoms.len(), 1);
    }

    #[test]
    fn atom_released_twice_before_a_sweep_is_freed_once() {
        let mut atoms = Atoms::new(10_000);
        let id = atoms.intern(b"a", b"b").unwrap();
        atoms.release(id);
        assert_eq!(atoms.intern(b"a", b"b"), Some(id));
        atoms.release(id);
        atoms.free_unreferenced();
        assert_eq!((atoms.len(), atoms.bytes()), (0, 0));
        let next = atoms.intern(b"c", b"d").unwrap();
        assert_ne!(Some(next), atoms.intern(b"e", b"f"), "the slot was freed only once");
    }

    #[test]
    fn full_table_rejects_new_fields_and_keeps_existing_ones() {
        let mut atoms = Atoms::new(200);
        let mut ids = Vec::new();
        for number in 0.. {
            match atoms.intern(b"x", format!("{number}").as_bytes()) {
                Some(id) => ids.push(id),
                None => break,
            }
        }
        assert!(ids.len() >= 2);
        assert_eq!(atoms.intern(b"x", b"0"), Some(ids[0]));
        atoms.release(ids[0]);
        atoms.release(ids[0]);
        atoms.free_unreferenced();
        assert!(atoms.intern(b"y", b"0").is_some());
    }

    #[test]
    fn thousands_of_atoms_are_found_again_after_rehashing() {
        let mut atoms = Atoms::new(10_000_000);
        let ids: Vec<_> = (0..5_000)
            .map(|number: u32| atoms.intern(b"n", &number.to_be_bytes()).unwrap())
            .collect();
        for (number, id) in ids.iter().enumerate() {
            assert_eq!(atoms.intern(b"n", &(number as u32).to_be_bytes()), Some(*id));
            atoms.release(*id);
            atoms.release(*id);
        }
        atoms.free_unreferenced();
        assert_eq!((atoms.len(), atoms.bytes()), (0, 0));
    }
}
