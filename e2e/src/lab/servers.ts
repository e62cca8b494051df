import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { Servers, type ServersOptions } from "../../../tools/src/lab/servers/servers.ts";
import { SshClient } from "../clients/ssh-client.ts";
import { assertNothingLeft, tracesOf } from "../inspect/lab-leaks.ts";
import "./temporary-lab.ts";

/** By default: one Debian 13 server without Creel. With `installation` and `join`, up to three of them are managers. */
export interface ServersFixtureOptions extends Partial<Omit<ServersOptions, "dir" | "nodes" | "keys">> {
  count?: number;
}

export interface ServersFixture {
  /** The servers `node1`, `node2` and so on. Helpers that take a lab work with it once Creel is installed. */
  lab: Servers;
  /** The user's computer, whose ssh knows the servers by their names. */
  laptop: SshClient;
}

export interface TemporaryServers extends ServersFixture {
  /** Removes the servers, and asserts that nothing of them is left on this machine. */
  remove(): Promise<void>;
}

/** Boots Debian servers with systemd and sshd in a temporary folder. */
export async function startServers({
  count = 1,
  ...options
}: ServersFixtureOptions): Promise<TemporaryServers> {
  // Not in /tmp, which may be in memory.
  const dir = mkdtempSync("/var/tmp/ce-");
  const removeFolder = (): void => rmSync(dir, { recursive: true, force: true });
  const laptop = new SshClient(join(dir, "laptop"));
  const read = (name: string): string => readFileSync(join(laptop.dir, name), "utf8");
  const keys = { user: read("key.pub"), host: read("host-key") };
  const defaults = { debian: 13, managers: Math.min(3, count), join: false } as const;
  const lab = await Servers.start({ dir, nodes: count, keys, ...defaults, ...options }).catch((error) => {
    removeFolder();
    throw error;
  });
  for (const { name, address } of lab.nodes) laptop.configure(`Host ${name}\n  HostName ${address}`);
  const remove = async (): Promise<void> => {
    if (process.env.CREEL_KEEP !== undefined) return console.log(`servers kept in ${dir}`);
    const traces = tracesOf(lab);
    await lab.down();
    removeFolder();
    await assertNothingLeft(traces);
  };
  return { lab, laptop, remove };
}

/** Registers mocha hooks that boot servers before the tests of one `describe`, and remove them afterwards. */
export function useServers(options: ServersFixtureOptions = {}): ServersFixture {
  const fixture = {} as ServersFixture;
  let started: TemporaryServers | undefined;
  before("boots the servers", async function () {
    this.timeout(1_800_000);
    started = await startServers(options);
    Object.assign(fixture, { lab: started.lab, laptop: started.laptop });
  });
  after("removes the servers", async function () {
    this.timeout(600_000);
    await started?.remove();
  });
  return fixture;
}
