// Which programs a stage may use: those of a minimal Debian with the README's prerequisites, and of the packages that it declares.
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { UNPACKED } from "../servers.ts";
import { FILES, type PackageName, SERVERS, TOOLS } from "./packages.ts";

const PREREQUISITE_PACKAGES = ["apt", "git", "gcc", "libc6-dev", "ca-certificates"];
const TOOLCHAINS = [
  "node",
  "npm",
  "npx",
  "cargo",
  "rustc",
  "rustup",
  "rustdoc",
  "rustfmt",
  "cargo-fmt",
  "cargo-clippy",
  "clippy-driver",
];
/** Programs that come with a declared one, but not from its Debian package. */
const COMPANIONS: Partial<Record<PackageName, string[]>> = {
  actionlint: ["shellcheck"],
  pip3: ["python3", "cargo-deny"],
  javac: ["java"],
};

interface InstalledPackage {
  /** With its architecture, if dpkg needs that. */
  id: string;
  /** Its own name, then those that it provides. */
  names: string[];
  isBase: boolean;
  /** Each dependency is a list of alternatives. */
  dependencies: string[][];
}

const dpkgQuery = (...args: string[]): string =>
  execFileSync("dpkg-query", args, { encoding: "utf8", maxBuffer: 1 << 28 });
const withoutVersion = (relation: string): string => relation.trim().replace(/[ :].*/, "");

let installed: InstalledPackage[] | undefined;

function installedPackages(): InstalledPackage[] {
  const fields = [
    "db:Status-Status",
    "binary:Package",
    "Essential",
    "Priority",
    "Provides",
    "Depends",
    "Pre-Depends",
  ];
  installed ??= dpkgQuery("--show", `--showformat=${fields.map((name) => `\${${name}}`).join("\t")}\n`)
    .split("\n")
    .map((line) => line.split("\t"))
    .filter(([status]) => status === "installed")
    .map(([, id = "", essential, priority, provides = "", ...depends]) => ({
      id,
      names: [id, ...provides.split(",")].map(withoutVersion).filter(Boolean),
      isBase: essential === "yes" || priority === "required",
      dependencies: depends
        .flatMap((field) => field.split(","))
        .map((each) => each.split("|").map(withoutVersion)),
    }));
  return installed;
}

/** The base system, the `wanted` packages, and all that they depend on. */
function withDependencies(wanted: string[]): InstalledPackage[] {
  const all = installedPackages();
  const find = (name: string): InstalledPackage[] => {
    const providers = all.filter(({ names }) => names.includes(name));
    const best =
      providers.find(({ names }) => names[0] === name) ??
      providers.find(({ isBase }) => isBase) ??
      providers[0];
    return best ? [best] : [];
  };
  const found = new Set([...all.filter(({ isBase }) => isBase), ...wanted.flatMap(find)]);
  for (const { dependencies } of found)
    for (const alternatives of dependencies) {
      const [first] = alternatives.flatMap(find);
      if (first) found.add(first);
    }
  return [...found];
}

/** The list of a server's files. It exists once the server is completely unpacked. */
export const fileListOf = (packages: string[]): string => join(UNPACKED, `.${packages.join("+")}.list`);

/** The names of the programs that a stage with these needs may use. Undefined on a system without dpkg. */
export function declaredPrograms(needs: PackageName[]): Set<string> | undefined {
  if (!existsSync("/usr/bin/dpkg-query") || !existsSync("/etc/debian_version")) return undefined;
  const packagesIn = (table: Record<string, string[]>): string[][] => needs.map((name) => table[name] ?? []);
  const ownServers = packagesIn(SERVERS).filter((server) => !existsSync(fileListOf(server)));
  const packages = withDependencies([
    ...PREREQUISITE_PACKAGES,
    ...[...packagesIn(TOOLS), ...ownServers].flat(),
  ]);
  const lists = [
    dpkgQuery("--listfiles", ...packages.map(({ id }) => id)),
    ...packagesIn(SERVERS)
      .map(fileListOf)
      .filter(existsSync)
      .map((list) => readFileSync(list, "utf8")),
  ];
  const files = lists.flatMap((list) => list.match(/\/s?bin\/[^/\n]+$/gm) ?? []);
  return new Set([
    ...TOOLCHAINS,
    ...needs.flatMap((name) => [basename(FILES[name] ?? name), name, ...(COMPANIONS[name] ?? [])]),
    ...files.map((path) => basename(path)),
  ]);
}
