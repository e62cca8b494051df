// Disk snapshots of lab nodes, and the commands that `creel status` advises afterwards.
import assert from "node:assert/strict";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { creel } from "../clients/cli.ts";
import { takeOffline } from "../lab/offline.ts";
import { requireStatus, until } from "../wait.ts";
import { nodeState } from "./faults.ts";

const WAIT_MS = 240_000;

interface Status {
  Problems: { Kind: string; Summary: string; Causes: string[] }[];
  Risks: { Kind: string; Summary: string; Advice: string }[];
}

export interface KeptCopy {
  ID: string;
  Node: string;
  Name: string;
  Reason: string;
  Size: number;
  Expires?: string;
}

/** Boots the node from the snapshot of its disk, as a provider's "restore" does. */
export async function returnToSnapshot(lab: Lab, node: string): Promise<void> {
  await lab.cutPower(node);
  lab.disk(node).revert();
  await lab.restart(node);
  takeOffline(lab);
  await nodeState(lab, "node1", node, "ready", WAIT_MS);
}

/** The text of each problem and risk of this kind. */
export async function reported(lab: Lab, kind: string): Promise<string[]> {
  const { Problems, Risks } = await lab.rest("node1").get<Status>("/creel/status");
  return [
    ...Problems.filter(({ Kind }) => Kind === kind).map(({ Summary, Causes }) =>
      [Summary, ...Causes].join("\n"),
    ),
    ...Risks.filter(({ Kind }) => Kind === kind).map(({ Summary, Advice }) => `${Summary}\n${Advice}`),
  ];
}

/**
 * Waits for a problem or risk, runs the suggested command that begins with `words`, and asserts that the report is
 * gone.
 */
export async function followAdvice(lab: Lab, kind: string, words: string): Promise<string> {
  const text = await until(
    `status reports ${kind}`,
    async () => (await reported(lab, kind))[0],
    WAIT_MS,
    500,
  );
  const command =
    new RegExp(`creel (${words}[^;,\\n]*)`).exec(text)?.[1] ?? assert.fail(`no "${words}" in: ${text}`);
  const { code, stdout, stderr } = await creel(lab).run(command.split(" "), { timeout: WAIT_MS });
  requireStatus(code, 0, `creel ${command}: ${stdout}${stderr}`);
  assert.ok(!(await reported(lab, kind)).includes(text), `creel ${command} has left: ${text}`);
  return text;
}

/** Removes all that a user can prune on the node. Returns the notes on what was skipped. */
export async function pruneVolumes(lab: Lab, node: string): Promise<string> {
  const cli = creel(lab, node);
  await cli.ok("system", "prune", "-f", "--volumes");
  const { code, stderr } = await cli.run(["volume", "prune", "-af"]);
  requireStatus(code, 0, stderr);
  return stderr;
}

export function keptCopies(lab: Lab): Promise<KeptCopy[]> {
  return lab.rest("node1").get<KeptCopy[]>("/creel/kept-copies");
}
