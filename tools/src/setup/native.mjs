// The two Rust workspaces. Setup calls cargo only after a change, because cargo waits for any other build in the same workspace.
import { copyFileSync, linkSync, mkdirSync, readFileSync, renameSync, rmSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { root } from "./checkout.mjs";
import { versionOf } from "./machine.mjs";
import { isFresh, runStep } from "./step.mjs";

/** @import { Step } from "./step.mjs" */
/** @typedef {"dev" | "release"} Profile */

const PROGRAMS = ["creel-engine", "creel-runtime", "creel-shim", "creel-proxy", "creel-lab", "whoami"];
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
 * @param {{ title: string, workspace: string, inputs: string[], artifacts: string[], commands: [string, ...string[]][] }} build
 * @returns {Step}
 */
function cargoStep(profile, { title, workspace, inputs, artifacts, commands }) {
  const dir = `${workspace}/target/${profile === "dev" ? "debug" : profile}`;
  const outputs = artifacts.map((name) => `${dir}/${name}`);
  const variables = Object.entries(process.env).filter(([name]) => COMPILER_VARIABLES.test(name));
  const cwd = join(root, workspace);
  const env = { ...process.env, CARGO_TARGET_DIR: join(cwd, "target") };
  return {
    title: `building ${title} (first time: minutes)`,
    stamp: `build/stamps/${workspace}-${profile}`,
    inputs: [".cargo", ...inputs],
    settings: [commands, versionOf("rustc"), variables.sort()],
    outputs,
    async run(exec) {
      for (const [program, ...args] of commands) await exec(program, args, { cwd, env });
    },
    filesRead: () =>
      outputs.flatMap((path) =>
        parseDepInfo(readFileSync(join(root, `${path.replace(/\.so$/, "")}.d`), "utf8")),
      ),
  };
}

/**
 * Compiles the programs of runtime-native and tools/native.
 * @param {Profile} profile
 */
export function programsStep(profile) {
  const options = ["--locked", "--profile", profile];
  return cargoStep(profile, {
    title: "engine, runtime, shim, proxy and lab",
    workspace: "runtime-native",
    inputs: ["runtime-native", "tools/native", "proto/creel/engine"],
    artifacts: PROGRAMS,
    commands: [
      ["cargo", "build", ...options],
      ["cargo", "rustc", ...options, ...STATIC_WHOAMI],
    ],
  });
}

/**
 * Compiles the Raft addon, at a low priority: it then takes the cores that are idle while the engine's last crate compiles.
 * @param {Profile} profile
 */
export function addonStep(profile) {
  return cargoStep(profile, {
    title: "the Raft server",
    workspace: "node-raft-server",
    inputs: ["Cargo.toml", "Cargo.lock", ".cargo", "native"].map((path) => `node-raft-server/${path}`),
    artifacts: ["libnode_raft_server.so"],
    commands: [["nice", "cargo", "build", "--locked", "--profile", profile]],
  });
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
 * Builds build/native and raft.node concurrently: each build ends with crates that keep only one core busy.
 * @param {Profile | "any"} wanted
 */
export async function buildNative(wanted) {
  /** @type {(stepFor: (profile: Profile) => Step, destination: (name: string) => string) => Promise<void>} */
  const build = async (stepFor, destination) => {
    const cheapest = () => (isFresh(stepFor("release")) ? "release" : "dev");
    const step = stepFor(wanted === "any" ? cheapest() : wanted);
    await runStep(step);
    for (const path of step.outputs) publish(path, destination(basename(path)));
  };
  await Promise.all([
    build(programsStep, (name) => `build/native/${name}`),
    build(addonStep, () => "node-raft-server/raft.node"),
  ]);
}
