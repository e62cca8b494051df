import type { Action, PlannedChange } from "@creel/shared/api/dashboard";
import type { PlannedRequest } from "@creel/shared/api/plan";
import { invalid } from "../../invalid.ts";
import type { Client } from "../../rest/client.ts";

const KINDS: Action["Kind"][] = ["scale", "restart", "rollback", "run", "drain", "activate"];

export function readAction(body: unknown): Action {
  const { Kind, ID, Replicas, Version } = Object(body) as Action;
  if (!KINDS.includes(Kind) || typeof ID !== "string" || ID === "")
    throw invalid("this is no action of the dashboard");
  if (Kind === "scale" && !(Number.isSafeInteger(Replicas) && Replicas! >= 0))
    throw invalid("the number of replicas must be a whole number");
  return { Kind, ID, Replicas, Version };
}

export async function planAction(client: Client, action: Action): Promise<PlannedChange> {
  const request = await requestFor(client, action);
  const Plan = await client.call("POST /creel/plan", { body: { Requests: [request] } });
  return { Plan, Version: Number(request.Query!.version) };
}

/** Sends the request that was planned. The manager refuses it if the object's spec has changed since. */
export async function carryOut(client: Client, action: Action): Promise<{ Warnings: string[] }> {
  if (!Number.isSafeInteger(action.Version)) throw invalid("an action needs the version of its plan");
  const { Path, Query, Body } = await requestFor(client, action);
  const query = { ...Query, version: action.Version };
  const notes = await client.post<{ Warnings?: string[] | null } | undefined>(Path, query, Body);
  return { Warnings: notes?.Warnings ?? [] };
}

async function requestFor(client: Client, { Kind, ID: id, Replicas }: Action): Promise<PlannedRequest> {
  if (Kind === "drain" || Kind === "activate") {
    const { ID, Version, Spec } = await client.call("GET /nodes/:id", { params: { id } });
    const Body = { ...Spec, Availability: Kind === "drain" ? "drain" : "active" };
    return { Method: "POST", Path: `/nodes/${ID}/update`, Query: { version: String(Version.Index) }, Body };
  }
  const { ID, Version, Spec } = await client.call("GET /services/:id", { params: { id } });
  const Query: Record<string, string> = { version: String(Version.Index), resolveImage: "never" };
  if (Kind === "rollback") Query.rollback = "previous";
  else if (Kind !== "scale") Spec.TaskTemplate.ForceUpdate = (Spec.TaskTemplate.ForceUpdate ?? 0) + 1;
  else if (Spec.Mode.Replicated) Spec.Mode.Replicated.Replicas = Replicas!;
  else throw invalid(`${Spec.Name} is not a replicated service`);
  return { Method: "POST", Path: `/services/${ID}/update`, Query, Body: Spec };
}
