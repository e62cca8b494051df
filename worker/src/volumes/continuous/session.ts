// One WAL streaming session. The receiver's container connects to a local UNIX socket, which is relayed to the database's node.
import { once } from "node:events";
import { chmodSync, mkdirSync, mkdtempSync } from "node:fs";
import { createServer, type Socket } from "node:net";
import { join } from "node:path";
import { addAbortSignal, type Duplex } from "node:stream";
import { elapsed } from "@creel/shared";
import type { DatabaseAccess } from "@creel/shared/gen/cluster/v1/continuous.ts";
import { removeTreeSync } from "@creel/shared/remove-tree";
import { connectForHandOver, connectForTransfer } from "@creel/shared/tls";
import { permanentError, type StepContext, withPeriodicCheck } from "../environment.ts";
import { startRelay } from "../link.ts";
import { PATHS } from "./database.ts";
import { runInSandbox } from "./programs.ts";
import { requireSpoolSpace } from "./spool.ts";
import { RECEIVER_OWNER, type WalDirectory } from "./wal-directory.ts";

const SILENCE_MS = 30_000;
const MAX_CONNECTIONS = 4;

/** Streams WAL until an error occurs. `onStream` is called at each mark that shows the receiver connected. */
export async function runSession(
  outer: StepContext,
  folder: WalDirectory,
  access: DatabaseAccess,
  onStream: () => void,
): Promise<void> {
  const { database, state } = folder;
  const { image, registryAuth } = access.container;
  requireSpoolSpace(folder);
  await outer.ensureImage(image, registryAuth, outer.signal);
  let lastMarkAt = elapsed(outer.clock);
  const check = () => {
    requireSpoolSpace(folder);
    if (elapsed(outer.clock) - lastMarkAt > SILENCE_MS)
      throw permanentError(`the database did not respond within the timeout of ${SILENCE_MS / 1000} s`);
  };
  const onLine = (line: string) => {
    const mark = database.markOf(line);
    if (!mark) return;
    folder.record(mark);
    if (mark.received === undefined) return;
    lastMarkAt = elapsed(outer.clock);
    onStream();
  };
  const ended = new AbortController();
  const scope = { ...outer, signal: AbortSignal.any([outer.signal, ended.signal]) };
  mkdirSync(outer.runDir, { recursive: true, mode: 0o700 });
  const sockets = mkdtempSync(join(outer.runDir, "log-"));
  const listener = createServer({ pauseOnConnect: true });
  try {
    await withPeriodicCheck(scope, 500, check, async (context) => {
      // test the connection before creating a container
      await testConnection(context, access);
      const links = new Set<Socket>();
      listener.on("connection", (client) => {
        client.on("error", () => client.destroy());
        if (links.size >= MAX_CONNECTIONS) return void client.destroy();
        links.add(client);
        link(context, access, client).then(
          (stream) => stream.once("close", () => links.delete(client)),
          (error: unknown) => {
            client.destroy();
            ended.abort(error);
          },
        );
      });
      const path = join(sockets, database.socketName);
      await once(listener.listen(path), "listening");
      // safe, because only root can enter the parent directory
      chmodSync(sockets, 0o755);
      chmodSync(path, 0o666);
      folder.beginSession();
      const folders = { [PATHS.log]: folder.log, [PATHS.socket]: sockets };
      const name = `creel-receiver-${state.owner.chain.id}`;
      await runInSandbox(
        context,
        { name, image, owner: RECEIVER_OWNER, folders, onLine, isUrgent: true },
        database.receive(access),
      );
    });
  } catch (error) {
    // prefer a full spool as the cause: the programs report only a closed connection
    requireSpoolSpace(folder);
    throw error;
  } finally {
    ended.abort();
    listener.close();
    removeTreeSync(sockets);
    folder.endSession();
  }
}

/** Relays a client to the database until the context aborts. */
async function link(context: StepContext, access: DatabaseAccess, client: Socket): Promise<Duplex> {
  const { identity, engineBinary, signal } = context;
  const connection = await connectForHandOver(access.addr, identity, access.nodeId, access.relayTicket ?? "");
  return addAbortSignal(
    signal,
    startRelay(engineBinary, { stdin: client, stdout: client }, connection, ["server"]),
  );
}

/** Throws unless the database accepts a connection. */
async function testConnection(
  { identity, signal }: StepContext,
  { addr, nodeId, ticket }: DatabaseAccess,
): Promise<void> {
  const socket = addAbortSignal(signal, await connectForTransfer(addr, identity, nodeId));
  socket.on("error", () => {}).write(ticket);
  const isConnected = await new Promise<boolean>((resolve) => {
    socket.once("readable", () => resolve(socket.read(1) !== null));
    socket.once("close", () => resolve(false));
  });
  socket.destroy();
  signal.throwIfAborted();
  if (!isConnected) throw permanentError("the database is not accepting connections");
}
