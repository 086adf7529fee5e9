//! The requests of nacre's own HTTP API: one type for each operation, with its routes, parameters,
//! body and response. The server, its OpenAPI document, the console and the command line all use
//! these declarations.
//!
//! A field is a parameter of the query or form, named in camel case. [`form`] explains its type.

/// Defines groups of parameters that several requests share.
macro_rules! parameters {
    ($($(#[$doc:meta])* $name:ident {
        $($(#[$attribute:meta])* $field:ident: $kind:ty),* $(,)?
    })+) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Default, PartialEq, serde::Serialize, serde::Deserialize)]
        #[serde(rename_all = "camelCase")]
        pub struct $name {
            $($(#[$attribute])* pub $field: $kind),*
        }

        impl $crate::requests::Parameters for $name {}
    )+};
}

/// Defines requests, each as `Name(Body) -> Response: routes { parameters }`.
macro_rules! requests {
    ($(
        $(#[$doc:meta])*
        $name:ident($($body:ty)?) -> $response:ty: $($method:ident $path:literal),+
        { $($fields:tt)* }
    )+) => {
        parameters! { $($(#[$doc])* $name { $($fields)* })+ }

        $(impl $crate::requests::ApiRequest for $name {
            const ROUTES: &[($crate::requests::Method, &str)] =
                &[$(($crate::requests::Method::$method, $path)),+];
            #[allow(unused_parens, reason = "without a body, this is the unit type")]
            type Body = ($($body)?);
            type Response = $response;
        })+

        pub(super) fn describe_all() -> Vec<$crate::requests::Description> {
            vec![$(<$name as $crate::requests::ApiRequest>::describe()),+]
        }
    };
}

mod access;
mod changes;
mod common;
mod configs;
mod diagnosis;
pub mod form;
mod naming;
mod node;
mod sharing;
pub mod typescript;

pub use {access::*, changes::*, common::*, configs::*};
pub use {diagnosis::*, naming::*, node::*, sharing::*};

use crate::Message;
use form::{Parameter, ParameterError};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Method {
    Get,
    Post,
    Put,
    Delete,
}

impl Method {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Get => "GET",
            Self::Post => "POST",
            Self::Put => "PUT",
            Self::Delete => "DELETE",
        }
    }
}

/// A struct whose fields are the parameters of a query or form.
pub trait Parameters: Serialize + DeserializeOwned + Default {
    /// The parameters, in the order of the fields.
    fn list() -> Vec<Parameter> {
        form::describe::<Self>()
    }

    /// Parses the parameters. `first_value` returns the first value that was sent for a name.
    fn parse<'a>(first_value: &dyn Fn(&str) -> Option<&'a str>) -> Result<Self, ParameterError> {
        form::parse(first_value)
    }

    /// The names and values to send. An optional parameter is omitted if it has its default.
    fn to_pairs(&self) -> Vec<(&'static str, String)> {
        form::encode(&Self::list(), &crate::to_json(self), &crate::to_json(&Self::default()))
    }
}

pub trait ApiRequest: Parameters {
    /// The methods and the paths below the context path. An operation that is in both the admin API
    /// and the console's API has them in this order.
    const ROUTES: &[(Method, &str)];
    /// The JSON body, or `()`.
    type Body: Message;
    /// The data of the response, or `Value` if it is not a message.
    type Response: Message;

    fn describe() -> Description {
        Description {
            routes: Self::ROUTES.iter().map(|(method, path)| (method.name(), *path)).collect(),
            parameters: Self::list(),
            body: Some(Self::Body::schema()).filter(|schema| *schema != <()>::schema()),
            response: Some(Self::Response::schema()).filter(|schema| *schema != Value::schema()),
        }
    }
}

/// What an operation accepts and returns, for generated documents.
#[derive(Debug, Clone)]
pub struct Description {
    /// The methods, in upper case, and the paths.
    pub routes: Vec<(&'static str, &'static str)>,
    pub parameters: Vec<Parameter>,
    /// The schema of the JSON body, if there is one.
    pub body: Option<Value>,
    /// The schema of the response's data, if that is a message.
    pub response: Option<Value>,
}

/// Describes every request.
pub fn all() -> Vec<Description> {
    let modules = [
        access::describe_all(),
        changes::describe_all(),
        configs::describe_all(),
        diagnosis::describe_all(),
        naming::describe_all(),
        node::describe_all(),
        sharing::describe_all(),
    ];
    modules.concat()
}
