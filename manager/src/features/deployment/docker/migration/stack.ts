// Creel's side of a migration: its images, certificates, deployment and services.

import { isWithin } from "@creel/shared/data-files";
import type { Service, VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import { RemoveStack } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import {
  contentOf,
  contentValue,
  DEPLOYMENTS,
  deploymentsOf,
  hasEnded,
  STACK_VALUES,
} from "@creel/shared/kinds/deployment";
import { HOST_NAMES } from "@creel/shared/kinds/host-names";
import { isNodeData, STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { policyOf } from "@creel/shared/policy";
import { defaultHostname } from "../../../../orchestration/loops/identity/host-names.ts";
import { isOnEachNode, newCopy, putVolume } from "../../../../state/locations/mod.ts";
import {
  isDown,
  isIngress,
  listenersOn,
  occupiesNode,
  portName,
  stackOf,
  type TaskRecord,
} from "../../../../state/store/mod.ts";
import { nodeName } from "../../../../state/task-texts.ts";
import type { StepIo } from "../../../base/procedures/procedure.ts";
import { serviceRemoval } from "../../stacks/round.ts";
import { certificateWrites, servedCertificates } from "../certificates.ts";
import { stackRounds } from "./group.ts";
import { type MigrationProgress, type MigrationRound, plansOf, runInDocker } from "./work.ts";

const PORTS_FREE_MS = 30_000;

const servicesOf = (round: MigrationRound): Service[] =>
  stackRounds(round).flatMap(({ view, procedure }) => view.servicesOfStack(procedure.subject));

/** Imports one image per call. */
export async function importImages(round: MigrationRound, io: StepIo): Promise<MigrationProgress> {
  const { plan } = round.data;
  const [value, following] = plan.images.filter((each) => each.digest === "");
  if (!value) return {};
  if (round.procedure.message === "") return { waiting: `copying image ${value.name}` };
  const { digest } = await runInDocker(round, io, value.nodeId, { $case: "importImage", value });
  return {
    data: { plan: { ...plan, images: plan.images.with(plan.images.indexOf(value), { ...value, digest }) } },
    notes: [`Copied image ${value.name}`],
    ...(following && { waiting: `copying image ${following.name}` }),
  };
}

/** Gives the queued deployment the digests of the imported images. */
export function pinImages({ view, data }: MigrationRound): MigrationProgress {
  const deployment = view.of(DEPLOYMENTS).get(data.deploymentId);
  if (!deployment) return {};
  const content = structuredClone(contentOf(view, deployment.content));
  for (const { spec } of content.services) {
    const image = data.plan.images.find(({ services }) => services.includes(spec.name));
    if (image) spec.task.container.image = `${image.name}@${image.digest}`;
  }
  const value = contentValue(deployment.stack, content);
  return {
    writes: [
      STACK_VALUES.put(value),
      DEPLOYMENTS.put({ ...deployment, content: value.id }, deployment.meta.version),
    ],
  };
}

/** Imports the certificates of the reverse proxy that Creel's routes replace. */
export async function importCertificates(round: MigrationRound, io: StepIo): Promise<MigrationProgress> {
  const { view, now, data } = round;
  const found = await servedCertificates(io.peers, view, data.plan.certificates, now);
  return { writes: certificateWrites(found, view) };
}

/** Pins each replica to the node with its data, and waits until the nodes report Docker's ports as free. */
export function recordDataLocations({ view, procedure, data, now }: MigrationRound): MigrationProgress {
  const { plan, deploymentId } = data;
  const actions = [...Map.groupBy(plan.volumes, ({ name }) => name)].flatMap(([name, volumes]) => {
    const copies = volumes.flatMap(({ nodeId, users }) => {
      const node = view.node(nodeId);
      return node
        ? { ...newCopy(node), settled: true, users: Object.fromEntries(users.map((user) => [user, ""])) }
        : [];
    });
    const key = (all: VolumeCopy[] = []): string =>
      all.map(({ nodeId, users }) => `${nodeId} ${Object.entries(users).sort()}`).join();
    return key(view.volume(name)?.copies) === key(copies) ? [] : putVolume(name, copies);
  });
  if (actions.length > 0) return { actions };
  const { services } = contentOf(view, view.of(DEPLOYMENTS).get(deploymentId)?.content ?? "");
  const taken = services
    .flatMap(({ spec }) => spec.endpoint?.ports ?? [])
    .find((port) => listenersOn(view, port).length > 0);
  // After the timeout, the deployment fails and names the process that holds the port.
  if (taken && now < procedure.stepSince + PORTS_FREE_MS)
    return { waiting: `waiting for port ${portName(taken)}` };
  const record = view.of(STACK_RECORDS).get(procedure.subject);
  const paths = record?.paths.map((path) => {
    const folders = isNodeData(path) ? plan.folders.filter((each) => isWithin(path.nodePath, each.path)) : [];
    const users = folders.flatMap(({ users: names, nodeId }) =>
      names.filter((user) => !isOnEachNode(user)).map((user) => [user, nodeId]),
    );
    return users.length > 0 ? { ...path, users: Object.fromEntries(users) } : path;
  });
  const writes = record && paths ? [STACK_RECORDS.put({ ...record, paths }, record.meta.version)] : [];
  // The data may contain the hostnames of Docker's containers, so tasks inherit them. A slot's running container sorts last and
  // wins.
  const containers = plan.containers.toSorted((a, b) => Number(a.running) - Number(b.running));
  for (const [key, own] of Map.groupBy(containers, ({ service }) => service)) {
    const inherited = Object.fromEntries(
      own.map(({ slot, nodeId, id }) => [slot || nodeId, defaultHostname(id)]),
    );
    writes.push(HOST_NAMES.put({ id: `${procedure.subject}_${key}`, meta: undefined, inherited }));
  }
  return { writes };
}

/** Whether any task has been reachable from outside its stack, and so may have accepted writes. */
export function hasServed(round: MigrationRound): boolean {
  const { view, data } = round;
  return (
    data.hasWrites ||
    servicesOf(round).some(({ id, spec }) => {
      const ports = spec.endpoint?.ports ?? [];
      // Direct traffic bypasses the load balancer, so it can arrive before the task is ready.
      const isDirect =
        !ports.every(isIngress) ||
        spec.task.networks.some(({ target }) => stackOf(view.network(target)) !== stackOf({ spec }));
      const isBalanced = ports.length + policyOf(spec).routes.length > 0;
      return view
        .recordsOfService(id)
        .some(({ nodeId, runningSince }) => (isDirect ? nodeId !== "" : isBalanced && runningSince > 0));
    })
  );
}

/** Waits for the deployments, which are held until the migration reaches this step. */
export function awaitDeployment(round: MigrationRound): MigrationProgress {
  const isDone = stackRounds(round).every(
    ({ view, data }) => view.of(DEPLOYMENTS).get(data.deploymentId)?.state === "completed",
  );
  return { data: { hasWrites: hasServed(round) }, ...(!isDone && { waiting: "deploying" }) };
}

/** Removes the services, and waits until their tasks have ended. That includes nodes that are down, whose tasks may still write. */
export function stopStacks(round: MigrationRound): MigrationProgress {
  const { view, data } = round;
  const open = stackRounds(round)
    .flatMap(({ procedure }) => deploymentsOf(view, procedure.subject))
    .filter((each) => !hasEnded(each));
  const ids = servicesOf(round).map(({ id }) => id);
  if (open.length + ids.length > 0)
    return {
      waiting: "stopping Creel's tasks",
      data: { hasWrites: hasServed(round), serviceIds: [...new Set([...data.serviceIds, ...ids])] },
      writes: open.map(({ id }) => DEPLOYMENTS.remove(id)),
      // Remove services only after their ids are stored, so that their tasks can still be found.
      actions: ids.filter((id) => data.serviceIds.includes(id)).map(serviceRemoval),
    };
  const places = plansOf(data).flatMap(({ volumes, folders }) => [...volumes, ...folders]);
  const mayWrite = (task: TaskRecord): boolean => {
    const node = view.node(task.nodeId);
    if (!node || !occupiesNode(task)) return false;
    return !isDown(node) || places.some(({ nodeId }) => nodeId === node.id);
  };
  const task = data.serviceIds.flatMap((id) => view.recordsOfService(id)).find(mayWrite);
  return task
    ? { waiting: `waiting for ${task.group.serviceName} to stop on ${nodeName(view, task.nodeId)}` }
    : {};
}

/** Redeploys the stack on Creel after a failed migration back to Docker. */
export async function redeploy({ view, procedure }: MigrationRound, io: StepIo): Promise<MigrationProgress> {
  const stack = procedure.subject;
  const last = deploymentsOf(view, stack).findLast(({ state }) => state === "completed");
  if (!last) return {};
  const value = Deploy.fromPartial({ stack, rollbackTo: last.number, skipJobs: true });
  await io.control({ kind: { $case: "deploy", value } });
  return { notes: [`Deploying stack ${stack} on Creel again`] };
}

/** Removes the stack's networks, secrets and history. */
export async function removeStackObjects(round: MigrationRound, io: StepIo): Promise<MigrationProgress> {
  const value = RemoveStack.fromPartial({ stack: round.procedure.subject });
  await io.control({ kind: { $case: "removeStack", value } });
  return {};
}
