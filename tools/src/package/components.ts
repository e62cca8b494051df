// The software of others that is in Creel's packages.
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join, posix } from "node:path";
import { root } from "../root.ts";
import { type Architecture, targetOf } from "./native-build.ts";
import { NODE_VERSION, nodePackage } from "./node.ts";

export interface Component {
  /** Where it comes from, as a type of package URLs. */
  origin: "npm" | "cargo" | "generic";
  name: string;
  version: string;
  /** An expression of SPDX. */
  license: string;
  authors: string[];
  /** The files with its licences and notices. Some authors publish none. */
  licenseFiles: string[];
}

/** The crates that become a package's programs. */
const CRATES = ["creel-engine", "creel-oci", "creel-shim", "creel-proxy", "creel-lab", "node-raft-server"];
const LICENSE_FILE =
  /^(licen[cs]e|copying|copyright|notice|unlicense)(?!.*\.(rs|[cm]?js|ts|json|py|sh|go)$)/i;
const NOT_BUNDLED = /^(node_modules|tests?|test_?data|examples?|benches|fuzz|docs?|contrib|programs|\..*)$/;

const output = (cwd: string, program: string, ...args: string[]): string =>
  execFileSync(program, args, { cwd, encoding: "utf8", maxBuffer: 1 << 26, stdio: "pipe" });

/** Also those of folders below, where a package has a copy of another project. */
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

/** The packages of npm that these need at run time. Each is named as the folder `from` would import it. */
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
  /** Null for Creel's own, and for patched copies. */
  source: string | null;
  manifest_path: string;
}

/** The crates that are linked: not those that only tests, build scripts and macros use. */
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
      // The older way to write a choice.
      license: license.replace(/ *\/ */g, " OR "),
      licenseFiles: licenseFilesIn(dirname(manifest_path)),
    }));
}

/** Node, and what the compilers add to the programs. */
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

/** Each once, in the order of their names. */
export function distinct(components: Component[]): Component[] {
  const byKey = new Map(components.map((each) => [`${each.name} ${each.version} ${each.origin}`, each]));
  return [...byKey].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, each]) => each);
}

/** What is in the client's own package. */
export function clientComponents(): Component[] {
  return distinct(
    npmPackages([
      [".", "@creel/cli"],
      [".", "core-js"],
    ]),
  );
}

/** What is in a package for nodes. */
export function nodeComponents(architecture: Architecture): Component[] {
  return distinct([
    // The last two are the lab's.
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
