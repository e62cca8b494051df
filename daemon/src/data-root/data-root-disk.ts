// The data root's identity is its engine id. It is recorded on the system disk, so that creeld notices when the data root is absent.
import { createHash } from "node:crypto";
import { mkdir, readFile, rm } from "node:fs/promises";
import { createServer } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { dirname, join, resolve } from "node:path";
import type { Api } from "@creel/api";
import { CreelError, type Logger, messageOf, sleep, systemClock, unless } from "@creel/shared";
import { writeDurably } from "@creel/shared/durable-file";
import { compareDisks, type Disk, diskOf } from "@creel/worker";
import type { DaemonConfig } from "../config/config.ts";
import { notifyReady } from "../host/systemd.ts";
import { storedEngineId } from "../installation.ts";
import { listenAll } from "../listen/listen.ts";

const POLL_MS = 1_000;

interface RootRecord {
  engineId: string;
  disk: Disk;
}

function recordFile(dataRoot: string): string {
  const key = createHash("sha256").update(resolve(dataRoot)).digest("hex").slice(0, 12);
  return join(process.env.STATE_DIRECTORY ?? "/var/lib/creel-node", `data-root-${key}.json`);
}

/**
 * Returns why creeld must not use the data root, if its disk is missing or replaced. A data root that was copied to another
 * disk, or emptied on the recorded disk, is accepted.
 */
export async function dataRootProblem(dataRoot: string): Promise<string | undefined> {
  const text = await readFile(recordFile(dataRoot), "utf8").catch(unless("ENOENT"));
  if (!text) return undefined;
  const { engineId, disk } = JSON.parse(text) as RootRecord;
  if (storedEngineId(dataRoot) === engineId) return undefined;
  const condition = compareDisks(disk, await diskOf(dataRoot));
  if (condition === "ok") return undefined;
  const cause = condition === "missing" ? "is not mounted" : "has been replaced";
  return `creeld is waiting for its data root ${dataRoot}, whose disk at ${disk.mountPoint} ${cause}: mount that disk, or start without its data with creeld --accept-data-root --data-root ${dataRoot}`;
}

/** Records and returns the data root's disk. The root file system is always mounted, so it needs no record. */
export async function recordDataRoot(dataRoot: string, engineId: string, logger: Logger): Promise<Disk> {
  const [file, disk] = [recordFile(dataRoot), await diskOf(dataRoot)];
  try {
    if (disk.mountPoint === "/") await forgetDataRoot(dataRoot);
    else {
      await mkdir(dirname(file), { recursive: true });
      await writeDurably(file, JSON.stringify({ engineId, disk } satisfies RootRecord));
    }
  } catch (error) {
    logger.warn({ file, error: messageOf(error) }, "cannot record the disk of the data root");
  }
  return disk;
}

export function forgetDataRoot(dataRoot: string): Promise<void> {
  return rm(recordFile(dataRoot), { force: true });
}

/**
 * Returns immediately if the data root is available. Otherwise responds to all API requests with 503 until the disk appears,
 * and then rejects: a socket from systemd can be used only once, so the service manager has to restart creeld.
 */
export async function requireDataRoot(
  config: DaemonConfig,
  logger: Logger,
  signal: AbortSignal,
): Promise<void> {
  const message = await dataRootProblem(config.dataRoot);
  if (message === undefined) return;
  logger.error({}, message);
  const server: Api["server"] = ({ tls } = {}) =>
    (tls ? createTlsServer(tls) : createServer()).on("request", (_, response) => {
      response.writeHead(503, { "content-type": "application/json", connection: "close" });
      response.end(JSON.stringify({ message }));
    });
  const removeSockets = await listenAll({ server }, config, logger);
  // The boot does not wait for the disk.
  void notifyReady(logger, message);
  while (!signal.aborted && (await dataRootProblem(config.dataRoot)))
    await sleep(systemClock, POLL_MS, signal);
  removeSockets();
  throw signal.aborted ? new CreelError("place_unavailable", { message }) : dataRootChanged(config.dataRoot);
}

export function dataRootChanged(dataRoot: string): CreelError {
  return new CreelError("place_unavailable", {
    message: `the disk of ${dataRoot} has changed, so creeld has to restart`,
  });
}
