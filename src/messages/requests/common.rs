//! The parameters that the requests of several areas share. Their names and aliases are those from
//! which the server derives the resource that it authorizes and audits.

use super::form;

parameters! {
    /// A namespace, which may also be sent as `tenant`.
    NamespaceParam {
        #[serde(deserialize_with = "form::aliased")]
        namespace_id: Option<String>,
    }

    ServiceParams {
        namespace_id: Option<String>,
        group_name: Option<String>,
        service_name: String,
    }

    /// The name of a config, with the aliases of Nacos' older API versions.
    ConfigParams {
        data_id: String,
        #[serde(deserialize_with = "form::aliased")]
        group_name: String,
        namespace: NamespaceParam,
    }

    PageParams {
        page_no: Option<i32>,
        page_size: Option<i32>,
    }
}

impl NamespaceParam {
    pub fn new(id: &str) -> Self {
        Self { namespace_id: Some(id.to_owned()) }
    }

    /// The namespace's ID, which is `public` by default.
    pub fn id(&self) -> &str {
        self.namespace_id.as_deref().map_or("public", str::trim)
    }
}

impl ServiceParams {
    pub fn new(namespace: &str, group: &str, service: &str) -> Self {
        Self {
            namespace_id: Some(namespace.to_owned()),
            group_name: Some(group.to_owned()),
            service_name: service.to_owned(),
        }
    }
}

impl ConfigParams {
    pub fn new(namespace: &str, group: &str, data_id: &str) -> Self {
        let namespace = NamespaceParam::new(namespace);
        Self { data_id: data_id.to_owned(), group_name: group.to_owned(), namespace }
    }

    /// The data ID, the group and the namespace, as they were sent.
    pub fn to_array(&self) -> [Option<&str>; 3] {
        [Some(&self.data_id), Some(&self.group_name), self.namespace.namespace_id.as_deref()]
    }
}

impl PageParams {
    pub fn first(page_size: Option<i32>) -> Self {
        Self { page_no: None, page_size }
    }
}
