// Entry point of `npm start`, `npm test`, `npm run build`, `package` and `release`: runs on any Node from 20.19 on, checks the
// machine, brings dependencies and native programs up to date, then hands over to the pinned Node with the named program of
// tools/.
import { spawn, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  copyFileSync,
  existsSync,
  linkSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("..", import.meta.url));
const node = join(root, "node_modules/.bin/node");
const [command = "start", ...args] = process.argv.slice(2);

const fail = (sentence) => {
  console.error(`creel: ${sentence}`);
  process.exit(1);
};

function checkMachine() {
  if (process.platform !== "linux")
    fail(`Linux is needed: containers are the kernel's (this is ${process.platform})`);
  const [major, minor] = process.versions.node.split(".").map(Number);
  if (major < 20 || (major === 20 && minor < 19))
    fail(`Node 20.19 or newer is needed (this is ${process.versions.node})`);
  if (["start", "test"].includes(command) && process.getuid() !== 0) {
    fail("root is needed to make namespaces, mounts and cgroups: run it as root, for example with sudo -E");
  }
  const cargo = spawnSync("cargo", ["--version"], { encoding: "utf8" });
  if (cargo.status !== 0)
    fail("a Rust toolchain is needed: install it from https://rustup.rs, then run this again");
  const manifest = readFileSync(join(root, "runtime-native/Cargo.toml"), "utf8");
  const [oldest, found] = [/^rust-version = "(.*)"/m.exec(manifest)[1], cargo.stdout.split(" ")[1]];
  if (found.localeCompare(oldest, "en", { numeric: true }) < 0)
    fail(`Rust ${oldest} or newer is needed (this is ${found}): run rustup update`);
  if (spawnSync("cc", ["--version"]).status !== 0) {
    fail(
      "a C compiler is needed to link the native programs: install gcc (Debian: apt-get install gcc libc6-dev)",
    );
  }
}

/** The steps that run, some at the same time: title, start, last line of the output, and the process. */
const running = new Set();

function showRunning() {
  const line = [...running]
    .map(({ title, started, last }) => `· ${title} … ${secondsSince(started)} ${last}`)
    .join("  ");
  process.stderr.write(`\r\x1b[K${line.slice(0, (process.stderr.columns ?? 100) - 1)}`);
}

const secondsSince = (started) => `${Math.round((Date.now() - started) / 1000)} s`;

/** Runs a program and shows its elapsed time in one line. Its output, the result, is shown only if it fails. */
function step(title, program, programArgs, options = {}) {
  return new Promise((resolve) => {
    const live = process.stderr.isTTY;
    const child = spawn(program, programArgs, { cwd: root, stdio: ["ignore", "pipe", "pipe"], ...options });
    const state = { title, started: Date.now(), last: "", child };
    let output = "";
    if (!live) console.error(`· ${title} …`);
    running.add(state);
    const timer = setInterval(
      () =>
        live ? showRunning() : console.error(`· ${title} … ${secondsSince(state.started)} ${state.last}`),
      live ? 250 : 20_000,
    );
    const keep = (chunk) => {
      output = (output + chunk).slice(-20_000);
      state.last = output.trimEnd().split("\n").at(-1)?.trim().slice(0, 60) ?? "";
    };
    child.stdout.on("data", keep);
    child.stderr.on("data", keep);
    const end = (error) => {
      clearInterval(timer);
      running.delete(state);
      if (live) process.stderr.write("\r\x1b[K");
      if (error) {
        for (const other of running) other.child.kill();
        console.error(output);
        fail(`${title} failed (${error}): see its output above, fix the cause, and run the command again`);
      }
      console.error(`✓ ${title} (${secondsSince(state.started)})`);
      resolve(output);
    };
    child.on("error", (error) => end(error.message));
    child.on("close", (code) => end(code === 0 ? undefined : `exit status ${code}`));
  });
}

const SCRIPT_SOURCES = /\.(tsx?|css|html|svg|json)$/;
const NATIVE_SOURCES = /\.(rs|toml|lock|proto|json|bpf)$/;

/** A digest of the files below the named paths; what is built of them is built again only when it changes. */
function digest(paths, names = NATIVE_SOURCES) {
  const hash = createHash("sha256");
  const visit = (path) => {
    for (const entry of readdirSync(path, { withFileTypes: true }).sort((a, b) =>
      a.name < b.name ? -1 : 1,
    )) {
      if (["target", "node_modules", "test", "tests"].includes(entry.name)) continue;
      const full = join(path, entry.name);
      if (entry.isDirectory()) visit(full);
      else if (names.test(entry.name)) hash.update(relative(root, full)).update(readFileSync(full));
    }
  };
  for (const path of paths) visit(join(root, path));
  return hash.digest("hex");
}

