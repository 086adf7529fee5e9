//! Builds the syntax tree of a text.

pub mod json;
mod properties;
pub mod yaml;

use crate::error::Error;
use crate::tree::{Format, TEXT_BYTES_MAX, Tree};

pub fn parse(format: Format, text: &str) -> Result<Tree<'_>, Error> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(Error::TooLarge);
    }
    match format {
        Format::Yaml => yaml::parse(text),
        Format::Properties => properties::parse(text),
        Format::Json => json::parse(text),
    }
}
