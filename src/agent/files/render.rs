//! Computes the content of a file from the store.

use super::template::{Inputs, TemplateError, Upstream};
use crate::atomic;
use crate::context::Context;
use crate::process::CommandError;
use crate::report::Limit;
use crate::settings::file::File;
use crate::store::{self, Key};
use std::io;

/// Why a file was not replaced.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("no server has sent {0} yet")]
    Unknown(Key),
    #[error("config {0} does not exist")]
    Deleted(Key),
    #[error("service {0} has {1} healthy instances, fewer than the minimum of {2}")]
    TooFewInstances(Key, usize, usize),
    #[error("the template's output is empty; set `allow-empty` if that is intended")]
    Empty,
    #[error(transparent)]
    Template(#[from] TemplateError),
    #[error("validation failed: {0}")]
    Validation(#[from] CommandError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Whether no server has confirmed some source since the start.
pub fn uses_cache(context: &Context, file: &File) -> bool {
    file.configs.iter().any(|(_, key)| store::is_cached(&context.store.configs[key]))
        || file.services.iter().any(|(_, key)| store::is_cached(&context.store.services[key]))
}

pub async fn content(context: &Context, file: &File) -> Result<Vec<u8>, FileError> {
    let mut inputs = Inputs::default();
    for (name, key) in &file.configs {
        let config = store::get(&context.store.configs[key]);
        let config = config.ok_or_else(|| FileError::Unknown(key.clone()))?;
        let config = config.as_ref().as_ref().ok_or_else(|| FileError::Deleted(key.clone()))?;
        inputs.configs.insert(name.clone(), config.content.clone());
    }
    for (name, key) in &file.services {
        let instances = store::get(&context.store.services[key]);
        let instances = instances.ok_or_else(|| FileError::Unknown(key.clone()))?;
        let routable = store::routable(&instances);
        if routable.len() < file.min_instances {
            return Err(FileError::TooFewInstances(
                key.clone(),
                routable.len(),
                file.min_instances,
            ));
        }
        inputs.services.insert(name.clone(), routable.into_iter().map(Upstream::from).collect());
    }
    let Some(template) = file.template.clone() else {
        return Ok(inputs.configs.into_values().next().unwrap_or_default().into_bytes());
    };
    let result = atomic::unblock(move || Ok(template.render(&inputs))).await?;
    if result.as_ref().is_err_and(|error| error.is_limit) {
        context.report.limit(Limit::Template);
    }
    let output = result?;
    if output.trim_ascii().is_empty() && !file.allows_empty {
        return Err(FileError::Empty);
    }
    Ok(output)
}
