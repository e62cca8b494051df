// Inspects Creel's systemd units and nftables rules on a server.
import assert from "node:assert/strict";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { until } from "../wait.ts";

export function unitProperty(lab: Lab, node: string, name: string, unit = "creeld"): string {
  return lab.sh(node, `systemctl show --property ${name} --value ${unit}`);
}

/** The names of Creel's programs in a unit's cgroup, without repetitions. creeld itself is left out. */
export function programsIn(lab: Lab, node: string, unit: string): string[] {
  const processes = lab.sh(node, "ps -e -o unit:40=,comm=").split("\n");
  const own = processes.map((line) => line.trim().split(/\s+/)).filter(([of]) => of === `${unit}.service`);
  return [...new Set(own.map(([, name]) => name!).filter((name) => name.startsWith("creel-")))].sort();
}

/** Sends a signal to all processes of creeld's unit, and waits until systemd has started another creeld. */
export async function killUnit(lab: Lab, node: string, signal: string): Promise<void> {
  const before = unitProperty(lab, node, "InvocationID");
  // It also reports an error if a process exits before it gets the signal.
  lab.exec(node, ["systemctl", "kill", `--signal=${signal}`, "creeld"]);
  await until(
    `another creeld on ${node}`,
    async () =>
      unitProperty(lab, node, "InvocationID") !== before &&
      unitProperty(lab, node, "ActiveState") === "active",
  );
}

/** Asserts that the server's nft lists the rules of each network namespace, and loads Creel's tables from its listing. */
export function assertRulesAreReadable(lab: Lab, node: string): void {
  const script = `for namespace in /proc/1/ns/net /run/creel/net/overlays/* /run/creel/net/netns/*; do
    [ -e $namespace ] || continue
    nsenter --net=$namespace nft --json list ruleset >/dev/null
    nsenter --net=$namespace nft list ruleset >/run/ruleset
    sed -n '/^table [a-z6]* creel/,/^}/p' /run/ruleset | tee /run/own-rules
    unshare --net sh -ec 'nft --file /run/own-rules; nft --file /run/own-rules'
  done`;
  const listings = lab.sh(node, script);
  assert.match(listings, /map \S+-slots0/);
  assert.doesNotMatch(listings, /invalid type|unknown/);
}