const stampDir = join(root, "node_modules/.creel");
const fresh = (name, value, outputs) =>
  outputs.every((path) => existsSync(join(root, path))) &&
  existsSync(join(stampDir, name)) &&
  readFileSync(join(stampDir, name), "utf8") === value;
function stamp(name, value) {
  mkdirSync(stampDir, { recursive: true });
  writeFileSync(join(stampDir, name), value);
}

async function installDependencies() {
  // npm has installed them before it calls this.
  if (command === "prepare" && existsSync(node)) return;
  const lock = createHash("sha256")
    .update(readFileSync(join(root, "package-lock.json")))
    .digest("hex");
  if (fresh("npm", lock, ["node_modules/.bin/node"])) return;
  // Settings of `npm install --global git+…` are not meant for this.
  const env = { ...process.env, npm_config_global: "false" };
  const options = ["--no-audit", "--no-fund", "--loglevel=error"];
  await step("installing npm dependencies", "npm", ["ci", ...options], { env });
  stamp("npm", lock);
}

/** Programs are looked for where cargo puts them by default. */
function cargoEnvironment() {
  const { CARGO_TARGET_DIR: _, ...env } = process.env;
  return env;
}

/**
 * The profile that cargo builds with, and its folder in target/: optimized for what is installed or measured and for the long
 * tests. Else `dev`, which compiles several times faster; the demonstration takes an optimized build that is up to date.
 */
function profile(isFresh) {
  const optimized = {
    start: () => isFresh("release"),
    test: () => args.includes("--long"),
    build: () => true,
    package: () => true,
    prepare: () => true,
  };
  return optimized[command]() ? { name: "release", dir: "release" } : { name: "dev", dir: "debug" };
}

async function buildAddon() {
  if (command === "release") return;
  const value = digest(["node-raft-server"]);
  const library = (dir) => `node-raft-server/target/${dir}/libnode_raft_server.so`;
  const isFresh = (dir) => fresh(`raft-${dir}`, value, [library(dir)]);
  const { name, dir } = profile(isFresh);
  if (!isFresh(dir)) {
    // With a lower priority, so that it takes the cores that are idle while the engine's last crate compiles.
    await step(
      "building the Raft server (first time: minutes)",
      "nice",
      ["cargo", "build", "--locked", "--profile", name],
      {
        cwd: join(root, "node-raft-server"),
        env: cargoEnvironment(),
      },
    );
    stamp(`raft-${dir}`, value);
  }
  if (fresh("raft", dir + value, ["node-raft-server/raft.node"])) return;
  // A process may have the old file mapped: it is replaced, not written to.
  copyFileSync(join(root, library(dir)), join(root, "node-raft-server/raft.node.new"));
  renameSync(join(root, "node-raft-server/raft.node.new"), join(root, "node-raft-server/raft.node"));
  stamp("raft", dir + value);
}

/** Builds the native programs; build/native has those of the profile. */
async function buildPrograms() {
  if (command === "release") return;
  const value = digest(["runtime-native", "tools/native", "proto"]);
  const programs = ["creel-engine", "creel-runtime", "creel-shim", "creel-proxy", "creel-lab", "whoami"];
  const outputs = (dir) => programs.map((name) => `runtime-native/target/${dir}/${name}`);
  const isFresh = (dir) => fresh(`native-${dir}`, value, outputs(dir));
  const { name, dir } = profile(isFresh);
  if (!isFresh(dir)) {
    const options = { cwd: join(root, "runtime-native"), env: cargoEnvironment() };
    const args = ["--locked", "--profile", name];
    await step(
      "building engine, runtime, shim, proxy and lab (first time: minutes)",
      "cargo",
      ["build", ...args],
      options,
    );
    const whoami = ["-p", "creel-whoami", "--bin", "whoami", "--", "-C", "target-feature=+crt-static"];
    await step("building the whoami server, static", "cargo", ["rustc", ...args, ...whoami], options);
    stamp(`native-${dir}`, value);
  }
  // Links to the files, not to cargo's directory: later builds by cargo alone replace what is there. Only what differs is
  // replaced, and at once, as tests may run these programs.
  const directory = join(root, "build/native");
  mkdirSync(directory, { recursive: true });
  for (const path of outputs(dir)) {
    const link = join(directory, basename(path));
    if (statSync(link, { throwIfNoEntry: false })?.ino === statSync(join(root, path)).ino) continue;
    rmSync(`${link}.new`, { force: true });
    linkSync(join(root, path), `${link}.new`);
    renameSync(`${link}.new`, link);
  }
}

