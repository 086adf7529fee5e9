//! Templates over configs and instance lists.

use crate::limits::{TEMPLATE_BYTES_MAX, TEMPLATE_FUEL};
use crate::properties;
use crate::store::Instance;
use minijinja::syntax::SyntaxConfig;
use minijinja::value::Serde;
use minijinja::{AutoEscape, Environment, ErrorKind, UndefinedBehavior, Value};
use nacre_transport::outbound::authority;
use serde::Serialize;
use std::collections::BTreeMap;
use std::io::{self, Write};

pub struct Template {
    environment: Environment<'static>,
    name: String,
}

#[derive(Debug, thiserror::Error)]
#[error("{location}: {reason}")]
pub struct TemplateError {
    location: String,
    reason: String,
    pub is_limit: bool,
}

/// The variables of a template.
#[derive(Default, Serialize)]
pub struct Inputs {
    pub configs: BTreeMap<String, String>,
    pub services: BTreeMap<String, Vec<Upstream>>,
}

#[derive(Serialize)]
pub struct Upstream {
    /// `ip:port`, with an IPv6 address in brackets.
    address: String,
    #[serde(flatten)]
    instance: Instance,
}

impl From<&Instance> for Upstream {
    fn from(instance: &Instance) -> Self {
        Self { address: authority(&instance.ip, Some(instance.port)), instance: instance.clone() }
    }
}

impl Template {
    pub fn new(name: String, source: String) -> Result<Self, TemplateError> {
        let mut environment = Environment::new();
        environment.set_auto_escape_callback(|_| AutoEscape::None);
        environment.set_undefined_behavior(UndefinedBehavior::SemiStrict);
        environment.set_fuel(Some(TEMPLATE_FUEL));
        environment
            .add_filter("from_properties", |text: &str| Value::from_pairs(properties::parse(text)));
        let syntax = SyntaxConfig::builder().keep_trailing_newline(true).build();
        let result = syntax.and_then(|syntax| {
            environment.set_syntax(syntax);
            environment.add_template_owned(name.clone(), source)
        });
        match result {
            Ok(()) => Ok(Self { environment, name }),
            Err(error) => Err(TemplateError::new(&name, &error)),
        }
    }

    pub fn render(&self, inputs: &Inputs) -> Result<Vec<u8>, TemplateError> {
        let mut output = BoundedOutput(Vec::new());
        let template = self.environment.get_template(&self.name);
        template
            .and_then(|template| template.render_captured_to(Serde(inputs), &mut output).map(drop))
            .map_err(|error| TemplateError::new(&self.name, &error))?;
        Ok(output.0)
    }
}

impl TemplateError {
    fn new(name: &str, error: &minijinja::Error) -> Self {
        let reason = match (error.kind(), error.detail()) {
            (ErrorKind::OutOfFuel, _) => format!("more than {TEMPLATE_FUEL} instructions"),
            (ErrorKind::WriteFailure, _) => {
                format!("the output exceeds {TEMPLATE_BYTES_MAX} bytes")
            }
            (kind @ ErrorKind::SyntaxError, Some(detail)) => format!("{kind}: {detail}"),
            // The details of other errors may quote the content of a config.
            (kind, _) => kind.to_string(),
        };
        Self {
            location: error.line().map_or(name.to_owned(), |line| format!("{name}:{line}")),
            reason,
            is_limit: matches!(error.kind(), ErrorKind::OutOfFuel | ErrorKind::WriteFailure),
        }
    }
}

struct BoundedOutput(Vec<u8>);

impl Write for BoundedOutput {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() + bytes.len() > TEMPLATE_BYTES_MAX {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
