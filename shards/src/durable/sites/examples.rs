//! Example sites and mirrors for tests.

use crate::config::sharing::sites::{
    ClusterName, DEFAULT_QUOTA_BYTES, Mirror, Site, SiteEdit, SiteToken,
};

pub fn put_site(name: &str) -> SiteEdit {
    let site = Site {
        name: name.to_owned(),
        servers: vec!["https://localhost:8848".to_owned()],
        ca: "pem".to_owned(),
        token: SiteToken("nacre_t_1".to_owned()),
        role: "r".to_owned(),
        user: "ann".to_owned(),
        modified_ms: 7,
        revision: 0,
    };
    SiteEdit::PutSite { site }
}

/// A mirror of the namespace `prod` of `site`.
pub fn mirror(namespace: &str, site: &str, consumers: &[&str]) -> Mirror {
    Mirror {
        namespace: namespace.to_owned(),
        site: site.to_owned(),
        source_namespace: "prod".to_owned(),
        consumers: consumers.iter().map(|it| (*it).to_owned()).collect(),
        delay_seconds: 0,
        cluster_names: vec![ClusterName { remote: "sh".to_owned(), local: "bj".to_owned() }],
        quota_bytes: DEFAULT_QUOTA_BYTES,
        origin_cluster_id: "1".to_owned(),
        holds_deletions: false,
        confirmations: 0,
        releases: 0,
        disabled_instances: Vec::new(),
        config_releases: Vec::new(),
        user: "ann".to_owned(),
        modified_ms: 7,
        revision: 0,
    }
}
