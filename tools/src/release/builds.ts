// The native parts of a release: compiled here, or taken from a folder.
import { execFileSync, spawnSync } from "node:child_process";
import { copyFileSync, existsSync } from "node:fs";
import { join } from "node:path";
import {
  ARCHITECTURES,
  type Architecture,
  architectureOf,
  isOwn,
  type NativeBuild,
  ownBuild,
  PROGRAMS,
  targetOf,
  toolFor,
} from "../package/native-build.ts";
import { nodePackage } from "../package/node.ts";
import { root } from "../root.ts";

/**
 * Reads a build from a folder with the programs and raft.node. For this machine's architecture, raft.node defaults
 * to the checkout's.
 */
export function buildIn(programs: string): NativeBuild {
  const architecture = architectureOf(join(programs, "creel-engine"));
  const given = join(programs, "raft.node");
  const addon = !existsSync(given) && isOwn(architecture) ? join(root, "node-raft-server/raft.node") : given;
  for (const file of [addon, ...PROGRAMS.map((name) => join(programs, name))])
    if (architectureOf(file) !== architecture)
      throw new Error(`${file} is not for ${architecture}, as creel-engine is`);
  return { architecture, programs, addon, node: join(nodePackage(architecture), "bin/node") };
}

/** What to install before this machine can compile for the architecture; undefined if it can. */
export function missingFor(architecture: Architecture, env = process.env): string | undefined {
  if (isOwn(architecture)) return undefined;
  const [gcc, target] = [toolFor(architecture, "gcc"), targetOf(architecture)];
  if (spawnSync(gcc, ["--version"], { env }).status !== 0)
    return `apt install gcc-${ARCHITECTURES[architecture].machine.replace("_", "-")}-linux-gnu libc6-dev-${architecture}-cross`;
  const library = execFileSync("rustc", ["--print", "target-libdir", "--target", target], {
    env,
    encoding: "utf8",
  });
  return existsSync(library.trim()) ? undefined : `rustup target add ${target}`;
}

/** Cross-compiles. Returns a folder for {@link buildIn}, which also has `whoami`. */
export function crossCompile(
  architecture: Architecture,
  profile: "dev" | "release",
  env = process.env,
): string {
  const target = targetOf(architecture);
  const dir = join(root, "build/cross");
  const programs = join(dir, target, profile === "dev" ? "debug" : profile);
  const linker = `CARGO_TARGET_${target.replaceAll("-", "_").toUpperCase()}_LINKER`;
  const cargo = (command: string, ...more: string[]): void =>
    void execFileSync("cargo", [command, "--locked", `--profile=${profile}`, `--target=${target}`, ...more], {
      cwd: root,
      env: { ...env, CARGO_TARGET_DIR: dir, [linker]: toolFor(architecture, "gcc") },
      stdio: ["ignore", "inherit", "inherit"],
    });
  cargo("build");
  cargo("rustc", "-p", "creel-whoami", "--bin", "whoami", "--", "-Ctarget-feature=+crt-static");
  copyFileSync(join(programs, "libnode_raft_server.so"), join(programs, "raft.node"));
  return programs;
}

/** Compiles optimized programs. */
export function compile(architecture: Architecture): NativeBuild {
  if (!isOwn(architecture)) return buildIn(crossCompile(architecture, "release"));
  execFileSync(process.execPath, [join(root, "tools/setup.mjs"), "build"], { stdio: "inherit" });
  return ownBuild();
}
