import type { Route } from "@/lib/router";
import { lazy } from "@/ui";
import { RolesPage } from "./RolesPage";
import { TokensPage } from "./TokensPage";
import { UsersPage } from "./UsersPage";
import "./access.css";

const EnforcementPage = lazy(async () => (await import("./EnforcementPage")).EnforcementPage);

export const routes: Route[] = [
  { path: "people", page: UsersPage, section: "users" },
  { path: "roles", page: RolesPage, section: "roles" },
  { path: "tokens", page: TokensPage, section: "tokens" },
  { path: "enforcement", page: EnforcementPage, section: "enforcement" },
];
