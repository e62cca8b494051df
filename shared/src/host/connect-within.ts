import { spawn } from "node:child_process";
import type { Socket } from "node:net";
import { CreelError } from "../errors/error.ts";

const TIMEOUT_MS = 30_000;

/** A child script that connects to the first reachable address, and passes the unread socket to its parent over IPC. */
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

/** Opens a TCP connection in a process's network namespace. creeld's thread cannot enter it, so a child does under `nsenter`. */
export function connectWithin(pid: number, port: number, hosts: string[], name: string): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const fail = (cause: string) =>
      reject(new CreelError("conflict", { message: `cannot connect to port ${port} of ${name}: ${cause}` }));
    const args = [`--net=/proc/${pid}/ns/net`, process.execPath, "-e", CONNECT, `${port}`, ...hosts];
    const child = spawn("nsenter", args, {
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
      else
        fail(code === "ECONNREFUSED" || code === "EADDRNOTAVAIL" ? "nothing is listening there" : `${code}`);
      child.kill();
    });
    child.once("error", (error) => fail(`cannot run nsenter (from util-linux): ${error.message}`));
    child.once("close", () => fail("it is not responding"));
  });
}
