import { spawn } from "node:child_process";
import type { Socket } from "node:net";
import { CreelError, invalid, Semaphore } from "@creel/shared";
import type { ApiContext } from "../context.ts";
import { integer } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { toStream } from "../http/upgrade.ts";

const TIMEOUT_MS = 30_000;
/** Each connection takes a process while it is being opened. */
const AT_ONCE = 4;
const MAX_QUEUED = 256;

/** Connects to the first of the addresses that accepts, and passes the socket to its parent without having read from it. */
const CONNECT = `
const [port, ...hosts] = process.argv.slice(1);
const next = () => {
  const socket = new (require("net").Socket)().pause();
  socket.on("error", (error) => (hosts.length > 0 ? next() : process.send(error.code, () => process.exit())));
  socket.connect(Number(port), hosts.shift(), () => process.send("", socket));
};
next();
process.on("disconnect", () => process.exit());
process.on("message", () => {});`;

/** `POST /creel/containers/{id}/forward` makes the connection one to a port within a container. */
export function portForwardHandlers(rest: RestTable, { engine }: ApiContext): void {
  const turns = new Semaphore(AT_ONCE, MAX_QUEUED);
  rest.upgrade(
    "POST /creel/containers/:id/forward",
    { access: "admin:container", forwarded: true },
    toStream(async ({ params: { id }, query }) => {
      const port = integer(query, "port", 0);
      if (port < 1 || port > 65_535) throw invalid("port must be between 1 and 65535");
      const { name, state, endpoints } = await engine.containers.inspect({ id });
      if (!state?.pid) throw new CreelError("conflict", { message: `container ${name} is not running` });
      const hosts = [
        "127.0.0.1",
        ...endpoints.map(({ address }) => address.split("/")[0]).filter(Boolean),
        "::1",
      ];
      const socket = await turns.run(() => connectWithin(state.pid, port, hosts, name));
      return { raw: true, open: async () => socket };
    }),
  );
}

/** Opens a connection in the network namespace of a process, which creeld's own thread cannot enter. */
function connectWithin(pid: number, port: number, hosts: string[], name: string): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const fail = (cause: string) =>
      reject(new CreelError("conflict", { message: `cannot connect to port ${port} of ${name}: ${cause}` }));
    const words = [`--net=/proc/${pid}/ns/net`, process.execPath, "-e", CONNECT, `${port}`, ...hosts];
    const child = spawn("nsenter", words, {
      stdio: ["ignore", "ignore", "ignore", "ipc"],
      timeout: TIMEOUT_MS,
    });
    child.once("message", (code, handle) => {
      const socket = handle as Socket | undefined;
      if (socket)
        resolve(
          Object.assign(socket, { allowHalfOpen: true })
            .setNoDelay()
            .on("error", () => {}),
        );
      else fail(code === "ECONNREFUSED" || code === "EADDRNOTAVAIL" ? "nothing listens there" : `${code}`);
      child.kill();
    });
    child.once("error", (error) => fail(`nsenter, of util-linux, does not run: ${error.message}`));
    child.once("close", () => fail("it does not answer"));
  });
}
