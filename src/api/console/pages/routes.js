// Which view an address shows.

import { configAt, listAt, serviceAt } from "./address.js";
import { namespaces as readable } from "./me.js";
import * as clients from "./views/clients.js";
import * as compare from "./views/compare.js";
import * as configs from "./views/configs.js";
import * as editor from "./views/editor.js";
import * as find from "./views/find.js";
import * as limits from "./views/limits.js";
import * as namespaces from "./views/namespaces.js";
import * as node from "./views/node.js";
import * as now from "./views/now.js";
import * as people from "./views/people.js";
import * as service from "./views/service.js";
import * as services from "./views/services.js";
import * as versions from "./views/versions.js";

/** A view has `load`, which fetches its data, and `draw`, which makes its elements of them. */
const ROUTES = [
  [/^$/, now],
  [/^ns\/([^/]*)\/services$/, services.list],
  [/^ns\/([^/]*)\/services\/([^/]+)\/([^/]+)$/, service],
  [/^clients$/, clients.list],
  [/^clients\/.+$/, clients.one],
  [/^ns\/([^/]*)\/configs$/, configs.list],
  [/^ns\/([^/]*)\/configs\/new$/, editor.create],
  [/^ns\/([^/]*)\/configs\/([^/]+)\/([^/]+)$/, configs.one],
  [/^ns\/([^/]*)\/configs\/([^/]+)\/([^/]+)\/edit$/, editor.edit],
  [/^ns\/([^/]*)\/configs\/([^/]+)\/([^/]+)\/versions$/, versions.versions],
  [/^ns\/([^/]*)\/deleted$/, versions.deleted],
  [/^ns\/([^/]*)\/compare(?:\/([^/]+))?$/, compare],
  [/^find$/, find],
  [/^namespaces$/, namespaces],
  [/^node$/, node],
  [/^limits$/, limits],
  [/^people$/, people],
];

/** The namespace that was looked at last, if it may be read. */
function chosen() {
  const [last, known] = [sessionStorage.getItem("nacre.namespace") ?? "public", readable()];
  return known.length === 0 || known.some(({ namespace }) => namespace === last) ? last : known[0].namespace;
}

/** A percent sign of a name that nobody has encoded stays one. */
function decoded(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

/** The parts of the address; `null` if it shows nothing. */
export function read() {
  const [path, ...rest] = location.hash.replace(/^#!?\/?/, "").split("?");
  const [found, view] = ROUTES.map(([pattern, view]) => [path.match(pattern), view]).find(([match]) => match) ?? [];
  if (!found) return null;
  const [, namespace, group, name] = found.map((part) => part && decoded(part));
  return { hash: location.hash, path, query: new URLSearchParams(rest.join("?")), namespace: namespace ?? chosen(), group, name, view };
}

/** Where bookmarks of Nacos' consoles lead; `null` for other addresses. */
export function moved() {
  const [page, ...rest] = location.hash.replace(/^#!?\/?/, "").split("?");
  const query = new URLSearchParams(rest.join("?"));
  const given = (...names) => names.map((name) => query.get(name)).find(Boolean);
  // Nacos has the first namespace without a name.
  const namespace = given("namespace", "namespaceId", "tenant") ?? (query.has("namespace") ? "public" : chosen());
  const group = given("group", "groupName") ?? "DEFAULT_GROUP";
  const config = given("dataId") ? configAt({ namespace, group, name: given("dataId") }) : null;
  const service = given("name", "serviceName") ? serviceAt({ namespace, group, name: given("name", "serviceName") }) : null;
  const list = (kind, name) => listAt(namespace, kind) + (name ? `?${new URLSearchParams({ name })}` : "");
  switch (page.replace(/\/$/, "").toLowerCase()) {
    case "configurationmanagement":
    case "listeningtoquery":
      return list("configs", given("dataId"));
    case "configdetail":
    case "configsync":
      return config ?? list("configs");
    case "configeditor":
      return config ? `${config}/edit` : list("configs");
    case "newconfig":
      return list("configs/new");
    case "historyrollback":
    case "historydetail":
    case "configrollback":
      return config ? `${config}/versions` : list("configs");
    case "servicemanagement":
      return list("services", given("serviceNameParam"));
    case "subscriberlist":
    case "servicedetail":
      return service ?? list("services");
    case "clustermanagement":
      return "#/node";
    case "namespace":
      return "#/namespaces";
    case "usermanagement":
    case "rolesmanagement":
    case "permissionsmanagement":
      return "#/people";
    default:
      return null;
  }
}
