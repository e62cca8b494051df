import { fstatSync } from "node:fs";
import type { Socket } from "node:net";
import type { ClientSocket } from "@creel/shared/gen/engine/v1/engine.ts";

/** Identifies a client's connection for the engine; undefined unless it is an open UNIX socket. */
export function clientSocket(socket: Socket): ClientSocket | undefined {
  const descriptor = (socket as { _handle?: { fd?: number } })._handle?.fd ?? -1;
  if (descriptor < 0 || socket.remoteAddress !== undefined || "encrypted" in socket) return undefined;
  return { pid: process.pid, descriptor, inode: fstatSync(descriptor).ino };
}
