// The page's single live stream, and the local copy of the cluster state that all views read.
import type { FollowedLog, LogUpdate, StreamLine } from "@creel/shared/api/dashboard";
import type { ServiceSummary } from "@creel/shared/api/overview";
import type { Unconfirmed } from "@creel/shared/api/status";
import { Overview } from "@creel/shared/overview";
import { useEffect, useState } from "preact/hooks";
import { ApiError, isShared, lines, NO_RESPONSE } from "./api.ts";

const RETRY_MS = 1_000;
/** Two heartbeats. After this long without one, the state is not shown as live. */
const OVERDUE_MS = 8_000;
/** Detects a hung `creel dashboard`, which itself times out sooner on an unresponsive manager. */
const SILENCE_MS = 20_000;
/** After this long on a manager without a leader, a tab of the shared address reconnects: the proxy may know a better one. */
const UNCONFIRMED_MS = 10_000;
/**
 * A tab stops watching after being hidden this long: browsers limit connections, and each watcher makes the
 * nodes collect metrics.
 */
const HIDDEN_MS = 10_000;
/** The reason for closing a connection that has not failed. */
const REOPEN = Symbol();

/** The last known cluster state. */
export let cluster = new Overview();
/** The error that disconnected the stream; undefined while it is connected. */
export let lost: ApiError | undefined;
/** Set while the manager has no leader. `isWithheld`: it has had none for so long that it sends no state. */
export let unconfirmed: (Unconfirmed & { isWithheld?: boolean }) | undefined;

let heardAt = 0;
let connection = new AbortController();
let log: { query: FollowedLog; onUpdate(update: LogUpdate): void } | undefined;
let onChange = () => {};

/** Uses the wall clock, which also runs while a device sleeps. */
export const isOverdue = () => Date.now() - heardAt > OVERDUE_MS;
/** Whether a leader has just confirmed the state that the page shows. */
export const isLive = () => !lost && !unconfirmed && !isOverdue();

/** Re-renders the calling (root) component on each change. */
export function useCluster(): void {
  const [, setCount] = useState(0);
  onChange = () => setCount((count) => count + 1);
  useEffect(onChange, []);
}

/** Adds a log to the stream, until the returned function is called. */
export function followLog(query: FollowedLog, onUpdate: (update: LogUpdate) => void): () => void {
  log = { query, onUpdate };
  connection.abort(REOPEN);
  return () => {
    log = undefined;
    connection.abort(REOPEN);
  };
}

export async function watchCluster(): Promise<void> {
  setInterval(() => isOverdue() && onChange(), RETRY_MS);
  addEventListener("visibilitychange", () => {
    if (isOverdue()) connection.abort(REOPEN);
    onChange();
  });
  for (;;) {
    while (document.hidden)
      await new Promise((resolve) => addEventListener("visibilitychange", resolve, { once: true }));
    const error = await watch();
    if (!error) continue;
    lost = error;
    onChange();
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

/** Watches until the stream ends. Returns the error, or undefined if the page has closed it. */
async function watch(): Promise<ApiError | undefined> {
  const over = new AbortController();
  connection = over;
  let timer = setTimeout(() => over.abort(), SILENCE_MS);
  let [seenAt, confirmedAt] = [Date.now(), Date.now()];
  try {
    for await (const line of lines<StreamLine>("/api/watch", log?.query ?? {}, over.signal)) {
      if (!document.hidden) seenAt = Date.now();
      if (over.signal.aborted) break;
      if (Date.now() - seenAt > HIDDEN_MS) {
        heardAt = 0;
        return undefined;
      }
      if ("Log" in line) {
        log?.onUpdate(line.Log);
        continue;
      }
      clearTimeout(timer);
      timer = setTimeout(() => over.abort(), SILENCE_MS);
      receive(line);
      if (!unconfirmed) confirmedAt = Date.now();
      else if (isShared && Date.now() - confirmedAt > UNCONFIRMED_MS) return undefined;
    }
  } catch (error) {
    if (error instanceof ApiError && over.signal.reason !== REOPEN) return error;
  } finally {
    clearTimeout(timer);
    over.abort();
  }
  return over.signal.reason === REOPEN ? undefined : new ApiError(0, NO_RESPONSE);
}

function receive(line: Exclude<StreamLine, { Log: unknown }>): void {
  if ("Withheld" in line) unconfirmed = { ...line.Withheld, isWithheld: true };
  else {
    if (line.Caller) cluster = new Overview();
    cluster.apply(line);
    unconfirmed = cluster.status?.Unconfirmed;
  }
  [heardAt, lost] = [Date.now(), undefined];
  onChange();
}

/** Whether the user's role may change this service or stack or, without an argument, a node. */
export function mayChange(service?: Pick<ServiceSummary, "Stack">): boolean {
  const { Role, Stacks = [] } = cluster.caller ?? {};
  return Role === "admin" || (Role === "deployer" && service !== undefined && Stacks.includes(service.Stack));
}

export function serviceNamed(name: string): ServiceSummary | undefined {
  return [...cluster.services.values()].find(({ Name }) => Name === name);
}

export function isJob({ Mode }: ServiceSummary): boolean {
  return Mode.endsWith("-job");
}
