// The program that runs as a receiver on a lab's host: `log-receiver.ts fluentd|gelf PORT FILE`. It appends what it
// receives to the file, a line of JSON each. Both decoders are published packages: the server of Fluentd's own Node.js
// client, and that of graygelf.
import { appendFileSync } from "node:fs";
import { createServer } from "node:net";
import { FluentServer } from "@fluent-org/logger";
// @ts-expect-error: the package has no types
import GelfServer from "graygelf/server.js";

const [, , kind, port, file] = process.argv as [string, string, string, string, string];
const write = (value: unknown) => appendFileSync(file, `${JSON.stringify(value)}\n`);

if (kind === "fluentd") {
  const server = new FluentServer({ listenOptions: { port: Number(port), host: "127.0.0.1" } });
  server.on("entry", (tag, time, record) => write({ tag, time, record }));
  await server.listen();
} else {
  const server = GelfServer().on("message", write).listen(Number(port), "127.0.0.1");
  // over TCP, a zero byte terminates each message; the package only supports UDP
  createServer((socket) => {
    let rest = "";
    socket.on("data", (data) => {
      const messages = (rest + data).split("\0");
      rest = messages.pop()!;
      for (const message of messages) server._broadcast(undefined, Buffer.from(message));
    });
  }).listen(Number(port), "127.0.0.1");
}
