import js from "@eslint/js";
import ts from "typescript-eslint";

export default ts.config(
  { ignores: ["cache", "pages", ".temp"] },
  js.configs.recommended,
  ts.configs.strict,
  { rules: { eqeqeq: ["error", "smart"], "no-console": "error" } },
);
