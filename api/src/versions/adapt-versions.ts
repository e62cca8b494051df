import type { FastifyInstance, FastifyRequest } from "fastify";
import { type Change, isBefore, versionOf } from "../http/version.ts";
import { NEW_VERSIONS } from "./new-versions.ts";
import { OLD_VERSIONS } from "./old-versions.ts";

/** The newest version with all fields that docker-compose 1 reads. */
const LAST_OF_COMPOSE_1 = "1.44";

/**
 * Gives clients the defaults and fields of their version of Docker's API. The routes themselves look at the version only for
 * streams, and for fields that need more data.
 */
export function adaptVersions(app: FastifyInstance): void {
  const changesFor = (request: FastifyRequest): Change[] => {
    const version = formatOf(request);
    const route = `${request.method} ${request.routeOptions.url}`;
    return [
      ...OLD_VERSIONS.filter((change) => change.route === route && isBefore(version, change.before)),
      ...NEW_VERSIONS.filter((change) => change.route === route && !isBefore(version, change.since)),
    ];
  };
  app.addHook("preValidation", (request, _reply, done) => {
    for (const change of changesFor(request)) change.request?.(request);
    done();
  });
  app.addHook("preSerialization", (request, reply, payload, done) => {
    if (reply.statusCode < 300) for (const change of changesFor(request)) change.response?.(payload);
    done(null, payload);
  });
}

/** The version whose fields the client reads. docker-compose 1 asks for the newest one, but needs fields of older ones. */
function formatOf({ raw }: FastifyRequest): string {
  const version = versionOf(raw);
  const isCompose1 = raw.headers["user-agent"]?.startsWith("docker-compose/1.") ?? false;
  return isCompose1 && isBefore(LAST_OF_COMPOSE_1, version) ? LAST_OF_COMPOSE_1 : version;
}
