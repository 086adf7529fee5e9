//! Renders the content of an output file from the agent's cached configs and services.

use super::template::{TemplateError, TemplateInputs, TemplateInstance};
use crate::atomic;
use crate::context::Context;
use crate::process::CommandError;
use crate::report::Limit;
use crate::settings::file::OutputFile;
use crate::store::{self, Instance, Key, Origin, WatchedValues};
use std::io;

#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("no server has sent {0} yet")]
    NotReceived(Key),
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

pub fn template_inputs(context: &Context, file: &OutputFile) -> WatchedValues {
    context
        .store
        .snapshot(file.configs.iter().map(|it| &it.1), file.services.iter().map(|it| &it.1))
}

pub fn least_reliable_source(context: &Context, file: &OutputFile) -> Origin {
    let configs =
        file.configs.iter().map(|(_, key)| store::value_source(&context.store.configs[key]));
    let services =
        file.services.iter().map(|(_, key)| store::value_source(&context.store.services[key]));
    configs.chain(services).flatten().min().unwrap_or(Origin::Confirmed)
}

pub async fn render_content(
    context: &Context,
    file: &OutputFile,
    values: &WatchedValues,
) -> Result<Vec<u8>, FileError> {
    let mut inputs = TemplateInputs::default();
    for (name, key) in &file.configs {
        let config = values.configs.get(key).ok_or_else(|| FileError::NotReceived(key.clone()))?;
        let config = config.as_ref().as_ref().ok_or_else(|| FileError::Deleted(key.clone()))?;
        inputs.configs.insert(name.clone(), config.content.clone());
    }
    for (name, key) in &file.services {
        let instances =
            values.services.get(key).ok_or_else(|| FileError::NotReceived(key.clone()))?;
        let routable = store::routable_instances(instances);
        if routable.len() < file.min_instances {
            return Err(FileError::TooFewInstances(
                key.clone(),
                routable.len(),
                file.min_instances,
            ));
        }
        let upstreams =
            |list: &[&Instance]| list.iter().copied().map(TemplateInstance::from).collect();
        if key.is_group_wildcard() {
            for list in routable.chunk_by(|a, b| a.service == b.service) {
                let name = name.strip_suffix(&key.name).unwrap_or_default().to_owned();
                inputs.services.insert(name + &list[0].service, upstreams(list));
            }
        } else {
            inputs.services.insert(name.clone(), upstreams(&routable));
        }
    }
    let Some(template) = file.template.clone() else {
        return Ok(inputs.configs.into_values().next().unwrap_or_default().into_bytes());
    };
    let result = atomic::run_blocking(move || Ok(template.render(&inputs))).await?;
    if result.as_ref().is_err_and(|error| error.is_limit) {
        context.report.count_limit(Limit::Template);
    }
    let output = result?;
    if output.trim_ascii().is_empty() && !file.allows_empty {
        return Err(FileError::Empty);
    }
    Ok(output)
}
