import type { Node, NodeSpec } from "@creel/shared/api/nodes";
import { retryOutOfSequence } from "@creel/shared/backoff";
import { ContextStore, DEFAULT, hostsOf } from "../config/contexts.ts";
import { isRefusal } from "../error.ts";
import type { GlobalOptions } from "../global-options.ts";
import type { Client } from "../rest/client.ts";
import { contextName } from "../rest/host.ts";
import { parseTarget, type SshTarget } from "../ssh/target.ts";
import { waitUntilNoProblem } from "./progress.ts";

/** The label of a node that says how `cluster create` or `node add` reached it: `ssh://USER@HOST`. */
export const SSH_LABEL = "creel.ssh";
/** How long one step of a node may take: its start, a join, a change of its role. */
export const STEP_MS = 5 * 60_000;

/** A node's stored SSH address, if any. */
export function sshTargetOf(node: Node): SshTarget | undefined {
  const label = node.Spec.Labels?.[SSH_LABEL];
  return label ? parseTarget(label) : undefined;
}

/** Explains why a node is not ready in its desired role; undefined if it is. */
export function nodeReadinessProblem({
  Description: { Hostname },
  Status,
  Spec,
  ManagerStatus,
}: Node): string | undefined {
  if (Status.State !== "ready") return `${Hostname} is ${Status.State}`;
  if (Spec.Role === "manager" && ManagerStatus?.Reachability !== "reachable")
    return `the other managers cannot reach ${Hostname}`;
  return Spec.Role === "worker" && ManagerStatus ? `${Hostname} is still a manager` : undefined;
}

/** Updates a node's spec, retrying on version conflicts. Returns false if `edit` changes nothing. */
export function updateNode(client: Client, node: Node, edit: (spec: NodeSpec) => NodeSpec): Promise<boolean> {
  const params = { id: node.ID };
  let attempts = 0;
  return retryOutOfSequence(async () => {
    const { Spec, Version } = attempts++ === 0 ? node : await client.call("GET /nodes/:id", { params });
    const body = edit(Spec);
    if (JSON.stringify(body) === JSON.stringify(Spec)) return false;
    await client.call("POST /nodes/:id/update", { params, query: { version: Version.Index }, body });
    return true;
  });
}

/** Like {@link updateNode}, but waits while the managers hold an election. */
export async function changeNode(client: Client, id: string, change: Partial<NodeSpec>): Promise<void> {
  let rejection: unknown;
  const edit = (spec: NodeSpec) => ({ ...spec, ...change, Labels: { ...spec.Labels, ...change.Labels } });
  const update = async (): Promise<undefined> => {
    const node = await client.call("GET /nodes/:id", { params: { id } });
    await updateNode(client, node, edit).catch((error: unknown) => {
      if (!isRefusal(error)) throw error;
      rejection = error;
    });
  };
  await waitUntilNoProblem(client, STEP_MS, update, (problem) => `cannot update node ${id}: ${problem}`);
  if (rejection) throw rejection;
}

/** Waits until a node is ready, in the role that it should have. */
export function waitForNode(client: Client, id: string, name: string): Promise<void> {
  return waitUntilNoProblem(
    client,
    STEP_MS,
    async () => nodeReadinessProblem(await client.call("GET /nodes/:id", { params: { id } })),
    (problem) =>
      `${name} did not become ready (${problem}): see creel why node ${id}, and run the command again`,
  );
}

/** Changes the managers of the context in use, if it reaches them by SSH. */
export function changeContextHosts(global: GlobalOptions, change: (addresses: string[]) => string[]): void {
  const name = contextName(global);
  if (name === DEFAULT) return;
  const store = new ContextStore();
  const hosts = hostsOf(store.get(name));
  if (hosts.every((host) => host.startsWith("ssh://")) && change(hosts).length > 0)
    store.changeHosts(name, change);
}
