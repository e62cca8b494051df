import querystring from "node:querystring";
import { durationInMillis } from "@creel/shared/duration";
import { type CreelError, invalid } from "@creel/shared/errors";
import { sizeInBytes } from "@creel/shared/text";

/** What a node publishes. */
export const SOURCES = ["events", "logs", "stats"] as const;
export type Source = (typeof SOURCES)[number];

/** How to connect to the NATS servers, and what to publish there. */
export interface BusOptions {
  /** HOST:PORT of each server. */
  servers: string[];
  /** Refuses connections without TLS. */
  tls: boolean;
  user: string;
  password: string;
  token: string;
  /** Files; empty: none. */
  creds: string;
  nkey: string;
  tlscacert: string;
  tlscert: string;
  tlskey: string;
  /** The name in subjects; empty: the cluster's id. */
  cluster: string;
  publish: Source[];
  statsIntervalMs: number;
  /** Limits of the stream; undefined leaves an existing stream's as it is. An age of 0 means that Creel creates none. */
  maxAgeMs: number | undefined;
  maxBytes: number | undefined;
  /** Copies of the stream in a NATS cluster; 0 leaves the number as it is. */
  replicas: number;
}

const FILES = ["creds", "nkey", "tlscacert", "tlscert", "tlskey"] as const;
/** What `bus-opts` can have. */
export const BUS_OPTIONS: Record<string, string> = {
  creds: "The file with a user's credentials.",
  nkey: "The file with the seed of an nkey.",
  tlscacert: "The file with the authorities that sign the servers' certificates, in place of the system's.",
  tlscert: "The file with the client's certificate.",
  tlskey: "The file with its key.",
  cluster: "The name for subjects, the same on all nodes. By default the cluster's id.",
  publish: "`events`, `logs`, `stats`, separated by commas. By default all.",
  "stats-interval": "The time between two messages with stats, by default `10s`.",
  "max-age":
    "How long the stream keeps messages; a new stream gets `24h`. With `0`, creeld creates no stream.",
  "max-size": "The size of the stream; a new stream gets `1g`.",
  replicas: "How many servers of a NATS cluster store the stream, from 1 to 5. By default one.",
};
const NAMES = Object.keys(BUS_OPTIONS);

/** Parses the settings `bus` (URLs of the servers, separated by commas) and `bus-opts` (each NAME=VALUE). */
export function busOptions(urls: string, entries: string[]): BusOptions {
  const given = new Map<string, string>();
  for (const entry of entries) {
    const at = entry.indexOf("=");
    const name = entry.slice(0, at < 0 ? undefined : at);
    if (at < 0 || !NAMES.includes(name))
      throw invalidSetting(`unknown option ${name}: use NAME=VALUE with one of ${NAMES.join(", ")}`);
    given.set(name, entry.slice(at + 1));
  }
  const file = (name: (typeof FILES)[number]) => given.get(name) ?? "";
  const [maxAge, maxSize] = [given.get("max-age"), given.get("max-size")];
  const options = {
    ...serversOf(urls),
    creds: file("creds"),
    nkey: file("nkey"),
    tlscacert: file("tlscacert"),
    tlscert: file("tlscert"),
    tlskey: file("tlskey"),
    cluster: given.get("cluster") ?? "",
    publish: sourcesOf(given.get("publish") ?? SOURCES.join()),
    statsIntervalMs: duration("stats-interval", given.get("stats-interval") ?? "10s"),
    maxAgeMs: maxAge === undefined ? undefined : duration("max-age", maxAge),
    maxBytes: maxSize === undefined ? undefined : size(maxSize),
    replicas: replicasOf(given.get("replicas")),
  };
  if ((options.tlscert === "") !== (options.tlskey === ""))
    throw invalidSetting("tlscert and tlskey belong together: set both or neither");
  if (options.tlscacert !== "" || options.tlscert !== "") options.tls = true;
  return options;
}

function serversOf(urls: string) {
  const parsed = urls.split(",").map((text) => {
    const trimmed = text.trim();
    const url = URL.parse(trimmed.includes("://") ? trimmed : `nats://${trimmed}`);
    const problem = `${withoutUser(trimmed)} is not the URL of a NATS server: use nats://HOST:PORT or tls://HOST:PORT`;
    if (url === null || !["nats:", "tls:"].includes(url.protocol) || url.hostname === "")
      throw invalidSetting(problem);
    if (!["", "/"].includes(url.pathname) || url.search !== "" || url.hash !== "")
      throw invalidSetting(problem);
    return url;
  });
  const [first] = parsed as [URL];
  const login = (url: URL) => `${url.username}:${url.password}`;
  const named = parsed.filter((url) => login(url) !== ":");
  if (new Set(named.map(login)).size > 1)
    throw invalidSetting(
      "the servers have different users: they belong to one NATS cluster, so use the same",
    );
  if (new Set(parsed.map(({ protocol }) => protocol)).size > 1)
    throw invalidSetting("use tls:// for all servers or for none");
  const { username = "", password = "" } = named[0] ?? {};
  return {
    servers: parsed.map(({ hostname, port }) => `${hostname}:${port || 4222}`),
    tls: first.protocol === "tls:",
    user: password === "" ? "" : querystring.unescape(username),
    password: querystring.unescape(password),
    token: password === "" ? querystring.unescape(username) : "",
  };
}

/** The servers for messages, without users and passwords. */
export function shownServers({ servers, tls }: Pick<BusOptions, "servers" | "tls">): string {
  return servers.map((server) => `${tls ? "tls" : "nats"}://${server}`).join(",");
}

function withoutUser(url: string): string {
  return url.replace(/^([^/]*:\/\/)?.*@/, "$1");
}

function invalidSetting(message: string): CreelError {
  return invalid(`invalid bus setting: ${message}`);
}

function sourcesOf(text: string): Source[] {
  const names = text.split(",").map((name) => name.trim());
  const unknown = names.find((name) => !(SOURCES as readonly string[]).includes(name));
  if (unknown !== undefined)
    throw invalidSetting(
      `publish=${text}: use ${SOURCES.join(", ")}, or several of them with commas between`,
    );
  return names as Source[];
}

function duration(name: string, text: string): number {
  if (text === "0") return 0;
  const total = durationInMillis(text);
  if (!total || total > 1e12)
    throw invalidSetting(`${name}=${text}: use a duration, such as 10s, 24h or 7d, or 0 for none`);
  return total;
}

function replicasOf(text: string | undefined): number {
  if (text === undefined) return 0;
  if (!/^[1-5]$/.test(text)) throw invalidSetting(`replicas=${text}: use a number from 1 to 5`);
  return Number(text);
}

function size(text: string): number {
  const bytes = sizeInBytes(text);
  if (!bytes || bytes > Number.MAX_SAFE_INTEGER)
    throw invalidSetting(`max-size=${text}: use a size, such as 500m or 10g`);
  return bytes;
}
