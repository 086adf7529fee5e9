import { join } from "node:path";
import process from "node:process";
import { defineConfig } from "vite";

/** The server that `npm run dev` forwards API requests to. */
const server = process.env.NACRE_SERVER ?? "http://127.0.0.1:8848/nacos";

const path = (relative) => join(import.meta.dirname, relative);

export default defineConfig({
  // Relative URLs: the console works under any context path and behind any proxy prefix.
  base: "./",
  resolve: {
    alias: {
      "@": path("src"),
      // Importing the package's index would make every build parse all icons.
      "~icons": path("node_modules/lucide-preact/dist/esm/icons"),
    },
  },
  build: {
    outDir: "../../target/console/dist",
    emptyOutDir: true,
    assetsDir: "ui",
    // The content security policy forbids data: URLs.
    assetsInlineLimit: 0,
    target: "es2022",
    // The oldest browsers of docs/clients.md. For older ones, Vite would rewrite `light-dark()`.
    cssTarget: ["chrome123", "firefox125", "safari17.5"],
    modulePreload: { polyfill: false },
    reportCompressedSize: false,
    chunkSizeWarningLimit: 800,
    license: { fileName: "licenses.json" },
  },
  server: { proxy: { "/v1": server, "/v3": server, "/metrics": server } },
});
