//! Lists the messages that have a schema. Only tests compile schemars, so a normal build does not
//! pay for it.

use serde::Serialize;
use serde_json::{Value, json};

/// A request body or a response whose schema is in [`crate::SCHEMAS`].
pub trait Message: Serialize {
    /// The schema, which refers to the components of the OpenAPI document.
    fn schema() -> Value;
}

impl<T: Message> Message for Vec<T> {
    fn schema() -> Value {
        json!({ "type": "array", "items": T::schema() })
    }
}

impl<T: Message> Message for Option<T> {
    fn schema() -> Value {
        json!({ "anyOf": [T::schema(), { "type": "null" }] })
    }
}

/// JSON that is not a message.
impl Message for Value {
    fn schema() -> Value {
        reference("Any")
    }
}

/// The body of a request that has none.
impl Message for () {
    fn schema() -> Value {
        json!({ "type": "null" })
    }
}

fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

/// Implements [`Message`] for each type, and defines a function that generates their schemas.
macro_rules! messages {
    ($generate:ident: $($module:ident::$name:ident,)+) => {
        $(impl Message for crate::$module::$name {
            fn schema() -> Value {
                reference(stringify!($name))
            }
        })+

        #[cfg(test)]
        fn $generate(generator: &mut schemars::SchemaGenerator) {
            // The generator would rename a type whose name is taken.
            $(assert_eq!(
                generator.subschema_for::<crate::$module::$name>().to_value(),
                reference(stringify!($name))
            );)+
        }
    };
}

messages! {
    add_responses:
    admin::Confirmation,
    applications::Application,
    applications::ApplicationList,
    applications::FoundApplications,
    applications::RestartReport,
    applications::ServiceDependencies,
    audience::ConfigAudience,
    audience::ListenerCounts,
    changes::Change,
    changes::ChangeClients,
    changes::CheckResponse,
    changes::ItemContents,
    changes::WaitingChanges,
    clients::ClientEdit,
    clients::ClientPage,
    clients::FoundClient,
    configs::ArchivePreview,
    configs::Comparison,
    configs::ConfigPage,
    configs::SearchResult,
    delivery::DeliveryStatus,
    drains::DrainReport,
    enforcement::EnforcementCheck,
    events::EventPart,
    explain::ConfigExplanation,
    explain::ServiceExplanation,
    health::ClusterHealth,
    keys::KeyComparison,
    keys::KeyDiff,
    keys::KeyEditResult,
    keys::KeyList,
    keys::KeyHistory,
    keys::KeyReplacement,
    keys::KeySearchResult,
    limits::LimitChange,
    limits::Limits,
    lists::ListEnd,
    lists::ListedClient,
    lists::ListedConfig,
    lists::ListedService,
    lists::ListedUser,
    locks::LockPage,
    networks::NamespaceNetworks,
    networks::NetworkPreview,
    operator_edits::OperatorEdits,
    overview::MetricsHistory,
    overview::NodeAlerts,
    overview::TroubledServices,
    permissions::PermissionPreview,
    policies::Policy,
    policies::SavedPolicy,
    problems::ClientProblems,
    review::Review,
    rollback::RollbackPlan,
    rollback::RollbackResult,
    services::InstanceHealthPage,
    services::InstancesEdited,
    services::ServicePage,
    services::ServiceRevision,
    session::UserSession,
    sharing::ConfigSources,
    sharing::LinkedNames,
    sharing::ServiceSources,
    sharing::Sharing,
    sites::FailoverCheck,
    sites::Sites,
    status::NodeStatus,
    timeline::AvailabilityHistory,
    timeline::OpenOutages,
    timeline::RelatedChanges,
    timeline::TimelineHistogram,
    timeline::TimelinePage,
    tokens::ApiToken,
    tokens::CreatedApiToken,
    traces::TracePart,
    traces::TraceSummary,
    webhooks::WebhookTests,
}

messages! {
    add_requests:
    admin::AdminRequest,
    changes::CheckRequest,
    changes::DraftRequest,
    keys::KeyDiffRequest,
    keys::KeyEditRequest,
    keys::KeyReplaceRequest,
    keys::KeySource,
    policies::PolicyRequest,
    rollback::RollbackRequest,
    sharing::ExportRequest,
    sharing::LinkRequest,
    sites::MirrorRequest,
    sites::SiteRequest,
}

#[cfg(test)]
mod tests {
    use super::*;
    use schemars::Schema;
    use schemars::generate::{SchemaGenerator, SchemaSettings};
    use schemars::transform::RecursiveTransform;

    fn generator(settings: SchemaSettings) -> SchemaGenerator {
        settings.with(|it| it.definitions_path = "/components/schemas".into()).into_generator()
    }

    /// A response's defaults only let nacre read earlier releases, and may violate the schema.
    fn remove_default(schema: &mut Schema) {
        schema.remove("default");
    }

    fn generate() -> Value {
        let settings = SchemaSettings::draft2020_12().for_serialize();
        let mut responses = generator(settings.with_transform(RecursiveTransform(remove_default)));
        add_responses(&mut responses);

        let mut requests = generator(SchemaSettings::draft2020_12().for_deserialize());
        add_requests(&mut requests);

        // A type that occurs in both gets the schema of the request, which requires fewer fields.
        let mut all = responses.take_definitions(true);
        all.extend(requests.take_definitions(true));
        all.into()
    }

    #[test]
    fn schema_file_is_current() {
        let text = format!("{:#}\n", generate());
        if std::env::var_os("NACRE_BLESS").is_some() {
            let path = concat!(env!("CARGO_MANIFEST_DIR"), "/schemas.json");
            return std::fs::write(path, text).unwrap();
        }
        assert!(text == crate::SCHEMAS, "schemas.json is stale; see src/messages/README.md");
    }
}
