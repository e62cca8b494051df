// Finds the database that has its files in a volume or folder of this node.
import { posix } from "node:path";
import { CreelError } from "@creel/shared";
import { isWithin } from "@creel/shared/data-files";
import { SERVICE_LABEL } from "@creel/shared/task-template";
import { hostPathOf, isFolder } from "@creel/shared/volume-mounts";
import { permanentError, type StepContext } from "../environment.ts";
import { type Place, usersOf } from "../volume.ts";
import type { Database, DatabaseServer } from "./database.ts";
import { postgres } from "./postgres.ts";

const DATABASES = new Map<string, Database>([["postgres", postgres]]);

/** A server with the location of its files. */
export interface LocatedServer extends DatabaseServer {
  /** The data directory relative to the volume; empty for the volume's root. */
  within: string;
}

/** The kind of database that a label names. */
export function databaseOf(kind: string): Database {
  const database = DATABASES.get(kind);
  if (!database)
    throw new CreelError("unsupported", {
      message: `this release does not support continuous backup of ${kind}`,
    });
  return database;
}

/** Undefined if no running task writes to the volume. Throws if some do, but none has its database there. */
export async function findDatabaseServer(
  context: StepContext,
  database: Database,
  place: Place,
): Promise<LocatedServer | undefined> {
  const tasks = (await usersOf(context, place, true)).filter(
    ({ spec, state }) => spec.labels[SERVICE_LABEL] !== undefined && state.status === "running",
  );
  const errors: unknown[] = [];
  for (const { id } of tasks.sort((a, b) => Number(BigInt(a.createdNanos) - BigInt(b.createdNanos)))) {
    try {
      const server = await database.find(context, await context.engine.containers.inspect({ id }));
      return { ...server, within: relativeDataDir(server, place) };
    } catch (error) {
      errors.push(error);
    }
  }
  if (errors.length > 0) throw errors[0];
  return undefined;
}

function relativeDataDir({ container, dataDir }: DatabaseServer, { name }: Place): string {
  const targetOf = ({ target }: { target: string }) => posix.resolve(target);
  const [innermost] = [...container.spec.mounts, ...container.mounts]
    .filter((mount) => isWithin(targetOf(mount), dataDir))
    .sort((a, b) => targetOf(b).length - targetOf(a).length);
  const path = innermost && hostPathOf(innermost);
  const isInPlace = isFolder(name) ? isWithin(name, path ?? "") : innermost?.source === name;
  if (!innermost || !isInPlace || dataDir !== posix.resolve(dataDir))
    throw permanentError(
      `the database has its files in ${dataDir}, which is not in ${name}: mount that there`,
    );
  const above = path === undefined ? innermost.subpath : path.slice(name.length);
  return posix.resolve("/", `./${above}`, posix.relative(targetOf(innermost), dataDir)).slice(1);
}
