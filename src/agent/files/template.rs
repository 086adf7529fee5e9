//! Renders file templates from configs and instance lists.

use super::strict;
use crate::limits::{TEMPLATE_BYTES_MAX, TEMPLATE_FUEL};
use crate::settings::input;
use crate::store::Instance;
use crate::yaml;
use minijinja::syntax::SyntaxConfig;
use minijinja::value::Serde;
use minijinja::{AutoEscape, Environment, Error, ErrorKind, UndefinedBehavior, Value};
use nacre_proto::properties;
use nacre_transport::outbound::authority;
use serde::Serialize;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::error::Error as _;
use std::io::{self, Write};
use std::path::{Component, Path};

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

/// An error of the agent's own filters or template loader. It never quotes config content.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct InputError(String);

impl From<InputError> for Error {
    fn from(error: InputError) -> Self {
        Self::from(ErrorKind::InvalidOperation).with_source(error)
    }
}

#[derive(Default, Serialize)]
pub struct TemplateInputs {
    pub configs: BTreeMap<String, String>,
    pub services: BTreeMap<String, Vec<TemplateInstance>>,
}

#[derive(Serialize)]
pub struct TemplateInstance {
    /// `ip:port`, with an IPv6 address in brackets.
    address: String,
    #[serde(flatten)]
    instance: Instance,
}

impl From<&Instance> for TemplateInstance {
    fn from(instance: &Instance) -> Self {
        let address = authority(&instance.ip, Some(instance.port));
        Self { address, instance: Instance { service: String::new(), ..instance.clone() } }
    }
}

impl Template {
    pub fn new(name: String, source: String) -> Result<Self, TemplateError> {
        let mut environment = Environment::new();
        environment.set_auto_escape_callback(|_| AutoEscape::None);
        environment.set_undefined_behavior(UndefinedBehavior::SemiStrict);
        environment.set_fuel(Some(TEMPLATE_FUEL));
        environment.add_filter("from_properties", parse_properties);
        environment.add_filter("from_json", parse_json);
        environment.add_filter("from_yaml", parse_yaml);
        // Debug mode lets an error name the undefined expression.
        environment.set_debug(true);
        strict::install_strict_output(&mut environment);
        let directory = Path::new(&name).with_file_name("");
        environment.set_loader(move |name| load_included_template(&directory, name));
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

    pub fn render(&self, inputs: &TemplateInputs) -> Result<Vec<u8>, TemplateError> {
        let mut output = BoundedOutput(Vec::new());
        let template = self.environment.get_template(&self.name);
        template
            .and_then(|template| template.render_captured_to(Serde(inputs), &mut output).map(drop))
            .map_err(|error| TemplateError::new(&self.name, &error))?;
        Ok(output.0)
    }
}

fn parse_json(text: Cow<'_, str>) -> Result<Value, Error> {
    serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(|error| {
        InputError(format!("from_json: invalid syntax at line {}", error.line())).into()
    })
}

fn parse_properties(text: Cow<'_, str>) -> Result<Value, Error> {
    let entries = properties::parse_map(&text);
    entries
        .map(Value::from_pairs)
        .map_err(|error| InputError(format!("from_properties: {error}")).into())
}

fn parse_yaml(text: Cow<'_, str>) -> Result<Value, Error> {
    yaml::parse(&text).map_err(|error| InputError(format!("from_yaml: {error}")).into())
}

fn load_included_template(directory: &Path, name: &str) -> Result<Option<String>, Error> {
    let is_inside = |part| matches!(part, Component::Normal(_) | Component::CurDir);
    let path = directory.join(name);
    if !Path::new(name).components().all(is_inside) {
        return Err(InputError(format!("{name} is outside the template's directory")).into());
    }
    Ok(path.exists().then(|| input::read_text(&path)).transpose().map_err(InputError)?)
}

impl TemplateError {
    fn new(name: &str, mut error: &Error) -> Self {
        // Report the innermost error: a failure in an included template is nested as a source.
        while let Some(inner) = error.source().and_then(|it| it.downcast_ref::<Error>()) {
            error = inner;
        }
        let input_error = error.source().and_then(|it| it.downcast_ref::<InputError>());
        let code = error.template_source().zip(error.range()).and_then(|(all, at)| all.get(at));
        let reason = match (error.kind(), error.detail(), input_error) {
            (.., Some(input_error)) => input_error.to_string(),
            (ErrorKind::OutOfFuel, ..) => format!("more than {TEMPLATE_FUEL} instructions"),
            (ErrorKind::WriteFailure, ..) => {
                format!("the output exceeds {TEMPLATE_BYTES_MAX} bytes")
            }
            (
                kind @ (ErrorKind::SyntaxError
                | ErrorKind::TemplateNotFound
                | ErrorKind::UndefinedError
                | ErrorKind::UnknownFilter
                | ErrorKind::UnknownFunction
                | ErrorKind::UnknownMethod
                | ErrorKind::UnknownTest),
                Some(detail),
                _,
            ) => format!("{kind}: {detail}"),
            // Omit the details of all other errors, because they may quote config content.
            (kind, ..) => code.map_or(kind.to_string(), |code| format!("{kind} in `{code:.80}`")),
        };
        let name = error.name().unwrap_or(name);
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
