import type { Stored } from "@creel/shared/api/common";
import type { Action, PlannedChange } from "@creel/shared/api/dashboard";
import type { PlannedRequest } from "@creel/shared/api/plan";
import type { RouteKey } from "@creel/shared/api/routes";
import { invalid } from "../../invalid.ts";
import type { Client } from "../../rest/client.ts";

const KINDS: Action["Kind"][] = ["scale", "restart", "rollback", "run", "drain", "activate"];

/** The request of an action, and the same as a plan takes it. */
interface Change {
  key: RouteKey;
  id: string;
  query: Record<string, string>;
  body: unknown;
  version: number;
  planned: PlannedRequest;
}

export function readAction(body: unknown): Action {
  const { Kind, ID, Replicas, Version } = Object(body) as Action;
  if (!KINDS.includes(Kind) || typeof ID !== "string" || ID === "")
    throw invalid("this is no action of the dashboard");
  if (Kind === "scale" && !(Number.isSafeInteger(Replicas) && Replicas! >= 0))
    throw invalid("the number of replicas must be a whole number");
  return { Kind, ID, Replicas, Version };
}

export async function planAction(client: Client, action: Action): Promise<PlannedChange> {
  const { planned, version } = await changeFor(client, action);
  return { Plan: await client.call("POST /creel/plan", { body: { Requests: [planned] } }), Version: version };
}

/** Sends the request that was planned. The manager refuses it if the object's spec has changed since. */
export async function carryOut(client: Client, action: Action): Promise<{ Warnings: string[] }> {
  if (!Number.isSafeInteger(action.Version)) throw invalid("an action needs the version of its plan");
  const { key, id, query, body } = await changeFor(client, action);
  const request = { params: { id }, query: { ...query, version: action.Version }, body };
  const notes: { Warnings?: string[] | null } | undefined = await client.call(
    key as "POST /services/:id/update",
    request as never,
  );
  return { Warnings: notes?.Warnings ?? [] };
}

async function changeFor(client: Client, { Kind, ID: id, Replicas }: Action): Promise<Change> {
  if (Kind === "drain" || Kind === "activate") {
    const node = await client.call("GET /nodes/:id", { params: { id } });
    return change(
      "POST /nodes/:id/update",
      node,
      {},
      { ...node.Spec, Availability: Kind === "drain" ? "drain" : "active" },
    );
  }
  const service = await client.call("GET /services/:id", { params: { id } });
  const { Spec } = service;
  if (Kind === "run") return change("POST /creel/jobs/:id/run", service, {});
  if (Kind === "rollback")
    return change("POST /services/:id/update", service, { rollback: "previous" }, Spec);
  if (Kind === "restart") Spec.TaskTemplate.ForceUpdate = (Spec.TaskTemplate.ForceUpdate ?? 0) + 1;
  else if (Spec.Mode.Replicated) Spec.Mode.Replicated.Replicas = Replicas!;
  else throw invalid(`${Spec.Name} is not a replicated service`);
  return change("POST /services/:id/update", service, { resolveImage: "never" }, Spec);
}

function change(
  key: RouteKey,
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
