// Dashboard actions run in two steps: planning returns a preview and a version, and applying fails if that version is outdated.

import { createHash } from "node:crypto";
import type { Stored } from "@creel/shared/api/common";
import type { Action, AppliedChange, PlannedChange } from "@creel/shared/api/dashboard";
import type { PlannedRequest } from "@creel/shared/api/plan";
import { BALANCER_WAIT_MS } from "@creel/shared/api/procedures";
import type { RestKey } from "@creel/shared/api/rest";
import type { RestClient } from "@creel/shared/client/calls";
import { CreelError, conflict, invalid } from "@creel/shared/errors";
import { describeRollback } from "@creel/shared/rollback";
import { STACK_LABEL } from "@creel/shared/stack";
import type { Backend } from "./backend.ts";
import { planBackupAction, startBackupAction } from "./backups.ts";
import { describeCanaryAction, isCanaryAction, readCanary, startCanaryAction } from "./canaries.ts";

const KINDS: Action["Kind"][] = [
  "scale",
  "restart",
  "rollback",
  "rollback-stack",
  "promote",
  "change-share",
  "rollback-canary",
  "cancel",
  "kill-jobs",
  "run",
  "drain",
  "cancel-drain",
  "activate",
  "backup",
  "restore",
];

/** Fixed plan descriptions for the actions that cancel a deployment. */
const CANCEL_TEXTS: Partial<Record<Action["Kind"], string>> = {
  cancel: "The deployment is cancelled and its services are rolled back. Running jobs continue.",
  "kill-jobs":
    "The deployment is cancelled and its running jobs are stopped. A migration may be left incomplete.",
};

/** The API request for an action. `planned` is the same request in the format of `POST /creel/plan`. */
interface Change {
  key: RestKey;
  id: string;
  query: Record<string, string>;
  body: unknown;
  version: number;
  planned: PlannedRequest;
  differences?: string[];
}

const isBackupAction = ({ Kind }: Action): boolean => Kind === "backup" || Kind === "restore";

export function parseAction(body: unknown): Action {
  const action = Object(body) as Action;
  const { Kind, ID, From, Snapshot, Replicas, To, Percent, Values, AcceptLosses, Version } = action;
  if (!KINDS.includes(Kind) || typeof ID !== "string" || ID === "") throw invalid("unknown dashboard action");
  if (Kind === "scale" && !(Number.isSafeInteger(Replicas) && Replicas! >= 0))
    throw invalid("the number of replicas must be a whole number");
  if (Kind === "rollback-stack" && !Number.isSafeInteger(To))
    throw invalid("a rollback requires a deployment number");
  if (CANCEL_TEXTS[Kind] && !Number.isSafeInteger(To))
    throw invalid("a cancellation requires a deployment number");
  if (isCanaryAction(action) && !Number.isSafeInteger(To))
    throw invalid("an action on a canary requires a deployment number");
  if (Kind === "change-share" && !(typeof Percent === "number" && Percent >= 0 && Percent <= 100))
    throw invalid("the share must be a number from 0 to 100");
  return {
    Kind,
    ID,
    Replicas,
    To,
    Version,
    ...(Kind === "change-share" && { Percent }),
    ...(typeof From === "string" && { From }),
    ...(typeof Snapshot === "string" && { Snapshot }),
    // The API validates these.
    ...(Values && { Values }),
    ...(AcceptLosses && { AcceptLosses }),
  };
}

export async function planAction({ client, author }: Backend, action: Action): Promise<PlannedChange> {
  if (CANCEL_TEXTS[action.Kind]) return { Text: CANCEL_TEXTS[action.Kind], Version: 0 };
  if (action.Kind === "cancel-drain") return { Text: "The node keeps its tasks.", Version: 0 };
  if (isBackupAction(action)) return await planBackupAction(client, action);
  if (isCanaryAction(action)) {
    const canary = await readCanary(client, action);
    return { Text: describeCanaryAction(action, canary), Version: versionOf(action.To, canary.Percent) };
  }
  if (action.Kind === "rollback-stack") {
    const state = await stackState(client, action.ID);
    const Plan = await client.call("POST /creel/stacks/:name/rollback/plan", stackRollback(action, author));
    return { Plan, Version: versionOf(state, Plan.Changes, Plan.Losses, Plan.Rollback) };
  }
  const { planned, version, differences } = await changeFor(client, action);
  const Plan = await client.call("POST /creel/plan", { body: { Requests: [planned] } });
  if (action.Kind !== "drain") return { Plan, Differences: differences, Version: version };
  if (await hasBalancer(client, action.ID))
    Plan.Warnings.push(
      `Creel first waits ${BALANCER_WAIT_MS / 1000} s for the load balancer to detect that the node is not ready.`,
    );
  // which services it disturbs, and which of them cannot run elsewhere
  const affected = Plan.Services.map(({ ID, Counts }) => `${ID} ${Boolean(Counts.wait)}`).sort();
  return { Plan, Version: versionOf(version, affected) };
}

