import type { Me } from "@/lib/session";

/** Replaces the namespace's ID in `namespace/link` with its name. */
export const linkTitle = (link: string, me: Me) => link.replace(/^[^/]+(?=\/)/, me.namespaceName);
