// Lists the third-party software in Creel's packages.
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join, posix } from "node:path";
import { root } from "../root.ts";
import { type Architecture, targetOf } from "./native-build.ts";
import { NODE_VERSION, nodePackage } from "./node.ts";

export interface Component {
  /** The type in its package URL (purl). */
  origin: "npm" | "cargo" | "generic";
  name: string;
  version: string;
  /** An SPDX license expression. */
  license: string;
  authors: string[];
  /** The files with its licences and notices. Some authors publish none. */
  licenseFiles: string[];
}

/** The crates that are compiled into a package's binaries. */
const CRATES = ["creel-engine", "creel-oci", "creel-shim", "creel-proxy", "creel-lab", "node-raft-server"];
const LICENSE_FILE =
  /^(licen[cs]e|copying|copyright|notice|unlicense)(?!.*\.(rs|[cm]?js|ts|json|py|sh|go)$)/i;
const NOT_BUNDLED = /^(node_modules|tests?|test_?data|examples?|benches|fuzz|docs?|contrib|programs|\..*)$/;

const output = (cwd: string, program: string, ...args: string[]): string =>
  execFileSync(program, args, { cwd, encoding: "utf8", maxBuffer: 1 << 26, stdio: "pipe" });

/** Finds licence files, also in subfolders, where a package may vendor another project. */
export function licenseFilesIn(dir: string): string[] {
  return readdirSync(dir, { withFileTypes: true }).flatMap((entry) => {
    const path = join(dir, entry.name);
    if (!entry.isDirectory()) return LICENSE_FILE.test(entry.name) ? [path] : [];
    if (/^licen[cs]es$/i.test(entry.name)) return readdirSync(path).map((name) => join(path, name));
    return NOT_BUNDLED.test(entry.name) ? [] : licenseFilesIn(path);
  });
}

interface Locked {
  link?: boolean;
  resolved?: string;
  dependencies?: Record<string, string>;
}

/** The npm packages that `wanted` needs at run time. Each name is resolved from the folder `from`. */
function npmPackages(wanted: [from: string, name: string][]): Component[] {
  const locked: Record<string, Locked> = JSON.parse(
    readFileSync(join(root, "package-lock.json"), "utf8"),
  ).packages;
  const found = new Set<string>();
  const visit = (from: string, name: string): void => {
    const path = posix.join(from, "node_modules", name);
    const entry = locked[path];
    if (entry === undefined && from === ".") throw new Error(`package-lock.json does not have ${name}`);
    if (entry === undefined) return void visit(posix.dirname(from), name);
    const folder = (entry.link && entry.resolved) || path;
    if (found.has(folder) || name.startsWith("@types/")) return;
    found.add(folder);
    for (const each of Object.keys(locked[folder]?.dependencies ?? {})) visit(folder, each);
  };
  for (const [from, name] of wanted) visit(from, name);
  return [...found]
    .filter((folder) => folder.includes("node_modules/"))
    .map((folder) => {
      const { name, version, license, author } = JSON.parse(
        readFileSync(join(root, folder, "package.json"), "utf8"),
      );
      const authors = author ? [author.name ?? author] : [];
      return {
        origin: "npm",
        name,
        version,
        license,
        authors,
        licenseFiles: licenseFilesIn(join(root, folder)),
      };
    });
}

interface Crate {
  name: string;
  version: string;
  license: string;
  authors: string[];
  /** Null for Creel's own crates, and for patched copies. */
  source: string | null;
  manifest_path: string;
}

/** The linked crates. Excludes those that only tests, build scripts and macros use. */
function crates(target: string): Component[] {
  const cargo = (...args: string[]): string => output(root, "cargo", ...args, "--locked");
  const selection = [
    "--edges=normal,no-proc-macro",
    `--target=${target}`,
    ...CRATES.map((name) => `-p${name}`),
  ];
  const linked = new Set(cargo("tree", "--prefix=none", "--color=never", ...selection).match(/^\S+ \S+/gm));
  const all: Crate[] = JSON.parse(
    cargo("metadata", "--format-version=1", `--filter-platform=${target}`),
  ).packages;
  return all
    .filter(
      ({ source, manifest_path }) => source !== null || manifest_path.includes("/runtime-native/vendor/"),
    )
    .filter(({ name, version }) => linked.has(`${name} v${version}`))
    .map(({ name, version, license, authors, manifest_path }) => ({
      ...{ origin: "cargo", name, version, authors },
      // Older crates write "MIT/Apache-2.0" for "MIT OR Apache-2.0".
      license: license.replace(/ *\/ */g, " OR "),
      licenseFiles: licenseFilesIn(dirname(manifest_path)),
    }));
}

/** Node, and the runtime libraries that the compilers link in. */
function runtimes(architecture: Architecture): Component[] {
  const runtime = (
    name: string,
    version: string,
    license: string,
    author: string,
    files: string[],
  ): Component => ({
    ...{ origin: "generic", name, version, license },
    authors: [author],
    licenseFiles: files,
  });
  const secondWord = (program: string, argument: string): string =>
    output(root, program, argument).split(/\s/)[1] ?? "";
  return [
    runtime("node", NODE_VERSION, "MIT", "Node.js contributors", [
      join(nodePackage(architecture), "LICENSE"),
    ]),
    runtime(
      "rust-std",
      secondWord("rustc", "--version"),
      "MIT OR Apache-2.0",
      "The Rust Project Developers",
      [],
    ),
  ];
}

/** Removes duplicates, and sorts by name. */
export function distinct(components: Component[]): Component[] {
  const byKey = new Map(components.map((each) => [`${each.name} ${each.version} ${each.origin}`, each]));
  return [...byKey].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, each]) => each);
}

/** The components of the client-only package. */
export function clientComponents(): Component[] {
  return distinct(
    npmPackages([
      [".", "@creel/cli"],
      [".", "core-js"],
    ]),
  );
}

/** The components of a package for nodes. */
export function nodeComponents(architecture: Architecture): Component[] {
  return distinct([
    // The lab needs commander and tar-stream.
    ...npmPackages([
      [".", "@creel/cli"],
      [".", "@creel/daemon"],
      ["tools", "commander"],
      ["tools", "tar-stream"],
    ]),
    ...crates(targetOf(architecture)),
    ...runtimes(architecture),
  ]);
}
