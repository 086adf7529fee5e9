//! The routes below `/v3/console/nacre/keys` (`docs/config-keys.md`).
//!
//! They only read. An edit returns the item of a change, so that permissions, approvals and the
//! check of its base apply when the caller submits it. All parsing runs as a job.

mod compare;
mod edit;
mod history;
pub mod later_versions;
mod leftovers;
mod scan;
mod source;

use super::readable::require_configs;
use nacre_api::http_api::Api;
use nacre_api::http_api::config::HandlerResult;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::typed_reply::Encoded;
use nacre_keys::report;
use nacre_messages::keys::KeyList;
use nacre_messages::requests::{
    CompareKeys, DiffKeys, GetKeyHistory, ListKeys, PreviewKeyEdits, PreviewKeyReplacement,
    SearchKeys,
};
use source::{authorize, run_job};

pub static OPERATIONS: &[Operation] = &[
    reader!(ListKeys => list_keys)
        .authenticated()
        .content()
        .effect(AuditEffect::Read)
        .access(&[READ_CONSOLE]),
    reader!(DiffKeys => compare::compare_configs)
        .authenticated()
        .content()
        .effect(AuditEffect::Read)
        .access(&[READ_CONSOLE]),
    reader!(CompareKeys => compare::compare_namespaces)
        .authenticated()
        .if_invalid(require_configs)
        .access(&[READ_CONSOLE]),
    reader!(PreviewKeyEdits => edit::preview_edits)
        .authenticated()
        .content()
        .effect(AuditEffect::Read)
        .access(&[READ_CONSOLE]),
    reader!(GetKeyHistory => history::list_revisions)
        .authenticated()
        .if_invalid(require_configs)
        .access(&[READ_CONSOLE]),
    reader!(SearchKeys => scan::search)
        .authenticated()
        .if_invalid(scan::require_scope)
        .access(&[READ_CONSOLE]),
    reader!(PreviewKeyReplacement => scan::preview_replacement)
        .authenticated()
        .body_limit(64 * 1024)
        .effect(AuditEffect::Read)
        .access(&[READ_CONSOLE]),
];

async fn list_keys(
    api: &Api,
    input: &Input<'_>,
    request: ListKeys,
) -> HandlerResult<Encoded<KeyList>> {
    let source = authorize(api, input, input.json_body()?).await?;

    run_job(api, input, request.show_secrets, move |job| {
        let source = job.load(source)?;
        let config = source.parse();
        let masking = job.masking(&[&source]);

        let keys = config.iter().flat_map(|config| config.keys());
        let keys = keys.map(|key| report::entry(key, masking)).collect();
        Ok(KeyList { file: job.describe(&source, &config), keys })
    })
    .await
}
