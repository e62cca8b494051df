import type { IncomingMessage } from "node:http";
import { CreelError } from "@creel/shared";
import { API_VERSION } from "@creel/shared/api/system";

/** The first version of Docker with {@link API_VERSION}. Clients such as Testcontainers refuse daemons of older versions. */
const DOCKER_VERSION = "28.3.0";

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

/** The API version in the request's URL, or the newest if there is none. */
export function versionOf(request: IncomingMessage): string {
  return versions.get(request) ?? API_VERSION;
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
  if (isBefore(API_VERSION, version)) throw new CreelError("version_too_new", { version, max: API_VERSION });
}
