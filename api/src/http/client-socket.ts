import { fstatSync } from "node:fs";
import type { Socket } from "node:net";
import type { ClientSocket } from "@creel/shared/gen/engine/v1/engine.ts";

/** How the engine finds a client's connection; undefined unless it is open and by a UNIX socket. */
export function clientSocket(socket: Socket): ClientSocket | undefined {
  const descriptor = (socket as { _handle?: { fd?: number } })._handle?.fd ?? -1;
  if (descriptor < 0 || socket.remoteAddress !== undefined || "encrypted" in socket) return undefined;
  return { pid: process.pid, descriptor, inode: fstatSync(descriptor).ino };
}
