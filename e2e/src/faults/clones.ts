import { execFileSync } from "node:child_process";
import { rmSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { creel } from "../clients/cli.ts";
import { until } from "../wait.ts";

/** Boots `to` from a copy of the disk of `from`, which reboots for that. `isFirst`: the copy boots before the original. */
export async function clone(lab: Lab, from: string, to: string, isFirst = false): Promise<void> {
  const data = (node: string) => join(lab.dir, node, "data");
  for (const node of [from, to]) await lab.kill(node);
  rmSync(data(to), { recursive: true });
  execFileSync("cp", ["-a", data(from), data(to)]);
  const [first, second] = isFirst ? [to, from] : [from, to];
  await lab.restart(first);
  const state = () => creel(lab, first).ok("info", "-f", "{{.Swarm.LocalNodeState}}");
  await until(`${first} is back`, async () => (await state()) === "active");
  await lab.restart(second);
}
