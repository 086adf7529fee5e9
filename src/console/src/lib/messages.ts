// Generated from src/messages/schemas.json by `npm run messages`. Do not edit.

export type AdminRequest =
  | "status"
  | "users"
  | "unblock-locks"
  | "confirm-kubernetes-deletions"
  | "backup"
  /**
   * Requests the status of the log, the checkpoint and the members.
   */
  | "store"
  | {
      services: ListRequest;
    }
  | {
      clients: ListRequest;
    }
  | {
      configs: ListRequest;
    }
  /**
   * Counts the node's subscribers of each service, given as namespace, group and name.
   */
  | {
      "subscriber-counts": [string, string, string][];
    }
  /**
   * Counts the node's listeners of each config, given as namespace, group and data ID.
   */
  | {
      "listener-counts": [string, string, string][];
    }
  | {
      user: UserChange;
    }
  | {
      member: MemberChange;
    }
  | {
      trace: TraceTarget;
    }
  | {
      events: EventSelection;
    }
  /**
   * Requests a page of the stored events of all nodes.
   */
  | {
      timeline: TimelineRequest;
    }
  /**
   * Sends a test event to the node's webhook with this number, or else to all of them.
   */
  | {
      "test-webhooks": {
        number?: number | null;
      };
    };
/**
 * A change to a user. The CLI hashes passwords, so no plaintext is sent.
 */
export type UserChange =
  /**
   * Creates the first administrator.
   */
  | {
      admin: {
        hash: Hash;
      };
      add?: never;
      password?: never;
      remove?: never;
    }
  | {
      add: {
        hash: Hash;
        name: string;
      };
      admin?: never;
      password?: never;
      remove?: never;
    }
  | {
      password: {
        hash: Hash;
        name: string;
      };
      add?: never;
      admin?: never;
      remove?: never;
    }
  | {
      remove: {
        name: string;
        /**
         * Also revokes the API tokens that the user has created, even if the user is gone.
         */
        revoke_tokens?: boolean;
      };
      add?: never;
      admin?: never;
      password?: never;
    };
/**
 * A password hash, which its `Debug` output hides.
 */
export type Hash = string;
/**
 * A change of the cluster's members, by host and HTTP port.
 */
export type MemberChange =
  | {
      add: {
        address: string;
        replaces?: string | null;
      };
      remove?: never;
      "transfer-leader"?: never;
    }
  | {
      remove: {
        address: string;
      };
      add?: never;
      "transfer-leader"?: never;
    }
  | {
      "transfer-leader": {
        address: string;
      };
      add?: never;
      remove?: never;
    };
export type TraceTarget =
  | {
      service: {
        group: string;
        name: string;
        namespace: string;
      };
      config?: never;
    }
  | {
      config: {
        data_id: string;
        group: string;
        namespace: string;
      };
      service?: never;
    };
/**
 * Ordered from worst to best.
 */
export type ResourceStatus =
  | "disabled"
  | "drained"
  | "unknown"
  | "no-instances"
  | "healthy"
  /**
   * It has an open outage.
   */
  | "down"
  /**
   * It has instances, but callers can use none.
   */
  | "unavailable"
  /**
   * An instance is unhealthy, or an application lacks something that it needs.
   */
  | "degraded"
  /**
   * Some instances are disabled, drained, or have a weight of 0.
   */
  | "partly-disabled";
/**
 * Ordered by urgency.
 */
export type CauseKind =
  | "service-down"
  | "dependency-down"
  | "client-problems"
  | "unhealthy"
  | "unavailable"
  | "disabled"
  | "drained"
  | "zero-weight"
  /**
   * A called service has no available instance, and no outage.
   */
  | "dependency-missing"
  /**
   * It uses a service that the user may not read, or registers only in other namespaces.
   */
  | "hidden"
  /**
   * A connection that may be its own calls a service without available instances.
   */
  | "ambiguous"
  /**
   * A node has not responded, or cannot tell.
   */
  | "incomplete";
export type OperatorEditKind =
  "disabled" | "weight" | "metadata" | "drain" | "maintenance" | "gray-release";
/**
 * A value in a sentence. Its type tells how to format it, and what it can link to.
 */
export type Word =
  | {
      phrase: Phrase;
      type: "phrase";
    }
  | {
      text: string;
      type: "text";
    }
  | {
      name: string;
      type: "name";
    }
  | {
      text: string;
      type: "code";
    }
  | {
      name: string;
      type: "user";
    }
  | {
      id: string;
      type: "namespace";
    }
  | {
      id: string;
      type: "change";
    }
  | {
      pattern: string;
      type: "resource";
    }
  | {
      type: "subjects";
    }
  | {
      addresses: string[];
      total: number;
      type: "addresses";
    }
  | {
      count: number;
      total: number;
      type: "instances";
    }
  | {
      count: number;
      type: "listeners";
    };
/**
 * A later release may add keys.
 */
export type PhraseKey =
  | "published"
  | "deleted"
  | "published.gray"
  | "deleted.gray"
  | "published.change"
  | "deleted.change"
  | "rolled-back"
  | "config.publish"
  | "config.gray.publish"
  | "config.delete"
  | "config.gray.delete"
  | "instance.register"
  | "instance.deregister"
  | "instance.set_health"
  | "instance.update"
  | "instance.reset"
  | "instance.drain"
  | "instance.undrain"
  | "instance-healthy"
  | "instance-unhealthy"
  | "instance-enabled"
  | "instance-disabled"
  | "instance-weight"
  | "host.drain"
  | "host.undrain"
  | "service.create"
  | "service.update"
  | "service.delete"
  | "service.retire"
  | "cluster.update"
  | "change.create"
  | "change.edit"
  | "change.approve"
  | "change.reject"
  | "change.withdraw"
  | "change.publish"
  | "change.bypass"
  | "change.retry"
  | "change.revert"
  | "change.delete"
  | "policy.set"
  | "policy.delete"
  | "namespace.create"
  | "namespace.update"
  | "namespace.delete"
  | "namespace.networks"
  | "auth.enforce"
  | "auth.observe"
  | "capacity.set"
  | "export.set"
  | "export.change_consumers"
  | "export.delete"
  | "link.set"
  | "link.delete"
  | "site.set"
  | "site.delete"
  | "mirror.set"
  | "mirror.delete"
  | "user.create"
  | "user.create_admin"
  | "user.set_password"
  | "user.delete"
  | "role.grant"
  | "role.revoke"
  | "permission.grant"
  | "permission.revoke"
  | "token.create"
  | "token.revoke"
  | "member.add"
  | "member.replace"
  | "member.remove"
  | "member.transfer_leader"
  | "raft.command"
  | "switch.set"
  | "log.set_level"
  | "locks.unblock"
  | "histograms.reset"
  | "webhook.test"
  | "backup.restore"
  | "write"
  | "invalid"
  | "unknown"
  | "someone"
  | "operator"
  | "client"
  | "named-client"
  | "some-change"
  | "some-instances"
  | "some-host"
  | "some-user"
  | "some-permission"
  | "all-users"
  | "all-namespaces"
  | "on-call"
  | "read-access"
  | "write-access"
  | "full-access"
  | "not-recorded"
  | "with-weight"
  | "without-approval"
  | "proposed-by";
export type NameSource = "reported" | "dubbo" | "service" | "address";
/**
 * Whether callers use an instance, or why they do not. Nodes also send this to each other.
 */
export type InstanceState =
  "drained" | "disabled" | "unhealthy" | "zero-weight" | "unavailable" | "available";
export type StartStatus = "not-started" | "unknown" | "started";
/**
 * The response of `/v3/console/nacre/preview/import`.
 */
export type ArchivePreview = ImportPreview[] | ImportFailure;
/**
 * A later release may add codes.
 */
export type ReasonCode =
  | "namespace-unused"
  | "node-unreadable"
  | "clients-unchecked"
  | "observation-short"
  | "observation-lost"
  | "node-silent"
  | "clients-reconnecting"
  | "subscribers-reconnecting"
  | "address-still-served"
  | "namespace-lacks-export"
  | "site-lacks-export"
  | "link-broken"
  | "dependents-cut-off"
  | "force-required"
  | "queries-truncated"
  | "namespace-empty"
  | "no-known-clients"
  | "taken-over"
  | "no-link"
  | "link-without-mirror"
  | "service-not-exported"
  | "no-remote-instances"
  | "remote-unavailable"
  | "same-instances"
  | "mirror-starting"
  | "mirror-stale"
  | "mirror-waiting"
  | "cluster-mismatch"
  | "protection-threshold"
  | "instance-unchecked"
  | "dubbo-mapping-missing"
  | "dubbo-mapping-unapplied"
  | "dubbo-metadata-missing"
  | "dubbo-interface-missing"
  | "site-awaited"
  | "site-exports-nothing"
  | "origin-replaced"
  | "mass-deletion"
  | "mirror-quota"
  | "config-rejected"
  | "configs-not-stored"
  | "instances-not-saved"
  | "origin-unavailable"
  | "origin-not-ready"
  | "origin-denied"
  | "origin-too-large"
  | "origin-invalid"
  | "accepted-key-used"
  | "accepted-key-unused"
  | "setting-differs"
  | "webhook-differs"
  | "webhook-failing"
  | "filter-unchecked"
  | "filter-matches-name"
  | "filter-matches-nothing";
/**
 * `yes` needs complete evidence. The greatest of several verdicts is their combined verdict.
 */
export type Verdict = "yes" | "unknown" | "no";
export type ItemAction = "publish" | "delete" | "keep" | "claim";
export type MaintenanceRestriction = "permission" | "limit";
export type StreamedEvent = (InstanceEvent | ConfigEvent) & {
  group: string;
  kind: string;
  namespace: string;
  unix_ms: number;
};
/**
 * The data of a successful edit of instances.
 */
export type InstancesEdited = "ok";
export type KeyAction = "set" | "set-json" | "remove" | "copy";
export type MergePiece =
  | {
      text: string;
    }
  | {
      mine: string;
      theirs: string;
    };
export type OutageUncertainty = "not-tracked" | "no-quorum" | "incomplete-lists" | "limit-reached";
/**
 * The last line of a trace.
 */
export type TraceSummary = (
  | {
      healthy: number | null;
      instances: number | null;
      kind: "service";
      revision: number | null;
    }
  | {
      grays: number;
      kind: "config";
      md5: string | null;
      modified_ms: number | null;
    }
) & {
  events_overwritten: number;
  exists: boolean;
  group: string;
  long_polls: number;
  name: string;
  namespace: string;
  silent_cores: number[];
  /**
   * Each node with its error. The command line adds it when it asks a cluster.
   */
  silent_nodes?: {
    [k: string]: string;
  } | null;
  subscribers: number;
};

export interface ListRequest {
  /**
   * The cursor from the previous response.
   */
  from?: string | null;
  limit: number;
  /**
   * A substring of the name; empty matches all.
   */
  name: string;
  namespace?: string | null;
}
/**
 * An event filter. An empty list matches everything.
 */
export interface EventSelection {
  kinds: string[];
  namespaces: string[];
  /**
   * The cursor from an earlier response, at which to resume.
   */
  resume: string;
}
/**
 * Selects events. An empty text or list matches everything.
 */
