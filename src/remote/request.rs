//! Sends the [requests](nacre_messages::requests) of nacre's own API.

use crate::client::{Client, parse_response};
use crate::error::Error;
use crate::http::{HttpClient, HttpError, Method, Pair};
use nacre_messages::requests::{self, ApiRequest};
use nacre_messages::to_json;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::io::Read;
use std::time::Duration;

/// A request as it is sent. Unlike its type, it can be one of several operations.
pub struct Encoded {
    method: Method,
    pub path: &'static str,
    values: Vec<(&'static str, String)>,
    body: Option<String>,
}

impl Encoded {
    /// Uses the console's route, if the operation has several.
    pub fn new<R: ApiRequest<Body = ()>>(request: &R) -> Self {
        Self::for_route(request, R::ROUTES.len() - 1, None)
    }

    /// Uses the route of the admin API, as the tools that also call Nacos do.
    pub fn for_admin_api<R: ApiRequest<Body = ()>>(request: &R) -> Self {
        Self::for_route(request, 0, None)
    }

    pub fn with_body<R: ApiRequest>(request: &R, body: &R::Body) -> Self {
        Self::with_encoded_body(request, to_json(body).to_string())
    }

    pub fn with_encoded_body<R: ApiRequest>(request: &R, json: String) -> Self {
        Self::for_route(request, R::ROUTES.len() - 1, Some(json))
    }

    pub fn for_admin_api_with_body<R: ApiRequest>(request: &R, json: String) -> Self {
        Self::for_route(request, 0, Some(json))
    }

    fn for_route<R: ApiRequest>(request: &R, index: usize, body: Option<String>) -> Self {
        let (method, path) = R::ROUTES[index];
        let method = match method {
            requests::Method::Get => Method::Get,
            requests::Method::Post => Method::Post,
            requests::Method::Put => Method::Put,
            requests::Method::Delete => Method::Delete,
        };
        Self { method, path, values: request.to_pairs(), body }
    }

    pub fn pairs(&self) -> Vec<Pair<'_>> {
        self.values.iter().map(|(name, value)| (*name, value.as_str())).collect()
    }

    /// Sends the request to one server, and returns the data of its response.
    pub fn send_to(&self, http: &HttpClient) -> Result<Value, HttpError> {
        match &self.body {
            Some(body) => http.send_json(self.method, self.path, &self.pairs(), body),
            None => http.json(self.method, self.path, &self.pairs(), &[]),
        }
    }

    /// Sends a POST request whose response is a stream; see [`HttpClient::post_stream`].
    pub fn stream_from(
        &self,
        http: &HttpClient,
        timeout: Option<Duration>,
    ) -> Result<impl Read + use<>, HttpError> {
        http.post_stream(
            self.path,
            &self.pairs(),
            self.body.as_deref().unwrap_or_default(),
            timeout,
        )
    }
}

impl Client {
    pub fn send<R>(&self, request: &R) -> Result<R::Response, Error>
    where
        R: ApiRequest<Body = (), Response: DeserializeOwned>,
    {
        self.send_encoded(&Encoded::new(request))
    }

    pub fn send_with_body<R>(&self, request: &R, body: &R::Body) -> Result<R::Response, Error>
    where
        R: ApiRequest<Response: DeserializeOwned>,
    {
        self.send_encoded(&Encoded::with_body(request, body))
    }

    /// Parses the response as a `T`, which may have only the fields that the caller needs.
    pub fn send_encoded<T: DeserializeOwned>(&self, request: &Encoded) -> Result<T, Error> {
        parse_response(request.path, self.call(|http| request.send_to(http))?)
    }

    /// Like [`Client::send`], but returns `None` if the server lacks the route or the resource.
    pub fn send_if_found<R>(&self, request: &R) -> Result<Option<R::Response>, Error>
    where
        R: ApiRequest<Body = (), Response: DeserializeOwned>,
    {
        let request = Encoded::new(request);
        let value = self.call(|http| match request.send_to(http) {
            Err(error) if error.status == 404 => Ok(None),
            result => result.map(Some),
        })?;
        value.map(|value| parse_response(request.path, value)).transpose()
    }
}
