// Makes a base backup: the database's own tool copies its files while it runs, and rsync copies the rest of the volume.
import {
  chmodSync,
  chownSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  writeFileSync,
} from "node:fs";
import { join, posix } from "node:path";
import type { LogChain } from "@creel/shared/gen/cluster/v1/continuous.ts";
import type { RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { removeTree } from "@creel/shared/remove-tree";
import type { ConsistencyGroupWriter } from "../consistency-group.ts";
import { withDiskReserve } from "../disk-space.ts";
import { permanentError, type StepContext, withTimeLimit } from "../environment.ts";
import { DATA } from "../mirror.ts";
import { OWN_ENTRIES } from "../mount-points.ts";
import { lastLines, runProgram } from "../programs.ts";
import { EXACT_COPY, VANISHED } from "../rsync.ts";
import type { Place } from "../volume.ts";
import { PATHS } from "./database.ts";
import { runInSandbox } from "./programs.ts";
import { databaseOf, findDatabaseServer } from "./servers.ts";

const METADATA_FILE = "base.json";
const TIMEOUT_MS = 24 * 3_600_000;

/** The metadata that WAL replay needs about a base backup. Stored next to its files. */
export interface BaseBackupMetadata {
  chain: LogChain;
  /** The data directory, relative to the volume. */
  within: string;
  owner: { uid: number; gid: number };
  image: string;
  version: string;
}

/** Reads the metadata from the directory of a restored base backup. */
export function readBaseMetadata(folder: string): BaseBackupMetadata {
  return JSON.parse(readFileSync(join(folder, METADATA_FILE), "utf8"));
}

/** A base backup on this node's disk. */
export interface LocalBaseBackup {
  storeIn(group: ConsistencyGroupWriter, as: RepositorySnapshot): Promise<void>;
}

/** Writes a base backup to a temporary directory. Undefined if the database is not running. */
export async function copyBase(
  outer: StepContext,
  place: Place,
  chain: LogChain,
): Promise<LocalBaseBackup | undefined> {
  const database = databaseOf(chain.database);
  const server = await findDatabaseServer(outer, database, place);
  if (!server) return undefined;
  const { within, container } = server;
  const { uid, gid, mode } = lstatSync(join(place.mountpoint, within));
  const path = mkdtempSync(join(outer.tempDir, "base-"));
  const data = join(path, DATA);
  const sandbox = {
    name: `creel-base-${outer.operationId}`,
    image: container.imageId,
    owner: { uid, gid },
    folders: { [PATHS.volume]: data },
    networkOf: container.id,
  };
  const timedOut = "the base backup has timed out after 24 hours";
  const copy = async (context: StepContext) => {
    context.progress("making a base backup");
    mkdirSync(data);
    if (within === "") {
      chownSync(data, uid, gid);
      chmodSync(data, mode);
    } else await copyOthers(context, place.mountpoint, data, within);
    const version = (await runInSandbox(context, sandbox, database.version)).trim();
    const program = database.backUp(server, posix.join(PATHS.volume, within), chain.id);
    const base = database.baseOf(await runInSandbox(context, sandbox, program), chain.id);
    // rounded up: restic stores whole seconds, and a base backup cannot be recovered to an earlier time
    const time = Math.ceil(context.clock.now() / 1000) * 1000;
    const metadata: BaseBackupMetadata = {
      chain,
      within,
      owner: sandbox.owner,
      image: container.spec.image,
      version,
    };
    writeFileSync(join(path, METADATA_FILE), JSON.stringify(metadata));
    return { base, time };
  };
  try {
    const { base, time } = await withTimeLimit(outer, TIMEOUT_MS, timedOut, (inner) =>
      withDiskReserve(inner, copy),
    );
    return {
      async storeIn(group, as) {
        await group.store(outer, { as: { ...as, method: "base", base }, path, isSnapshotRoot: true, time });
        await removeTree(path);
      },
    };
  } catch (error) {
    await removeTree(path);
    throw error;
  }
}

/** Copies the rest of the volume, leaving the database's directory empty. */
async function copyOthers(context: StepContext, from: string, to: string, within: string): Promise<void> {
  const excluded = [`${within.replace(/[\\*?[]/g, "\\$&")}/*`, ...OWN_ENTRIES].map(
    (each) => `--exclude=/${each}`,
  );
  const command = ["rsync", ...EXACT_COPY, "-r", ...excluded, `${from}/`, `${to}/`];
  const { code, errors } = await runProgram(context, command, { lowPriority: true });
  if (code !== 0 && code !== VANISHED) throw permanentError(`rsync has failed: ${lastLines(errors)}`);
}
