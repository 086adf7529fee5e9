//! Config data types, and the shared tables from which every core reads configs.

pub mod attributes;
pub mod capacity;
pub mod change;
pub mod class;
pub mod config_use;
pub mod departed_holder;
pub mod details;
pub mod entry;
pub mod fingerprint;
pub mod function_mode;
pub mod gray;
pub mod interest;
pub mod layout;
pub mod local;
pub mod md5;
pub mod names;
pub mod recent;
pub mod rules;
pub mod search;
pub mod sharing;
pub mod switches;
pub mod table;
