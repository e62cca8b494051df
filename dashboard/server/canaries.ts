// The actions on a canary.
import type { Canary } from "@creel/shared/api/canaries";
import type { Action, AppliedChange } from "@creel/shared/api/dashboard";
import { isOpen, shareText } from "@creel/shared/canary-texts";
import type { RestClient } from "@creel/shared/client/calls";
import { conflict } from "@creel/shared/errors";
import type { Backend } from "./backend.ts";

export const isCanaryAction = ({ Kind }: Action): boolean =>
  Kind === "promote" || Kind === "change-share" || Kind === "rollback-canary";

/** Throws unless the action's deployment is a canary that waits for its promotion. */
export async function readCanary(client: RestClient, { ID: stack, To }: Action): Promise<Canary> {
  const all = await client.call("GET /creel/deployments", { query: { stack } });
  const canary = all.find(({ Number: number }) => number === To)?.Canary;
  if (isOpen(canary)) return canary;
  throw conflict(
    canary ? `the canary of deployment ${To} ${shareText(canary)}` : `deployment ${To} is not a canary`,
  );
}

/** Says what the action does. */
export function describeCanaryAction({ Kind, To, Percent }: Action, canary: Canary): string {
  const present = `Deployment ${To} ${shareText(canary)}.`;
  if (Kind === "change-share")
    return `${present} Its share becomes ${Percent}%, and the deployment stays incomplete.`;
  if (Kind === "rollback-canary")
    return `${present} They return to the old version, and the deployment is cancelled. Migrations are not undone.`;
  const waiting = canary.Waiting.map(({ Name }) => Name).join(", ");
  return `${present} All visitors get the new version, and the old one stops.${waiting && ` The changes to ${waiting} are deployed too.`}`;
}

export async function startCanaryAction(
  { client, author: Author }: Backend,
  { Kind, ID: name, To, Percent }: Action,
): Promise<AppliedChange> {
  const [params, body] = [{ name }, { Number: To, Author }];
  if (Kind === "rollback-canary") await client.call("POST /creel/stacks/:name/cancel", { params, body });
  else await client.call("POST /creel/stacks/:name/promote", { params, body: { ...body, Percent } });
  return { Warnings: [], Deployment: To };
}
