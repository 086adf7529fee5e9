import type { Me } from "@/lib/session";

/** Joins names of the form `namespace/name`, with each namespace's name instead of its ID. */
export const joinQualified = (names: string[], me: Me) =>
  names.map((name) => name.replace(/^[^/]+(?=\/)/, me.namespaceName)).join(", ");
