// Everything is built as the user. Only labs, apt and the tests that need root run through sudo.
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { existsSync, statSync } from "node:fs";
import { homedir, userInfo } from "node:os";
import { join } from "node:path";
import { root } from "./checkout.mjs";

/** Well within the 5 to 15 minutes for which sudo remembers a password. */
const REFRESH_MS = 30_000;
/** Settings of Creel, of the toolchains and of downloads, which sudo would remove. */
const KEPT_VARIABLES =
  /^(CI|TMPDIR|DOCKER_CONFIG|(CREEL|CARGO|RUST|RUSTUP|NODE|PIP|SSL)_\w+|GO[A-Z]+|\w+_CA_BUNDLE|\w+_proxy|\w+_PROXY|npm_config_(registry|userconfig))$/;
const SYSTEM_PATH = ["/usr/local/sbin", "/usr/sbin", "/sbin"];

export const isRoot = () => process.getuid?.() === 0;

/** The PATH, with the directories that Debian gives only to root. */
export const rootPath = () =>
  [...new Set([...(process.env.PATH ?? "").split(":"), ...SYSTEM_PATH])].join(":");

/**
 * The command line that runs `command` as root, with the caller's PATH and further `variables`.
 * @param {string[]} command
 * @param {Record<string, string>} variables
 * @returns {[string, ...string[]]}
 */
export function asRoot(command, variables = {}) {
  const assignments = Object.entries({ PATH: rootPath(), ...variables }).map((pair) => pair.join("="));
  if (isRoot()) return ["env", ...assignments, ...command];
  const kept = Object.keys(process.env).filter((name) => KEPT_VARIABLES.test(name));
  const options = kept.length > 0 ? [`--preserve-env=${kept.join(",")}`] : [];
  return ["sudo", "--set-home", ...options, "env", ...assignments, ...command];
}

/**
 * Asks for the sudo password now, and keeps it valid while this process runs, so that no prompt waits behind a long build.
 * Returns why root is not available, or undefined.
 * @param {string} purpose
 */
export function acquireRoot(purpose) {
  if (isRoot()) return undefined;
  if (spawnSync("sudo", ["--version"]).error)
    return "you are not root, and sudo is not installed: run this as root";
  console.error(`Creel builds as ${userInfo().username}, and uses sudo only ${purpose}.`);
  // Not `sudo -v`, which asks for a password even if commands need none.
  if (spawnSync("sudo", ["true"], { stdio: "inherit" }).status !== 0)
    return "sudo failed: run this in a terminal as a user who may use sudo, or as root";
  if (spawnSync("sudo", ["-n", "true"], { stdio: "ignore" }).status !== 0)
    console.error(
      "Warning: sudo does not remember passwords on this machine, so it will ask again after the build.",
    );
  else setInterval(() => spawn("sudo", ["-n", "true"], { stdio: "ignore" }), REFRESH_MS).unref();
  return undefined;
}

/** Under `sudo npm …` in a user's own checkout, continues as that user, whose Rust toolchain sudo has removed from the PATH. */
export function returnToCaller() {
  const { env } = process;
  const [uid, gid] = [Number(env.SUDO_UID), Number(env.SUDO_GID)];
  if (!isRoot() || !uid || statSync(root).uid !== uid) return;
  process.setgroups?.(
    execFileSync("id", ["-G", String(uid)], { encoding: "utf8" })
      .split(" ")
      .map(Number),
  );
  process.setgid?.(gid);
  process.setuid?.(uid);
  // npm has derived these paths from root's home.
  for (const name of Object.keys(env))
    if (/^(SUDO_\w+|npm_config_(cache|userconfig))$/.test(name)) delete env[name];
  const user = userInfo();
  Object.assign(env, { HOME: user.homedir, USER: user.username, LOGNAME: user.username });
  env.PATH = `${env.PATH}:${join(rustHomes().CARGO_HOME, "bin")}`;
}

/** Where the caller's Rust toolchain is, for commands that run with root's home. */
export const rustHomes = () => ({
  CARGO_HOME: process.env.CARGO_HOME ?? join(homedir(), ".cargo"),
  RUSTUP_HOME: process.env.RUSTUP_HOME ?? join(homedir(), ".rustup"),
});

/** Gives the caller what tests have built or downloaded as root in the caller's directories. */
export function reclaimOutput() {
  if (isRoot()) return;
  const { uid, gid } = userInfo();
  const dirs = [
    ...[".git", "build", "target", "node_modules/.creel"].map((dir) => join(root, dir)),
    rustHomes().CARGO_HOME,
  ];
  const own = dirs.filter((dir) => existsSync(dir) && statSync(dir).uid === uid);
  const chown = ["chown", "--no-dereference", `${uid}:${gid}`];
  spawnSync("sudo", ["-n", "find", ...own, "-xdev", "-uid", "0", "-exec", ...chown, "{}", "+"], {
    stdio: "inherit",
  });
}