/** The version of a plan that depends on more than one object. */
function versionOf(...facts: unknown[]): number {
  return createHash("sha256").update(JSON.stringify(facts)).digest().readUIntBE(0, 6);
}

async function requireSamePlan(backend: Backend, action: Action): Promise<void> {
  if ((await planAction(backend, action)).Version !== action.Version) throw new CreelError("out_of_sequence");
}

/** Applies a planned action. Fails if its plan is outdated. */
export async function applyAction(backend: Backend, action: Action): Promise<AppliedChange> {
  const { client, author } = backend;
  if (!Number.isSafeInteger(action.Version)) throw invalid("an action requires its plan version");
  if (isBackupAction(action)) return await startBackupAction(client, action);
  if (isCanaryAction(action)) {
    await requireSamePlan(backend, action);
    return await startCanaryAction(backend, action);
  }
  if (action.Kind === "rollback-stack") {
    await requireSamePlan(backend, action);
    const { Warnings, Deployment } = await client.call(
      "POST /creel/stacks/:name/rollback",
      stackRollback(action, author),
    );
    return { Warnings, Deployment: Deployment.Number };
  }
  if (CANCEL_TEXTS[action.Kind]) {
    const body = { Number: action.To, KillJobs: action.Kind === "kill-jobs", Author: author };
    await client.call("POST /creel/stacks/:name/cancel", { params: { name: action.ID }, body });
    // its warnings only say what happens to the jobs, as the plan did
    return { Warnings: [] };
  }
  if (action.Kind === "cancel-drain") {
    await client.call("POST /creel/procedures/:id/cancel", { params: { id: action.ID } });
    return { Warnings: [] };
  }
  if (action.Kind !== "drain") return await send(client, action);
  await requireSamePlan(backend, action);
  const started = await client.call("POST /creel/nodes/:id/drain", { params: { id: action.ID }, body: {} });
  return { Warnings: [], Procedure: started.ID };
}

async function hasBalancer(client: RestClient, nodeId: string): Promise<boolean> {
  const proxies = await client.call("GET /creel/routes/proxies");
  return proxies.some(({ NodeID, HasBalancer }) => NodeID === nodeId && HasBalancer);
}

async function send(client: RestClient, action: Action): Promise<AppliedChange> {
  const { key, id, query, body, version } = await changeFor(client, action);
  // the leader checks the version of an update, but restarts and runs have none
  if (!key.endsWith("/update") && version !== action.Version) throw new CreelError("out_of_sequence");
  const request = { params: { id }, query: { ...query, version: action.Version }, body };
  const response: { Warnings?: string[] | null } | undefined = await client.call(
    key as "POST /services/:id/update",
    request as never,
  );
  return { Warnings: response?.Warnings ?? [] };
}

const stackRollback = ({ ID: name, To, Values, AcceptLosses }: Action, author: string) => ({
  params: { name },
  body: { To, Values, AcceptLosses, Author: author },
});

/** The stack's last deployment and its services' specs. Their versions would also change with their status. */
async function stackState(client: RestClient, stack: string): Promise<unknown> {
  const [last] = await client.call("GET /creel/deployments", { query: { stack } });
  const filters = JSON.stringify({ label: [`${STACK_LABEL}=${stack}`] });
  const services = await client.call("GET /services", { query: { filters } });
  return [last?.Number, services.map(({ ID, Spec }) => JSON.stringify([ID, Spec])).sort()];
}

async function changeFor(client: RestClient, { Kind, ID: id, Replicas }: Action): Promise<Change> {
  if (Kind === "drain" || Kind === "activate") {
    const node = await client.call("GET /nodes/:id", { params: { id } });
    return change(
      "POST /nodes/:id/update",
      node,
      {},
      { ...node.Spec, Availability: Kind === "drain" ? "drain" : "active" },
    );
  }
  const service = await client.call("GET /services/:id", { params: { id }, query: { skipScaling: true } });
  const { Spec, PreviousSpec } = service;
  if (Kind === "run") return change("POST /creel/jobs/:id/run", service, {});
  if (Kind === "rollback") {
    if (!PreviousSpec) throw conflict(`${Spec.Name} was rolled back already, or has no earlier version`);
    const query = { rollback: "previous", skipScaling: "true" };
    return {
      ...change("POST /services/:id/update", service, query, Spec),
      differences: describeRollback(Spec, PreviousSpec),
    };
  }
  if (Kind === "restart") return change("POST /creel/services/:id/restart", service, {});
  if (!Spec.Mode.Replicated) throw invalid(`${Spec.Name} is not a replicated service`);
  Spec.Mode.Replicated.Replicas = Replicas!;
  return change("POST /services/:id/update", service, { resolveImage: "never" }, Spec);
}

function change(
  key: RestKey,
  { ID: id, Version }: Pick<Stored, "ID" | "Version">,
  query: Change["query"],
  body?: unknown,
): Change {
  const version = Version.Index;
  const Path = key.replace("POST ", "").replace(":id", id);
  const planned = {
    Method: "POST" as const,
    Path,
    Query: { ...query, version: String(version) },
    Body: body,
  };
  return { key, id, query, body, version, planned };
}
