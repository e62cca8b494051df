import type { FastifyServerOptions } from "fastify";
import { stripVersion } from "./version.ts";

function noSchemas(): never {
  throw new Error("routes validate with api/src/schema, not with JSON Schema");
}

/** What the API server and its dry runs have in common. */
export const FASTIFY_OPTIONS = {
  logger: false,
  exposeHeadRoutes: false,
  rewriteUrl: stripVersion,
  // Otherwise Fastify loads Ajv and a serializer, which take memory on every node.
  schemaController: { compilersFactory: { buildValidator: noSchemas, buildSerializer: noSchemas } },
} satisfies FastifyServerOptions;