export interface TimelineRequest {
  /**
   * A host, with or without a port.
   *
   * @default ""
   */
  address?: string;
  /**
   * @default ""
   */
  config?: string;
  /**
   * @default ""
   */
  cursor?: string;
  /**
   * @default ""
   */
  group?: string;
  /**
   * Kinds and categories.
   *
   * @default []
   */
  kinds?: string[];
  /**
   * Whether a page may have up to 5,000 rows, regardless of `limit`.
   *
   * @default false
   */
  large_pages?: boolean;
  /**
   * @default null
   */
  limit?: number | null;
  /**
   * Whether a request is a part of the rows of its effects, instead of a row of its own.
   *
   * @default false
   */
  merge_requests?: boolean;
  /**
   * @default []
   */
  namespaces?: string[];
  /**
   * @default false
   */
  oldest_first?: boolean;
  /**
   * @default ""
   */
  service?: string;
  /**
   * @default 0
   */
  since?: number;
  /**
   * Exclusive; by default, there is no end.
   *
   * @default null
   */
  until?: number | null;
  /**
   * @default ""
   */
  user?: string;
}
export interface ApiToken {
  createTime: number;
  createdBy: string;
  expireTime: number;
  name: string;
  role: string;
}
export interface Application {
  callers: CallingApplication[];
  calls: UsedService[];
  /**
   * The most urgent first.
   */
  causes: StatusCause[];
  configs: ApplicationConfig[];
  coverage: ProcessCoverage;
  /**
   * What operators have changed in its instances and configs.
   */
  edits: OperatorEdits;
  /**
   * The latest events of its services and configs; null if the timeline cannot be read.
   */
  events: TimelineEvent[] | null;
  name: string;
  nameSource: NameSource;
  namespaceId: string;
  problemCount: number;
  /**
   * The first of `problem_count`.
   */
  problems: ClientProblem[];
  processes: ApplicationProcess[];
  /**
   * The services that it registers.
   */
  services: UsedService[];
  /**
   * The nodes whose events are missing, because they did not respond or have no timeline.
   */
  silentTimelines: string[];
  status: ResourceStatus;
  unattributed: UnattributedClients[];
}
export interface CallingApplication {
  /**
   * The group of the service that it registers under its own name, if any.
   */
  groupName: string | null;
  name: string;
  namespaceId: string;
  processes: number;
}
export interface UsedService {
  /**
   * Whether the service has an open outage.
   */
  down: boolean;
  groupName: string;
  namespaceId: string;
  processes: number;
  serviceName: string;
  /**
   * Null for a service whose only available instances come through a link.
   */
  status: ResourceStatus | null;
}
/**
 * One reason why an application or a process is not healthy.
 */
export interface StatusCause {
  addresses: string[];
  /**
   * The number of services, addresses or problems.
   */
  count: number;
  kind: CauseKind;
  /**
   * The first of the services, or of the addresses, that it concerns.
   */
  services: TimelineName[];
  /**
   * The start of the earliest outage.
   */
  since: number | null;
}
/**
 * A service, or a config with its data ID as the name.
 */
export interface TimelineName {
  groupName: string;
  name: string;
}
export interface ApplicationConfig {
  dataId: string;
  groupName: string;
  /**
   * Null if the config does not exist.
   */
  modifyTime: number | null;
  starts: StartCounts;
}
/**
 * The numbers of processes, by whether they have started since a change.
 */
export interface StartCounts {
  notStarted: number;
  started: number;
  unknown: number;
}
/**
 * Why processes may be missing from a response.
 */
export interface ProcessCoverage {
  /**
   * Whether clients are moving between nodes.
   */
  reconnecting: boolean;
  /**
   * The nodes that did not respond, or whose release has no applications.
   */
  silent: string[];
  /**
   * Whether a node has more clients, or a list more rows, than its limit.
   */
  truncated: boolean;
}
export interface OperatorEdits {
  /**
   * Whether there are more than the limit, or this node lacks instances.
   */
  incomplete: boolean;
  /**
   * Latest first.
   */
  rows: OperatorEdit[];
}
/**
 * An edit of one address in any number of services, or a gray release.
 */
export interface OperatorEdit {
  clusterName: string;
  grayName: string | null;
  hiddenMetadata: HiddenMetadata[];
  /**
   * Empty for a gray release.
   */
  ip: string;
  kind: OperatorEditKind;
  /**
   * The services of the address, or the config.
   */
  names: TimelineName[];
  /**
   * Empty for a maintenance in all namespaces.
   */
  namespaceId: string;
  /**
   * Null for all ports.
   */
  port: number | null;
  registeredWeight: number | null;
  /**
   * Null if the timeline does not have the edit.
   */
  since: number | null;
  /**
   * Empty without a login, or if `since` is null.
   */
  user: string;
  weight: number | null;
}
/**
 * A value that an instance has registered, and that an operator's edit replaces.
 */
export interface HiddenMetadata {
  key: string;
  registered: string;
  served: string;
}
/**
 * One row of the timeline. Texts and lists that do not apply to its kind are empty.
 */
export interface TimelineEvent {
  /**
   * The request that an `operator-action` is, or, with `mergeRequests`, that has caused this
   * row.
   */
  action: TimelineAction | null;
  /**
   * The numbers of instances that a deployment has added and removed.
   */
  added: number;
  addressCount: number;
  /**
   * Instances as `host:port`; at most 100 of `address_count`.
   */
  addresses: string[];
  /**
   * Whether `action` has come from an SDK or a stop hook, and not from a person.
   */
  byApplication: boolean;
  /**
   * Why it happened, as a code that depends on the kind.
   */
  cause: string;
  changeId: number | null;
  configCount: number;
  /**
   * At most 100 of `config_count`.
   */
  configs: TimelineName[];
  /**
   * A config's listeners, a service's subscribers, or the events that a gap lacks.
   */
  count: number | null;
  /**
   * A gray release's name, a weight, a node's version, or the parameters of an action.
   */
  detail: string;
  /**
   * The length of the outage that has ended.
   */
  durationMs: number | null;
  /**
   * The time of the last change in this row, or the end of a gap.
   */
  endTime: number;
  id: string;
  kind:
    | "instance-registered"
    | "instance-removed"
    | "instance-unhealthy"
    | "instance-healthy"
    | "instance-disabled"
    | "instance-enabled"
    | "instance-weight"
    | "deployment"
    | "service-down"
    | "service-recovered"
    | "service-retired"
    | "config-published"
    | "config-removed"
    | "rollout-step"
    | "operator-action"
    | "node-started"
    | "node-stopped"
    | "node-unreachable"
    | "node-reachable"
    | "leader-elected"
    | "quorum-lost"
    | "quorum-restored"
    | "node-overloaded"
    | "node-on-time"
    | "gap";
  namespaceId: string;
  /**
   * The node that the event is about, or else the one that saw it. Empty without a cluster.
   */
  node: string;
  /**
   * What an operator has changed, unless it is a service or config.
   */
  object: string;
  /**
   * The audit log's name of an operator's action, or the step of a rollout.
   */
  operation: string;
  /**
   * The only namespace that a granted or revoked permission covers.
   */
  permissionNamespaceId: string | null;
  removed: number;
  /**
   * What a user has done, derived from the other fields. Null if no user has caused the event.
   */
  sentence: Sentence | null;
  serviceCount: number;
  /**
   * At most 100 of `service_count`.
   */
  services: TimelineName[];
  /**
   * The address of the user or client.
   */
  source: string;
  stage: number | null;
  /**
   * The first 200 steps of a deployment, oldest first.
   */
  steps: DeploymentStep[];
  /**
   * Up to 20 subscribers, by application or else by address.
   */
  subscribers: string[];
  time: number;
  /**
   * The service's instances, including those of this row. For an outage, the available ones
   * before it began or when it ended.
   */
  total: number | null;
  user: string;
}
/**
 * The values of a request. Those that do not apply to its operation, that the reader may not see,
 * or that an earlier release has not stored are empty.
 */
export interface TimelineAction {
  /**
   * What a permission allows: `r`, `w` or `rw`.
   */
  access: string;
  addressCount: number;
  /**
   * Up to 16 of `address_count` instances or hosts.
   */
  addresses: string[];
  enabled: boolean | null;
  healthy: boolean | null;
  /**
   * The name or ID of what was changed, unless that is a service or config.
   */
  name: string;
  /**
   * The audit log's name of the action.
   */
  operation: string;
  user: string;
  /**
   * A service's cluster, a role's user, a permission's resource, a log level, a replaced member,
   * or the author that a publish has claimed.
   */
  value: string;
  weight: number | null;
}
export interface Sentence {
  /**
   * Further details, which follow the phrase.
   */
  facts: Word[];
  phrase: Phrase;
}
/**
 * A text with placeholders.
 */
export interface Phrase {
  key: PhraseKey;
  /**
   * In English, with the names of `words` in braces.
   */
  template: string;
  words: {
    [k: string]: Word;
  };
}
export interface DeploymentStep {
  address: string;
  cause: string;
  kind: "instance-registered" | "instance-removed" | "instance-disabled";
  time: number;
}
export interface ClientProblem {
  /**
   * The address from which the client connects. Empty for an outage without a listed client.
   */
  address: string;
  /**
   * A login from the same address has failed, which explains missing credentials.
   */
  afterFailedLogin: boolean;
  appName: string;
  /**
   * Its gRPC connections; none for HTTP.
   */
  clientIds: string[];
  count: number;
  /**
   * Set if the missing config was deleted, as far as its history shows.
   */
  deletion?: ConfigDeletion | null;
  /**
   * The text of the rejection or of the TLS error, the gRPC port, instances or clusters.
   */
  detail: string;
  firstTime: number;
  /**
   * Set if that SDK cannot log in again on a host with few CPUs, unless it has this option.
   */
  jvmOption?: string | null;
  kind:
    | "wrong-password"
    | "unknown-user"
    | "login-throttled"
    | "expired-token"
    | "revoked-token"
    | "invalid-token"
    | "no-credentials"
    | "access-key-only"
    | "permission-denied"
    | "policy-denied"
    | "unknown-namespace"
    | "missing-config"
    | "no-providers"
    | "forbidden-target"
    | "drained"
    | "unacknowledged"
    | "not-fetched"
    | "too-large"
    | "invalid-request"
    | "unavailable"
    | "not-connected"
    | "dns-refused"
    | "limit"
    | "tls-handshake"
    | "overdue-token"
    | "refused-network"
    | "local-address"
    | "duplicate-address"
    | "replaced-instance"
    | "failed-check"
    | "replaced-subscription";
  lastTime: number;
  /**
   * The names that the client probably means.
   */
  matches: NearMatch[];
  /**
   * The problem and its remedy, in English.
   */
  message: string;
  nodes: string[];
  /**
   * True for a state, such as a subscription, and false for failed requests.
   */
  ongoing: boolean;
  /**
   * Set if the service is down.
   */
  outage?: ServiceOutage | null;
  /**
   * The permission that a denied request lacks.
   */
  permission: Permission | null;
  remedy: string;
  /**
   * The address that the client reports, if it differs; else empty.
   */
  reportedAddress: string;
  /**
   * What a client with a problem of its credentials has recently asked for.
   */
  requested?: ProblemResource[];
  resource: ProblemResource | null;
  /**
   * The name and version of such a client's SDK.
   */
  sdk?: string | null;
  /**
   * Empty if the user is unknown.
   */
  user: string;
}
export interface ConfigDeletion {
  time: number;
  /**
   * Empty without a login.
   */
  user: string;
}
/**
 * An existing name that differs from the requested one in one respect.
 */
export interface NearMatch {
  /**
   * With `namespace-name`, the client uses the name of this namespace in place of its ID.
   */
  difference:
    "namespace-name" | "extension" | "case" | "group" | "namespace" | "version" | "spelling";
  groupName: string;
  name: string;
  namespaceId: string;
}
/**
 * The open or dismissed outage of one service.
 */
export interface ServiceOutage {
  /**
   * Null while the service is down.
   */
  dismissedAt: number | null;
  dismissedBy: string;
  since: number;
  /**
   * The subscribers when the outage began, and up to 20 of their names.
   */
  subscriberCount: number;
  subscribers: string[];
}
export interface Permission {
  /**
   * `r` or `w`.
   */
  action: string;
  resource: string;
}
/**
 * The group and name are empty if the problem concerns the whole namespace.
 */
