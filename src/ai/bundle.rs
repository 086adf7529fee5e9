//! Code shared by skills and agent specs. Each version is a bundle: a directory with one main file.

pub mod archive;
pub mod content;
mod draft;
pub mod layout;
pub mod read;
mod split;
mod upload;

pub use content::Bundle;

use crate::Verb::{Delete, Get, Post, Put};
use crate::lifecycle::{self, Repository, ResourceType};
use crate::{Context, Response, Result, Route};
use archive::Files;

pub use upload::{precheck_batch, upload_batch};

/// Space in an upload request for the multipart framing and the other fields.
const FORM_OVERHEAD_BYTES: usize = 64 * 1024;

#[derive(Debug, Default)]
pub struct Manifest {
    pub name: Option<String>,
    pub description: String,
    /// The version numbers requested for this bundle, most preferred first.
    pub versions: Vec<String>,
    pub tags: Vec<String>,
}

pub trait BundleType: ResourceType<Content = Bundle> {
    const MAIN_FILE: &'static str;
    /// The location of the name in the main file, for error messages.
    const NAME_SOURCE: &'static str;
    /// The form field with the JSON form of a bundle, called a card.
    const CARD_FIELD: &'static str;
    /// The field of a bundle's JSON form (its card) that holds the text of the main file.
    const MAIN_MEMBER: &'static str;

    fn upload_bytes_max() -> usize;

    fn check_name(name: &str) -> Result<()>;

    fn parse_manifest(text: &str, files: &Files) -> Result<Manifest>;

    /// Builds a bundle's main file from `text`, which may lack the name and description.
    fn build_main_file(text: String, name: &str, description: &str) -> String;

    fn stored_config_size(path: &str, bundle: &Bundle) -> usize;
}

pub fn body_limit<T: BundleType>() -> usize {
    T::upload_bytes_max().saturating_add(FORM_OVERHEAD_BYTES)
}

pub fn routes<T: BundleType>() -> Vec<Route> {
    let (name, card) = (T::NAME_FIELD, T::CARD_FIELD);
    let path = |suffix: &str| format!("{}{suffix}", T::PATH);
    let list = format!("{name} search bizTag scope owner pageNo:i pageSize:i");
    let mut routes = vec![
        Route::admin(Get, &path(""), read::describe_resource::<T>)
            .name_param(name)
            .with_params(format!("{name}!").leak()),
        Route::admin(Delete, &path(""), delete::<T>)
            .name_param(name)
            .with_params(format!("{name}!").leak()),
        Route::admin(Get, &path("/list"), read::list::<T>)
            .authn_only()
            .allow_anonymous()
            .with_params(list.leak()),
        Route::admin(Get, &path("/version"), read::get_version::<T>)
            .name_param(name)
            .with_params(format!("{name}! version").leak()),
        Route::admin(Get, &path("/version/download"), read::download::<T>)
            .name_param(name)
            .with_params(format!("{name}! version").leak()),
        Route::admin(Post, &path("/draft"), draft::create_draft::<T>)
            .authn_only()
            .allow_large_body()
            .with_params(
                format!("&{name} &{card} &basedOnVersion &targetVersion &commitMsg").leak(),
            ),
        Route::admin(Put, &path("/draft"), draft::update_draft::<T>)
            .authn_only()
            .allow_large_body()
            .with_params(format!("&{card}! &{name} &version &commitMsg").leak()),
        Route::admin(Post, &path("/upload"), upload::upload_one::<T>)
            .authn_only()
            .body_limit(body_limit::<T>())
            .with_params("%file! overwrite:b targetVersion commitMsg uploadAction"),
    ];
    routes.extend(lifecycle::routes::<T>());
    routes
}

async fn delete<T: BundleType>(cx: &Context) -> Result<Response> {
    Repository::<T>::new(cx).delete(cx.required(T::NAME_FIELD)?).await?;
    Ok(Response::ok())
}
