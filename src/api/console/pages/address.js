// Addresses behind `#`: filters and pages of a list are in them, so that they are there again on return.

const path = (...parts) => `#/ns/${parts.map((part) => encodeURIComponent(part)).join("/")}`;

/** The address of a configuration, and of a service. */
export const configAt = ({ namespace, group, name }) => path(namespace, "configs", group, name);
export const serviceAt = ({ namespace, group, name }) => path(namespace, "services", group, name);
export const listAt = (namespace, kind) => `#/ns/${encodeURIComponent(namespace)}/${kind}`;

/** What the API calls the parts of an address. */
export const about = ({ namespace, group, name }) => ({ namespaceId: namespace, groupName: group, dataId: name });

/** Changes the query of the address; empty values are left out. Typing makes no new steps in the browser's history. */
export function narrow(where, changes, isTyping = false) {
  const query = new URLSearchParams(where.query);
  for (const [name, value] of Object.entries(changes)) {
    if (value) query.set(name, value);
    else query.delete(name);
  }
  const hash = `#/${where.path}${query.size ? `?${query}` : ""}`;
  if (isTyping) location.replace(hash);
  else location.hash = hash;
}

/** Has the page fetch its data again, after it has changed them itself. */
export function lookAgain() {
  dispatchEvent(new Event("nacre-changed"));
}