export interface ProblemResource {
  groupName: string;
  name: string;
  namespaceId: string;
  type: "config" | "naming" | "ai" | "lock";
}
export interface ApplicationProcess {
  address: string;
  /**
   * The most urgent first.
   */
  causes: StatusCause[];
  /**
   * Its gRPC connections.
   */
  clientIds: string[];
  /**
   * The time of its oldest connection.
   */
  connectedTime: number | null;
  /**
   * Above 1 for processes that cannot be told apart.
   */
  count: number;
  /**
   * The details of `instances`.
   */
  endpoints: ProcessEndpoint[];
  /**
   * The addresses that it registers, as `host:port`.
   */
  instances: string[];
  /**
   * Empty if it is unknown.
   */
  sdk: string;
  /**
   * The address from which it connects, if that differs.
   */
  sourceAddress: string | null;
  /**
   * Whether it has started since the latest change of its configs; null if it has none.
   */
  start: StartStatus | null;
  status: ResourceStatus;
}
/**
 * An address that a process registers, in any number of services.
 */
export interface ProcessEndpoint {
  /**
   * As `host:port`.
   */
  address: string;
  /**
   * The client that registers it; null if that is not connected.
   */
  clientId: string | null;
  /**
   * Its worst state in those services.
   */
  state: InstanceState;
}
/**
 * Connections that may belong to any of several applications on one host.
 */
export interface UnattributedClients {
  address: string;
  /**
   * Empty if there are too many.
   */
  candidates: string[];
  connections: number;
}
export interface ApplicationList {
  coverage: ProcessCoverage;
  rows: ApplicationSummary[];
  unattributed: UnattributedClients[];
}
export interface ApplicationSummary {
  availableInstances: number;
  /**
   * The number of services that it subscribes to, without its own.
   */
  calls: number;
  /**
   * The most urgent first.
   */
  causes: StatusCause[];
  configs: number;
  instances: number;
  name: string;
  nameSource: NameSource;
  processes: number;
  sdks: string[];
  status: ResourceStatus;
}
/**
 * Identifies a run of `nacre config apply`.
 */
export interface ApplyLogEntry {
  after: number;
  digest: string;
  group: string;
  revision: string;
}
export interface Approval {
  time: number;
  user: string;
}
/**
 * One config of an archive.
 */
export interface ImportPreview {
  after?: ImportedConfig;
  dataId: string;
  exists: boolean;
  group: string;
  /**
   * The MD5 of the existing config, if the caller may read it.
   */
  md5?: string;
}
/**
 * What would replace an existing config. Omitted for large contents, and after many items.
 */
export interface ImportedConfig {
  appName: string;
  configTags: string;
  content: string;
  desc: string;
  type: string;
}
/**
 * As in Nacos, an archive that cannot be imported gets HTTP 200, with an error in the envelope.
 */
export interface ImportFailure {
  succCount: number;
  unrecognizedCount?: number | null;
  unrecognizedData?: UnrecognizedItem[] | null;
}
export interface UnrecognizedItem {
  itemName: string;
  reason: string;
}
/**
 * A service's available instances in each interval, oldest first; null where it is unknown.
 */
export interface AvailabilityHistory {
  intervalMs: number;
  /**
   * The number at the end of the interval.
   */
  last: (number | null)[];
  lowest: (number | null)[];
  silent: string[];
  since: number;
}
export interface Change {
  /**
   * The actions that the caller may take.
   */
  actions: string[];
  approvals: Approval[];
  approvalsMissing: number;
  author: string;
  /**
   * Only in the response to the check of a draft that has a plan.
   */
  clients?: ChangeClients | null;
  comment: string;
  /**
   * Null in the response to a check.
   */
  createTime: number | null;
  digest: string;
  /**
   * The latest earlier change with the same contents that was rejected. Absent in lists.
   */
  earlierRejection?: EarlierRejection | null;
  editors: string[];
  /**
   * Absent in lists.
   */
  events?: ChangeEvent[] | null;
  /**
   * The selected applications that have failed in the rollout. Absent if it is unknown.
   */
  failedApplications?: number | null;
  id: number;
  items: ChangeItem[];
  modifyTime: number | null;
  namespaceId: string;
  plan: RolloutPlan | null;
  policies: string[];
  /**
   * A policy has a minimum plan, so advancing by hand is a bypass.
   */
  requiresStages: boolean;
  reverts: number | null;
  /**
   * The directory from which `nacre config apply` submitted the change, or empty.
   */
  source: string;
  /**
   * Counts from 1; 0 before the first stage.
   */
  stage: number;
  state:
    | "draft"
    | "approved"
    | "rolling-out"
    | "paused"
    | "completed"
    | "withdrawn"
    | "rolled-back"
    | "rejected";
}
/**
 * The clients of a change. The lists are limited, and the numbers count all.
 */
export interface ChangeClients {
  addresses: number;
  /**
   * Only for a draft with metric conditions.
   */
  conditions?: ConditionCoverage[];
  configs?: RolloutSubject[] | null;
  /**
   * Null unless the leader has reported it.
   */
  gate: GateStatus | null;
  /**
   * On request, the problems that the selected clients did not have before the rollout.
   */
  problems?: ClientProblems | null;
  rows: ChangeClient[];
  /**
   * Says that a check must pass, or that only crashes are watched.
   */
  scope?: Finding | null;
  selected: number;
  serviceCount: number;
  services?: RolloutSubject[] | null;
  unreachable: string[];
  updated: number;
  warnings: Finding[];
}
/**
 * The services for which a metric condition has data.
 */
export interface ConditionCoverage {
  condition: string;
  services: string[];
}
/**
 * A service or a config, with the number of its instances or listeners.
 */
export interface RolloutSubject {
  name: string;
  selected: number;
  total: number;
}
export interface GateStatus {
  blocker: Finding | null;
  /**
   * The selected applications have the content, and their check has not passed.
   */
  checkDue?: boolean;
  /**
   * What has been observed in the stage.
   */
  facts?: Finding[];
  remainingSeconds: number;
}
/**
 * What the gate reports. `text` is English; `code` and `arguments` are for translations.
 */
export interface Finding {
  arguments: string[];
  code: string;
  text: string;
}
export interface ClientProblems {
  rows: ClientProblem[];
  /**
   * The nodes that did not respond.
   */
  silent: string[];
  /**
   * Also counts the problems that `rows` omits.
   */
  total: number;
}
export interface ChangeClient {
  applications: number;
  ip: string;
  listeners: number;
  /**
   * The known names of those applications; only with `problems=true`.
   */
  names?: string[];
  selected: boolean;
  sourceIp: string | null;
  updated: number;
}
export interface EarlierRejection {
  changeId: number;
  comment: string;
  time: number;
  user: string;
}
export interface ChangeEvent {
  /**
   * What was observed in the stage that this event has ended.
   */
  evidence?: StageEvidence | null;
  finding: Finding | null;
  reason: string;
  stage: number;
  text: string;
  time: number;
  type: string;
  /**
   * Empty for the server.
   */
  user: string;
}
export interface StageEvidence {
  facts: Finding[];
  stage: number;
}
export interface ChangeItem {
  action: "publish" | "delete";
  /**
   * Empty if the config did not exist.
   */
  baseMd5: string;
  dataId: string;
  groupName: string;
  /**
   * Empty for a deletion.
   */
  md5: string;
  /**
   * The config has changed since the draft was saved.
   */
  stale: boolean;
}
export interface RolloutPlan {
  /**
   * Each stage ends only after a runner has reported that its check passed.
   */
  check?: boolean;
  conditions?: string[];
  replaceSeconds?: number | null;
  /**
   * @default []
   */
  services?: WatchedService[];
  stages: RolloutStage[];
}
export interface WatchedService {
  /**
   * @default ""
   */
  groupName?: string;
  serviceName: string;
}
/**
 * A stage selects either a number of clients or a percentage.
 */
export interface RolloutStage {
  bakeSeconds: number;
  clients?: number | null;
  percent?: number | null;
}
export interface CheckInstance {
  ip: string;
  port: number;
  service: string;
}
/**
 * A report of the program that runs a rollout's check.
 */
export interface CheckRequest {
  action: "require" | "attach" | "heartbeat" | "start" | "pass" | "fail";
  digest: string;
  /**
   * Why it has failed.
   *
   * @default ""
   */
  failure?: string;
  /**
   * What the events call the check.
   *
   * @default ""
   */
  name?: string;
  /**
   * The end of its output.
   *
   * @default ""
   */
  output?: string;
  /**
   * A random number above 0, which is the same in all reports of one runner.
   */
  runner: number;
  /**
   * @default 0
   */
  stage?: number;
}
export interface CheckResponse {
  change: Change;
  /**
   * After `start`, the selected clients that have the new content.
   */
  targets: CheckTarget[];
}
export interface CheckTarget {
  instances: CheckInstance[];
  /**
   * The address of its first instance, or else the one that it reports.
   */
  ip: string;
}
/**
 * The result of enabling or disabling all instances of a client.
 */
export interface ClientEdit {
  changed: ServiceRef[];
  node: string;
  /**
   * The services that the caller may not write.
   */
  refused: ServiceRef[];
}
export interface ServiceRef {
  groupName: string;
  namespaceId: string;
  serviceName: string;
}
export interface ClientPage {
  /**
   * The cursor of the next page.
   */
  next: string | null;
  rows: ClientPageRow[];
  /**
   * The nodes that did not respond.
   */
  silent: string[];
}
export interface ClientPageRow {
  appName: string;
  clientId: string;
  /**
   * Whether the client has stopped reading its socket.
   */
  doesNotRead: boolean;
  ip: string;
  listens: number;
  module: string;
  namespace: string;
  namespaceId: string;
  /**
   * Empty on a standalone node.
   */
  node: string;
  publishes: number;
  silentMs: number;
  subscribes: number;
  user: string;
  version: string;
}
export interface ClockOffset {
  node: string;
  /**
   * How far its clock is ahead of that of the node that responds.
   */
  offsetMs: number;
}
export interface ClusterHealth {
  /**
   * Soonest first. Only users on call get it.
   */
  expiry?: Expiry[];
  findings: HealthFinding[];
  verdict: Verdict;
}
/**
 * When a certificate, a CA or an API token expires.
 */
export interface Expiry {
  expires_s: number;
  kind: "certificate" | "client CA" | "CA" | "API token";
  /**
   * Negative after the expiry.
   */
  left_s: number;
  /**
   * The port, the token, or the setting or site that has the CA.
   */
  name: string;
  /**
   * Whether it is time to replace it.
   */
  near: boolean;
  /**
   * The members that have it. Absent if all do that have responded.
   */
  nodes?: string[];
}
export interface HealthFinding {
  /**
   * What was checked. A later release may add checks.
   */
  check: string;
  /**
   * Absent if `check` is the only code.
   */
  codedMessage?: Reason | null;
  /**
   * In English. Only administrators get `node` and `message`.
   */
  message: string;
  /**
   * The member that reports it. Empty for a standalone node, or if it concerns several members.
   */
  node: string;
  /**
   * `yes` for a remark that does not affect the health.
   */
  verdict: Verdict;
}
/**
 * An explanation. A client that does not know the code shows the text.
 */
export interface Reason {
  /**
   * The values in the text. `error` is the message of another system or component.
   */
  arguments: {
    [k: string]: string;
  };
  cause?: Reason | null;
  code: ReasonCode;
  /**
   * In English. It includes the cause.
   */
  text: string;
}
export interface ComparedConfig {
  md5: string;
  modifyTime: number;
  srcUser: string;
  type: string;
}
/**
 * The response of `/v3/console/nacre/compare`.
 */
export interface Comparison {
  items: ConfigDifference[];
  next: string | null;
  /**
   * The number of equal configs in this part.
   */
  same: number;
}
export interface ConfigDifference {
  dataId: string;
  groupName: string;
  here: ComparedConfig | null;
  there: ComparedConfig | null;
}
/**
 * The response of `/v3/console/nacre/configs/audience`.
 */
