import { connect } from "node:net";
import { splitHostPort } from "./host-port.ts";

/**
 * Whether `addr` (host:port) accepts a TCP connection within `ms`. The timeout can be short, because the kernel accepts
 * even if the process is busy. Check before a longer attempt: a connection started during a network failure waits for
 * the kernel's next retransmission, up to a minute after the network has recovered.
 */
export async function isReachable(addr: string, ms: number): Promise<boolean> {
  return (await tryPort(addr, ms)) === "open";
}

/** Probes a TCP port: `closed` if the connection is refused, `blocked` on a timeout or any other error. */
export function tryPort(addr: string, ms: number): Promise<"open" | "closed" | "blocked"> {
  return new Promise((resolve) => {
    const socket = connect(splitHostPort(addr));
    const finish = (state: "open" | "closed" | "blocked") => {
      clearTimeout(timer);
      // Reset, because after a graceful close both kernels would track the connection for two minutes, and all nodes probe each
      // other.
      if (state === "open") socket.resetAndDestroy();
      else socket.destroy();
      resolve(state);
    };
    // after a stall of this process, timers run before it learns that the connection has succeeded
    const timer = setTimeout(() => setImmediate(() => socket.destroyed || finish("blocked")), ms);
    socket.once("connect", () => finish("open"));
    socket.once("error", ({ code }: NodeJS.ErrnoException) =>
      finish(code === "ECONNREFUSED" ? "closed" : "blocked"),
    );
  });
}
