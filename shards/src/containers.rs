//! Containers: a slab, a hash index, an interner and prefix-compressed sorted strings.

pub(crate) mod index;
pub mod intern;
pub mod packed;
pub mod slab;
