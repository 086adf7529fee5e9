mod edits;
mod random;
mod reading;
mod spring;
