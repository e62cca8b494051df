// The page's single live stream, and the local copy of the cluster state that all views read.
import type { OverviewChanges, ServiceSummary } from "@creel/shared/api/overview";
import { Overview } from "@creel/shared/overview";
import { useEffect, useState } from "preact/hooks";
import { ApiError, lines, NO_RESPONSE } from "./api.ts";

const RETRY_MS = 1_000;
/** Detects a hung `creel dashboard`, which itself times out sooner on an unresponsive manager. */
const SILENCE_MS = 20_000;
/**
 * A tab stops watching after being hidden this long: browsers limit connections, and each watcher makes the
 * nodes collect metrics.
 */
const HIDDEN_MS = 10_000;

/** The last known cluster state. */
export let cluster = new Overview();
/** The error that disconnected the stream; undefined while it is connected. */
export let lost: ApiError | undefined;

let onChange = () => {};

/** Re-renders the calling (root) component on each change. */
export function useCluster(): void {
  const [, setCount] = useState(0);
  onChange = () => setCount((count) => count + 1);
  useEffect(onChange, []);
}

export async function watchCluster(): Promise<void> {
  for (;;) {
    while (document.hidden)
      await new Promise((resolve) => addEventListener("visibilitychange", resolve, { once: true }));
    lost = (await watch()) ?? lost;
    onChange();
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

/** Watches until the stream ends. Returns the error, or undefined if it ended because the tab is hidden. */
async function watch(): Promise<ApiError | undefined> {
  const over = new AbortController();
  let timer = setTimeout(() => over.abort(), SILENCE_MS);
  let seenAt = Date.now();
  try {
    for await (const changes of lines<OverviewChanges>("/api/watch", {}, over.signal)) {
      clearTimeout(timer);
      timer = setTimeout(() => over.abort(), SILENCE_MS);
      if (changes.Caller) cluster = new Overview();
      cluster.apply(changes);
      lost = undefined;
      onChange();
      if (!document.hidden) seenAt = Date.now();
      else if (Date.now() - seenAt > HIDDEN_MS) return undefined;
    }
  } catch (error) {
    if (error instanceof ApiError) return error;
  } finally {
    clearTimeout(timer);
    over.abort();
  }
  return new ApiError(0, NO_RESPONSE);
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