export interface ConfigAudience {
  all: ListenerGroup;
  /**
   * The listeners that match the rule in the request, whatever its priority.
   */
  matching: ListenerGroup;
  /**
   * The listeners that are served each gray release, by its name. Omits those without any.
   */
  releases: {
    [k: string]: ListenerGroup;
  };
  /**
   * The nodes that did not respond. If there are any, the counts are lower bounds.
   */
  silent: string[];
}
export interface ListenerGroup {
  /**
   * Up to 1,000 of their addresses, each with one of its applications.
   */
  addresses: {
    [k: string]: string;
  };
  count: number;
  /**
   * How many of them have the content that they are served.
   */
  current: number;
  /**
   * Whether there are more addresses.
   */
  truncated: boolean;
}
/**
 * A client that listens or subscribes, directly or through a link from its own namespace.
 */
export interface ConfigClient {
  address: string;
  appName: string;
  /**
   * Empty for HTTP.
   */
  clientId: string;
  /**
   * Whether its copy is the version that it should have.
   */
  current: boolean;
  groupName: string;
  namespaceId: string;
  node: string;
  receives: ConfigVersion | null;
  /**
   * The list or config exceeds the limit of its SDK, so it does not receive it.
   */
  tooLarge?: boolean;
  user: string;
  /**
   * Its user has lost the read permission, so it receives no changes.
   */
  withheld: boolean;
}
export interface ConfigVersion {
  /**
   * Null for the regular content.
   */
  gray: GrayRule | null;
  link: string | null;
  md5: string;
  /**
   * Null for the namespace's own config.
   */
  source: Source | null;
}
export interface GrayRule {
  /**
   * The change that is being rolled out.
   */
  change: number | null;
  /**
   * Empty for a rollout, and if the caller may not read the source.
   */
  expression: string;
  name: string;
  type: "beta" | "tag" | "tagv2" | "rollout";
}
/**
 * The namespace and group from which a linked name is served.
 */
export interface Source {
  /**
   * Empty in a link that keeps the requested group.
   */
  groupName: string;
  namespaceId: string;
}
export interface ConfigEvent {
  data_id: string;
  /**
   * The name of the gray release; empty for the config itself.
   */
  gray: string;
  ip: string;
  md5: string | null;
  user: string;
}
/**
 * The fields that the explanations of configs and services have in common.
 */
export interface ConfigExplanation {
  clients: ConfigClient[];
  /**
   * Whether the given address has a gRPC connection or watches this name. Null without one.
   */
  connected: Verdict | null;
  /**
   * All gray releases and the rollout that can apply, in the order in which they are tried.
   */
  grayRules: GrayRule[];
  groupName: string;
  /**
   * Whether there are more clients than `clients` lists.
   */
  hasMoreClients: boolean;
  /**
   * Similar names, if this one gives clients nothing.
   */
  matches: NearMatch[];
  /**
   * The mirrors that the name is in or links to, on the node that responds.
   */
  mirrors: MirrorStatus[];
  name: string;
  namespaceExists: boolean;
  namespaceId: string;
  /**
   * The problems of the given client, or else those that concern this name.
   */
  problems: ClientProblem[];
  /**
   * What a client without labels receives at the given address. Null if it receives nothing.
   */
  receives: ConfigVersion | null;
  /**
   * The nodes that did not respond.
   */
  silent: string[];
}
/**
 * The state of a mirror on one node.
 */
export interface MirrorStatus {
  /**
   * The time since the copy last matched the origin. Null if it never has on this node.
   */
  ageMs: number | null;
  codedLastError?: Reason | null;
  codedReason?: Reason | null;
  configBytes: number;
  /**
   * The configs that the origin exports.
   */
  configCount: number;
  /**
   * What the instances count against the quota.
   */
  instanceBytes: number;
  instanceCount: number;
  /**
   * The most recent error, which may have ended; empty if there was none.
   */
  lastError: string;
  lastErrorTime: number;
  /**
   * Identifies the origin's configs. A confirmation or release can be conditional on it.
   */
  listing: string;
  namespaceId: string;
  /**
   * Empty on a standalone node.
   */
  node: string;
  /**
   * The origin's cluster ID; empty until the first match.
   */
  originClusterId: string;
  /**
   * The first 100 of them.
   */
  pending: PendingConfig[];
  /**
   * The number of config changes that the mirror does not have yet.
   */
  pendingCount: number;
  /**
   * Why the state is not `current`, and what to do; otherwise empty.
   */
  reason: string;
  /**
   * The origin's server that this node reads; empty while it is not connected.
   */
  server: string;
  serviceCount: number;
  site: string;
  sourceNamespaceId: string;
  /**
   * `paused`: configs wait for a confirmation. `failing`: some configs cannot be stored, or
   * an export is missing. Services are current in both states.
   */
  state: "connecting" | "current" | "stale" | "paused" | "failing";
}
export interface PendingConfig {
  action: "publish" | "delete";
  dataId: string;
  groupName: string;
  /**
   * The rest of the delay.
   */
  remainingMs: number;
  waitsFor: "confirmation" | "delay" | "write";
}
/**
 * The first match in a content.
 */
export interface ConfigMatch {
  /**
   * The size of the content.
   */
  bytes?: number;
  column?: number;
  dataId: string;
  groupName: string;
  line?: number;
  namespaceId: string;
  /**
   * The number of matches.
   */
  places?: number;
  /**
   * A part of that line.
   */
  text?: string;
}
/**
 * The response of `/v3/console/nacre/configs`.
 */
export interface ConfigPage {
  pageItems: ConfigSummary[];
  pageNumber: number;
  pagesAvailable: number;
  totalCount: number;
}
export interface ConfigSummary {
  appName: string;
  createTime: number;
  dataId: string;
  grayCount: number;
  groupName: string;
  id: string;
  md5: string;
  modifyTime: number;
  namespaceId: string;
  /**
   * True if tools must not modify the config.
   */
  projection?: boolean;
  type: string;
}
/**
 * The namespace and group from which a linked name is served.
 */
export interface ConfigSource {
  active: boolean;
  /**
   * Empty in a link that keeps the requested group.
   */
  groupName: string;
  /**
   * Null if the source has no such config.
   */
  md5: string | null;
  namespaceId: string;
}
export interface ConfigSources {
  /**
   * The source that clients would receive if the namespace's own config were deleted.
   */
  activatedByDeletion: Source | null;
  /**
   * The content of the active source.
   */
  content: string | null;
  /**
   * The number of linked names that have this config as a source.
   */
  dependentCount: number;
  link: string | null;
  sources: ConfigSource[];
  type: string | null;
}
export interface ConfigUsage {
  dataId: string;
  exists?: boolean;
  groupName: string;
  hasNewest: boolean;
  namespaceId: string;
}
export interface ConfigWrite {
  modifyTime: number;
  srcIp: string;
  srcUser: string;
}
/**
 * The response to a command that has changed something.
 */
export interface Confirmation {
  /**
   * What was done, as a text for the operator.
   */
  done: string;
  /**
   * The user that was changed.
   */
  user?: string | null;
}
export interface ConnectionLimit {
  /**
   * Negative for no limit.
   */
  countLimit: number;
  monitorIpList: string[];
  open: number;
  refused: number;
}
export interface CoreStatus {
  /**
   * Whether the core has responded. If not, it has no counts.
   */
  answers: boolean;
  /**
   * The queued requests to other cores.
   */
  asks_waiting?: number;
  clients?: number;
  core: number;
  instances?: number;
  listeners?: number;
  pushes_waiting?: number;
  services?: number;
  subscriptions?: number;
}
export interface CoveredNames {
  count: number;
  /**
   * The first 200 distinct names.
   */
  names: string[];
}
export interface CreatedApiToken {
  createTime: number;
  createdBy: string;
  expireTime: number;
  name: string;
  role: string;
  /**
   * The secret, which cannot be read again.
   */
  token: string;
}
export interface DeliveryRow {
  acknowledgedAfterMs: number | null;
  appName: string;
  clientId: string;
  hasNewest: boolean;
  ip: string;
  pushedTime: number | null;
  state: string;
}
/**
 * What `outdatedPolls=true` adds.
 */
export interface DeliveryStatus {
  clients: number;
  haveNewest: number;
  longPolls: number;
  /**
   * Null if a node that responds cannot report its long polls.
   */
  outdatedPolls?: OutdatedPolls | null;
  /**
   * Outdated clients are first. The counts include the clients that are not listed.
   */
  rows: DeliveryRow[];
  /**
   * The nodes that did not respond.
   */
  silent: string[];
  slowestMs: number;
  /**
   * Only for a config.
   */
  versions?: NodeVersion[];
}
export interface OutdatedPolls {
  addresses: string[];
  count: number;
  /**
   * The long-polling clients that are up to date.
   */
  current: number;
}
/**
 * A config's MD5 on one node, which is empty if the config does not exist there.
 */
export interface NodeVersion {
  md5: string | null;
  node: string;
}
export interface DeniedAccess {
  /**
   * `r` or `w`.
   */
  action: string;
  /**
   * Empty if the client had the permission when it last used it.
   */
  address: string;
  appName: string;
  /**
   * The kind of a client problem, `not-logged-in` or `unverified`.
   */
  cause: string;
  connected: boolean;
  lastTime: number;
  /**
   * Empty if the client's requests need only a login.
   */
  namespaceId: string;
  reportedAddress: string;
  /**
   * As in a permission. Of a client without a login, only its first read of each kind.
   */
  resource: string;
  user: string;
}
export interface DependentLink {
  groupName: string;
  name: string;
  namespaceId: string;
  pattern: string;
}
export interface Diff {
  added: number;
  /**
   * The number of removed lines.
   */
  cut: number;
  hunks: DiffLine[][];
  /**
   * False if the hunks are truncated.
   */
  isWhole: boolean;
}
export interface DiffLine {
  after: number | null;
  /**
   * The line's number in the old content; `after` is that in the new one.
   */
  before: number | null;
  /**
   * Whether the line lacks its line break.
   */
  isOpen: boolean;
  kind: " " | "+" | "-";
  /**
   * Unchanged and changed text in turn, starting with unchanged text.
   */
  parts: string[];
}
export interface DisabledInstance {
  groupName: string;
  ip: string;
  port: number;
  serviceName: string;
}
/**
 * A push to a client that has disconnected since.
 */
export interface DisconnectedPush {
  after_ms: number;
  at_ms: number;
  core: number;
  /**
   * The first part of the client's ID.
   */
  id_ms: number;
  /**
   * `answer`, `none`, `acknowledged`, `refused` or `unanswered`.
   */
  outcome: string;
  revision: number | null;
  what: "answered" | "pushed";
}
export interface DraftRequest {
  apply?: ApplyLogEntry | null;
  comment?: string | null;
  items: ItemRequest[];
  plan?: RolloutPlan | null;
}
/**
 * One write of a draft or a batch. The fields after `content` are those of a single publish.
 */
