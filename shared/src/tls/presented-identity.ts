import { connect } from "node:tls";
import { SERVER_NAME } from "./credentials.ts";
import { splitHostPort } from "./host-port.ts";
import { identityOfCertificate, type PeerIdentity } from "./identity.ts";

/**
 * The node that the server at `addr` claims to be; undefined if none answers within `ms`. The certificate is not verified, since
 * its root may be newer than the caller's. So the result may be a reason to refuse something, but never to allow it.
 */
export function presentedIdentity(addr: string, ms: number, now: number): Promise<PeerIdentity | undefined> {
  return new Promise((resolve) => {
    const socket = connect({
      ...splitHostPort(addr),
      servername: SERVER_NAME,
      ALPNProtocols: ["h2"],
      rejectUnauthorized: false,
    });
    const timer = setTimeout(() => socket.destroy(), ms);
    // "close" follows
    socket.on("error", () => {});
    socket.once("close", () => {
      clearTimeout(timer);
      resolve(undefined);
    });
    socket.once("secureConnect", () => {
      resolve(identityOfCertificate(socket.getPeerCertificate(), now));
      socket.destroy();
    });
  });
}
