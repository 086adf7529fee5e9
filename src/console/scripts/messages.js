// Generates the types of nacre's own API from the schemas of the server's `messages` crate.
// With --check, it only fails if the generated file is stale.

import { readFileSync, writeFileSync } from "node:fs";
import process from "node:process";
import { URL } from "node:url";
import { compile } from "json-schema-to-typescript";

const SOURCE = new URL("../../messages/schemas.json", import.meta.url);
const TARGET = new URL("../src/lib/messages.ts", import.meta.url);

const source = readFileSync(SOURCE, "utf8").replaceAll("#/components/schemas/", "#/$defs/");
const root = { type: "object", $defs: JSON.parse(source) };
const types = await compile(root, "Messages", {
  bannerComment: "// Generated from src/messages/schemas.json by `npm run messages`. Do not edit.",
  additionalProperties: false,
  unreachableDefinitions: true,
  style: { printWidth: 100 },
});
// Drop the empty root, and the library's remark that it refers to each definition.
const text = types
  .replace(/export interface Messages \{[^}]*\}\n/, "")
  .replace(/( \*\n)? \* This interface was referenced by .*\n.*\n/g, "")
  .replaceAll("/**\n */\n", "");

if (!process.argv.includes("--check")) {
  writeFileSync(TARGET, text);
} else if (readFileSync(TARGET, "utf8") !== text) {
  process.stderr.write("src/lib/messages.ts is stale: run `npm run messages`\n");
  process.exitCode = 1;
}
