//! What a permission would cover: `/v3/auth/permission/preview`.

use serde::{Deserialize, Serialize};

#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct PermissionPreview {
    /// False if no resource can ever match, as with `prod:G:pay.yml`, which lacks `config/`.
    pub valid: bool,
    /// Whether the permission is for configs or services, and none of them exists now.
    pub unmatched: bool,
    pub configs: CoveredNames,
    pub services: CoveredNames,
    /// The first 200 groups of these configs and services.
    pub groups: Vec<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CoveredNames {
    pub count: usize,
    /// The first 200 distinct names.
    pub names: Vec<String>,
}
