//! `POST /v3/auth/user/import`: creates a user with the password hash of another server, or
//! compares that hash with the stored one. Nacos has no such route. No response contains a hash.

use nacre_api::http_api::identity::{propose_as_administrator, validate_identity_names};
use nacre_api::http_api::input::Input;
use nacre_api::http_api::{Api, Outcome, response};
use nacre_auth::password::{self, IMPORT_PLACEHOLDER_PREFIX};
use nacre_messages::requests::ImportUser;
use nacre_shards::auth::identities::{FIRST_ADMINISTRATOR, Secret};
use nacre_shards::durable::identity::change::IdentityChange;
use nacre_shards::message::result::CallError;
use serde_json::json;

/// How a user's stored password relates to the hash in the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stored {
    /// The user does not exist.
    Absent,
    /// A directory or an identity provider checks the user's password.
    External,
    /// An import has created the user without a password.
    Placeholder,
    Equal,
    /// The user has a password, and the request has another hash or none.
    Other,
}

impl Stored {
    fn find(api: &Api, name: &str, hash: Option<&str>) -> Self {
        let all = api.authenticator.identities().load();
        let Some(user) = all.user(name) else { return Self::Absent };
        let stored = &*user.hash;

        if api.authenticator.is_external_user(name) {
            Self::External
        } else if stored.starts_with(IMPORT_PLACEHOLDER_PREFIX) {
            Self::Placeholder
        } else if hash == Some(stored) {
            Self::Equal
        } else {
            Self::Other
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Absent => "absent",
            Self::External => "external",
            Self::Placeholder => "placeholder",
            Self::Equal => "equal",
            Self::Other => "other",
        }
    }
}

/// Creates the user or replaces its placeholder; with `overwrite`, also replaces a password that is
/// not an administrator's. Responds with the resulting state of the password.
pub async fn import_user(api: &Api, input: &Input<'_>, request: ImportUser) -> Outcome {
    let name = &*request.username;
    validate_identity_names(&IdentityChange::CreateUser { name, hash: Secret("") })?;
    let hash = Some(&*request.password_hash).filter(|hash| !hash.trim().is_empty());
    if hash.is_some_and(|hash| !password::is_usable_hash(hash)) {
        return Err(CallError::invalid("passwordHash is not a bcrypt hash of a supported cost"));
    }

    if !request.dry_run {
        let hash = hash.filter(|_| !api.authenticator.is_external_user(name));
        store(api, input, name, hash, request.overwrite).await?;
    }

    let body = json!({ "password": Stored::find(api, name, hash).name() });
    Ok(response::ok_envelope(body.to_string().as_bytes()))
}

async fn store(
    api: &Api,
    input: &Input<'_>,
    name: &str,
    hash: Option<&str>,
    overwrite: bool,
) -> Result<(), CallError> {
    let all = api.authenticator.identities().load_full();
    let is_administrator = all.user(name).is_some_and(|user| user.is_administrator());
    // As on the route that creates the first administrator, only a local client may do that.
    let is_first_administrator =
        name == FIRST_ADMINISTRATOR && !all.has_administrator() && input.is_direct_loopback();
    // The placeholder is random, so that the tokens of a deleted user of this name stay revoked.
    let placeholder = format!("{IMPORT_PLACEHOLDER_PREFIX}{:032x}", rand::random::<u128>());

    let change = match (Stored::find(api, name, hash), hash.map(Secret)) {
        (Stored::Absent | Stored::Placeholder, Some(hash)) if is_first_administrator => {
            IdentityChange::CreateFirstAdmin { hash }
        }
        (Stored::Absent, hash) => {
            IdentityChange::CreateUser { name, hash: hash.unwrap_or(Secret(&placeholder)) }
        }
        (Stored::Placeholder, Some(hash)) => IdentityChange::SetPassword { name, hash },
        (Stored::Other, Some(hash)) if overwrite && !is_administrator => {
            IdentityChange::SetPassword { name, hash }
        }
        _ => return Ok(()),
    };
    propose_as_administrator(api, input, change).await
}