export interface ItemRequest {
  action: ItemAction;
  appName?: string | null;
  /**
   * The MD5 that the config must have; empty if it must not exist.
   */
  baseMd5: string;
  comment?: string | null;
  configTags?: string | null;
  /**
   * @default ""
   */
  content?: string;
  dataId: string;
  desc?: string | null;
  effect?: string | null;
  encryptedDataKey?: string | null;
  groupName: string;
  schema?: string | null;
  type?: string | null;
  use?: string | null;
  /**
   * Stores the content of a `cipher-` config as it is, as for a copy of a plain one.
   */
  verbatim?: boolean | null;
}
export interface DrainDelivery {
  acknowledged: number;
  codedUnknown?: Reason[];
  subscriptions: number;
  /**
   * The consumers that have not acknowledged, or cannot; up to 20 of each kind.
   */
  unconfirmed: UnconfirmedConsumer[];
  /**
   * The evidence that is missing, in English.
   */
  unknown: string[];
  /**
   * Whether all gRPC subscribers on all nodes have acknowledged lists without the instances.
   */
  verdict: Verdict;
}
export interface UnconfirmedConsumer {
  /**
   * Whether the subscriber has left during the wait.
   */
  disconnected?: boolean;
  /**
   * A `watcher` uses DNS, xDS, the Consul API, the typed API or the console. A `node` is a
   * member that is gone, and whose clients have had time to move.
   */
  kind: "subscriber" | "poller" | "watcher" | "site" | "node";
  /**
   * A client's address and application, a watched service, the role of a site, or a node. Empty
   * if the caller may not read it.
   */
  name: string;
  /**
   * How long it may keep the old list; null if there is no bound.
   */
  seconds: number | null;
}
export interface DrainDetails {
  /**
   * When a drain before a stop ends at the latest.
   */
  deadlineTime?: number | null;
  /**
   * Whether it lasts until an operator ends it.
   */
  maintenance: boolean;
  sinceTime: number;
  user: string;
}
export interface DrainReport {
  /**
   * Null without `waitSeconds`.
   */
  delivery: DrainDelivery | null;
  /**
   * The services at the address that the caller may read, but not write. They are unchanged.
   */
  denied: string[];
  /**
   * The services that may have subscribers, and are left without an available instance.
   */
  emptied: string[];
  /**
   * The addresses whose maintenance also covers later instances.
   */
  hosts?: MaintainedHost[];
  instances: DrainedInstance[];
  /**
   * Why the start or the end of a maintenance does not apply to all later instances.
   */
  restriction?: MaintenanceRestriction | null;
}
export interface MaintainedHost {
  drain: DrainDetails;
  ip: string;
  /**
   * Null for all namespaces.
   */
  namespaceId: string | null;
  /**
   * Whether a port, a namespace or a service of it has been undrained.
   */
  partial: boolean;
  /**
   * Null for all ports.
   */
  port: number | null;
}
export interface DrainedInstance {
  clusterName: string;
  drain: DrainDetails;
  groupName: string;
  ip: string;
  namespaceId: string;
  port: number;
  serviceName: string;
}
export interface EnforcementCheck {
  codedUnknown?: Reason[];
  /**
   * The accesses within the window that enforcement denies; up to 1,000 from each node.
   */
  denied: DeniedAccess[];
  /**
   * The number of such accesses that ended before the window.
   */
  earlier: number;
  /**
   * Whether that namespace is already enforced, or all are.
   */
  enforced: boolean;
  /**
   * The responding node's client authentication: `off`, `observe` or `on`.
   */
  mode: string;
  namespaces: NamespaceEnforcement[];
  /**
   * The number of such accesses, including those that are not listed.
   */
  total: number;
  /**
   * The evidence that is missing, in English.
   */
  unknown: string[];
  /**
   * About the requested namespace, or else about all, including those that were never created.
   */
  verdict: Verdict;
}
export interface NamespaceEnforcement {
  enforced: boolean;
  namespaceId: string;
  verdict: Verdict;
}
export interface EventPart {
  events: StreamedEvent[];
  /**
   * Whether events are missing before these.
   */
  lost: boolean;
  /**
   * The cursor after these events.
   */
  resume: string;
}
export interface InstanceEvent {
  cause: string;
  cluster: string;
  enabled: boolean;
  ephemeral: boolean;
  healthy: boolean;
  ip: string;
  metadata: {
    [k: string]: string;
  };
  port: number;
  service: string;
  /**
   * Null if it is not finite.
   */
  weight: number | null;
}
export interface ExplainedInstance {
  clusterName: string;
  /**
   * Set if a drain disables it.
   */
  drain: DrainDetails | null;
  /**
   * The values that it has registered, and that an operator's edit replaces.
   */
  hiddenMetadata?: HiddenMetadata[];
  ip: string;
  /**
   * An operator has set its weight, state or metadata.
   */
  overridden: boolean;
  port: number;
  /**
   * Null for the namespace's own instances.
   */
  source: Source | null;
  /**
   * `protected` is an unhealthy instance that clients are told is healthy. `no-metadata` is a
   * linked Dubbo application whose mapping or metadata is not linked.
   */
  status:
    | "available"
    | "protected"
    | "unhealthy"
    | "zero-weight"
    | "disabled"
    | "other-cluster"
    | "no-metadata";
  weight: number;
}
/**
 * The fields that exports and links have in common.
 */
export interface Export {
  comment: string;
  consumers: string[];
  /**
   * Absent means true.
   */
  countInRollouts?: boolean | null;
  dependents: DependentLink[];
  /**
   * Includes the Dubbo metadata of the services.
   */
  dubbo?: boolean;
  /**
   * The pattern of the interfaces whose Dubbo mappings are included.
   */
  dubboInterfaces?: string;
  groupName: string;
  kind: "service" | "config";
  modifyTime: number;
  name: string;
  namespaceId: string;
  pattern: string;
  /**
   * The nodes of other sites that read it now.
   */
  readers: ExportReader[];
  revision: number;
  roles: string[];
  user: string;
}
/**
 * A stream from this cluster to a node of another site.
 */
export interface ExportReader {
  address: string;
  namespaceId: string;
  /**
   * The node of this cluster that serves the stream; empty on a standalone node.
   */
  node: string;
  role: string;
  sinceTime: number;
  /**
   * The name of the API token.
   */
  token: string;
}
export interface ExportRequest {
  /**
   * @default ""
   */
  comment?: string;
  /**
   * @default []
   */
  consumers?: string[];
  /**
   * True by default.
   */
  countInRollouts?: boolean | null;
  /**
   * Includes the Dubbo metadata of the services.
   */
  dubbo?: boolean;
  /**
   * The pattern of the interfaces whose Dubbo mappings are included.
   */
  dubboInterfaces?: string;
  groupName: string;
  kind: "service" | "config";
  pattern: string;
  /**
   * The roles whose API tokens other sites may read the export with.
   */
  roles?: string[];
}
/**
 * Whether other sites could take over the services that a namespace's clients use.
 */
export interface FailoverCheck {
  codedProblems?: Reason[];
  namespaceId: string;
  /**
   * The links that cannot work, and why the check is incomplete.
   */
  problems: string[];
  /**
   * Those that cannot fail over are first.
   */
  services: ServiceFailover[];
  /**
   * The number of local services that were not checked, because they have no known client.
   */
  unusedCount: number;
  verdict: Verdict;
}
export interface ServiceFailover {
  /**
   * Empty if the verdict is `yes`.
   */
  cause:
    | ""
    | "no-link"
    | "not-exported"
    | "stale-mirror"
    | "no-instances"
    | "unavailable"
    | "same-instances"
    | "cluster"
    | "dubbo-mapping"
    | "dubbo-metadata"
    | "dubbo-interface"
    | "protection"
    | "unchecked";
  codedMessage?: Reason | null;
  groupName: string;
  /**
   * The namespace's own available instances.
   */
  localCount: number;
  /**
   * What is wrong and how to repair it, or which mirrors would take over.
   */
  message: string;
  /**
   * The service, or the interface if the cause is `dubbo-mapping`.
   */
  name: string;
  /**
   * The available instances in the linked mirrors.
   */
  remoteCount: number;
  verdict: Verdict;
}
export interface FormatProblem {
  column: number;
  line: number;
  why: string;
}
export interface FoundApplication {
  name: string;
  namespaceId: string;
}
/**
 * The applications whose names contain a text.
 */
export interface FoundApplications {
  coverage: ProcessCoverage;
  rows: FoundApplication[];
}
/**
 * The response of `/v3/console/nacre/clients/one`.
 */
export interface FoundClient {
  appName?: string;
  clientId: string;
  connectedTime?: number;
  doesNotRead: boolean;
  ip: string;
  /**
   * The time of the last activity.
   */
  lastSign: number | null;
  listens: ConfigUsage[];
  /**
   * Empty on a standalone node.
   */
  node: string;
  publishes: ServiceUsage[];
  /**
   * The nodes that did not respond.
   */
  silent: string[];
  subscribes: ServiceUsage[];
  user?: string | null;
  version?: string;
}
/**
 * A publication or a subscription. Only a subscription over gRPC has no address.
 */
export interface ServiceUsage {
  clusterName?: string | null;
  groupName: string;
  ip?: string;
  namespaceId: string;
  port?: number;
  serviceName: string;
}
/**
 * Counts of the whole service, regardless of the filter. Sent with `withInstances=true`.
 */
export interface InstanceCounts {
  all: number;
  available: number;
  disabled: number;
  /**
   * The instances that are healthy and enabled, but have a weight of 0.
   */
  drained: number;
  healthy: number;
}
/**
 * The fields that `withInstances=true` adds.
 */
export interface InstanceHealth {
  clientId: string | null;
  clusterName: string;
  enabled?: boolean;
  ephemeral?: boolean;
  healthy: boolean;
  ip: string;
  /**
   * The time of the last activity, heartbeat or check.
   */
  lastSign: number | null;
  /**
   * What decides the health; null if no node has reported the instance.
   */
  livesBy: "connection" | "beat" | "check" | "nothing" | null;
  metadata?: {
    [k: string]: string;
  };
  node: string | null;
  port: number;
  reason: string | null;
  unhealthySince: number | null;
  weight?: number;
}
/**
 * The response of `/v3/console/nacre/health`.
 */
export interface InstanceHealthPage {
  counts?: InstanceCounts;
  pagesAvailable: number;
  rows: InstanceHealth[];
  /**
   * The nodes that did not respond.
   */
  silent: string[];
  /**
   * The status of the whole service. Sent with `withInstances=true`.
   */
  status?: ResourceStatus;
  totalCount: number;
}
export interface InstanceMatch {
  groupName: string;
  ip: string;
  namespaceId: string;
  port: number;
  serviceName: string;
}
/**
 * A node that may join the cluster.
 */
export interface Invitation {
  address: string;
  replaces: string | null;
}
/**
 * A config before and after a change; null where it does not exist.
 */
export interface ItemContents {
  after: ItemVersion | null;
  before: ItemVersion | null;
  digest: string;
}
export interface ItemVersion {
  appName: string;
  configTags: string;
  content: string;
  desc: string;
  effect: string;
  encryptedDataKey: string;
  schema: string;
  type: string;
  use: string;
}
export interface KeptGrayRelease {
  dataId: string;
  groupName: string;
  name: string;
}
/**
 * A key that was added (no `before`), removed (no `after`) or changed.
 */
export interface KeyChange {
  after: KeyValue | null;
  before: KeyValue | null;
  items?: KeyItems | null;
  key: string;
  /**
   * The key of the list, if `key` names an element or one of its fields.
   */
  list?: string | null;
  profile: string;
  /**
   * Whether the masked parts of the two values differ.
   */
  secretChanged?: boolean;
}
export interface KeyValue {
  kind: "string" | "number" | "boolean" | "null" | "list" | "map";
  line: number;
  /**
   * The value with its secrets masked; null if it has none.
   */
  masked: string | null;
  /**
   * The value without quotes or escapes; a list as JSON. Equals `masked` without `showSecrets`.
   */
  text: string;
}
/**
 * How two lists differ, apart from the elements that have changes of their own.
 */
export interface KeyItems {
  added: KeyValue[];
  isReordered: boolean;
  removed: KeyValue[];
}
/**
 * One page of the comparison of two namespaces.
 */
export interface KeyComparison {
  next: string | null;
  /**
   * The pairs that differ. `after` is in the source namespace, and `before` in the target.
   */
  pairs: KeyDiff[];
  /**
   * The number of equal pairs.
   */
  same: number;
  /**
   * The number of readable configs whose counterpart the caller may not read.
   */
  unreadable: number;
}
export interface KeyDiff {
  after: KeyFile;
  before: KeyFile;
  /**
   * Added, then removed, then changed keys. Empty if a side has a problem.
   */
  changes: KeyChange[];
  /**
   * The number of keys with equal values.
   */
  same: number;
  sameText: boolean;
}
/**
 * What is known about a config apart from its keys.
 */
export interface KeyFile {
  dataId: string;
  /**
   * False if clients receive nothing. Such a config has no keys.
   */
  exists: boolean;
  format: "yaml" | "properties" | "json" | "text";
  /**
   * The number of gray releases, which are neither read nor edited.
   */
  grayCount: number;
  groupName: string;
  /**
   * The namespace that supplies the config through a link. An edit would override it.
   */
  linkedFrom: string | null;
  /**
   * The MD5 of the stored or linked config; otherwise empty.
   */
  md5: string;
  namespaceId: string;
  /**
   * Why the config is handled as text.
   */
  problem: KeyProblem | null;
  /**
   * The profiles of its documents. Documents that are always active have the empty profile.
   */
  profiles: string[];
  /**
   * The change that is rolling the config out.
   */
  rollout: number | null;
}
/**
 * Why a config has no keys, or why an edit is refused. It never contains a value.
 */
