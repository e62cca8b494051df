// Requests to the dashboard's server, which forwards them to the cluster.
import type { Action, AppliedChange, PlannedChange, READ_CALLS } from "@creel/shared/api/dashboard";
import type { QueryOf, ResponseOf } from "@creel/shared/api/rest";

const TOKEN = "creel-token";

/** Whether the page comes from the shared address, with a login, and not from `creel dashboard`. */
export const isShared = location.protocol === "https:";
export const NO_RESPONSE = isShared
  ? "the dashboard's address cannot be reached"
  : "creel dashboard is not responding: is it still running?";

export type ReadCall = (typeof READ_CALLS)[number];

/** Status 0 means that the server did not respond. */
export class ApiError extends Error {
  readonly status: number;
  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** Removes the token from the URL, and stores it for other tabs on this port. */
export async function signIn(): Promise<void> {
  const given = /^#token=([\w-]+)/.exec(location.hash)?.[1];
  if (given === undefined) return;
  history.replaceState(null, "", "#/");
  // on failure, the page's first request reports the missing session
  const response = await send("/api/session", { method: "POST" }, given).catch(() => undefined);
  if (response) localStorage.setItem(TOKEN, (await response.json()).Token);
}

async function send(path: string, init: RequestInit, token = localStorage.getItem(TOKEN)): Promise<Response> {
  const response = await fetch(path, { ...init, headers: { authorization: `Bearer ${token}` } }).catch(() => {
    throw new ApiError(0, NO_RESPONSE);
  });
  if (response.ok) return response;
  if (response.status === 401 && isShared) location.replace(`/login${location.hash}`);
  // the proxy's own errors are plain text
  const isJson = response.headers.get("content-type")?.includes("json");
  throw new ApiError(response.status, isJson ? (await response.json()).message : await response.text());
}

export async function logOut(): Promise<void> {
  await send("/api/logout", { method: "POST" });
  location.replace("/login");
}

function withQuery(path: string, query: object = {}): string {
  const given = Object.entries(query).filter(([, value]) => value !== undefined);
  return `${path}?${new URLSearchParams(given)}`;
}

export async function read<K extends ReadCall>(
  key: K,
  query: QueryOf<K>,
  signal: AbortSignal,
): Promise<ResponseOf<K>> {
  return (await send(withQuery(key.replace("GET ", "/api"), query as object), { signal })).json();
}

async function post<T>(path: string, action: Action): Promise<T> {
  return (await send(path, { method: "POST", body: JSON.stringify(action) })).json();
}

export const plan = (action: Action) => post<PlannedChange>("/api/plan", action);
export const apply = (action: Action) => post<AppliedChange>("/api/apply", action);

/** Reads an NDJSON stream. A stream that fails ends with a line that has a `message`. */
export async function* lines<T>(path: string, query: object, signal: AbortSignal): AsyncGenerator<T> {
  const response = await send(withQuery(path, query), { signal });
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const parts = chunk.value.split("\n");
    parts[0] = rest + parts[0];
    rest = parts.pop()!;
    for (const part of parts) {
      const line = JSON.parse(part);
      if ("message" in line) throw new ApiError(502, line.message);
      yield line;
    }
  }
}
