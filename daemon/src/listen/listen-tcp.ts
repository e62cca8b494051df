import { once } from "node:events";
import type { Server } from "node:net";
import { CreelError, type Logger, messageOf, systemClock } from "@creel/shared";

const RETRY_MS = 1_000;
/** The machine does not have the address, or cannot resolve its name. */
const ADDRESS_UNAVAILABLE_CODES = ["EADDRNOTAVAIL", "ENOTFOUND", "EAI_AGAIN"];

/**
 * Listens on a TCP address. If that is absent, as a VPN's is at boot, it resolves at once and keeps trying until the server is
 * closed: the node's containers must not wait for it.
 */
export async function listenTcp(
  server: Server,
  options: { host: string; port: number; backlog?: number },
  addr: string,
  logger: Pick<Logger, "info" | "warn">,
): Promise<void> {
  const attempt = (): Promise<unknown> => once(server.listen(options), "listening");
  let isClosed = false;
  let logged = "";
  const retry = (error: unknown): void => {
    if (messageOf(error) !== logged)
      logger.warn({ addr, error: messageOf(error) }, "cannot listen on this address yet; retrying");
    logged = messageOf(error);
    systemClock.after(RETRY_MS, () => {
      if (!isClosed) attempt().then(() => logger.info({ addr }, "listening on this address now"), retry);
    });
  };
  server.once("close", () => {
    isClosed = true;
  });
  await attempt().catch((error: NodeJS.ErrnoException) => {
    if (!ADDRESS_UNAVAILABLE_CODES.includes(error.code ?? ""))
      throw new CreelError("listen_failed", { addr, message: error.message }, { cause: error });
    retry(error);
  });
}
