// The program of the test sites: HTTP and WebSocket on port 8000, gRPC on 9000. It exits immediately on SIGTERM,
// without draining.
import { createServer } from "node:http";
import { hostname } from "node:os";
import { setTimeout as delay } from "node:timers/promises";
import { WebSocketServer } from "ws";

process.on("SIGTERM", () => process.exit(0));

const server = createServer({ maxHeaderSize: 1 << 20 }, async (request, response) => {
  const { method, url = "", rawHeaders } = request;
  const query = new URLSearchParams(url.split("?")[1]);
  if (query.has("echo")) return void request.pipe(response);
  if (query.get("hangup") === hostname()) return void request.socket.destroy();
  if (query.getAll("fail").includes(hostname())) response.statusCode = 500;
  let bytes = 0;
  try {
    for await (const chunk of request) bytes += chunk.length;
  } catch {
    return;
  }
  if (query.has("wait")) await delay(Number(query.get("wait")));
  const fields = rawHeaders.flatMap((name, i) =>
    i % 2 ? [] : [`${name.toLowerCase()}: ${rawHeaders[i + 1]}`],
  );
  response.end(JSON.stringify({ site: process.env.SITE, task: hostname(), method, url, fields, bytes }));
});
server.listen(8000);
new WebSocketServer({ server }).on("connection", (socket) => {
  socket.on("message", (data) => socket.send(data)).on("error", () => {});
});

if (process.env.GRPC) {
  const { Metadata, Server, ServerCredentials, status } = await import("@grpc/grpc-js");
  const same = (bytes: Buffer) => bytes;
  const grpc = new Server();
  type Call = import("@grpc/grpc-js").ServerDuplexStream<Buffer, Buffer>;
  // ends when its client does, unless the last message was "stay"
  const echo = (call: Call) => {
    let stays = false;
    call.on("data", (message: Buffer) => {
      stays = String(message) === "stay";
      call.write(message);
    });
    call.on("end", () => {
      if (!stays) call.emit("error", { code: status.NOT_FOUND, details: "from the trailers" });
    });
  };
  grpc.register("/test.Echo/Echo", echo, same, same, "bidi");
  // ends with the status in GRPC_STATUS or else in the request: "13" in the headers, and "13 late" in trailers after them
  const end: import("@grpc/grpc-js").handleUnaryCall<Buffer, Buffer> = (call, respond) => {
    const [code, late] = String(call.request).split(" ");
    if (late) call.sendMetadata(new Metadata());
    const ending = Number(process.env.GRPC_STATUS ?? code);
    respond(ending === status.OK ? null : { code: ending }, Buffer.from(hostname()));
  };
  grpc.register("/test.Echo/End", end, same, same, "unary");
  // reads nothing for a while, and then counts the messages
  const count: import("@grpc/grpc-js").handleClientStreamingCall<Buffer, Buffer> = (call, respond) => {
    let messages = 0;
    call.on("end", () => respond(null, Buffer.from(`${messages}`)));
    setTimeout(() => call.on("data", () => messages++), 2_000);
  };
  grpc.register("/test.Echo/Count", count, same, same, "clientStream");
  // responds unless the request names this host
  const hang: typeof end = (call, respond) => {
    if (String(call.request) !== hostname()) respond(null, Buffer.from(hostname()));
  };
  grpc.register("/test.Echo/Hang", hang, same, same, "unary");
  grpc.bindAsync("0.0.0.0:9000", ServerCredentials.createInsecure(), () => {});
}
