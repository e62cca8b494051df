// Decides whether a replica keeps its container and host name from one task to the next.
import { dataMounts } from "../data/mount-kinds.ts";
import { type DataPolicy, mountText } from "./data.ts";
import { hasJobMode, type PolicySpec, type StackContext } from "./spec.ts";

/** Whether something outlives a task, and why. */
export interface Kept {
  isKept: boolean;
  reason: string;
}

/** The identity of a service's replicas. */
export interface Identity {
  /** After a crash or reboot, the next task restarts the same container. */
  container: Kept;
  /** Creel assigns each replica a stable host name. */
  hostname: Kept;
}

const API_SOCKET = /\/(docker|creel)\.sock$/;
const notKept = (reason: string): Kept => ({ isKept: false, reason });

/** Services of `service create` and `docker stack deploy` have no `stack`, and behave as in Swarm. */
export function resolveIdentity(
  data: DataPolicy,
  spec: PolicySpec,
  stack: StackContext | undefined,
): Identity {
  if (stack && !hasJobMode(spec))
    return {
      container: { isKept: true, reason: "deployed by creel up" },
      hostname: resolveHostname(data, spec),
    };
  const neither = notKept(stack ? "a job" : "not deployed by creel up");
  return { container: neither, hostname: neither };
}

/** Why Creel cannot choose a task's host name; undefined if it can. */
export function hostnameSource(task: PolicySpec["task"]): string | undefined {
  const { hostname, runOptions } = task?.container ?? {};
  if (hostname) return "sets hostname";
  if (task?.members) return "has members";
  if (task?.hostNetwork || runOptions?.utsMode === "host") return "shares its node's name";
  return runOptions?.networkOf ? `shares the network of ${runOptions.networkOf}` : undefined;
}

/** Programs that use the API socket often assume that their host name is their container id. */
export function mountsApiSocket(task: PolicySpec["task"]): boolean {
  const { mounts = [], runOptions } = task?.container ?? {};
  return Boolean(runOptions?.apiSocket) || mounts.some((mount) => API_SOCKET.test(mount.source));
}

function resolveHostname(data: DataPolicy, { task }: PolicySpec): Kept {
  const source = hostnameSource(task);
  if (source) return notKept(source);
  if (mountsApiSocket(task)) return notKept("mounts the API socket");
  const [mount] = data.isCache ? [] : dataMounts(data.written);
  return mount ? { isKept: true, reason: `keeps data in ${mountText(mount)}` } : notKept("has no data");
}
