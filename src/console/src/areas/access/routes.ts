import type { Route } from "@/lib/router";
import { lazy } from "@/ui";
import "./access.css";

const UsersPage = lazy(async () => (await import("./UsersPage")).UsersPage);
const RolesPage = lazy(async () => (await import("./RolesPage")).RolesPage);
const TokensPage = lazy(async () => (await import("./TokensPage")).TokensPage);
const EnforcementPage = lazy(async () => (await import("./EnforcementPage")).EnforcementPage);

export const routes: Route[] = [
  { path: "people", page: UsersPage, section: "users" },
  { path: "roles", page: RolesPage, section: "roles" },
  { path: "tokens", page: TokensPage, section: "tokens" },
  { path: "enforcement", page: EnforcementPage, section: "enforcement" },
];
