import type { Node } from "@creel/shared/api/nodes";
import { ContextStore, DEFAULT, hostsOf } from "../config/contexts.ts";
import type { GlobalOptions } from "../global-options.ts";
import type { Client } from "../rest/client.ts";
import { contextName } from "../rest/host.ts";
import { parseTarget, type SshTarget } from "../ssh/target.ts";
import { waitUntilWell } from "./progress.ts";

/** The label of a node that says how `cluster create` or `node add` reached it: `ssh://USER@HOST`. */
export const SSH_LABEL = "creel.ssh";
/** How long one step of a node may take: its start, a join, a change of its role. */
export const STEP_MS = 5 * 60_000;

/** Where ssh reaches a node, if the cluster knows. */
export function sshTargetOf(node: Node): SshTarget | undefined {
  const label = node.Spec.Labels?.[SSH_LABEL];
  return label ? parseTarget(label) : undefined;
}

/** Why a node does not do its part. */
export function troubleOf({
  Description: { Hostname },
  Status,
  Spec,
  ManagerStatus,
}: Node): string | undefined {
  if (Status.State !== "ready") return `${Hostname} is ${Status.State}`;
  if (Spec.Role === "manager" && ManagerStatus?.Reachability !== "reachable")
    return `the other managers do not reach ${Hostname}`;
  return Spec.Role === "worker" && ManagerStatus ? `${Hostname} is still a manager` : undefined;
}

/** Changes a node's spec, also while its version changes or the managers hold an election. */
export async function changeNode(client: Client, id: string, change: Partial<Node["Spec"]>): Promise<void> {
  let refusal: Error | undefined;
  const update = async (): Promise<undefined> => {
    const { Spec, Version } = await client.call("GET /nodes/:id", { params: { id } });
    const spec = { ...Spec, ...change, Labels: { ...Spec.Labels, ...change.Labels } };
    if (JSON.stringify(spec) === JSON.stringify(Spec)) return;
    await client
      .call("POST /nodes/:id/update", { params: { id }, query: { version: Version.Index }, body: spec })
      .catch((error) => {
        if (!(error.status >= 400 && error.status < 500)) throw error;
        refusal = error;
      });
  };
  await waitUntilWell(client, STEP_MS, update, (problem) => `cannot change the node ${id}: ${problem}`);
  if (refusal) throw refusal;
}

/** Waits until a node is ready, in the role that it should have. */
export function waitForNode(client: Client, id: string, name: string): Promise<void> {
  return waitUntilWell(
    client,
    STEP_MS,
    async () => troubleOf(await client.call("GET /nodes/:id", { params: { id } })),
    (problem) =>
      `${name} does not get ready (${problem}): see creel why node ${id}, and run the command again`,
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
