mod edits;
mod lists;
mod random;
mod random_lists;
mod reading;
mod spring;
