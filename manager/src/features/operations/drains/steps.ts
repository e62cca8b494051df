// The steps of a node drain. A retirement also demotes the node and removes it from the cluster.
import { CreelError, messageOf } from "@creel/shared";
import type { ServiceVerdict } from "@creel/shared/api/verdicts";
import { Availability, type Node, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { NodeDrain } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { NODE_PAUSES } from "@creel/shared/kinds/routes";
import { hostnameOf } from "@creel/shared/node-name";
import { immovableData } from "@creel/shared/retirement";
import { taskName } from "../../../diagnostics/causes/format.ts";
import { serviceVerdicts } from "../../../diagnostics/status/verdicts.ts";
import { forgetDispensableVolumesOn } from "../../../state/locations/mod.ts";
import { isDown, isDrained, isReady, occupiesNode } from "../../../state/store/mod.ts";
import type { ProcedureType, Progress, Round, StepIo } from "../../base/procedures/procedure.ts";
import { cancelMove, dataOn, moveVolumes } from "./data.ts";

/** Upper limit on the wait for an external load balancer. */
export const MAX_BALANCER_WAIT_MS = 86_400_000;
const ROLE_CHANGE_MS = 5 * 60_000;
const MAX_NAMED = 5;

const retires = ({ request }: NodeDrain): boolean => request.retire;

/** Every drain has the step `traffic`. A feature can hold it in order to act while the node still serves requests. */
export const DRAIN: ProcedureType<"drain"> = {
  field: "drain",
  steps: [
    // Runs before the drain, so that a service can restart on this node if its move fails.
    {
      name: "volumes",
      applies: ({ request }) => request.moveVolumes || request.retire,
      advance: moveVolumes,
    },
    { name: "traffic", advance: drainTraffic },
    { name: "drain", advance: drain },
    { name: "tasks", applies: ({ request }) => request.wait || request.retire, advance: awaitTasks },
    // A deployment may have put data there meanwhile.
    { name: "new volumes", applies: retires, advance: moveVolumes },
    {
      name: "promote",
      applies: ({ request }) => request.retire && request.successorId !== "",
      perform: (round, io) => changeRole(round, io, round.data.request.successorId, "manager"),
    },
    {
      name: "demote",
      applies: retires,
      perform: (round, io) => changeRole(round, io, round.data.request.nodeId, "worker"),
    },
    { name: "remove", applies: retires, irreversible: true, advance: remove },
  ],
  cleanUp: (round) => [
    ...cancelMove(round),
    ...(round.data.paused ? [NODE_PAUSES.remove(round.data.request.nodeId)] : []),
  ],
};

function nodeOf({ view, procedure, data }: Round<NodeDrain>): Node {
  const node = view.node(data.request.nodeId);
  if (!node) throw new CreelError("no_such_node", { id: procedure.subject });
  return node;
}

const reactivated = ({ procedure }: Round<NodeDrain>): Progress<NodeDrain> => ({
  failure: `${procedure.subject} was made available again`,
});

/** Marks the node as not ready for external load balancers, and waits for them to notice. */
function drainTraffic(round: Round<NodeDrain>): Progress<NodeDrain> {
  const { view, procedure, data, now } = round;
  const node = nodeOf(round);
  if (data.request.balancerWait === 0) return {};
  const waiting = "waiting for the load balancer";
  if (!data.paused)
    return {
      waiting,
      notes: [`Waiting for the load balancer to notice that ${procedure.subject} is not ready`],
      // The expiry is only a backstop: the procedure removes the pause itself.
      writes: [
        NODE_PAUSES.put({ id: node.id, meta: undefined, until: Math.round(now) + 2 * MAX_BALANCER_WAIT_MS }),
      ],
      data: { paused: true },
    };
  if (!isDrained(node) && !view.of(NODE_PAUSES).get(node.id)) return reactivated(round);
  return now < procedure.stepSince + data.request.balancerWait ? { waiting } : {};
}

function drain(round: Round<NodeDrain>): Progress<NodeDrain> {
  const { procedure, data } = round;
  const node = nodeOf(round);
  const notes = retires(data) ? [`Moving the tasks off ${procedure.subject}`] : [];
  const baseline =
    retires(data) && data.baseline.length === 0
      ? verdictsOf(round).map(({ ID, Ready, State }) => ({
          id: ID,
          ready: Ready,
          converged: State === "converged",
        }))
      : data.baseline;
  if (isDrained(node))
    return {
      notes,
      writes: data.paused ? [NODE_PAUSES.remove(node.id)] : [],
      data: { baseline, paused: false },
    };
  const spec = { ...node.spec, availability: Availability.AVAILABILITY_DRAIN };
  const value = { node: { ...node, spec }, ifVersion: node.meta?.version ?? 0 };
  return { notes, data: { baseline }, actions: [{ kind: { $case: "putNode", value } }] };
}

function verdictsOf({ view, now }: Round<NodeDrain>, serviceIds: string[] = []): ServiceVerdict[] {
  return serviceVerdicts(view, { serviceIds, stack: "" }, now).filter(({ Kind }) => Kind === "service");
}

/** Waits until the node has no task; for a retirement, also until the services have recovered. */
function awaitTasks(round: Round<NodeDrain>): Progress<NodeDrain> {
  const { procedure, data, now } = round;
  if (!isDrained(nodeOf(round))) return reactivated(round);
  const problem = tasksLeft(round) ?? degradedService(round);
  if (problem === undefined) return {};
  const notes = retires(data) ? [] : [`Waiting for the tasks on ${procedure.subject} to move or stop`];
  if (now <= procedure.stepSince + data.request.timeout) return { waiting: problem, notes };
  const outcome = retires(data) ? "and stays in the cluster, because" : "but";
  return { failure: `${procedure.subject} is drained, ${outcome} ${problem}` };
}

function tasksLeft(round: Round<NodeDrain>): string | undefined {
  const node = nodeOf(round);
  const tasks = isDown(node) ? [] : round.view.recordsOnNode(node.id).filter(occupiesNode);
  if (tasks.length === 0) return undefined;
  const verdicts = verdictsOf(
    round,
    tasks.map(({ serviceId }) => serviceId),
  );
  const blockedService = verdicts.find(({ MissingMembers }) => MissingMembers?.NodeIDs.includes(node.id));
  const names = tasks.map((task) => taskName(round.view, task)).sort();
  const more = names.length > MAX_NAMED ? ` and ${names.length - MAX_NAMED} more` : "";
  return blockedService
    ? `it has a member of ${blockedService.Name}, and ${blockedService.MissingMembers?.Text}: see creel why service ${blockedService.Name}`
    : `tasks still run there (${names.slice(0, MAX_NAMED).join(", ")}${more}): see creel node ps ${hostnameOf(node)}`;
}

function degradedService(round: Round<NodeDrain>): string | undefined {
  for (const was of round.data.baseline)
    for (const { Name, State, Ready, Desired } of verdictsOf(round, [was.id])) {
      const advice = `see creel why service ${Name}`;
      if (Ready < Math.min(was.ready, Desired))
        return `${Name} has ${Ready} of its ${was.ready} tasks: ${advice}`;
      if (was.converged && State !== "converged") return `${Name} has not converged again: ${advice}`;
    }
  return undefined;
}

/** Changes the role through the ordinary request, which protects the quorum, and waits for Raft membership to follow. */
async function changeRole(
  round: Round<NodeDrain>,
  { control, raft }: StepIo,
  id: string,
  name: "manager" | "worker",
): Promise<Progress<NodeDrain>> {
  const { view, procedure, data, now } = round;
  const [node, retiring] = [view.node(id), view.node(data.request.nodeId)];
  if (retiring && !isDrained(retiring)) return reactivated(round);
  if (!node) return name === "worker" ? {} : { failure: "its successor was removed from the cluster" };
  const role = name === "manager" ? NodeRole.NODE_ROLE_MANAGER : NodeRole.NODE_ROLE_WORKER;
  const votes = raft.status().voters.includes(node.manager?.raftId ?? 0);
  if (node.spec.role === role && (name === "manager" ? votes && isReady(node) : !node.manager)) return {};
  const host = hostnameOf(node);
  const note = `Making ${host} a ${name}`;
  let problem = `${host} is not a ${name} yet`;
  // the note is stored first, as a leader that demotes itself may store nothing afterwards
  if (node.spec.role !== role && procedure.notes.some(({ text }) => text === note)) {
    const value = { id, version: node.meta?.version ?? 0, spec: { ...node.spec, role } };
    await control({ kind: { $case: "updateNode", value } }).catch((error: unknown) => {
      problem = `${host} cannot become a ${name} (${messageOf(error)})`;
    });
  }
  return now > procedure.stepSince + ROLE_CHANGE_MS
    ? { failure: `${problem}: see creel why node ${host}, and run the command again` }
    : { waiting: problem, notes: [note] };
}

/** The node leaves only when nothing of the cluster depends on it. */
function remove(round: Round<NodeDrain>): Progress<NodeDrain> {
  const { view, procedure, data } = round;
  const node = view.node(data.request.nodeId);
  if (!node) return {};
  if (!isDrained(node)) return reactivated(round);
  const left = dataOn(view, node, procedure.meta?.createdAt);
  const [volume] = left.volumes;
  const problem =
    (node.manager && "it is a manager again") ||
    (volume && `it has the data of ${volume}`) ||
    immovableData(left, data.request.leaveKeptCopies);
  if (problem) return { failure: `${procedure.subject} stays in the cluster: ${problem}` };
  return {
    actions: [
      { kind: { $case: "removeNode", value: node.id } },
      ...forgetDispensableVolumesOn(node.id, view),
    ],
  };
}
