// Bundles the pages into dist/files.js, which becomes a part of `creel` and `creeld`.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";

const at = (path: string) => join(import.meta.dirname, path);
const { outputFiles } = await build({
  entryPoints: [
    at("src/main.tsx"),
    at("src/style/main.css"),
    at("src/login/login.ts"),
    at("src/login/login.css"),
  ],
  entryNames: "[name]",
  outdir: at("dist"),
  bundle: true,
  minify: true,
  format: "esm",
  target: ["chrome123", "firefox120", "safari17.5"],
  write: false,
  logLevel: "warning",
});
const built = (name: string) => outputFiles.find(({ path }) => path.endsWith(name))!.text;
const files = {
  "/": { type: "text/html; charset=utf-8", text: readFileSync(at("src/index.html"), "utf8") },
  "/icon.svg": { type: "image/svg+xml", text: readFileSync(at("src/icon.svg"), "utf8") },
  "/main.js": { type: "text/javascript; charset=utf-8", text: built("main.js") },
  "/main.css": { type: "text/css; charset=utf-8", text: built("main.css") },
  "/login": { type: "text/html; charset=utf-8", text: readFileSync(at("src/login/index.html"), "utf8") },
  "/login.js": { type: "text/javascript; charset=utf-8", text: built("login.js") },
  "/login.css": { type: "text/css; charset=utf-8", text: built("login.css") },
};
mkdirSync(at("dist"), { recursive: true });
writeFileSync(at("dist/files.js"), `export const files = ${JSON.stringify(files)};\n`);