export interface KeyProblem {
  code:
    | "format"
    | "syntax"
    | "duplicate-key"
    | "not-a-map"
    | "too-large"
    | "too-deep"
    | "too-many-aliases"
    | "client-encrypted"
    | "no-key"
    | "no-profile"
    | "profile-key"
    | "alias"
    | "other-key"
    | "section"
    | "inside-list"
    | "is-list"
    | "invalid-key"
    | "invalid-value"
    | "mask"
    | "ambiguous"
    | "encrypted-source"
    | "layout"
    | "mirrored"
    | "rolling-out"
    | "read-only"
    | "no-element"
    | "several-elements"
    | "collision"
    | "gray-release"
    | "linked";
  /**
   * The key whose edit is refused.
   */
  key: string | null;
  line: number | null;
  /**
   * The key that is in the way, or that would change too. For `linked`, a namespace.
   */
  otherKey: string | null;
  /**
   * The reason in English.
   */
  text: string;
}
export interface KeyDiffRequest {
  /**
   * @default {"content":null,"dataId":"","groupName":"","md5":null,"namespaceId":"","type":null}
   */
  after?: KeySource;
  /**
   * @default {"content":null,"dataId":"","groupName":"","md5":null,"namespaceId":"","type":null}
   */
  before?: KeySource;
}
/**
 * A stored config, or a text that the caller supplies.
 */
export interface KeySource {
  /**
   * Read instead of the stored config. `dataId` and `type` then only select the format.
   *
   * @default null
   */
  content?: string | null;
  /**
   * @default ""
   */
  dataId?: string;
  /**
   * @default ""
   */
  groupName?: string;
  /**
   * The MD5 that the stored config must have; empty if it must not exist.
   *
   * @default null
   */
  md5?: string | null;
  /**
   * @default ""
   */
  namespaceId?: string;
  /**
   * @default null
   */
  type?: string | null;
}
export interface KeyEdit {
  action: KeyAction;
  key: string;
  /**
   * @default ""
   */
  profile?: string;
  /**
   * Required by `set` and `set-json`.
   */
  value?: string | null;
}
export interface KeyEditRequest {
  /**
   * @default []
   */
  edits?: KeyEdit[];
  /**
   * Where `copy` takes its values from.
   *
   * @default null
   */
  source?: KeySource | null;
  /**
   * @default {"content":null,"dataId":"","groupName":"","md5":null,"namespaceId":"","type":null}
   */
  target?: KeySource;
}
/**
 * The preview of an edit.
 */
export interface KeyEditResult {
  changes: KeyChange[];
  /**
   * The IDs that several Sentinel rules have after the edit, and had not before.
   */
  duplicateRuleIds?: number[];
  /**
   * The config before the edit.
   */
  file: KeyFile;
  /**
   * The item for a change or a batch, with the new content, which is never masked. Null if
   * something is refused, or if nothing changes.
   */
  item: ItemRequest | null;
  refused: KeyProblem[];
  /**
   * The placeholders in copied values that the config does not define.
   */
  unresolved?: string[];
}
export interface KeyElement {
  /**
   * Such as `routes[id=orders]`.
   */
  key: string;
  value: KeyValue;
}
export interface KeyEntry {
  /**
   * The elements, if the value is a list of maps that have an identifier.
   */
  elements?: KeyElement[];
  key: string;
  profile: string;
  value: KeyValue;
}
/**
 * One page of the history of a key, newest first.
 */
export interface KeyHistory {
  next: string | null;
  revisions: KeyRevision[];
  /**
   * The number of writes that this page covers.
   */
  searched: number;
}
/**
 * A write that has changed a key.
 */
export interface KeyRevision {
  address: string;
  changes: KeyChange[];
  comment: string;
  /**
   * The ID of the entry in the config's history.
   */
  id: string;
  /**
   * Set if one of the two versions has no keys, so that the effect is unknown.
   */
  problem: KeyProblem | null;
  time: number;
  user: string;
}
/**
 * The keys of one config, in the order of its text.
 */
export interface KeyList {
  file: KeyFile;
  keys: KeyEntry[];
}
export interface KeyReplaceRequest {
  /**
   * @default ""
   */
  find?: string;
  /**
   * @default null
   */
  from?: string | null;
  /**
   * @default ""
   */
  groupName?: string;
  /**
   * Only this key, and the keys below it.
   *
   * @default ""
   */
  key?: string;
  /**
   * Empty for all readable namespaces.
   *
   * @default []
   */
  namespaceIds?: string[];
  /**
   * @default ""
   */
  replacement?: string;
}
/**
 * One page of the preview of a replacement.
 */
export interface KeyReplacement {
  configs: KeyEditResult[];
  next: string | null;
  searched: number;
  /**
   * The configs that may contain the text but cannot be read as keys, and those whose clients
   * receive it from a gray release or through a link.
   */
  skipped: KeyFile[];
}
/**
 * One page of a search by key.
 */
export interface KeySearchResult {
  /**
   * The configs with matches, each with its matching keys.
   */
  configs: KeyList[];
  next: string | null;
  /**
   * The number of configs that this page covers.
   */
  searched: number;
  /**
   * The configs that may have the key, but cannot be read as keys.
   */
  skipped: KeyFile[];
}
/**
 * The result of changing a rule on all nodes.
 */
export interface LimitChange {
  /**
   * The node that was asked, which has applied the change.
   */
  node: string;
  refused: LimitRejection[];
  /**
   * The nodes that did not respond.
   */
  silent: string[];
}
export interface LimitRejection {
  node: string;
  why: string;
}
export interface LimitUsage {
  max: number;
  name: string;
  near: boolean;
  used: number;
}
export interface Limits {
  nodes: NodeLimits[];
  /**
   * The operations that can have a rate limit.
   */
  points: string[];
  /**
   * The nodes that did not respond.
   */
  silent: string[];
}
export interface NodeLimits {
  connections: ConnectionLimit;
  node: string;
  /**
   * Whether the node has rate limiting enabled.
   */
  on: boolean;
  rules: RateLimit[];
}
export interface RateLimit {
  denied: number;
  maxCount: number;
  monitorType: "intercept" | "monitor";
  monitored: number;
  passed: number;
  perSecond: number;
  period: "SECONDS" | "MINUTES" | "HOURS";
  pointName: string;
}
/**
 * The fields that exports and links have in common.
 */
export interface Link {
  bypassApproval: boolean;
  comment: string;
  /**
   * Includes the Dubbo metadata of the services.
   */
  dubbo?: boolean;
  groupName: string;
  kind: "service" | "config";
  minAvailable: number;
  mode: "fallback" | "merge";
  modifyTime: number;
  name: string;
  namespaceId: string;
  pattern: string;
  revision: number;
  sources: LinkSource[];
  stableSeconds: number;
  user: string;
}
/**
 * The namespace and group from which a linked name is served.
 */
export interface LinkSource {
  codedProblem?: Reason | null;
  exported: boolean;
  /**
   * Empty in a link that keeps the requested group.
   */
  groupName: string;
  namespaceId: string;
  /**
   * What the source, or a mirror's origin, does not export.
   */
  problem?: string | null;
}
export interface LinkRequest {
  /**
   * @default false
   */
  bypassApproval?: boolean;
  /**
   * @default ""
   */
  comment?: string;
  /**
   * Includes the Dubbo metadata of the services.
   */
  dubbo?: boolean;
  groupName: string;
  kind: "service" | "config";
  minAvailable?: number | null;
  /**
   * `fallback`, the default, or `merge`.
   */
  mode?: string | null;
  pattern: string;
  sources: SourceRequest[];
  stableSeconds?: number | null;
}
export interface SourceRequest {
  /**
   * The requested group by default.
   */
  groupName?: string | null;
  namespaceId: string;
}
/**
 * Where a client listens, if that is a link to the traced config.
 */
export interface LinkedFrom {
  group: string;
  namespace: string;
}
export interface LinkedName {
  /**
   * False while the namespace's own config or instances take precedence.
   */
  active: boolean;
  groupName: string;
  link: string | null;
  name: string;
  source: Source;
}
export interface LinkedNames {
  pageItems: LinkedName[];
  totalCount: number;
}
/**
 * The last line of a list of services, clients or configs.
 */
export interface ListEnd {
  /**
   * The cursor of the remaining rows.
   */
  next: string | null;
  silent_cores: number[];
  /**
   * Each node with its error. The command line adds it when it asks a cluster.
   */
  silent_nodes?: {
    [k: string]: string;
  } | null;
}
/**
 * The node that has reported a row. The command line adds it when it asks a cluster.
 */
export interface ListedClient {
  app: string;
  congested: boolean;
  /**
   * Null for a user without the on-call permission.
   */
  core: number | null;
  id: string;
  ip: string;
  listens: number;
  module: string;
  /**
   * Early releases report neither the namespace nor the user.
   */
  namespace?: string | null;
  /**
   * Null for a standalone node.
   */
  node?: string | null;
  publishes: number;
  silent_ms: number;
  subscribes: number;
  tenant: string;
  user?: string | null;
  version: string;
}
export interface ListedConfig {
  bytes: number | null;
  data_id: string;
  grays: number;
  group: string;
  /**
   * Null if the node is stopped.
   */
  listeners: number | null;
  /**
   * Null, like the size and the time, if the config has only gray releases.
   */
  md5: string | null;
  modified_ms: number | null;
  namespace: string;
}
export interface ListedService {
  core: number;
  group: string;
  healthy: number;
  instances: number;
  kind: "persistent" | "ephemeral";
  namespace: string;
  publishers: number;
  revision: number;
  service: string;
  subscribers: number;
}
export interface ListedUser {
  administrator: boolean;
  name: string;
  roles: string[];
}
/**
 * The response of `/v3/console/nacre/configs/listeners`.
 */
export interface ListenerCounts {
  /**
   * By `group/dataId`. Null if no listener was found, but a node did not respond.
   */
  counts: {
    [k: string]: number | null;
  };
  /**
   * The nodes that did not respond. If there are any, the counts are lower bounds.
   */
  silent: string[];
}
export interface LockHolder {
  acquiredTime: number;
  fencingToken: string;
  holdCount: number;
  leaseMs: number;
  owner: string;
  remainingMs: number;
}
export interface LockPage {
  pageItems: LockStatus[];
  pageNumber: number;
  pagesAvailable: number;
  totalCount: number;
}
export interface LockStatus {
  holder: LockHolder | null;
  name: string;
  type: "NACOS_LOCK" | "REENTRANT" | "NON_REENTRANT";
  waiterCount: number;
  /**
   * The first of the waiters.
   */
  waiters: LockWaiter[];
}
export interface LockWaiter {
  owner: string;
  sinceTime: number;
}
/**
 * A member, as the reporting node sees it.
 */
export interface MemberState {
  address: string;
  /**
   * The log entries that the member lacks.
   */
  lag: number | null;
  leads: boolean;
  node: string;
  /**
   * The slots whose instances are not synchronized.
   */
  slots_differ: number | null;
  state: "this node" | "up" | "DOES NOT ANSWER";
  voter: boolean | null;
}
/**
 * The response of `/v3/console/nacre/history`: arrays of equal length, oldest first.
 */
