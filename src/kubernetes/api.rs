//! Blocking API server client for the reconciler threads. Requests run on the tokio thread.
//!
//! Objects are JSON values, so fields that this version does not know survive a write.

use super::api_error::ApiError;
use super::connection::ApiConnection;
use super::objects::{Kind, Metadata};
use kube::api::{DeleteParams, GetParams, ListParams, PostParams, Preconditions};
use kube::client::Body;
use kube::core::{Request, request};
use serde_json::Value;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use tokio::runtime::Handle;

#[derive(Clone)]
pub struct Api {
    pub runtime: Handle,
    pub connection: Arc<ApiConnection>,
}

type Result<T> = std::result::Result<T, ApiError>;

impl Api {
    pub fn get(&self, kind: Kind, namespace: &str, name: &str) -> Result<Option<Value>> {
        ignore_not_found(
            self.send(collection_request(kind, namespace).get(name, &GetParams::default())),
        )
    }

    pub fn list(&self, kind: Kind, namespace: &str, fields: &str) -> Result<Value> {
        self.send(collection_request(kind, namespace).list(&ListParams::default().fields(fields)))
    }

    /// Fails with 409 if the object already exists.
    pub fn create(&self, kind: Kind, namespace: &str, object: &Value) -> Result<Value> {
        self.send(
            collection_request(kind, namespace).create(&PostParams::default(), encode(object)),
        )
    }

    /// Replaces an object. Fails with 409 unless its UID and resource version are current.
    pub fn replace(&self, kind: Kind, namespace: &str, object: &Value) -> Result<Value> {
        let (collection, params) = (collection_request(kind, namespace), PostParams::default());
        self.send(collection.replace(name_of(object), &params, encode(object)))
    }

    pub fn replace_status(&self, kind: Kind, namespace: &str, object: &Value) -> Result<Value> {
        let (collection, params) = (collection_request(kind, namespace), PostParams::default());
        self.send(collection.replace_subresource(
            "status",
            name_of(object),
            &params,
            encode(object),
        ))
    }

    /// Deletes an object if it exists. Fails with 409 if its UID or resource version is outdated.
    pub fn delete(&self, kind: Kind, metadata: &Metadata) -> Result<()> {
        let preconditions = Some(Preconditions {
            uid: Some(metadata.uid.clone()),
            resource_version: Some(metadata.resource_version.clone()),
        });
        let params = DeleteParams { preconditions, ..DeleteParams::default() };
        let request = collection_request(kind, &metadata.namespace).delete(&metadata.name, &params);
        ignore_not_found(self.send(request)).map(drop)
    }

    fn send(
        &self,
        request: std::result::Result<http::Request<Vec<u8>>, request::Error>,
    ) -> Result<Value> {
        let request = request.map_err(|error| ApiError::other(error.to_string()))?;
        let (connection, (sender, receiver)) = (self.connection.clone(), sync_channel(1));
        self.runtime.spawn(async move {
            let _ = sender.try_send(connection.fetch_body(request.map(Body::from)).await);
        });
        let body = receiver.recv().map_err(|_| ApiError::other("the request was cancelled"))??;
        let parsed = serde_json::from_slice(&body).map(Value::Object);
        parsed.map_err(|error| ApiError::other(format!("invalid response: {error}")))
    }
}

fn collection_request(kind: Kind, namespace: &str) -> Request {
    Request::new(kind.collection_path(Some(namespace)))
}

fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

fn encode(object: &Value) -> Vec<u8> {
    object.to_string().into_bytes()
}

fn ignore_not_found(result: Result<Value>) -> Result<Option<Value>> {
    match result {
        Err(error) if error.status == 404 => Ok(None),
        other => other.map(Some),
    }
}
