import type { Route } from "@/lib/router";
import { EnforcementPage } from "./EnforcementPage";
import { RolesPage } from "./RolesPage";
import { TokensPage } from "./TokensPage";
import { UsersPage } from "./UsersPage";
import "./access.css";

export const routes: Route[] = [
  { path: "people", page: UsersPage, section: "users" },
  { path: "roles", page: RolesPage, section: "roles" },
  { path: "tokens", page: TokensPage, section: "tokens" },
  { path: "enforcement", page: EnforcementPage, section: "enforcement" },
];
