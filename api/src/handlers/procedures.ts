import { CreelError, retryOutOfSequence } from "@creel/shared";
import {
  BALANCER_WAIT_MS,
  DrainSchema,
  type Procedure,
  type RemoveStackBody,
  RemoveStackSchema,
} from "@creel/shared/api/procedures";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { Availability, type Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { RemoveStack, Procedure as StoredProcedure } from "@creel/shared/gen/cluster/v1/procedures.ts";
import type { WithMeta } from "@creel/shared/kind";
import { PROCEDURES, procedureNumber } from "@creel/shared/kinds/procedures";
import { recordOf } from "@creel/shared/kinds/stack-record";
import { KEPT_COPIES } from "@creel/shared/kinds/standby";
import { removalLosses } from "@creel/shared/losses";
import { hostnameOf } from "@creel/shared/node-name";
import { removableVolumes, staysAsKeptCopy, withStoredDeclarations } from "@creel/shared/owners";
import { orphanWarning, validStackName } from "@creel/shared/stack";
import { callerOf } from "../access/access.ts";
import type { ClusterView } from "../backend/backend.ts";
import type { ApiContext } from "../context.ts";
import type { RestTable } from "../http/rest-table.ts";
import { fromMillis } from "../http/time.ts";
import { findNode } from "../map/find.ts";
import { fromTarget } from "../map/stack-record.ts";
import { limitRemoval } from "../roles/deployments.ts";
import { Scope } from "../roles/scope.ts";
import { bodyOf } from "../schema/body.ts";
import { orphanedVolumes, volumesOfPaths } from "../volumes/orphaned-volumes.ts";

const readRemoval = bodyOf(RemoveStackSchema);
const readDrain = bodyOf(DrainSchema);
const TASKS_MS = 5 * 60_000;

/** Removals of stacks, drains and retirements. */
export function procedureHandlers(rest: RestTable, { cluster }: ApiContext): void {
  const currentView = () => cluster.view({ linearizable: true });

  async function start(kind: ControlRequest["kind"]): Promise<Procedure> {
    // concurrent requests conflict over the next number
    const { id } = await retryOutOfSequence(() => cluster.control({ kind }));
    return find(await cluster.view(), id);
  }

  async function hasBalancer({ id }: Node): Promise<boolean> {
    const proxies = await (await cluster.requireManager()).features.sites.proxies();
    return proxies.some(({ NodeID, HasBalancer }) => NodeID === id && HasBalancer);
  }

  rest.add("POST /creel/stacks/:name/remove", "deploy:stack", async ({ params, body }) => {
    const request = readRemoval(body ?? {});
    const value = fromRemoval(params.name, request);
    const view = await currentView();
    if (value.volumes && !request.AllVolumes) {
      const spared = [
        ...sparedVolumes(view, value, request).keys(),
        ...volumesOfPaths(view, value.stack).keys(),
      ];
      value.volumes.kept = [...new Set([...value.volumes.kept, ...spared])];
    }
    return await start({ $case: "removeStack", value });
  });

  rest.add(
    "POST /creel/stacks/:name/remove/plan",
    { access: "deploy:stack", changes: false },
    async (request) => {
      const body = readRemoval(request.body ?? {});
      const removal = fromRemoval(request.params.name, body);
      const [view, caller] = [await currentView(), callerOf(request)];
      if (caller.role !== "admin") limitRemoval(new Scope(caller, view), removal);
      const found = removalLosses(recordOf(view, removal.stack), removal);
      const losses = found.length > 0 && { Losses: found };
      if (!removal.volumes) return { Volumes: [], Orphans: [], Warnings: [], ...losses };
      const selection = withStoredDeclarations(view, removal.stack, removal.volumes);
      const { volumes, warnings } = removableVolumes(view, removal.stack, selection);
      const spared = sparedVolumes(view, removal, body);
      const copies = view.of(KEPT_COPIES).list();
      const selected = volumes
        .filter(({ name }) => !spared.has(name))
        .map(({ name, node }) => ({ Name: name, NodeID: node.id, Node: hostnameOf(node) }));
      const kept = selected.filter(({ Name, NodeID }) => staysAsKeptCopy(selection, copies, Name, NodeID));
      return {
        Volumes: selected.filter((each) => !kept.includes(each)),
        Orphans: [...spared.keys()],
        Warnings: [
          ...warnings,
          ...spared.values(),
          ...kept.map(({ Name, Node }) => orphanWarning(`${Name} on ${Node}`, "it is a kept copy")),
        ],
        ...losses,
      };
    },
  );

  rest.add("POST /creel/nodes/:id/drain", "admin:node", async ({ params, body }) => {
    const { MoveVolumes, Wait, Retire, Successor, LeaveKeptCopies, BalancerWait, DnsWait, Timeout } =
      readDrain(body ?? {});
    const view = await currentView();
    const nodeNamed = (name: string) => findNode(view, name, cluster.local().id);
    const node = nodeNamed(params.id);
    const mayHaveTraffic = Retire || node.spec.availability !== Availability.AVAILABILITY_DRAIN;
    const waitMs = mayHaveTraffic ? millis(BalancerWait, BALANCER_WAIT_MS) : 0;
    const value = {
      nodeId: node.id,
      retire: Retire ?? false,
      leaveKeptCopies: LeaveKeptCopies || undefined,
      moveVolumes: MoveVolumes ?? false,
      wait: Wait ?? false,
      balancerWait: waitMs > 0 && (await hasBalancer(node)) ? waitMs : 0,
      dnsWait: typeof DnsWait === "number" ? millis(DnsWait, 0) : undefined,
      timeout: millis(Timeout, TASKS_MS),
      successorId: Successor ? nodeNamed(Successor).id : "",
    };
    return await start({ $case: "drainNode", value });
  });

  rest.add("GET /creel/procedures", "read:cluster", async () =>
    (await currentView())
      .of(PROCEDURES)
      .list()
      .sort((a, b) => procedureNumber(b) - procedureNumber(a))
      .map(toProcedure),
  );

  rest.add("GET /creel/procedures/:id", "read:cluster", async ({ params }) =>
    find(await currentView(), params.id),
  );

  rest.add("POST /creel/procedures/:id/cancel", "deploy:cluster", async ({ params }, reply) => {
    await cluster.control({ kind: { $case: "cancelProcedure", value: params.id } });
    return reply.code(204).send();
  });
}

function millis(nanos: number | null | undefined, fallback: number): number {
  return typeof nanos === "number" ? Math.max(0, Math.ceil(nanos / 1e6)) : fallback;
}

function fromRemoval(
  stack: string,
  { Volumes, AllVolumes, DeclaredVolumes, KeptVolumes, Target, Repository, AcceptLosses }: RemoveStackBody,
): RemoveStack {
  const volumes = { declared: DeclaredVolumes ?? [], kept: KeptVolumes ?? [], limited: false, allowed: [] };
  return {
    stack: validStackName(stack),
    volumes: Volumes ? { ...volumes, withKeptCopies: AllVolumes || undefined } : undefined,
    target: fromTarget(Target),
    repository: Repository ?? undefined,
    acceptLosses: AcceptLosses ?? [],
  };
}

/** The volumes that only `AllVolumes` removes, each with its warning. */
function sparedVolumes(
  view: ClusterView,
  { stack, volumes }: RemoveStack,
  body: RemoveStackBody,
): Map<string, string> {
  if (!volumes || body.AllVolumes) return new Map();
  const selection = withStoredDeclarations(view, stack, volumes);
  const owned = removableVolumes(view, stack, selection).volumes.map(({ name }) => name);
  const orphans = orphanedVolumes(view, stack, owned, body.DeclaredVolumes ?? undefined);
  const paths = [...volumesOfPaths(view, stack)].filter(([name]) => owned.includes(name));
  return new Map([
    ...orphans.map((name) => [name, orphanWarning(name)] as const),
    ...paths.map(
      ([name, path]) => [name, orphanWarning(name, `it stores the mounted path ${path}`)] as const,
    ),
  ]);
}

function find(view: ClusterView, id: string): Procedure {
  const procedure = view.of(PROCEDURES).get(id);
  if (!procedure) throw new CreelError("no_such_operation", { id });
  return toProcedure(procedure);
}

function toProcedure(procedure: WithMeta<StoredProcedure>): Procedure {
  const { id, kind, subject, state, step, message, notes, stalled, meta } = procedure;
  return {
    ID: id,
    Kind: kind,
    Subject: subject,
    Connected: procedure.migration?.connected.map(({ stack }) => stack),
    State: state,
    Step: step,
    Message: message,
    Notes: notes.map(({ text, warning }) => ({ Text: text, Warning: warning })),
    Stalled: stalled,
    CreatedAt: fromMillis(meta.createdAt),
    ...(state !== "running" && { EndedAt: fromMillis(meta.updatedAt) }),
  };
}
