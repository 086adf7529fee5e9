//! The settings of a file that the agent writes, including its input configs and services.

use super::input;
use super::options::FileOptions;
use super::value::{CommandLine, Name};
use crate::atomic::FileAttributes;
use crate::files::template::Template;
use crate::store::Key;
use std::path::{self, PathBuf};
use std::sync::Arc;

pub struct OutputFile {
    pub path: PathBuf,
    /// If `None`, the file is a copy of its single config.
    pub template: Option<Arc<Template>>,
    pub template_path: Option<PathBuf>,
    pub allows_empty: bool,
    /// The input configs, each with the name by which the template refers to it.
    pub configs: Vec<(String, Key)>,
    pub services: Vec<(String, Key)>,
    pub min_instances: usize,
    pub attributes: FileAttributes,
    pub validate: Option<CommandLine>,
    pub reload: Option<CommandLine>,
}

impl OutputFile {
    pub fn new(options: FileOptions, group: &str) -> Result<Self, String> {
        let raw = options.path.ok_or("expected the `path` of a file")?;
        if raw.starts_with("~") {
            return Err(format!("{}: ~ is not expanded; use an absolute path", raw.display()));
        }
        let path = path::absolute(&raw).ok();
        let path = path.filter(|path| path.file_name().is_some() && !path.is_dir());
        let path = path.ok_or(format!("{}: expected the `path` of a file", raw.display()))?;
        let template_path = options.template.clone();
        let has_inputs = !options.configs.is_empty() || !options.services.is_empty();
        let (template, configs) = match (options.config, options.template) {
            (Some(config), None) if !has_inputs => (None, vec![config]),
            (None, Some(template)) if has_inputs => {
                let source = input::read_text(&template)?;
                let template = Template::new(template.display().to_string(), source);
                (Some(Arc::new(template.map_err(|error| error.to_string())?)), options.configs)
            }
            (None, Some(_)) => {
                let remedy = "add `configs` or `services` (--config or --watch)";
                return Err(format!("the template has no inputs; {remedy}"));
            }
            _ => return Err("set either `config`, or `template` with its inputs".into()),
        };
        let keys =
            |names: &[Name]| names.iter().map(|it| (it.to_string(), it.to_key(group))).collect();
        Ok(Self {
            path,
            template,
            template_path,
            allows_empty: options.allow_empty,
            configs: keys(&configs),
            services: keys(&options.services),
            min_instances: options.min_instances.map_or(1, |it| it.0),
            attributes: FileAttributes {
                mode: options.mode.map(|mode| mode.0),
                owner: options.owner.map(|owner| (owner.0, owner.1)),
            },
            validate: options.validate,
            reload: options.reload,
        })
    }
}
