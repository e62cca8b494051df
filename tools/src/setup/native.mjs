// The Rust build. Setup calls cargo only after a change, because cargo waits for any other build in the workspace.
import { copyFileSync, linkSync, mkdirSync, readFileSync, renameSync, rmSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { root } from "./checkout.mjs";
import { versionOf } from "./machine.mjs";
import { isFresh, runStep } from "./step.mjs";

/** @import { Step } from "./step.mjs" */
/** @typedef {"dev" | "release"} Profile */

const ADDON = "libnode_raft_server.so";
const DEMO_PROGRAMS = ["creel-engine", "creel-shim", "creel-lab"];
const OTHER_PROGRAMS = ["creel-proxy", "creel-runtime"];
const INPUTS = [
  ...[".cargo", "Cargo.toml", "Cargo.lock", "proto/creel/engine"],
  ...["runtime-native", "node-raft-server/native", "tools/native"],
];
const STATIC_WHOAMI = ["-p", "creel-whoami", "--bin", "whoami", "--", "-C", "target-feature=+crt-static"];
const COMPILER_VARIABLES = /^(CARGO_PROFILE_\w+|\w*RUSTFLAGS|RUSTC|CC|CFLAGS)$/;

/**
 * The sources in a dep-info file, which cargo writes next to each artifact in Makefile syntax.
 * @param {string} text
 */
export function parseDepInfo(text) {
  const [_target, ...sources] = text.trim().split(/(?<!\\)\s+/);
  return sources.map((path) => path.replaceAll("\\ ", " "));
}

/**
 * @param {Profile} profile
 * @param {"demo" | "all"} scope
 * @returns {Step}
 */
function cargoStep(profile, scope) {
  const programs = scope === "demo" ? DEMO_PROGRAMS : [...DEMO_PROGRAMS, ...OTHER_PROGRAMS];
  const options = ["--locked", "--profile", profile];
  // Selecting targets rather than packages keeps the dependencies' features the same, so both scopes share them.
  const commands = [
    ["build", ...options, "--lib", ...programs.map((name) => `--bin=${name}`)],
    ["rustc", ...options, ...STATIC_WHOAMI],
  ];
  const dir = `target/${profile === "dev" ? "debug" : profile}`;
  const outputs = [...programs, "whoami", ADDON].map((name) => `${dir}/${name}`);
  const variables = Object.entries(process.env).filter(([name]) => COMPILER_VARIABLES.test(name));
  const env = {
    ...process.env,
    CARGO_TARGET_DIR: join(root, "target"),
    CARGO_TERM_COLOR: "never",
    CARGO_TERM_PROGRESS_WHEN: "always",
    CARGO_TERM_PROGRESS_WIDTH: "80",
  };
  return {
    title: "compiling the native programs",
    stamp: `build/stamps/native-${scope}-${profile}`,
    inputs: INPUTS,
    settings: [commands, versionOf("rustc"), variables.sort()],
    outputs,
    async run(exec) {
      for (const args of commands) await exec("cargo", args, { env });
    },
    filesRead: () =>
      outputs.flatMap((path) =>
        parseDepInfo(readFileSync(join(root, `${path.replace(/\.so$/, "")}.d`), "utf8")),
      ),
  };
}

/**
 * Hard-links an artifact, so that a later `cargo build` does not change it. Atomic, since a test may be running the old one.
 * @type {(artifact: string, destination: string) => void}
 */
function publish(artifact, destination) {
  const [from, to] = [join(root, artifact), join(root, destination)];
  if (statSync(to, { throwIfNoEntry: false })?.ino === statSync(from).ino) return;
  const staged = `${to}.new`;
  mkdirSync(dirname(to), { recursive: true });
  rmSync(staged, { force: true });
  try {
    linkSync(from, staged);
  } catch {
    // target/ is on another mount, as in the dev container.
    copyFileSync(from, staged);
  }
  renameSync(staged, to);
}

/**
 * Builds build/native and raft.node. `any` and `demo` reuse a complete build of either profile if it is up to date.
 * @param {Profile | "any" | "demo"} wanted
 */
export async function buildNative(wanted) {
  const step =
    wanted === "dev" || wanted === "release"
      ? cargoStep(wanted, "all")
      : ([cargoStep("release", "all"), cargoStep("dev", "all")].find((each) => isFresh(each)) ??
        cargoStep("dev", wanted === "demo" ? "demo" : "all"));
  await runStep(step);
  const built = new Map(step.outputs.map((path) => [basename(path), path]));
  for (const [name, path] of built)
    publish(path, name === ADDON ? "node-raft-server/raft.node" : `build/native/${name}`);
  // A program from an earlier build may not match the new ones. tools/lab compiles it when it is missing.
  for (const name of OTHER_PROGRAMS)
    if (!built.has(name)) rmSync(join(root, "build/native", name), { force: true });
}
