import { connect, type TLSSocket } from "node:tls";
import { CreelError } from "../errors/mod.ts";
import { contextOptions, SERVER_NAME, verifyServer } from "./credentials.ts";
import type { IdentitySource } from "./identity.ts";

/** The protocol of connections to a node's TLS port that carry plain bytes, which gRPC would slow down. */
export const TRANSFER_PROTOCOL = "creel-transfer";
const CONNECT_TIMEOUT_MS = 10_000;

/** Opens a connection for plain bytes to the node at `addr` (host:port). */
export function connectForTransfer(
  addr: string,
  identity: IdentitySource,
  nodeId: string,
): Promise<TLSSocket> {
  const at = addr.lastIndexOf(":");
  return new Promise((resolve, reject) => {
    const socket = connect({
      ...contextOptions(identity),
      checkServerIdentity: verifyServer(identity.current().clusterId, { nodeId }).checkServerIdentity,
      host: addr.slice(0, at).replace(/^\[(.*)\]$/, "$1"),
      port: Number(addr.slice(at + 1)),
      servername: SERVER_NAME,
      ALPNProtocols: [TRANSFER_PROTOCOL],
      timeout: CONNECT_TIMEOUT_MS,
    });
    socket.setNoDelay(true);
    socket.on("error", ({ message }) => reject(new CreelError("remote_unreachable", { addr, message })));
    socket.once("timeout", () =>
      socket.destroy(new Error(`no answer within ${CONNECT_TIMEOUT_MS / 1000} seconds`)),
    );
    socket.once("secureConnect", () => resolve(socket.setTimeout(0)));
  });
}
