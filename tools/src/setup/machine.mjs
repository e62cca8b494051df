import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root, SetupError } from "./checkout.mjs";

/**
 * @typedef {object} Machine
 * @property {string} platform
 * @property {string} node Node's version.
 * @property {typeof versionOf} versionOf
 */

/**
 * The output of `program --version`, or undefined if that fails.
 * @param {string} program
 */
export function versionOf(program) {
  const { status, stdout } = spawnSync(program, ["--version"], { cwd: root, encoding: "utf8" });
  return status === 0 ? stdout.trim() : undefined;
}

/** @type {Machine} */
const THIS_MACHINE = {
  platform: process.platform,
  node: process.versions.node,
  versionOf,
};

/** @type {(version: string, than: string) => boolean} */
export const isOlder = (version, than) => version.localeCompare(than, "en", { numeric: true }) < 0;

/**
 * Throws if the machine lacks something that the plan needs.
 * @param {import("./plan.mjs").Plan} plan
 */
export function checkMachine(plan, machine = THIS_MACHINE) {
  if (isOlder(machine.node, "20.19"))
    throw new SetupError(`Node 20.19 or newer is needed (this is ${machine.node})`);
  if (!plan.server) return;
  if (machine.platform !== "linux")
    throw new SetupError(
      `Linux is needed (this is ${machine.platform}): use the dev container, or npm run test:unit and npm run build:client, which need only Node`,
    );
  const rust = machine.versionOf("cargo")?.split(" ")[1];
  if (!rust)
    throw new SetupError(
      "a Rust toolchain is needed: install it from https://rustup.rs, then run this again",
    );
  const manifest = readFileSync(join(root, "Cargo.toml"), "utf8");
  const oldest = /^rust-version = "(.*)"/m.exec(manifest)?.[1];
  if (oldest && isOlder(rust, oldest))
    throw new SetupError(`Rust ${oldest} or newer is needed (this is ${rust}): run rustup update`);
  if (machine.versionOf("cc") === undefined)
    throw new SetupError(
      "a C compiler is needed to link the native programs: install gcc (Debian: apt-get install gcc libc6-dev)",
    );
}
