import type { Http2Server } from "node:http2";
import type { Server } from "@grpc/grpc-js";

/**
 * The HTTP/2 flow-control window between nodes: 14 Mbit/s at a round trip of 150 ms. Pings and heartbeats queue behind a full
 * window, so a larger one would make them time out on a link of 1 Mbit/s.
 */
export const WINDOW_BYTES = 256 << 10;

/** Sets the window for what the server's listeners receive. grpc-js has an option for it only on clients. */
export function setReceiveWindow(server: Server): void {
  const { http2Servers } = server as unknown as { http2Servers: Map<Http2Server, unknown> };
  for (const listener of http2Servers.keys()) {
    listener.updateSettings({ initialWindowSize: WINDOW_BYTES });
    listener.on("session", (session) => session.setLocalWindowSize(WINDOW_BYTES));
  }
}
