import type { OnReadOpts } from "node:net";
import { connect, type TLSSocket } from "node:tls";
import { CreelError } from "../errors/mod.ts";
import { contextOptions, SERVER_NAME, verifyServer } from "./credentials.ts";
import { splitHostPort } from "./host-port.ts";
import type { IdentitySource } from "./identity.ts";

/** The ALPN protocol for raw byte streams on a node's TLS port, which avoid the overhead of gRPC. */
export const TRANSFER_PROTOCOL = "creel-transfer";
const CONNECT_TIMEOUT_MS = 10_000;
/** Time for the other node to acknowledge a ticket, or to confirm that acknowledgement. */
const HAND_OVER_TIMEOUT_MS = 30_000;
const SECRET_BYTES = 32;

/**
 * A TCP connection on which two nodes have authenticated each other and then stopped using TLS, so that child processes can
 * take it over. The accepting node's process must send first.
 */
export interface HandedOver {
  /**
   * The socket's file descriptor. Spawn the process immediately: the number can be reused once creeld sees the connection
   * close.
   */
  descriptor: number;
  /** A key derived from the TLS session, known only to the two nodes. The processes must authenticate and encrypt with it. */
  secret: Buffer;
  /** Closes creeld's descriptor. Call it right after spawning the process, or creeld would consume the process's data. */
  release(): void;
}

/** Opens a raw byte stream over TLS to the node at `addr` (host:port). */
export function connectForTransfer(
  addr: string,
  identity: IdentitySource,
  nodeId: string,
  options: { onread?: OnReadOpts } = {},
): Promise<TLSSocket> {
  return new Promise((resolve, reject) => {
    const socket = connect({
      ...options,
      ...contextOptions(identity),
      checkServerIdentity: verifyServer(identity.current().clusterId, { nodeId }).checkServerIdentity,
      ...splitHostPort(addr),
      servername: SERVER_NAME,
      ALPNProtocols: [TRANSFER_PROTOCOL],
      timeout: CONNECT_TIMEOUT_MS,
    });
    socket.setNoDelay(true);
    socket.on("error", ({ message }) => reject(new CreelError("remote_unreachable", { addr, message })));
    socket.once("timeout", () =>
      socket.destroy(new Error(`no response within ${CONNECT_TIMEOUT_MS / 1000} seconds`)),
    );
    socket.once("secureConnect", () => resolve(socket.setTimeout(0)));
  });
}

/**
 * Connects and sends the ticket. The other node acknowledges with one byte ({@link acceptHandOver}); this node then stops
 * reading and confirms with one byte.
 */
export async function connectForHandOver(
  addr: string,
  identity: IdentitySource,
  nodeId: string,
  ticket: string,
): Promise<HandedOver> {
  const { promise, resolve, reject } = Promise.withResolvers<HandedOver>();
  const onAcknowledged = () => {
    socket.write(".", (error) => error || socket.destroyed || resolve(handedOver(socket)));
    // stops reading at once, which a stream's pause does not
    return false;
  };
  const onread = { buffer: Buffer.alloc(1), callback: onAcknowledged };
  const socket = await connectForTransfer(addr, identity, nodeId, { onread });
  const message = "it did not accept the connection for a transfer";
  socket.once("close", () => reject(new CreelError("remote_unreachable", { addr, message })));
  socket.setTimeout(HAND_OVER_TIMEOUT_MS).write(ticket);
  return await promise;
}

/** The accepting side of {@link connectForHandOver}. `take` is called only once the other node has stopped reading. */
export function acceptHandOver(socket: TLSSocket, take: (connection: HandedOver) => void): void {
  socket.setTimeout(HAND_OVER_TIMEOUT_MS, () => socket.destroy());
  socket.once("data", () => socket.destroyed || take(handedOver(socket)));
  socket.resume().write(".");
}

function handedOver(socket: TLSSocket): HandedOver {
  return {
    descriptor: (socket as TLSSocket & { _handle: { fd: number } })._handle.fd,
    secret: socket.exportKeyingMaterial(SECRET_BYTES, "EXPORTER-creel-hand-over", Buffer.alloc(0)),
    release: () => void socket.destroy(),
  };
}
