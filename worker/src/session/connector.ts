import type { Socket } from "node:net";
import { CreelError, fromGrpc, isCreelError } from "@creel/shared";
import {
  type AgentMessage,
  DispatcherClient,
  type DispatcherMessage,
} from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { connectForStream, type IdentitySource, isReachable, leaderOf } from "@creel/shared/tls";
import type { DispatcherConnector } from "../dependencies.ts";

const CONNECT_TIMEOUT_MS = 700;

/** Every release has the dispatcher, so a node that lacks it is not outdated. */
export function sessionError(error: unknown, addr: string): Error {
  const translated = fromGrpc(error, addr);
  if (!isCreelError(translated, "peer_outdated")) return translated;
  return CreelError.withText("not_a_manager", `${addr} is not a manager, or is still loading its state`);
}

/** Opens streams to managers' dispatchers over mutual TLS, with the node's `identity`. */
export function dispatcherConnector(identity: IdentitySource): DispatcherConnector {
  return async (addr) => {
    if (!(await isReachable(addr, CONNECT_TIMEOUT_MS))) {
      throw new CreelError("remote_unreachable", { addr, message: "no connection" });
    }
    let socket: Socket | undefined;
    const manager = { role: NodeRole.NODE_ROLE_MANAGER };
    const client = connectForStream(DispatcherClient, addr, identity, manager, (opened) => {
      socket = opened;
    });
    const stream = client.session();
    const listeners: ((error: Error | undefined, leader: string | undefined) => void)[] = [];
    let ended: { error: Error | undefined; leader: string | undefined } | undefined;
    const end = (error: Error | undefined) => {
      if (ended) return;
      ended = { error, leader: error && (leaderOf(error) || undefined) };
      client.close();
      for (const listener of listeners) listener(ended.error, ended.leader);
    };
    stream.on("error", (error) => end(sessionError(error, addr)));
    stream.on("end", () => end(undefined));
    stream.on("close", () => end(undefined));
    return {
      send(message: AgentMessage) {
        if (!ended && stream.writable) stream.write(message);
      },
      bytesRead: () => socket?.bytesRead ?? 0,
      onAccepted: (listener) => void stream.on("metadata", listener),
      onMessage: (listener) => void stream.on("data", (message: DispatcherMessage) => listener(message)),
      onEnd(listener) {
        if (ended) listener(ended.error, ended.leader);
        else listeners.push(listener);
      },
      close() {
        stream.cancel();
        end(undefined);
      },
    };
  };
}