export interface MetricsHistory {
  connections: number[];
  intervalMs: number;
  /**
   * Null if no push was acknowledged.
   */
  pushP50Ms: (number | null)[];
  pushP99Ms: (number | null)[];
  /**
   * In log entries; null on a standalone node.
   */
  replicationLag: (number | null)[];
  requestsPerSecond: number[];
  /**
   * The end of each interval.
   */
  time: number[];
}
export interface Mirror {
  clusterNames: {
    [k: string]: string;
  };
  consumers: string[];
  delaySeconds: number;
  /**
   * The origin's instances that this site does not use.
   */
  disabledInstances: DisabledInstance[];
  /**
   * The links that use the mirror, as `namespace/name`.
   */
  links: string[];
  modifyTime: number;
  namespaceId: string;
  /**
   * The state on each node. The node that responds is first.
   */
  nodes: MirrorStatus[];
  quotaBytes: number;
  site: string;
  sourceNamespaceId: string;
  user: string;
}
/**
 * Creates a mirror, or changes the given fields of one.
 */
export interface MirrorRequest {
  /**
   * The local name of each of the origin's clusters that is renamed.
   */
  clusterNames?: {
    [k: string]: string;
  } | null;
  /**
   * The local namespaces that may link to the mirror.
   */
  consumers?: string[] | null;
  /**
   * How long a config change must have been in effect at the origin before it is copied.
   */
  delaySeconds?: number | null;
  /**
   * The maximum bytes of the mirror's instances, and again of its configs.
   */
  quotaBytes?: number | null;
  site: string;
  /**
   * The namespace at that site.
   */
  sourceNamespaceId: string;
}
export interface NamespaceAccess {
  ai: string;
  configs: string;
  name: string;
  namespace: string;
  /**
   * Whether the namespace has an approval policy.
   */
  protected: boolean;
  /**
   * The actions that are permitted in the whole namespace: `rw`, `r`, `w` or empty.
   */
  services: string;
  /**
   * The permissions for parts of the namespace.
   */
  some: Permission[];
}
export interface NamespaceNetworks {
  namespaceId: string;
  /**
   * Addresses and CIDR ranges. Empty if the namespace accepts all.
   */
  networks: string[];
}
/**
 * The current instances whose next registration would be refused.
 */
export interface NetworkPreview {
  rows: RefusedInstance[];
  /**
   * The nodes that did not respond.
   */
  silent: string[];
  /**
   * Also counts the instances that `rows` omits.
   */
  total: number;
  /**
   * A node has ended its search early, so there may be more than `total`.
   */
  truncated: boolean;
}
export interface RefusedInstance {
  appName: string;
  groupName: string;
  /**
   * The registered host and port.
   */
  instance: string;
  serviceName: string;
  /**
   * Where the registration came from. If that is not recorded, the instance's address is judged.
   */
  source: string | null;
}
/**
 * The response of `/v3/console/nacre/alerts`.
 */
export interface NodeAlerts {
  /**
   * The messages by name. Only administrators get them.
   */
  alerts: {
    [k: string]: string;
  };
  /**
   * Any of `quorum`, `disk-full`, `disk-failed`, `database` and `memory`.
   */
  writesRejected: string[];
}
/**
 * An overview of a running node.
 */
export interface NodeStatus {
  alerts: {
    [k: string]: string;
  };
  auth: string;
  /**
   * The instances that send heartbeats.
   */
  beating: number;
  client_problems: number;
  clients: number;
  cluster_version: number | null;
  /**
   * The highest version that this node's `nacre.cluster.max-version` allows.
   */
  cluster_version_allowed: number | null;
  cluster_version_supported: number | null;
  configs: number;
  cores: CoreStatus[];
  /**
   * The data directory.
   */
  data: string;
  database: string | null;
  engine: string;
  /**
   * Why io_uring was not selected.
   */
  engine_why: string | null;
  /**
   * Soonest first.
   */
  expiry: Expiry[];
  findings: HealthFinding[] | null;
  /**
   * False if something needs attention.
   */
  fine: boolean;
  generated_signing_key: boolean;
  grpc: string[];
  http: string[];
  http_connections: number;
  instances: number;
  /**
   * The users with a well-known password.
   */
  known_passwords: string[];
  limits: LimitUsage[];
  listeners: number;
  long_polls: number;
  members: MemberState[];
  memory_bytes: number;
  mirrors: MirrorStatus[];
  /**
   * Only on the local socket, because users may not read all services.
   */
  outages: OpenOutages | null;
  persistent: number;
  pid: number;
  pollers: number;
  pushes_waiting: number;
  /**
   * The instances that stay listed until their clients have reconnected.
   */
  retained: number;
  services: number;
  state: "starting" | "up" | "stopping" | "not ready";
  /**
   * Null until the store is open.
   */
  store: StoreStatus | null;
  subscriptions: number;
  /**
   * Null unless the node is in the observe mode.
   */
  unenforced_namespaces: string[] | null;
  uptime_s: number;
  verdict: Verdict | null;
  version: string;
}
/**
 * The services that are down, latest first.
 */
export interface OpenOutages {
  /**
   * Whether this node has a timeline.
   */
  enabled: boolean;
  /**
   * The server's time.
   */
  now: number;
  rows: OpenOutage[];
  /**
   * Why the rows may be wrong; null if they are current.
   */
  unknown: OutageUncertainty | null;
}
/**
 * The services that went down together with the same providers.
 */
export interface OpenOutage {
  namespaceId: string;
  services: TimelineName[];
  since: number;
  /**
   * The subscribers when the outage began, and up to 20 of their names.
   */
  subscriberCount: number;
  subscribers: string[];
}
/**
 * The log, the checkpoint and the members of the Raft group.
 */
export interface StoreStatus {
  applied: number | null;
  checkpoint_lag: number;
  checkpointed: number | null;
  cluster: string;
  free_bytes: number;
  invitations: Invitation[];
  lag: number;
  leader: string | null;
  log_bytes: number;
  log_last: number | null;
  log_purged: number | null;
  members: StoreMember[];
  node: string;
  role: string;
  state: string;
  state_allocated_bytes: number;
  state_bytes: number;
  state_used_bytes: number;
  term: number;
  /**
   * Why writes are rejected.
   */
  why: string | null;
}
export interface StoreMember {
  address: string;
  node: string;
  votes: boolean;
}
export interface PermissionPreview {
  configs: CoveredNames;
  /**
   * The first 200 groups of these configs and services.
   */
  groups: string[];
  services: CoveredNames;
  /**
   * Whether the permission is for configs or services, and none of them exists now.
   */
  unmatched: boolean;
  /**
   * False if no resource can ever match, as with `prod:G:pay.yml`, which lacks `config/`.
   */
  valid: boolean;
}
export interface Policy {
  approvals: number;
  /**
   * If empty, any user with write permission may approve.
   */
  approverRoles: string[];
  bypassRoles: string[];
  dataId: string;
  exemptUsers: string[];
  groupName: string;
  minimumStages: RolloutStage[];
  name: string;
}
export interface PolicyRequest {
  /**
   * 1 by default.
   */
  approvals?: number | null;
  approverRoles?: string[] | null;
  /**
   * `ROLE_ADMIN` by default.
   */
  bypassRoles?: string[] | null;
  /**
   * A pattern; `*` by default.
   */
  dataId?: string | null;
  exemptUsers?: string[] | null;
  /**
   * A pattern; `*` by default.
   */
  groupName?: string | null;
  minimumStages?: RolloutStage[] | null;
  name: string;
}
export interface ProcessStart {
  address: string;
  /**
   * Null for a connection that may belong to several applications.
   */
  application: string | null;
  count: number;
  /**
   * It has started, but is unknown because it has read another content, such as a gray release.
   */
  hasOtherContent: boolean;
  namespaceId: string;
  status: StartStatus;
}
export interface PublishedVersion {
  md5: string;
  modifyTime: number;
  srcIp: string;
  srcUser: string;
  type: string;
}
/**
 * The changes of configs to which a service's providers listened, oldest first.
 */
export interface RelatedChanges {
  rows: TimelineEvent[];
  silent: string[];
  /**
   * Whether earlier changes or some providers were left out.
   */
  truncated: boolean;
  /**
   * Changes with so many listeners that not all were recorded.
   */
  uncertain: TimelineEvent[];
}
/**
 * Which listeners and readers of a config, or of those of a change, have started since it changed.
 */
export interface RestartReport {
  /**
   * These also count the processes that are not listed.
   */
  counts: StartCounts;
  coverage: ProcessCoverage;
  /**
   * The configs that no longer have what the change wrote, as `GROUP/DATA_ID`.
   */
  overwrittenConfigs: string[];
  /**
   * The first of their applications that the user may see.
   */
  reconnected: string[];
  /**
   * The other connections of the namespace that have reconnected, so that it is unknown what
   * their processes have read.
   */
  reconnectedCount: number;
  /**
   * Set if the verdict is unknown only because a process may be reconnecting: the time after
   * which it has either returned or stopped.
   */
  retryAfterMs: number | null;
  /**
   * The change that rolls this one back. The verdict is then no.
   */
  revertedBy: number | null;
  /**
   * The first processes that the user may see, beginning with those that have not started.
   */
  rows: ProcessStart[];
  since: number;
  /**
   * The configs that have no listener and no reader, as `GROUP/DATA_ID`.
   */
  unusedConfigs: string[];
  /**
   * Whether all have, with that content. It is unknown if one of the configs has neither.
   */
  verdict: Verdict;
}
export interface Review {
  /**
   * Null if the published content is too large.
   */
  changes: Diff | null;
  /**
   * The deletion of a config that no longer exists.
   */
  deleted: ConfigWrite | null;
  /**
   * The draft merged with the published content, if that has changed since the base.
   */
  merge: MergePiece[] | null;
  now: PublishedVersion | null;
  problems: FormatProblem[];
}
export interface RollbackItem {
  action: "create" | "update" | "delete" | "skip";
  /**
   * The config's current MD5; empty if it does not exist.
   */
  baseMd5: string;
  dataId: string;
  groupName: string;
  /**
   * The config has gray releases, which a rollback does not change.
   */
  hasGrayReleases: boolean;
  /**
   * An approval policy covers the config.
   */
  hasPolicy: boolean;
  /**
   * The history entry that stores the earlier version.
   */
  historyId: string | null;
  /**
   * For the reason `other-editor`: those users. An empty name is a write without a login.
   */
  otherEditors: string[];
  /**
   * Why the action is `skip`; otherwise empty.
   */
  reason: "" | "history" | "other-editor" | "forbidden" | "rollout" | "modified" | "too-large";
  /**
   * The action removes what a Dubbo provider has published, and its consumers need.
   */
  removesDubboMetadata: boolean;
  /**
   * The change that is rolling out the config.
   */
  rollout: number | null;
}
/**
 * One page of what a rollback would do.
 */
export interface RollbackPlan {
  /**
   * Configs that were deleted before this time may be missing from the plan.
   */
  deletionsUnknownBefore: number | null;
  /**
   * With `user`: some of the users who have edited this page's configs since, and always that
   * user if it is one of them.
   */
  editors: string[];
  /**
   * The gray releases that were published since. A rollback leaves them alone.
   */
  grayReleases: KeptGrayRelease[];
  /**
   * The caller may read only some of the configs, and the plan omits the others.
   */
  isPartial: boolean;
  items: RollbackItem[];
  /**
   * The `from` of the next page; null on the last one.
   */
  next: string | null;
  /**
   * The number of this page's configs that were written since, but have nothing to undo.
   */
  unchanged: number;
}
export interface RollbackRequest {
  comment?: string | null;
  items: RollbackTarget[];
  /**
   * By default, the minimum plan of the policy, if there is one.
   */
  plan?: RolloutPlan | null;
  /**
   * Saves the change as a draft, and publishes nothing.
   */
  propose?: boolean;
}
/**
 * An item of a plan that the caller has confirmed.
 */
export interface RollbackTarget {
  baseMd5: string;
  dataId: string;
  groupName: string;
}
export interface RollbackResult {
  /**
   * Published unless it needs approvals. Null if no handled item had anything to undo.
   */
  change: Change | null;
  /**
   * How many of the first items were handled, at least one. The others did not fit into the
   * change, and must be sent again.
   */
  handled: number;
  /**
   * The handled items that were left alone.
   */
  skipped: RollbackItem[];
}
/**
 * A policy that was just saved, with its effect.
 */
