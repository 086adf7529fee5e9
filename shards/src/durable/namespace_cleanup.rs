//! Decides, for every table, what happens to the records of a namespace that is deleted.

use crate::durable::Table;
use crate::durable::configs::Configs;
use crate::durable::kind::ApplyContext;
use crate::key::PUBLIC;

/// Deletes the dependent records of a namespace, whether or not it had a record of its own.
///
/// As in Nacos, clients keep receiving the namespace's configs and services. While it has configs,
/// the policies and quotas that protect them stay too, so that a deletion cannot bypass those.
pub(super) fn delete_dependents(configs: &mut Configs, namespace: &str, cx: &mut ApplyContext) {
    if namespace == PUBLIC {
        return;
    }
    let has_configs = configs.entries.iter().any(|entry| entry.key.name().namespace == namespace);

    for table in Table::ALL {
        // There is no wildcard arm, so that a new table does not compile without a decision.
        match table {
            Table::Change => {
                configs.changes.remove_all_but_rollouts(namespace, cx);
                if !has_configs && !configs.changes.table.policies(namespace).is_empty() {
                    configs.changes.set_policies(namespace, Vec::new(), cx);
                }
            }
            Table::Baseline => {
                configs.baselines.remove_namespace(namespace, cx);
                configs.applies.remove_namespace(namespace, cx);
            }
            Table::Capacity if has_configs => {}
            Table::Capacity => {
                configs.capacities.remove_namespace(namespace, cx);
                configs.capacities_published = false;
            }
            // Clients still receive these.
            Table::Config | Table::Gray | Table::Instance => {}
            // These protect what clients still receive.
            Table::Enforcement | Table::Networks => {}
            // These expire by themselves. Until then, the history can restore a deleted config.
            Table::History | Table::HistoryRow | Table::Metadata | Table::Lock => {}
            // A namespace that has any of these cannot be deleted.
            Table::Sharing | Table::Site => {}
            // These belong to no namespace. A permission belongs to its role.
            Table::Identity | Table::ApiToken | Table::Global | Table::Cluster => {}
            // The command itself deletes this record.
            Table::Namespace => {}
        }
    }
}
