// The canaries of deployments, as the managers and the API read them.
import type * as api from "../api/canaries.ts";
import { CANARY_PARAMETER } from "../api/canaries.ts";
import type { VersionFigures } from "../gen/creel/cluster/v1/probation.ts";
import type { Canary, Deployment } from "../gen/creel/cluster/v1/stacks.ts";
import { hasEnded } from "./deployment.ts";

/** The deployment's canary, until it is promoted or cancelled, or has failed. */
export function openCanary(deployment: Deployment | undefined): Canary | undefined {
  const isOpen = deployment?.canary?.promotedAt === 0 && !hasEnded(deployment) && !deployment.cancellation;
  return isOpen ? deployment.canary : undefined;
}

/** Whether the deployment's canary has passed its checks, and only waits for a user. */
export const isHolding = (deployment: Deployment | undefined): boolean =>
  openCanary(deployment)?.servedPercent !== undefined;

/** Whether the service's new version is a canary that nobody has promoted, even if the deployment is being cancelled. */
export const takesShare = ({ canary }: Deployment, service: string): boolean =>
  canary?.promotedAt === 0 && canary.services.some(({ name }) => name === service);

/** The number of new replicas for a share. The link needs one even at 0%. */
export const replicasForShare = (percent: number, replicas: number): number =>
  Math.min(replicas, Math.max(1, Math.ceil((replicas * percent) / 100)));

/** Why a service cannot be changed while it has a canary. */
export const canaryObstacle = (stack: string | undefined): string =>
  `it runs a canary; first run creel stack promote ${stack}, or creel stack rollback ${stack}`;

const timeOf = (ms: number | undefined): string | undefined => (ms ? new Date(ms).toISOString() : undefined);

function stateOf(
  deployment: Deployment,
  { promotedAt, percent, servedPercent }: Canary,
): api.Canary["State"] {
  if (promotedAt > 0) return "promoted";
  if (!openCanary(deployment)) return "ended";
  return servedPercent === percent ? "holding" : "starting";
}

function toFigures({ requests, errors, medianMs, p95Ms }: VersionFigures): api.VersionFigures {
  return { Requests: requests, Errors: errors, MedianMs: medianMs, P95Ms: p95Ms };
}

export function toCanaryOutline({ percent, services, waiting }: Canary): api.CanaryOutline {
  return {
    Percent: percent,
    Services: services.map(({ name, replicas, figures }) => ({
      Name: name,
      Replicas: replicas,
      Old: figures?.old && toFigures(figures.old),
      New: figures?.fresh && toFigures(figures.fresh),
      MeasuredAt: timeOf(figures?.at),
    })),
    Waiting: waiting.map(({ name, reason }) => ({ Name: name, Reason: reason })),
  };
}

/** Without its links. */
export function toCanary(deployment: Deployment, canary: Canary): api.Canary {
  return {
    ...toCanaryOutline(canary),
    State: stateOf(deployment, canary),
    ServedPercent: canary.servedPercent,
    ShareError: canary.shareError,
    Since: timeOf(canary.since),
    PromotedAt: timeOf(canary.promotedAt),
    PromotedBy: canary.promotedBy || undefined,
  };
}

/** Undefined unless the canary is open, and the caller may see its secret. */
export function canaryLinks(deployment: Deployment): string[] | undefined {
  const canary = openCanary(deployment);
  if (!canary?.secret) return undefined;
  const sites = new Set(canary.services.flatMap((service) => service.sites));
  return [...sites].map((site) => `${site}?${CANARY_PARAMETER}=${canary.secret}`);
}
