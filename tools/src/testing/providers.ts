// What stages need beyond the machine's packages. To add one, add its name to `ProvidedName` in packages.ts, and its entry here.
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, rmSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import { debianMirror, unpackPackages, unpackWithLibraries } from "../debian-packages.ts";
import { buildTree, type DebianRelease, treePath } from "../lab/servers/tree.ts";
import { targetOf } from "../package/native-build.ts";
import { LINTERS, UNPACKED, WRAPPERS } from "../servers.ts";
import { rootPath } from "../setup/sudo.mjs";
import type { PackageName, ProvidedName } from "./packages.ts";

export interface Provider {
  /** What `get` uses. Providers run in the order of their table, after all tools and servers. */
  uses?: PackageName[];
  /** Must be fast and have no side effects. */
  isAvailable(): boolean;
  /**
   * Installs it, as the user, if it is not available. If it throws, stages are skipped with that message as the
   * reason.
   */
  get(): void;
}

/** The programs of that name on root's PATH. An absolute path is only looked up. */
export const findPrograms = (name: string): string[] =>
  rootPath()
    .split(":")
    .map((dir) => resolve(dir, name))
    .filter(existsSync);

const DOCKER_LINK = join(WRAPPERS, "docker");
/** Debian 12's client is 20.10, which builds without buildx and rejects compose files that have no version. */
const OLDEST_DOCKER = 23;

function isNewDocker(program: string): boolean {
  const { stdout } = spawnSync(program, ["--version"], { encoding: "utf8" });
  return Number(/^Docker version (\d+)/.exec(stdout ?? "")?.[1]) >= OLDEST_DOCKER;
}

/** Debian 13's client, or on another system such as Ubuntu the one of its own release. */
function unpackDocker(): string {
  const isDebian = hasDebianMirror();
  const dir = join(UNPACKED, isDebian ? "docker-cli" : "docker.io");
  if (isDebian) unpackPackages(dir, "trixie", ["docker-cli"]);
  else unpackWithLibraries(dir, ["docker.io"]);
  const client = join(dir, "usr/bin/docker");
  if (isNewDocker(client)) return client;
  throw new Error(`apt has no client of version ${OLDEST_DOCKER} or newer: install one`);
}

/** Puts a client first on the PATH, before that of the unpacked dockerd. */
function linkDocker(): void {
  rmSync(DOCKER_LINK, { force: true });
  const client = findPrograms("docker").find(isNewDocker) ?? unpackDocker();
  mkdirSync(WRAPPERS, { recursive: true });
  symlinkSync(client, DOCKER_LINK);
}

function hasDebianMirror(): boolean {
  try {
    return Boolean(debianMirror());
  } catch {
    // `get` reports the reason.
    return false;
  }
}

function hasRustTarget(target: string): boolean {
  const { stdout } = spawnSync("rustc", ["--print", "target-libdir", "--target", target], {
    encoding: "utf8",
  });
  return existsSync(stdout?.trim() ?? "");
}

const serverTree = (release: DebianRelease): Provider => ({
  uses: ["debian-archive", "mmdebstrap"],
  isAvailable: () => existsSync(treePath(release)),
  get: () => buildTree(release),
});

export const PROVIDERS: Record<ProvidedName, Provider> = {
  // For tests that unpack or bootstrap a Debian release, whatever the machine's own is.
  "debian-archive": { isAvailable: hasDebianMirror, get: debianMirror },
  docker: { isAvailable: () => existsSync(DOCKER_LINK), get: linkDocker },
  "debian-12-server": serverTree(12),
  "debian-13-server": serverTree(13),
  micromamba: {
    isAvailable: () => findPrograms("micromamba").length > 0,
    get() {
      throw new Error("install it yourself, as docs/contributors/test-setup.md says");
    },
  },
  actionlint: {
    uses: ["micromamba"],
    isAvailable: () => findPrograms("actionlint").length > 0 || existsSync(join(LINTERS, "bin/actionlint")),
    get: () =>
      execFileSync("micromamba", [
        "create",
        "-qy",
        "-p",
        LINTERS,
        "-c",
        "conda-forge",
        "actionlint",
        "shellcheck",
      ]),
  },
  "rust-arm64": {
    isAvailable: () => hasRustTarget(targetOf("arm64")),
    get: () => execFileSync("rustup", ["target", "add", targetOf("arm64")]),
  },
};
