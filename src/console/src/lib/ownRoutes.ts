// Generated from src/messages/requests by `NACRE_BLESS=1 cargo check --workspace`. Do not edit.

import type * as messages from "./messages";

export interface OwnRoutes {
  "DELETE auth/administrator": {
    parameters: {
      username: string;
    };
  };
  "PUT auth/administrator": {
    parameters: {
      username: string;
    };
  };
  "GET auth/enforcement": {
    parameters: {
      namespaceId?: string | null;
      windowSeconds?: number | string | null;
    };
    response: messages.EnforcementCheck;
  };
  "PUT auth/enforcement": {
    parameters: {
      namespaceId: string;
      enforced: boolean;
    };
  };
  "POST auth/oidc/login": {
    parameters: {
      code: string;
      state: string;
    };
  };
  "GET auth/permission/preview": {
    parameters: {
      resource: string;
    };
    response: messages.PermissionPreview;
  };
  "DELETE auth/token": {
    parameters: {
      name: string;
    };
  };
  "POST auth/token": {
    parameters: {
      name: string;
      role: string;
      ttlSeconds: number | string;
    };
    response: messages.CreatedApiToken;
  };
  "GET auth/token/list": {
    parameters: object;
    response: messages.ApiToken[];
  };
  "POST auth/user/import": {
    parameters: {
      username: string;
      passwordHash: string;
      overwrite?: boolean | null;
      dryRun?: boolean | null;
    };
  };
  "DELETE console/core/mirror": {
    parameters: {
      namespaceId: string;
      force?: boolean | null;
    };
  };
  "PUT console/core/mirror": {
    parameters: {
      namespaceId: string;
      force?: boolean | null;
    };
    body: messages.MirrorRequest;
  };
  "POST console/core/mirror/config/release": {
    parameters: {
      namespaceId: string;
      listing?: string | null;
      groupName?: string | null;
      dataId: string;
    };
  };
  "POST console/core/mirror/confirm": {
    parameters: {
      namespaceId: string;
      listing?: string | null;
    };
  };
  "PUT console/core/mirror/instance": {
    parameters: {
      namespaceId: string;
      groupName?: string | null;
      serviceName: string;
      ip: string;
      port: number | string;
      enabled: boolean;
    };
  };
  "POST console/core/mirror/release": {
    parameters: {
      namespaceId: string;
      listing?: string | null;
    };
  };
  "GET console/core/sharing": {
    parameters: {
      namespaceId?: string | null;
    };
    response: messages.Sharing;
  };
  "DELETE console/core/sharing/export": {
    parameters: {
      namespaceId?: string | null;
      name: string;
      revision?: number | string | null;
      force?: boolean | null;
    };
  };
  "PUT console/core/sharing/export": {
    parameters: {
      namespaceId?: string | null;
      name: string;
      revision?: number | string | null;
      force?: boolean | null;
    };
    body: messages.ExportRequest;
  };
  "DELETE console/core/sharing/export/consumers": {
    parameters: {
      namespaceId?: string | null;
      name: string;
      revision?: number | string | null;
      force?: boolean | null;
      consumers: string;
    };
  };
  "POST console/core/sharing/export/consumers": {
    parameters: {
      namespaceId?: string | null;
      name: string;
      revision?: number | string | null;
      force?: boolean | null;
      consumers: string;
    };
  };
  "DELETE console/core/sharing/link": {
    parameters: {
      namespaceId?: string | null;
      name: string;
      revision?: number | string | null;
      force?: boolean | null;
    };
  };
  "PUT console/core/sharing/link": {
    parameters: {
      namespaceId?: string | null;
      name: string;
      revision?: number | string | null;
      force?: boolean | null;
    };
    body: messages.LinkRequest;
  };
  "DELETE console/core/site": {
    parameters: {
      name: string;
    };
  };
  "PUT console/core/site": {
    parameters: {
      name: string;
    };
    body: messages.SiteRequest;
  };
  "GET console/core/sites": {
    parameters: object;
    response: messages.Sites;
  };
  "GET console/core/sites/check": {
    parameters: {
      namespaceId: string;
    };
    response: messages.FailoverCheck;
  };
  "GET console/cs/change": {
    parameters: {
      namespaceId?: string | null;
      id: number | string;
    };
    response: messages.Change;
  };
  "POST console/cs/change": {
    parameters: {
      namespaceId?: string | null;
      source?: string | null;
    };
    body: messages.DraftRequest;
    response: messages.Change;
  };
  "PUT console/cs/change": {
    parameters: {
      namespaceId?: string | null;
      id: number | string;
      digest: string;
      source?: string | null;
    };
    body: messages.DraftRequest;
    response: messages.Change;
  };
  "POST console/cs/change/action": {
    parameters: {
      namespaceId?: string | null;
      id: number | string;
      action: string;
      digest?: string | null;
      stage?: number | string | null;
      comment?: string | null;
    };
    response: messages.Change | null;
  };
  "GET console/cs/change/attention": {
    parameters: object;
    response: messages.WaitingChanges;
  };
  "POST console/cs/change/check": {
    parameters: {
      namespaceId?: string | null;
      source?: string | null;
    };
    body: messages.DraftRequest;
    response: messages.Change;
  };
  "GET console/cs/change/clients": {
    parameters: {
      namespaceId?: string | null;
      id: number | string;
      problems?: boolean | null;
    };
    response: messages.ChangeClients;
  };
  "GET console/cs/change/item": {
    parameters: {
      namespaceId?: string | null;
      id: number | string;
      groupName: string;
      dataId: string;
    };
    response: messages.ItemContents;
  };
  "GET console/cs/change/list": {
    parameters: {
      namespaceId?: string | null;
      open?: boolean | null;
    };
    response: messages.Change[];
  };
  "GET console/cs/change/restarts": {
    parameters: {
      namespaceId?: string | null;
      id: number | string;
      ignoreUnused?: boolean | null;
      ignoreReconnected?: boolean | null;
    };
    response: messages.RestartReport;
  };
  "GET console/cs/change/rollback": {
    parameters: {
      namespaceId?: string | null;
      since: number | string;
      user?: string | null;
      groupName?: string | null;
      from?: string | null;
    };
    response: messages.RollbackPlan;
  };
  "POST console/cs/change/rollback": {
    parameters: {
      namespaceId?: string | null;
      since: number | string;
      user?: string | null;
    };
    body: messages.RollbackRequest;
    response: messages.RollbackResult;
  };
  "POST console/cs/change/runner": {
    parameters: {
      namespaceId?: string | null;
      id: number | string;
    };
    body: messages.CheckRequest;
    response: messages.CheckResponse;
  };
  "GET console/cs/config/baselines": {
    parameters: {
      namespaceId: string;
      groupName?: string | null;
      source?: string | null;
    };
  };
  "POST console/cs/config/batch": {
    parameters: {
      namespaceId?: string | null;
      source?: string | null;
      dryRun?: boolean | null;
      earlierConfigs?: number | string | null;
      earlierBytes?: number | string | null;
    };
    body: object;
  };
  "GET console/cs/config/delivery": {
    parameters: {
      dataId: string;
      groupName: string;
      namespaceId?: string | null;
      outdatedPolls?: boolean | null;
      withNames?: boolean | null;
    };
    response: messages.DeliveryStatus;
  };
  "GET console/cs/config/linked": {
    parameters: {
      namespaceId?: string | null;
      search?: string | null;
      pageNo?: number | string | null;
      pageSize?: number | string | null;
    };
    response: messages.LinkedNames;
  };
  "GET console/cs/config/restarts": {
    parameters: {
      namespaceId?: string | null;
      groupName?: string | null;
      dataId: string;
    };
    response: messages.RestartReport;
  };
  "GET console/cs/config/sources": {
    parameters: {
      dataId: string;
      groupName: string;
      namespaceId?: string | null;
    };
    response: messages.ConfigSources;
  };
  "GET console/cs/history/recent": {
    parameters: {
      namespaceId?: string | null;
      opType?: string | null;
      pageSize?: number | string | null;
    };
  };
  "DELETE console/cs/policy": {
    parameters: {
      namespaceId?: string | null;
      name: string;
    };
  };
  "PUT console/cs/policy": {
    parameters: {
      namespaceId?: string | null;
    };
    body: messages.PolicyRequest;
    response: messages.SavedPolicy;
  };
  "GET console/cs/policy/list": {
    parameters: {
      namespaceId?: string | null;
    };
    response: messages.Policy[];
  };
  "GET console/nacre/alerts": {
    parameters: object;
    response: messages.NodeAlerts;
  };
  "GET console/nacre/application": {
    parameters: {
      namespaceId?: string | null;
      name: string;
    };
    response: messages.Application;
  };
  "GET console/nacre/applications": {
    parameters: {
      namespaceId?: string | null;
    };
    response: messages.ApplicationList;
  };
  "GET console/nacre/applications/find": {
    parameters: {
      text: string;
    };
    response: messages.FoundApplications;
  };
  "GET console/nacre/changes": {
    parameters: {
      namespaceId?: string | null;
      groupName?: string | null;
      serviceName: string;
      since?: number | string | null;
    };
    response: messages.ServiceRevision;
  };
  "GET console/nacre/clients": {
    parameters: {
      text?: string | null;
      namespaceId?: string | null;
      doesNotRead?: boolean | null;
      from?: string | null;
      pageSize?: number | string | null;
    };
    response: messages.ClientPage;
  };
  "GET console/nacre/clients/one": {
    parameters: {
      clientId: string;
    };
    response: messages.FoundClient;
  };
  "PUT console/nacre/clients/one": {
    parameters: {
      clientId: string;
      enabled: boolean;
    };
    response: messages.ClientEdit;
  };
  "POST console/nacre/commands": {
    parameters: {
      node?: string | null;
    };
    body: messages.AdminRequest;
  };
  "GET console/nacre/compare": {
    parameters: {
      namespaceId?: string | null;
      with: string;
      groupName?: string | null;
      from?: string | null;
      pageSize?: number | string | null;
    };
    response: messages.Comparison;
  };
  "GET console/nacre/configs": {
    parameters: {
      namespaceId?: string | null;
      dataId?: string | null;
      groupName?: string | null;
      appName?: string | null;
      configTags?: string | null;
      type?: string | null;
      configDetail?: string | null;
      ignoreCase?: boolean | null;
      includeInternal?: boolean | null;
      sort?: string | null;
      descending?: boolean | null;
      withoutListeners?: boolean | null;
      pageNo?: number | string | null;
      pageSize?: number | string | null;
    };
    response: messages.ConfigPage;
  };
  "GET console/nacre/configs/audience": {
    parameters: {
      dataId: string;
      groupName: string;
      namespaceId?: string | null;
      grayType?: string | null;
      grayVersion?: string | null;
      grayRuleExp?: string | null;
    };
    response: messages.ConfigAudience;
  };
  "POST console/nacre/configs/audience": {
    parameters: {
      dataId: string;
      groupName: string;
      namespaceId?: string | null;
      grayType?: string | null;
      grayVersion?: string | null;
      grayRuleExp?: string | null;
    };
    response: messages.ConfigAudience;
  };
  "GET console/nacre/configs/export": {
    parameters: {
      namespaceId?: string | null;
      dataId?: string | null;
      groupName?: string | null;
      appName?: string | null;
      configTags?: string | null;
      type?: string | null;
      configDetail?: string | null;
      ignoreCase?: boolean | null;
      includeInternal?: boolean | null;
      ids?: string | null;
      withoutListeners?: boolean | null;
    };
  };
  "POST console/nacre/configs/listeners": {
    parameters: {
      namespaceId?: string | null;
      configs: string;
    };
    response: messages.ListenerCounts;
  };
  "GET console/nacre/dependencies": {
    parameters: {
      namespaceId?: string | null;
      groupName?: string | null;
      serviceName: string;
    };
    response: messages.ServiceDependencies;
  };
  "GET console/nacre/edits": {
    parameters: {
      namespaceId?: string | null;
    };
    response: messages.OperatorEdits;
  };
  "GET console/nacre/explain/config": {
    parameters: {
      dataId: string;
      groupName: string;
      namespaceId?: string | null;
      client?: string | null;
    };
    response: messages.ConfigExplanation;
  };
  "GET console/nacre/explain/service": {
    parameters: {
      namespaceId?: string | null;
      groupName?: string | null;
      serviceName: string;
      client?: string | null;
    };
    response: messages.ServiceExplanation;
  };
  "GET console/nacre/find": {
    parameters: {
      text: string;
      namespaceId?: string | null;
      contents?: boolean | null;
      from?: string | null;
      pageSize?: number | string | null;
    };
    response: messages.SearchResult;
  };
  "GET console/nacre/health": {
    parameters: {
      namespaceId?: string | null;
      groupName?: string | null;
      serviceName: string;
      clusterName?: string | null;
      pageNo?: number | string | null;
      pageSize?: number | string | null;
      withInstances?: boolean | null;
      text?: string | null;
      healthy?: boolean | null;
      enabled?: boolean | null;
    };
    response: messages.InstanceHealthPage;
  };
  "GET console/nacre/history": {
    parameters: object;
    response: messages.MetricsHistory;
  };
  "PUT console/nacre/instances": {
    parameters: {
      namespaceId?: string | null;
      groupName?: string | null;
      serviceName: string;
      instances: string;
      weight?: number | string | null;
      enabled?: boolean | null;
      metadata?: string | null;
      removeMetadata?: string | null;
      reset?: string | null;
    };
    response: messages.InstancesEdited;
  };
  "GET console/nacre/keys/compare": {
    parameters: {
      namespaceId?: string | null;
      with: string;
      groupName?: string | null;
      dataId?: string | null;
      from?: string | null;
      showSecrets?: boolean | null;
    };
    response: messages.KeyComparison;
  };
  "POST console/nacre/keys/diff": {
    parameters: {
      showSecrets?: boolean | null;
    };
    body: messages.KeyDiffRequest;
    response: messages.KeyDiff;
  };
  "POST console/nacre/keys/edit": {
    parameters: {
      showSecrets?: boolean | null;
    };
    body: messages.KeyEditRequest;
    response: messages.KeyEditResult;
  };
  "GET console/nacre/keys/history": {
    parameters: {
      dataId: string;
      groupName: string;
      namespaceId?: string | null;
      key: string;
      from?: string | null;
      showSecrets?: boolean | null;
    };
    response: messages.KeyHistory;
  };
  "POST console/nacre/keys/list": {
    parameters: {
      showSecrets?: boolean | null;
    };
    body: messages.KeySource;
    response: messages.KeyList;
  };
  "POST console/nacre/keys/replace": {
    parameters: {
      showSecrets?: boolean | null;
    };
    body: messages.KeyReplaceRequest;
    response: messages.KeyReplacement;
  };
  "GET console/nacre/keys/search": {
    parameters: {
      key: string;
      namespaceId?: string | null;
      groupName?: string | null;
      from?: string | null;
      showSecrets?: boolean | null;
    };
    response: messages.KeySearchResult;
  };
  "DELETE console/nacre/limits": {
    parameters: {
      pointName: string;
    };
    response: messages.LimitChange;
  };
  "GET console/nacre/limits": {
    parameters: object;
    response: messages.Limits;
  };
  "PUT console/nacre/limits": {
    parameters: {
      pointName: string;
      maxCount: number | string;
      period?: string | null;
      monitorType?: string | null;
    };
    response: messages.LimitChange;
  };
  "DELETE console/nacre/limits/connections": {
    parameters: object;
    response: messages.LimitChange;
  };
  "PUT console/nacre/limits/connections": {
    parameters: {
      countLimit?: number | string | null;
      monitorIpList?: string | null;
    };
    response: messages.LimitChange;
  };
  "GET console/nacre/locks": {
    parameters: {
      search?: string | null;
      pageNo?: number | string | null;
      pageSize?: number | string | null;
    };
    response: messages.LockPage;
  };
  "GET console/nacre/login-options": {
    parameters: object;
  };
  "GET console/nacre/me": {
    parameters: {
      username?: string | null;
    };
    response: messages.UserSession;
  };
  "GET console/nacre/metrics": {
    parameters: object;
  };
  "GET console/nacre/networks": {
    parameters: {
      namespaceId: string;
    };
    response: messages.NamespaceNetworks;
  };
  "PUT console/nacre/networks": {
    parameters: {
      namespaceId: string;
      networks: string;
    };
    response: messages.NamespaceNetworks;
  };
  "GET console/nacre/networks/preview": {
    parameters: {
      namespaceId: string;
      networks: string;
    };
    response: messages.NetworkPreview;
  };
  "POST console/nacre/preview/import": {
    parameters: {
      file?: Blob | null;
      namespace?: string | null;
      namespaceId?: string | null;
      policy?: string | null;
    };
    response: messages.ArchivePreview;
  };
  "GET console/nacre/problems": {
    parameters: {
      namespaceId?: string | null;
      client?: string | null;
      strict?: boolean | null;
    };
    response: messages.ClientProblems;
  };
  "POST console/nacre/review": {
    parameters: {
      dataId: string;
      groupName: string;
      namespaceId?: string | null;
      content: string;
      before?: string | null;
      base?: string | null;
      type?: string | null;
      baseMd5?: string | null;
      grayName?: string | null;
    };
    response: messages.Review;
  };
  "GET console/nacre/services": {
    parameters: {
      namespaceId?: string | null;
      serviceNameParam?: string | null;
      groupNameParam?: string | null;
      pageNo?: number | string | null;
      pageSize?: number | string | null;
      ignoreEmptyService?: boolean | null;
      hasUnhealthy?: boolean | null;
      ignoreCase?: boolean | null;
      withInstances?: boolean | null;
    };
    response: messages.ServicePage;
  };
  "GET console/nacre/timeline": {
    parameters: {
      since?: number | string | null;
      until?: number | string | null;
      namespaceId?: string | null;
      groupName?: string | null;
      serviceName?: string | null;
      dataId?: string | null;
      address?: string | null;
      user?: string | null;
      kind?: string | null;
      oldestFirst?: boolean | null;
      mergeRequests?: boolean | null;
      pageSize?: number | string | null;
      largePages?: boolean | null;
      cursor?: string | null;
    };
    response: messages.TimelinePage;
  };
  "GET console/nacre/timeline/availability": {
    parameters: {
      namespaceId?: string | null;
      groupName?: string | null;
      serviceName: string;
      since: number | string;
      until?: number | string | null;
      buckets?: number | string | null;
    };
    response: messages.AvailabilityHistory;
  };
  "GET console/nacre/timeline/changes": {
    parameters: {
      namespaceId?: string | null;
      groupName?: string | null;
      serviceName: string;
      since: number | string;
      until?: number | string | null;
    };
    response: messages.RelatedChanges;
  };
  "GET console/nacre/timeline/histogram": {
    parameters: {
      since: number | string;
      until?: number | string | null;
      namespaceId?: string | null;
      groupName?: string | null;
      serviceName?: string | null;
      dataId?: string | null;
      address?: string | null;
      user?: string | null;
      kind?: string | null;
      buckets?: number | string | null;
    };
    response: messages.TimelineHistogram;
  };
  "DELETE console/nacre/timeline/outage": {
    parameters: {
      namespaceId?: string | null;
      groupName?: string | null;
      serviceName: string;
    };
    response: messages.Confirmation;
  };
  "GET console/nacre/timeline/outages": {
    parameters: {
      namespaceId?: string | null;
      perService?: boolean | null;
      strict?: boolean | null;
    };
    response: messages.OpenOutages;
  };
  "GET console/nacre/troubles": {
    parameters: {
      namespaceId?: string | null;
    };
    response: messages.TroubledServices;
  };
  "GET console/nacre/verdict": {
    parameters: object;
    response: messages.ClusterHealth;
  };
  "GET console/nacre/verdict/details": {
    parameters: object;
    response: messages.ClusterHealth;
  };
  "DELETE console/ns/drain": {
    parameters: {
      ip: string;
      port?: number | string | null;
      namespaceId?: string | null;
    };
    response: messages.DrainReport;
  };
  "GET console/ns/drain": {
    parameters: {
      namespaceId?: string | null;
    };
    response: messages.DrainReport;
  };
  "POST console/ns/drain": {
    parameters: {
      ip: string;
      port?: number | string | null;
      namespaceId?: string | null;
      waitSeconds?: number | string | null;
      force?: boolean | null;
      dryRun?: boolean | null;
      stopping?: boolean | null;
      maintenance?: boolean | null;
      deadlineSeconds?: number | string | null;
    };
    response: messages.DrainReport;
  };
  "GET console/ns/service/delivery": {
    parameters: {
      namespaceId?: string | null;
      groupName?: string | null;
      serviceName: string;
    };
    response: messages.DeliveryStatus;
  };
  "GET console/ns/service/linked": {
    parameters: {
      namespaceId?: string | null;
      search?: string | null;
      pageNo?: number | string | null;
      pageSize?: number | string | null;
    };
    response: messages.LinkedNames;
  };
  "GET console/ns/service/sources": {
    parameters: {
      namespaceId?: string | null;
      groupName?: string | null;
      serviceName: string;
    };
    response: messages.ServiceSources;
  };
}
