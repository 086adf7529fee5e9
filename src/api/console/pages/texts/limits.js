// What the page of rules for requests and connections says, in English and Chinese.

export const en = {
  limits: "Limits", add_rule: "Limit requests", change_rule: "Change", end_rule: "End", end_rule_of: "End the rule of {name}?",
  end_rule_text: "Requests of this kind are no longer counted or refused.",
  limits_off: "Rules are off on this server. To use them, start it with {setting}.",
  limits_scope: "Each node counts for itself: a limit of 100 on three nodes lets 300 through.",
  requests: "Requests", requests_at_most: "At most", over_limit: "Beyond the limit", per_period: "per",
  "period SECONDS": "second", "period MINUTES": "minute", "period HOURS": "hour",
  "over intercept": "refuse", "over monitor": "only count", rate_now: "Now", rate: "{count} a second",
  refused_count: "Refused", monitored_count: "Let through beyond it", no_rules: "No kind of request is limited.",
  only_nodes: "only on {nodes}", rule_set: "In force now.", rule_ended: "Ended.",
  rule_missed: "Not taken over by {nodes}: repeat it when they answer again.",
  connections: "Connections", connections_max: "Connections and long polls at most", unlimited: "no limit",
  connections_open: "Open now", connections_refused: "Refused since the start", watched_clients: "Clients whose requests are logged",
  watched_hint: "IP addresses, with commas between. The log of the server has a line for each of their requests.",
  bare_unlimited: "Empty: no limit",
};

export const zh = {
  limits: "限流", add_rule: "限制请求", change_rule: "修改", end_rule: "取消限制", end_rule_of: "取消对 {name} 的限制？",
  end_rule_text: "此类请求将不再被计数或拒绝。",
  limits_off: "此服务器未启用限流规则。如需使用，请以 {setting} 启动。",
  limits_scope: "每个节点单独计数：上限为 100 时，三个节点共放行 300。",
  requests: "请求", requests_at_most: "上限", over_limit: "超出上限时", per_period: "每",
  "period SECONDS": "秒", "period MINUTES": "分钟", "period HOURS": "小时",
  "over intercept": "拒绝", "over monitor": "仅计数", rate_now: "当前", rate: "每秒 {count} 次",
  refused_count: "已拒绝", monitored_count: "超出但放行", no_rules: "没有限制任何请求。",
  only_nodes: "仅在 {nodes}", rule_set: "已生效。", rule_ended: "已取消。",
  rule_missed: "{nodes} 未接受此规则：请在其恢复后重试。",
  connections: "连接", connections_max: "连接与长轮询的上限", unlimited: "不限制",
  connections_open: "当前打开", connections_refused: "启动以来已拒绝", watched_clients: "记录请求日志的客户端",
  watched_hint: "IP 地址，用逗号分隔。服务器日志会为它们的每个请求写一行。",
  bare_unlimited: "留空：不限制",
};
