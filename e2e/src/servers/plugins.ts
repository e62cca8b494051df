import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { buildQuickly, compiled } from "../conformance/go.ts";
import { withLibraries } from "../images/images.ts";
import { until } from "../wait.ts";

const SOURCE = join(import.meta.dirname, "../../plugins");

/** The program of e2e/plugins, which is compiled once. Its arguments are a kind of plugin and the name of the socket. */
export function testPlugin(): string {
  const sources = readdirSync(SOURCE).map((name) => readFileSync(join(SOURCE, name)));
  const version = createHash("sha256").update(Buffer.concat(sources)).digest("hex").slice(0, 12);
  const folder = compiled(`plugins-${version}`, SOURCE, (go, into) => {
    buildQuickly(go, join(into, "plugin"), ".");
  });
  return join(folder, "plugin");
}

/** Gives a host private directories for plugin sockets and spec files, until it restarts. */
export function ownPluginDirectories(lab: Lab, node: string): void {
  const mount =
    'for d; do mkdir -p "$d" && { mountpoint -q "$d" || mount -t tmpfs tmpfs "$d"; } || exit; done';
  const { code, stderr } = lab.exec(node, [
    "sh",
    "-c",
    mount,
    "sh",
    "/run/docker/plugins",
    "/run/docker/logging",
    "/etc/docker/plugins",
  ]);
  assert.equal(code, 0, stderr);
}

/** A standalone plugin process on a lab host. It is killed with the host. */
export class LegacyPlugin {
  readonly #lab: Lab;
  readonly #node: string;
  readonly #name: string;
  readonly #command: string[];
  readonly #log: string;
  #pid = "";

  /** `command` has to listen on /run/docker/plugins/NAME.sock. */
  constructor(lab: Lab, node: string, name: string, command: string[]) {
    this.#lab = lab;
    this.#node = node;
    this.#name = name;
    this.#command = command;
    this.#log = join(mkdtempSync(join(lab.dir, node, "plugin-")), "log");
  }

  /** Starts the test plugin of a kind; `env` are entries NAME=VALUE. */
  static start(lab: Lab, node: string, kind: string, name: string, ...env: string[]): Promise<LegacyPlugin> {
    return new LegacyPlugin(lab, node, name, ["env", ...env, testPlugin(), kind, name]).start();
  }

  async start(): Promise<this> {
    ownPluginDirectories(this.#lab, this.#node);
    const socket = `/run/docker/plugins/${this.#name}.sock`;
    const script = `rm -f ${socket}; "$@" >>"$0" 2>&1 & echo $!`;
    this.#pid = this.#lab.exec(this.#node, ["sh", "-c", script, this.#log, ...this.#command]).stdout.trim();
    await until(
      `the socket of ${this.#name}`,
      async () => this.#lab.exec(this.#node, ["test", "-S", socket]).code === 0,
    );
    return this;
  }

  signal(name: "KILL" | "TERM" | "STOP" | "CONT"): void {
    assert.equal(this.#lab.exec(this.#node, ["kill", `-${name}`, this.#pid]).code, 0);
  }

  /** Kills it, and removes its socket. */
  remove(): void {
    this.signal("KILL");
    this.#lab.exec(this.#node, ["rm", "-f", `/run/docker/plugins/${this.#name}.sock`]);
  }

  /** The rest of each line of its output that begins with `word`. */
  calls(word: string): string[] {
    return callsIn(readFileSync(this.#log, "utf8"), word);
  }
}

/** The rest of each line of a test plugin's output that begins with `word`. */
export function callsIn(output: string, word: string): string[] {
  return output
    .split("\n")
    .filter((line) => `${line} `.startsWith(`${word} `))
    .map((line) => line.slice(word.length + 1));
}

/** A directory for `docker plugin create`, with the test plugin of a kind; `more` is added to its config.json. */
export function packTestPlugin(lab: Lab, kind: string, type: string, more: object = {}): string {
  const dir = pluginDirectory(lab, {
    description: `a ${kind} plugin for tests`,
    entrypoint: ["/plugin", kind, "test"],
    interface: { socket: "test.sock", types: [`docker.${type}/1.0`] },
    ...more,
  });
  copyFileSync(testPlugin(), join(dir, "rootfs/plugin"));
  return dir;
}

/** Like {@link packTestPlugin}, with Debian's rclone, which gets the host's folder `shared` as /shared. */
export function packRclone(lab: Lab, shared: string): string {
  const dir = pluginDirectory(lab, {
    description: "Rclone volume plugin",
    entrypoint: [
      "/usr/bin/rclone",
      "serve",
      "docker",
      "--base-dir=/mnt",
      "--socket-addr=/run/docker/plugins/rclone.sock",
      "--no-spec",
    ],
    args: { name: "args", settable: ["value"], value: [] },
    env: [{ name: "HOME", value: "/root" }],
    interface: { socket: "rclone.sock", types: ["docker.volumedriver/1.0"] },
    linux: { capabilities: ["CAP_SYS_ADMIN"], devices: [{ path: "/dev/fuse" }] },
    network: { type: "host" },
    mounts: [{ name: "shared", source: shared, destination: "/shared", type: "bind", options: ["rbind"] }],
    propagatedMount: "/mnt",
  });
  for (const { path, content } of withLibraries(
    "/usr/bin/rclone",
    "/usr/bin/fusermount",
    "/usr/bin/fusermount3",
  )) {
    mkdirSync(dirname(join(dir, "rootfs", path)), { recursive: true });
    writeFileSync(join(dir, "rootfs", path), content!, { mode: 0o755 });
  }
  return dir;
}

function pluginDirectory(lab: Lab, config: object): string {
  const dir = mkdtempSync(join(lab.dir, "plugin-"));
  mkdirSync(join(dir, "rootfs"));
  writeFileSync(join(dir, "config.json"), JSON.stringify(config));
  return dir;
}