export interface SavedPolicy {
  approvals: number;
  /**
   * If empty, any user with write permission may approve.
   */
  approverRoles: string[];
  bypassRoles: string[];
  coveredConfigs?: number | null;
  dataId: string;
  exemptUsers: string[];
  groupName: string;
  minimumStages: RolloutStage[];
  name: string;
  possibleApprovers?: number | null;
  warnings: string[];
}
/**
 * The response of `/v3/console/nacre/find`.
 */
export interface SearchResult {
  configs: ConfigMatch[];
  /**
   * If the text is an IP address, with or without a port: the instances there.
   */
  instances: InstanceMatch[];
  instancesTruncated: boolean;
  /**
   * The cursor at which the search of configs continues.
   */
  next: string | null;
  /**
   * The number of configs that were searched so far, out of `total`.
   */
  searched: number;
  services: ServiceRef[];
  servicesTruncated: boolean;
  total: number;
}
/**
 * A client that listens or subscribes, directly or through a link from its own namespace.
 */
export interface ServiceClient {
  address: string;
  appName: string;
  /**
   * Empty for HTTP.
   */
  clientId: string;
  /**
   * The clusters that it selects, separated by commas; empty for all.
   */
  clusters: string;
  groupName: string;
  namespaceId: string;
  node: string;
  /**
   * The list or config exceeds the limit of its SDK, so it does not receive it.
   */
  tooLarge?: boolean;
  user: string;
  /**
   * Its user has lost the read permission, so it receives no changes.
   */
  withheld: boolean;
}
/**
 * The applications that subscribe to a service, and the services that its providers subscribe to.
 */
export interface ServiceDependencies {
  callers: CallingApplication[];
  calls: UsedService[];
  coverage: ProcessCoverage;
}
/**
 * The fields that the explanations of configs and services have in common.
 */
export interface ServiceExplanation {
  clients: ServiceClient[];
  /**
   * The clusters that the given client selects, separated by commas; empty for all.
   */
  clusters: string;
  /**
   * Whether the given address has a gRPC connection or watches this name. Null without one.
   */
  connected: Verdict | null;
  groupName: string;
  /**
   * Whether there are more clients than `clients` lists.
   */
  hasMoreClients: boolean;
  /**
   * Also counts the instances that `instances` omits.
   */
  instanceCount: number;
  instances: ExplainedInstance[];
  link: string | null;
  /**
   * Similar names, if this one gives clients nothing.
   */
  matches: NearMatch[];
  /**
   * The mirrors that the name is in or links to, on the node that responds.
   */
  mirrors: MirrorStatus[];
  name: string;
  namespaceExists: boolean;
  namespaceId: string;
  outage: ServiceOutage | null;
  /**
   * The problems of the given client, or else those that concern this name.
   */
  problems: ClientProblem[];
  protectThreshold: number;
  /**
   * Too few instances are healthy, so clients are told that all are.
   */
  protected: boolean;
  /**
   * The nodes that did not respond.
   */
  silent: string[];
}
/**
 * The response of `/v3/console/nacre/services`.
 */
export interface ServicePage {
  pageItems: ServiceSummary[];
  pageNumber: number;
  pagesAvailable: number;
  totalCount: number;
}
export interface ServiceSummary {
  availableInstanceCount: number;
  clusterCount: number;
  disabledInstanceCount: number;
  groupName: string;
  healthyInstanceCount: number;
  ipCount: number;
  name: string;
  status: ResourceStatus;
  /**
   * Whether the protection threshold is reached.
   */
  triggerFlag: "true" | "false";
}
/**
 * The response of `/v3/console/nacre/changes`.
 */
export interface ServiceRevision {
  /**
   * The cursor for the next request.
   */
  since: number;
}
/**
 * The namespace and group from which a linked name is served.
 */
export interface ServiceSource {
  active: boolean;
  availableCount: number;
  /**
   * Empty in a link that keeps the requested group.
   */
  groupName: string;
  instanceCount: number;
  namespaceId: string;
  /**
   * The source is a stale mirror, which is used only if no other instance is available.
   */
  stale: boolean;
}
export interface ServiceSources {
  activatedByDeletion: Source | null;
  /**
   * The namespace's own available instances.
   */
  availableCount: number;
  dependentCount: number;
  instanceCount: number;
  /**
   * At most 1,000 of the instances that clients receive.
   */
  instances: SourcedInstance[];
  link: string | null;
  minAvailable: number | null;
  /**
   * `fallback` or `merge`.
   */
  mode: string | null;
  sources: ServiceSource[];
}
/**
 * An instance in Nacos' format, with its source.
 */
export interface SourcedInstance {
  /**
   * Null for the namespace's own instances.
   */
  source: Source | null;
  [k: string]: unknown;
}
export interface Sharing {
  exports: Export[];
  links: Link[];
  /**
   * The exports of other namespaces that this one may use.
   */
  offers: SharingRule[];
  /**
   * The nodes that did not report their readers.
   */
  silent?: string[];
}
/**
 * The fields that exports and links have in common.
 */
export interface SharingRule {
  comment: string;
  /**
   * Includes the Dubbo metadata of the services.
   */
  dubbo?: boolean;
  groupName: string;
  kind: "service" | "config";
  modifyTime: number;
  name: string;
  namespaceId: string;
  pattern: string;
  revision: number;
  user: string;
}
export interface Site {
  /**
   * False if the system trust store is used.
   */
  hasCa: boolean;
  modifyTime: number;
  name: string;
  servers: string[];
  user: string;
}
/**
 * Adds a site, or changes the given fields of one. Has no `Debug`, because it holds a token.
 */
export interface SiteRequest {
  /**
   * The PEM certificates of the CAs to trust; empty for the system trust store.
   */
  ca?: string | null;
  /**
   * The site's nodes or load balancers, with their HTTP ports, such as `https://sh1:8848`.
   */
  servers?: string[] | null;
  /**
   * An API token of the site. Required with a new server or CA.
   */
  token?: string | null;
}
export interface Sites {
  mirrors: Mirror[];
  /**
   * The nodes of other sites that read this cluster's exports now.
   */
  readers: ExportReader[];
  /**
   * The nodes of this cluster that did not respond.
   */
  silent: string[];
  sites: Site[];
}
/**
 * The number of changes in each interval by category: arrays of equal length, oldest first.
 */
export interface TimelineHistogram {
  config: number[];
  gap: number[];
  instance: number[];
  intervalMs: number;
  node: number[];
  operator: number[];
  outage: number[];
  recordedSince: number;
  silent: string[];
  since: number;
}
export interface TimelinePage {
  /**
   * The nodes whose events may be out of order.
   */
  clockOffsets: ClockOffset[];
  /**
   * The cursor of the next page; null on the last one.
   */
  next: string | null;
  /**
   * Nothing is known about the time before this.
   */
  recordedSince: number;
  rows: TimelineEvent[];
  /**
   * The nodes whose events are missing, because they did not respond or have no timeline.
   */
  silent: string[];
}
/**
 * Some of the clients of one core.
 */
export interface TracePart {
  gone: DisconnectedPush[];
  subscribers: TracedClient[];
}
/**
 * The node of a client. The command line adds it when it asks a cluster.
 */
export interface TracedClient {
  app: string;
  core: number;
  id: string;
  ip: string;
  linked?: LinkedFrom | null;
  /**
   * The MD5 that the client last reported or fetched.
   */
  md5: string | null;
  /**
   * Whether a newer change is pending.
   */
  newer_waits: boolean;
  /**
   * Null for a standalone node.
   */
  node?: string | null;
  /**
   * The service's revision on that node; each node has its own.
   */
  node_revision?: number | null;
  /**
   * The revision of the service that the client has.
   */
  revision: number | null;
  /**
   * `subscribing`, `answered`, `settled`, `waiting`, `repeats` or `withheld`.
   */
  state: string;
  state_until_ms: number | null;
  /**
   * The recent pushes and responses.
   */
  tellings: TracedPush[];
  too_slow: boolean;
}
export interface TracedPush {
  after_ms: number;
  at_ms: number;
  /**
   * `answer`, `none`, `acknowledged`, `refused` or `unanswered`.
   */
  outcome: string;
  revision: number | null;
  what: "answered" | "pushed";
}
export interface TroubledService {
  changedTime: number;
  groupName: string;
  healthy: number;
  instances: number;
  namespaceId: string;
  /**
   * The severity of `trouble`; 0 is the worst.
   */
  rank: number;
  serviceName: string;
  subscribers: number;
  trouble: "down" | "disabled" | "protected" | "weak" | "missing";
}
/**
 * The response of `/v3/console/nacre/troubles`.
 */
export interface TroubledServices {
  /**
   * The number in the requested namespace, of which `rows` has the most severe.
   */
  count: number;
  /**
   * The number in each other namespace.
   */
  elsewhere: {
    [k: string]: number;
  };
  rows: TroubledService[];
  /**
   * The nodes that did not respond.
   */
  silent: string[];
  /**
   * Whether another node has reported only a part of its subscribers.
   */
  truncated: boolean;
}
export interface UserSession {
  administrator: boolean;
  aiEnabled: boolean;
  functionMode: string | null;
  /**
   * For an administrator, the users with a well-known password.
   */
  knownPasswords: string[];
  loginsOn: boolean;
  namespaces: NamespaceAccess[];
  observeMode: boolean;
  /**
   * Whether the user may read the cluster's state, clients and traces. Administrators may.
   */
  onCall: boolean;
  /**
   * For a user on call, the names of the other namespaces, by ID.
   */
  otherNamespaces: {
    [k: string]: string;
  };
  /**
   * For an administrator, the namespaces that the observe mode does not enforce yet.
   */
  unenforced: string[];
  /**
   * Null if authentication is off.
   */
  username: string | null;
}
export interface WaitingChange {
  /**
   * The actions that the caller may take.
   */
  actions: string[];
  approvals: Approval[];
  approvalsMissing: number;
  author: string;
  /**
   * Only in the response to the check of a draft that has a plan.
   */
  clients?: ChangeClients | null;
  comment: string;
  /**
   * Null in the response to a check.
   */
  createTime: number | null;
  digest: string;
  /**
   * The latest earlier change with the same contents that was rejected. Absent in lists.
   */
  earlierRejection?: EarlierRejection | null;
  editors: string[];
  /**
   * Absent in lists.
   */
  events?: ChangeEvent[] | null;
  /**
   * The selected applications that have failed in the rollout. Absent if it is unknown.
   */
  failedApplications?: number | null;
  id: number;
  items: ChangeItem[];
  lastEvent: ChangeEvent | null;
  modifyTime: number | null;
  namespaceId: string;
  needs: "approval" | "publish" | "paused" | "rolled-back" | "rejected";
  plan: RolloutPlan | null;
  policies: string[];
  /**
   * A policy has a minimum plan, so advancing by hand is a bypass.
   */
  requiresStages: boolean;
  reverts: number | null;
  /**
   * The directory from which `nacre config apply` submitted the change, or empty.
   */
  source: string;
  /**
   * Counts from 1; 0 before the first stage.
   */
  stage: number;
  state:
    | "draft"
    | "approved"
    | "rolling-out"
    | "paused"
    | "completed"
    | "withdrawn"
    | "rolled-back"
    | "rejected";
}
/**
 * The changes of all namespaces that need a person. `total` also counts those that are omitted.
 */
export interface WaitingChanges {
  rows: WaitingChange[];
  total: number;
}
export interface WebhookTest {
  /**
   * Null if the event was delivered.
   */
  error: string | null;
  format: string;
  /**
   * Such as `webhook 1`.
   */
  name: string;
  /**
   * The hosts of the receiver and the proxy.
   */
  receiver: string;
  /**
   * The start of the response's body, without secrets.
   */
  reply: string;
  /**
   * The HTTP status; null without a response.
   */
  status: number | null;
}
export interface WebhookTests {
  /**
   * The member that sent the events; empty for a standalone node.
   */
  node: string;
  webhooks: WebhookTest[];
}