/** While the compilers run, since it mostly waits for the network. */
async function installTestPackages() {
  const program = join(root, "tools/test-packages.ts");
  const options = args.filter((arg) => arg === "--long");
  const output = await step("installing the Debian packages that tests use", node, [program, ...options]);
  if (/^Warning: cannot /m.test(output)) console.error(output);
}

/** Bundles a program in TypeScript to `output`, unless that is newer than the sources. */
async function bundle(name, main, sources, output, ...format) {
  const lock = readFileSync(join(root, "package-lock.json"));
  const value = createHash("sha256").update(digest(sources, SCRIPT_SOURCES)).update(lock).digest("hex");
  if (fresh(name, value, [output])) {
    // After a change of branches and back the sources are newer but the same; bin/ compares the times.
    utimesSync(join(root, output), new Date(), new Date());
    return;
  }
  rmSync(join(root, dirname(output)), { recursive: true, force: true });
  await step(`bundling ${name}`, join(root, "node_modules/.bin/esbuild"), [
    main,
    ...["--bundle", "--platform=node", `--outdir=${dirname(output)}`, "--log-level=warning"],
    // Names are kept for stack traces.
    ...["--minify-whitespace", "--minify-syntax", "--sourcemap", "--sources-content=false"],
    ...format,
  ]);
  stamp(name, value);
}

/**
 * `npm install --global git+…` first installs its clone of the repository as a link, at the path where it then unpacks the
 * package: without a folder in the link's place it would overwrite the clone while it reads it.
 */
function replaceLinkToClone() {
  if (process.env.npm_config_global !== "true") return;
  const installed = join(process.env.npm_config_global_prefix ?? "", "lib/node_modules/creel");
  if (!lstatSync(installed, { throwIfNoEntry: false })?.isSymbolicLink()) return;
  if (resolve(dirname(installed), readlinkSync(installed)) !== resolve(root)) return;
  unlinkSync(installed);
  mkdirSync(installed);
}

/** From a bundle creeld starts faster and takes a fifth less memory (docs/performance.md). */
async function bundleDaemon() {
  const sources = ["shared", "node-raft-server/src", "manager", "worker", "builder", "bus", "api", "daemon"];
  // Libraries in CommonJS call require for Node's own modules.
  const banner =
    'import{createRequire as requireFrom}from"node:module";const require=requireFrom(import.meta.url);';
  const format = ["--format=esm", "--splitting", "--out-extension:.js=.mjs", `--banner:js=${banner}`];
  await bundle("creeld", "daemon/src/main.ts", sources, "build/creeld/main.mjs", ...format);
  const addon = join(root, "build/creeld/raft.node");
  // Before a release has compiled the addon, the link leads nowhere.
  if (!lstatSync(addon, { throwIfNoEntry: false })) symlinkSync("../../node-raft-server/raft.node", addon);
}

async function bundleDashboard() {
  const value = digest(["shared", "dashboard"], SCRIPT_SOURCES);
  if (fresh("dashboard", value, ["dashboard/dist/files.js"])) return;
  await step("bundling the dashboard", node, [join(root, "dashboard/build.ts")]);
  stamp("dashboard", value);
}

/** In one file, which Node starts faster than many. */
async function bundleClient() {
  await bundleDashboard();
  const format = ["--format=cjs", "--out-extension:.js=.cjs", "--supported:dynamic-import=false"];
  await bundle(
    "creel",
    "cli/src/main.ts",
    ["shared", "bus", "dashboard", "cli"],
    "build/creel/main.cjs",
    ...format,
  );
}

// npm also runs `prepare` after each installation of dependencies. Only where it makes a package, for `npm install git+…` and
// `npm pack`, it names the folder.
if (command === "prepare" && !process.env.npm_package_resolved?.startsWith("/")) process.exit(0);

if (command === "prepare") replaceLinkToClone();
checkMachine();
await installDependencies();
// At the same time: each ends with crates that keep only one core busy. A release first checks its options, and compiles later.
await Promise.all([buildAddon(), buildPrograms(), ...(command === "test" ? [installTestPackages()] : [])]);
await bundleDaemon();
await bundleClient();
if (command !== "build") {
  const child = spawn(node, [join(root, `tools/${command}.ts`), ...args], { cwd: root, stdio: "inherit" });
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => child.kill(signal));
  child.on("exit", (code, signal) => process.exit(signal ? 1 : (code ?? 1)));
}
