// A lab for the tests of owners: projects of users, and small services that show what they can read and reach.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { Lab, LabOptions } from "../../../tools/src/lab/lab.ts";
import { type Cli, creel } from "../../src/clients/cli.ts";
import { addUser, type TestUser } from "../../src/clients/users.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";

export const STACK = "com.docker.stack.namespace";
export const WAIT_MS = 120_000;
/** The keys of a compose service that stops and updates immediately. */
export const QUICK = { image: "base", stop_signal: "SIGKILL", deploy: { update_config: { monitor: "1ms" } } };
export const IDLE = { ...QUICK, command: "sleep 1000" };

/** A command that answers HTTP requests to these ports with the text. */
export function serve(text: string, ...ports: number[]): string[] {
  const servers = ports.map((port) => `busybox httpd -p ${port} -h /tmp`).join("; ");
  return ["sh", "-c", `echo ${text} > /tmp/index.html; ${servers}; sleep 1000`];
}

/** A shell command that prints the response of an address, without a timeout. */
export const ask = (address: string): string => `busybox wget -qO- ${address}`;

/** Like {@link ask}, for an address that may be closed: it times out quickly, and then prints nothing. */
export const knock = (address: string): string => `busybox timeout 2 ${ask(address)} 2>/dev/null`;

export interface World {
  readonly lab: Lab;
  readonly admin: Cli;
  /** The clients' files; the nodes see them too. */
  readonly dir: string;
  deployer(name: string, ...options: string[]): Promise<TestUser>;
  /** Returns the file's path. */
  write(path: string, content: string | Buffer): string;
  /** Writes a stack's compose file, and returns the options that select it. */
  project(stack: string, model: object): string[];
  /** The output of a shell command in a service's task, whatever its exit status. */
  sh(service: string, script: string): Promise<string>;
}

/** A manager and a worker, with the image `base`. */
export function useWorld(options: Partial<Pick<LabOptions, "installation" | "managers">> = {}): World {
  const fixture = useLab({ nodes: 2, ...options });
  const dir = mkdtempSync(join(tmpdir(), "ce-owners-"));
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage("base:latest")]);
  });
  after(() => rmSync(dir, { recursive: true, force: true }));
  const write: World["write"] = (path, content) => {
    mkdirSync(dirname(join(dir, path)), { recursive: true });
    writeFileSync(join(dir, path), content);
    return join(dir, path);
  };
  return {
    get lab() {
      return fixture.lab;
    },
    get admin() {
      return creel(fixture.lab);
    },
    dir,
    write,
    deployer: (name, ...options) => addUser(fixture.lab, dir, name, "--role", "deployer", ...options),
    project: (stack, model) => ["-p", stack, "-f", write(`${stack}/compose.yaml`, JSON.stringify(model))],
    sh: async (service, script) =>
      (await creel(fixture.lab).run(["exec", service, "sh", "-c", script])).stdout.trim(),
  };
}
