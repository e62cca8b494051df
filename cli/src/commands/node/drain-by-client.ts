// Client-side node drain and retirement: the fallback while any manager still runs release 0.4.0.
import type { Node } from "@creel/shared/api/nodes";
import type { Context } from "../../context.ts";
import { type BalancerOptions, balancerWaitMs, drainBehindBalancer } from "../../machines/balancers.ts";
import { tasksLeftOn, waitUntilEmpty } from "../../machines/draining.ts";
import { promote } from "../../machines/joining.ts";
import { changeNode, STEP_MS, updateNode } from "../../machines/nodes.ts";
import { waitUntilNoProblem } from "../../machines/progress.ts";
import { findRegression, servicesOf } from "../../machines/services.ts";
import type { Client } from "../../rest/client.ts";
import { moveVolumesOff } from "./move-volumes.ts";
import type { RetirementPlan } from "./retire-plan.ts";

/** `timeout` is in nanoseconds. */
type Options = BalancerOptions & { moveVolumes?: boolean; wait?: boolean; timeout?: number };

/** `creel node drain` */
export async function drainByClient(context: Context, node: Node, o: Options): Promise<void> {
  const { client, warn } = context;
  if (o.moveVolumes) await moveVolumesOff(context, node.ID);
  await drainBehindBalancer(
    client,
    node,
    node.Spec.Availability === "drain" ? 0 : balancerWaitMs(o),
    warn,
    () => updateNode(client, node, (spec) => ({ ...spec, Availability: "drain" })),
  );
  if (o.wait) await waitUntilEmpty(client, node, o.timeout === undefined ? STEP_MS : o.timeout / 1e6);
}

/** `creel node retire` */
export async function retireByClient(context: Context, plan: RetirementPlan, o: Options): Promise<void> {
  const { node, name, successor, otherManager: cluster = context.client } = plan;
  await moveVolumesOff(context, node.ID);
  await moveTasks(context, plan, o);
  if (successor) {
    context.print(`Making ${successor.Description.Hostname} a manager`);
    await promote(context.client, successor.ID, successor.Description.Hostname);
  }
  await demote(context, plan);
  const remove = async (): Promise<undefined> => {
    if ((await cluster.call("GET /nodes")).some(({ ID }) => ID === node.ID))
      await cluster.call("DELETE /nodes/:id", { params: { id: node.ID }, query: { force: true } });
  };
  await waitUntilNoProblem(cluster, STEP_MS, remove, (problem) => `${name} cannot be removed: ${problem}`);
}

async function moveTasks(context: Context, { node, name }: RetirementPlan, o: Options): Promise<void> {
  const { client, print } = context;
  await drainBehindBalancer(client, node, balancerWaitMs(o), print, () => {
    print(`Moving the tasks off ${name}`);
    return drain(client, node, o.timeout === undefined ? STEP_MS : o.timeout / 1e6);
  });
  // A deployment may have created volumes on the node in the meantime.
  await moveVolumesOff(context, node.ID);
}

async function drain(client: Client, node: Node, timeoutMs: number): Promise<void> {
  const before = await servicesOf(client);
  await changeNode(client, node.ID, { Availability: "drain" });
  await waitUntilNoProblem(
    client,
    timeoutMs,
    async () => (await tasksLeftOn(client, node)) ?? findRegression(before, await servicesOf(client)),
    (problem) => `${node.Description.Hostname} is drained, and stays in the cluster, because ${problem}`,
  );
}

async function demote(
  { client, print }: Context,
  { node, name, otherManager }: RetirementPlan,
): Promise<void> {
  if (node.Spec.Role !== "manager" && !node.ManagerStatus) return;
  const [cluster, id] = [otherManager ?? client, node.ID];
  print(`Making ${name} a worker`);
  await changeNode(cluster, id, { Role: "worker" });
  await waitUntilNoProblem(
    cluster,
    STEP_MS,
    async () => ((await cluster.call("GET /nodes/:id", { params: { id } })).ManagerStatus ? "" : undefined),
    (problem) =>
      `${name} is still a manager${problem && ` (${problem})`}: see creel why node ${name}, and run the command again`,
  );
}
