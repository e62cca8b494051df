// Faults that leave a lab's hosts running.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { pidOf, programFile } from "./faults.ts";

/** Ends a fault. */
export type Repair = () => void | Promise<void>;

function shell(lab: Lab, node: string, script: string): void {
  const { code, stderr } = lab.exec(node, ["sh", "-ec", script]);
  assert.equal(code, 0, stderr);
}

/** Makes the node's firewall drop incoming packets that match one of these nftables expressions. */
export function dropPackets(lab: Lab, node: string, ...matches: string[]): Repair {
  const rules = matches.map((match) => `iifname "eth0" ${match} drop;`).join(" ");
  const chain = `chain in { type filter hook prerouting priority -500; ${rules} }`;
  shell(lab, node, `echo 'table ip fault { ${chain}; }' | nft -f -`);
  return () => shell(lab, node, "nft delete table ip fault");
}

/** Limits what `from` sends to `to`; `rate` as for `tc`. */
export function limitBandwidth(lab: Lab, from: string, to: string, rate: string): Repair {
  const chain = `chain out { type filter hook postrouting priority 0; ip daddr ${lab.node(to).address} meta priority set "1:1"; }`;
  shell(
    lab,
    from,
    `tc qdisc add dev eth0 root handle 1: htb
    tc class add dev eth0 parent 1: classid 1:1 htb rate ${rate}
    echo 'table ip slow { ${chain}; }' | nft -f -`,
  );
  return () => shell(lab, from, "tc qdisc del dev eth0 root; nft delete table ip slow");
}

/** Puts the node behind a link with this round-trip time, and this bandwidth in each direction. */
export async function slowLink(lab: Lab, node: string, roundTripMs: number, kbit: number): Promise<Repair> {
  const [program = "", ...args] = lab.slowLinkCommand(node, roundTripMs, kbit);
  const link = spawn(program, args, { stdio: ["pipe", "pipe", "inherit"] });
  const exited = once(link, "exit");
  await Promise.race([once(link.stdout, "data"), exited]);
  assert.equal(link.exitCode, null, "the slow link could not be created");
  return async () => {
    link.stdin.end();
    await exited;
  };
}

export function cutOff(lab: Lab, node: string): Repair {
  lab.cut(node);
  return () => lab.heal(node);
}

/** Suspends a program with SIGSTOP. For creeld, also suspends its watchdog, so that creeld stays suspended. */
export function suspend(lab: Lab, node: string, program: Parameters<typeof pidOf>[2]): Repair {
  // earlier releases have no watchdog
  const hasWatchdog = program === "creeld" && existsSync(programFile(lab, node, "watchdog"));
  const pid = `${pidOf(lab, node, program)} ${hasWatchdog ? pidOf(lab, node, "watchdog") : ""}`;
  shell(lab, node, `kill -STOP ${pid}`);
  // the process may be gone: creeld replaces an engine that hangs for long
  return () => void lab.exec(node, ["sh", "-c", `kill -CONT ${pid}`]);
}

/** Gives the host another address, as a new DHCP lease would. */
export function changeAddress(lab: Lab, node: string): Repair {
  const own = lab.node(node).address;
  const other = own.replace(/\d+$/, (last) => String(Number(last) + 100));
  const change = (from: string, to: string) =>
    shell(lab, node, `ip address del ${from}/24 dev eth0; ip address add ${to}/24 dev eth0`);
  change(own, other);
  return () => change(other, own);
}

/** Restarts the node with its data root on a file system of this size. Returns a function that unmounts it. */
export async function giveOwnDisk(lab: Lab, node: string, megabytes: number): Promise<() => void> {
  const data = join(lab.dir, node, "data");
  await lab.kill(node);
  renameSync(data, `${data}.before`);
  mkdirSync(data);
  execFileSync("mount", ["-t", "tmpfs", "-o", `size=${megabytes}m`, "creel-lab", data]);
  execFileSync("cp", ["-a", `${data}.before/.`, data]);
  rmSync(`${data}.before`, { recursive: true });
  await lab.restart(node);
  return () => void execFileSync("umount", ["-l", data]);
}

/** Fills the disk that {@link giveOwnDisk} has made. */
export function fillDisk(lab: Lab, node: string): Repair {
  const filler = join(lab.dir, node, "data/filler");
  shell(lab, node, `test "$(stat -f -c %T ${join(lab.dir, node, "data")})" = tmpfs`);
  assert.match(lab.exec(node, ["cp", "/dev/zero", filler]).stderr, /No space left/);
  return () => rmSync(filler);
}

/** Alternates between a fault and its repair, for `ms` each. */
export function flapping(begin: () => Repair, ms: number): Repair {
  let isOver = false;
  const done = (async () => {
    while (!isOver) {
      const repair = begin();
      await delay(ms);
      await repair();
      await delay(ms);
    }
  })();
  return () => {
    isOver = true;
    return done;
  };
}
