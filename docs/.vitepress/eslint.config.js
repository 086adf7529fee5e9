import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import ts from "typescript-eslint";

export default defineConfig(
  { ignores: ["cache", "pages", ".temp"] },
  js.configs.recommended,
  ts.configs.strict,
  { rules: { eqeqeq: ["error", "smart"], "no-console": "error" } },
);
