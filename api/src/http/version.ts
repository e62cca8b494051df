import type { IncomingMessage } from "node:http";
import { CreelError } from "@creel/shared";
import { API_VERSION, MAX_API_VERSION } from "@creel/shared/api/system";
import type { FastifyRequest } from "fastify";

/** How the requests and responses of one route differ in some versions of Docker's API. */
export interface Change {
  /** Method and pattern of the route. */
  route: string;
  request?(request: FastifyRequest): void;
  /** Changes the response in place. */
  response?(response: unknown): void;
}

/** The first version of Docker with {@link MAX_API_VERSION}. Clients such as Testcontainers refuse daemons of older versions. */
const DOCKER_VERSION = "29.2.0";

/** The daemon's version for clients that expect Docker's, with Creel's own as semantic versioning's build metadata. */
export function dockerVersion(version: string): string {
  return `${DOCKER_VERSION}+creel.${version}`;
}
/** The oldest supported version. */
export const MIN_VERSION = "1.24";

const versions = new WeakMap<IncomingMessage, string>();
const PREFIX = /^\/v(\d+(?:\.\d+)+)(?=\/|\?|$)/;

/** Removes the version prefix from the URL and stores it for {@link versionOf}. */
export function stripVersion(request: IncomingMessage): string {
  const url = request.url ?? "/";
  const match = PREFIX.exec(url);
  if (!match) return url;
  versions.set(request, match[1]!);
  const rest = url.slice(match[0].length);
  return rest.startsWith("/") ? rest : `/${rest}`;
}

/** The API version in the request's URL, or the default if there is none. */
export function versionOf(request: IncomingMessage): string {
  return versions.get(request) ?? API_VERSION;
}

/** Whether the request is in this version of the API, or a newer one. */
export function hasVersion({ raw }: Pick<FastifyRequest, "raw">, version: string): boolean {
  return !isBefore(versionOf(raw), version);
}

/** Whether version `a` is older than `b`. */
export function isBefore(a: string, b: string): boolean {
  const [x, y] = [a.split(".").map(Number), b.split(".").map(Number)];
  for (let i = 0; i < Math.max(x.length, y.length); i++) {
    const difference = (x[i] ?? 0) - (y[i] ?? 0);
    if (difference !== 0) return difference < 0;
  }
  return false;
}

/** Throws for a version that is not supported. */
export function checkVersion(version: string): void {
  if (isBefore(version, MIN_VERSION)) throw new CreelError("version_too_old", { version, min: MIN_VERSION });
  if (isBefore(MAX_API_VERSION, version))
    throw new CreelError("version_too_new", { version, max: MAX_API_VERSION });
}
