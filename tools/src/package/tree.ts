import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { removeTreeSync } from "../../../shared/src/host/remove-tree.ts";
import { root } from "../root.ts";
import { nodeComponents } from "./components.ts";
import { manPage } from "./man.ts";
import { ARCHITECTURES, type NativeBuild, ownBuild, PROGRAMS, toolFor } from "./native-build.ts";
import { NOTICES, noticesOf } from "./notices.ts";
import { compileRestic, resticComponent } from "./restic.ts";

const NODE = join(root, "node_modules/.bin/node");
/** The commands of the npm package. */
const COMMANDS = { creel: "bin/creel", creeld: "bin/creeld", "creeld-setup": "bin/creeld-setup" };
/** Shells and the files that they load completions from, below share/. */
const COMPLETIONS = {
  bash: "bash-completion/completions/creel",
  zsh: "zsh/vendor-completions/_creel",
  fish: "fish/vendor_completions.d/creel.fish",
};

/** The version of every package, from package.json. */
export const version: string = JSON.parse(readFileSync(join(root, "package.json"), "utf8")).version;

const output = (program: string, ...args: string[]) =>
  execFileSync(program, args, { cwd: root, encoding: "utf8", maxBuffer: 1 << 26 });

/** Copies the binaries without debug information. Symbol names are kept for stack traces. */
function copyNative({ architecture, programs, addon, node }: NativeBuild, tree: string): void {
  const copy = (from: string, to: string): void =>
    void execFileSync(toolFor(architecture, "strip"), ["--strip-debug", "-o", join(tree, "build", to), from]);
  mkdirSync(join(tree, "build/native"));
  // Replace the symlink to the checkout's addon with a copy.
  rmSync(join(tree, "build/creeld/raft.node"));
  copy(addon, "creeld/raft.node");
  copy(node, "native/node");
  for (const name of PROGRAMS) copy(join(programs, name), `native/${name}`);
}

function bundleLab(tree: string): void {
  const banner =
    'import{createRequire as requireFrom}from"node:module";const require=requireFrom(import.meta.url);';
  execFileSync(join(root, "node_modules/.bin/esbuild"), [
    join(root, "tools/src/lab/main.ts"),
    ...["--bundle", "--platform=node", "--format=esm", "--log-level=warning", "--minify-whitespace"],
    ...[`--outfile=${join(tree, "build/lab/main.mjs")}`, `--banner:js=${banner}`],
  ]);
}

/** Writes the man pages, and returns their paths below `share`. */
function writeManual(share: string): string[] {
  const creeld = output(join(root, "bin/creeld"), "--help");
  const commands = output(NODE, "cli/src/help-texts.ts").split("\f");
  const pages = [manPage(creeld, 8, version), ...commands.map((help) => manPage(help, 1, version))];
  return pages.map(({ name, text }) => {
    const path = `man/man${name.at(-1)}/${name}`;
    mkdirSync(dirname(join(share, path)), { recursive: true });
    writeFileSync(join(share, path), text);
    return path;
  });
}

/**
 * Writes the files of an installation to `tree`: Node, the programs, and `share/` with completions and man pages. It is
 * arranged like a checkout, where creeld and creel find their parts. Without `restic`, nodes use the system's.
 */
export function writeTree(tree: string, build: NativeBuild = ownBuild(), { restic = false } = {}): void {
  removeTreeSync(tree);
  const copy = (from: string, to: string) => cpSync(join(root, from), join(tree, to), { recursive: true });
  const unmapped = (path: string) => !path.endsWith(".map");
  for (const name of ["creeld", "creel"])
    cpSync(join(root, "build", name), join(tree, "build", name), { recursive: true, filter: unmapped });
  copyNative(build, tree);
  if (restic) compileRestic(build.architecture, resolve(tree, "build/native/restic"));
  bundleLab(tree);
  for (const name of Object.keys(COMMANDS)) copy(`deploy/bin/${name}`, `bin/${name}`);
  copy("deploy/bin/lab", "tools/lab");
  copy("deploy/systemd", "systemd");
  copy("LICENSE", "LICENSE");
  const components = [
    ...nodeComponents(build.architecture),
    ...(restic ? [resticComponent(build.architecture)] : []),
  ];
  writeFileSync(join(tree, NOTICES), noticesOf(components));
  copy("README.md", "README.md");
  for (const [shell, path] of Object.entries(COMPLETIONS)) {
    const file = join(tree, "share", path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, output(join(root, "bin/creel"), "completion", shell));
  }
  const pages = writeManual(join(tree, "share"));
  const { description, license } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const manifest = {
    name: "creel",
    version,
    description,
    license,
    bin: COMMANDS,
    man: pages.map((path) => `share/${path}`),
    os: ["linux"],
    cpu: [ARCHITECTURES[build.architecture].npm],
    libc: ["glibc"],
  };
  writeFileSync(join(tree, "package.json"), `${JSON.stringify(manifest, undefined, 2)}\n`);
}
