// Classifies a service as a server, worker or job. The client uses this to convert a compose file, and the managers when a task
// exits.
import type { Settings } from "./settings.ts";
import { hasJobMode, type PolicySpec, type StackContext } from "./spec.ts";

/** A guessed job that runs this long is treated as a server; a guessed server that exits sooner is treated as a job. */
export const ONE_OFF_MS = 60_000;
/** The threshold for a guessed worker. Nothing waits for it, so it may be a long one-off task such as an import. */
const LONG_ONE_OFF_MS = 3_600_000;
/** By default, Traefik lists the tasks every 15 s, and applies a change within 2 s. */
const TRAEFIK_POLL_MS = 18_000;

/** A service's declared or inferred role. */
export interface Role {
  /** A server accepts connections, a worker runs without them, and a job runs to completion. */
  kind: "server" | "worker" | "job";
  reason: string;
  /** A guess only chooses defaults and causes warnings. */
  isGuess: boolean;
  /** Who connects to a server through Creel. */
  clients?: "visitors" | "services";
  /** A task that exits with code 0 within this time has completed. A later exit is an outage. */
  doneWithinMs: number;
  /** Without a restart policy, a task that exits with code 0 is not restarted. */
  mayEnd: boolean;
}

const certain = (kind: Role["kind"], reason: string, clients?: Role["clients"]): Role => ({
  kind,
  reason,
  isGuess: false,
  clients,
  doneWithinMs: kind === "job" ? Infinity : 0,
  mayEnd: false,
});

/** The first rule that matches decides. A spec has no mode while the client is still choosing one. */
export function resolveRole(settings: Settings, spec: PolicySpec, stack: StackContext | undefined): Role {
  const { awaitedAs = [], looksOneOff = false } = stack ?? {};
  const canBeJob = !spec.mode || hasJobMode(spec);
  const declared = settings.get("creel.role");
  const portReason = spec.endpoint?.ports.length ? "publishes a port" : undefined;
  const ingressReason = settings.uses("routes") ? "has a route" : portReason;

  if (canBeJob && settings.has("creel.schedule")) return certain("job", "has a schedule");
  if (awaitedAs.includes("completed")) return certain("job", "another service waits for it to complete");
  if (canBeJob && declared === "job") return certain("job", "label creel.role");
  if (hasJobMode(spec) && !looksOneOff) return certain("job", "has a job mode");
  if (declared === "worker") return certain("worker", "label creel.role");
  if (declared === "server")
    return certain("server", "label creel.role", ingressReason ? "visitors" : "services");
  if (ingressReason) return certain("server", ingressReason, "visitors");
  if (awaitedAs.includes("healthy"))
    return certain("server", "another service waits for it to be healthy", "services");
  return guessRole(settings, spec, awaitedAs.length > 0, looksOneOff);
}

/** How long the user's own proxy may keep using the address of a task that is being stopped. */
export function resolveDiscoveryMs({ labels }: Settings): number {
  const names = Object.keys(labels).filter((name) => name.startsWith("traefik."));
  const usesVirtualIp = names.some((name) => /\.lbswarm$/i.test(name) && labels[name] === "true");
  return names.length === 0 || labels["traefik.enable"] === "false" || usesVirtualIp ? 0 : TRAEFIK_POLL_MS;
}

function guessRole(settings: Settings, spec: PolicySpec, hasDependents: boolean, looksOneOff: boolean): Role {
  const traefik = Object.keys(settings.labels).filter((name) => name.startsWith("traefik."));
  const mayEnd = traefik.length === 0 && !spec.task?.container?.healthcheck?.test.length;
  const guess = (kind: Role["kind"], reason: string, doneWithinMs: number): Role => ({
    kind,
    reason,
    isGuess: true,
    doneWithinMs,
    mayEnd,
  });
  const isScaled = settings.uses("scaling") || settings.uses("sleep");

  const looksLikeJob = looksOneOff && mayEnd && !hasDependents && !isScaled;
  if (hasJobMode(spec) || looksLikeJob)
    return guess("job", 'has restart: "no", and nothing connects to it', Infinity);
  if (hasDependents)
    return { ...guess("server", "another service depends on it", ONE_OFF_MS), clients: "services" };
  if (traefik.length > 0 && settings.labels["traefik.enable"] !== "false")
    return guess("server", "has labels for Traefik", LONG_ONE_OFF_MS);
  return guess("worker", "has no port or route, and is in no depends_on", LONG_ONE_OFF_MS);
}
