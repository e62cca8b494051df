// Hides the programs that a stage does not declare, so that a missing package fails on every machine and not only on a fresh one.
import { execFileSync } from "node:child_process";
import {
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, isAbsolute, join } from "node:path";
import { removeTreeSync } from "../../../shared/src/host/remove-tree.ts";
import { MEMORY_DIR } from "../lab/lab.ts";
import { root } from "../root.ts";
import { LINTERS, UNPACKED, WRAPPERS } from "../servers.ts";
import { asRoot, isRoot, rootPath, rustHomes } from "../setup/sudo.mjs";
import type { PackageName } from "./packages.ts";
import { declaredPrograms } from "./programs.ts";
import type { Stage } from "./stage.ts";

/** Mounts each directory of whiteouts over its directory of programs, up to the argument `--`, and runs the rest. */
const MOUNT_OVERLAYS = `while [ "$1" != -- ]; do mount -t overlay -o "lowerdir=$1:$2" hidden "$2"; shift 2; done
  shift; unset SUDO_UID SUDO_GID SUDO_USER; exec "$@"`;

/** Makes a stage that needs root without declaring it fail for root too. Root still reaches the files of any checkout. */
const WITHOUT_PRIVILEGES = ["setpriv", "--inh-caps=-all", "--bounding-set=-all,+dac_override,+fowner"];

const isWithin = (dir: string, parent: string): boolean => `${dir}/`.startsWith(`${parent}/`);

/** Whether a directory has the checkout's own files, as bin does, and not programs that setup has installed for tests. */
const isOwn = (dir: string): boolean =>
  isWithin(dir, root) &&
  ![UNPACKED, WRAPPERS, LINTERS, join(root, "node_modules")].some((parent) => isWithin(dir, parent));

/** The PATH of stages, which is the same whether or not the user has added Creel's programs. Tests call those by their paths. */
const stagePath = (): string[] =>
  rootPath()
    .split(":")
    .filter((dir) => isAbsolute(dir) && existsSync(dir) && !isOwn(realpathSync(dir)));

/** The directories of the PATH, without those that setup fills from the lock file. */
function programDirectories(): string[] {
  const dirs = stagePath().filter((dir) => !dir.includes("/node_modules/"));
  return [...new Set(dirs.map((dir) => realpathSync(dir)))];
}

/** A name such as `awk` or `cc` is in no package: update-alternatives creates it for any program that offers it. */
function withAlternatives(declared: Set<string>): Set<string> {
  const dir = "/var/lib/dpkg/alternatives";
  const names = readdirSync(dir).flatMap((group) => {
    const paths = readFileSync(join(dir, group), "utf8").match(/\/s?bin\/[^/\n]+$/gm) ?? [];
    const programs = paths.map((path) => basename(path));
    return programs.some((name) => declared.has(name)) ? programs : [];
  });
  return declared.union(new Set(names));
}

/** The variables with which root uses the caller's checkout and toolchain. */
function rootVariables(): Record<string, string> {
  if (isRoot()) return {};
  return {
    ...rustHomes(),
    NODE_COMPILE_CACHE: "/var/cache/creel-test/node",
    // Otherwise `git status` replaces the index with one that root owns.
    GIT_OPTIONAL_LOCKS: "0",
    GIT_CONFIG_COUNT: "1",
    GIT_CONFIG_KEY_0: "safe.directory",
    GIT_CONFIG_VALUE_0: root,
  };
}

/**
 * Wraps the commands of stages. As root, a stage gets a mount namespace in which undeclared programs do not exist, even by their
 * absolute paths. Otherwise it gets a PATH with only the declared ones.
 */
export class Sandbox {
  readonly #canMount: boolean;
  readonly #prefixes = new Map<string, string[]>();
  readonly #temporary: string[] = [];

  constructor(canMount: boolean) {
    this.#canMount = canMount;
  }

  wrap(stage: Stage): Stage {
    const needs = stage.needs ?? [];
    const runsAsRoot = Boolean(stage.root) || (this.#canMount && isRoot());
    const key = JSON.stringify([runsAsRoot, needs]);
    const prefix = this.#prefixes.get(key) ?? this.#prefix(needs, runsAsRoot);
    this.#prefixes.set(key, prefix);
    // Cargo compiles as the caller, and runs only the test programs as root. Before `test`, a later --config would replace this one.
    if (stage.command[0] === "cargo" && stage.root) {
      const runner = `--config=target.'cfg(unix)'.runner=${JSON.stringify(prefix)}`;
      return { ...stage, command: stage.command.toSpliced(2, 0, runner) };
    }
    const limits = runsAsRoot && !stage.root ? WITHOUT_PRIVILEGES : [];
    return { ...stage, command: [...prefix, ...limits, ...stage.command] };
  }

  remove(): void {
    for (const dir of this.#temporary.splice(0)) removeTreeSync(dir);
  }

  #prefix(needs: PackageName[], runsAsRoot: boolean): string[] {
    const declared = declaredPrograms(needs);
    const visible = declared && withAlternatives(declared);
    if (!runsAsRoot) return visible ? ["env", `PATH=${this.#links(visible)}`] : [];
    const overlays = visible ? this.#whiteouts(visible) : [];
    return asRoot(["unshare", "--mount", "sh", "-ec", MOUNT_OVERLAYS, "sh", ...overlays, "--"], {
      PATH: stagePath().join(":"),
      ...rootVariables(),
    });
  }

  #directoryIn(parent: string): string {
    const dir = mkdtempSync(join(parent, "creel-programs-"));
    this.#temporary.push(dir);
    return dir;
  }

  #links(visible: Set<string>): string {
    const links = this.#directoryIn(tmpdir());
    const dirs = programDirectories();
    for (const name of visible) {
      const program = dirs.map((dir) => join(dir, name)).find(existsSync);
      if (program) symlinkSync(program, join(links, name));
    }
    return `${join(root, "node_modules/.bin")}:${links}`;
  }

  /** A whiteout is the character device 0:0, which any user may create, though not on an overlay such as a container's /tmp. */
  #whiteouts(visible: Set<string>): string[] {
    const layers = this.#directoryIn(MEMORY_DIR);
    const whiteout = join(layers, "whiteout");
    execFileSync("mknod", [whiteout, "c", "0", "0"]);
    return programDirectories().flatMap((dir, index) => {
      const hidden = readdirSync(dir, { withFileTypes: true }).filter(
        (entry) => !entry.isDirectory() && !visible.has(entry.name),
      );
      const layer = join(layers, String(index));
      mkdirSync(layer);
      for (const { name } of hidden) linkSync(whiteout, join(layer, name));
      return hidden.length > 0 ? [layer, dir] : [];
    });
  }
}
