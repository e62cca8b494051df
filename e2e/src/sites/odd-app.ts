// A test site whose paths answer in unusual ways: HTTP on port 8000, HTTPS on 8443, and HTTP/2 with few streams on 9000.
import { createServer, type RequestListener } from "node:http";
import { createServer as createHttp2Server, type ServerHttp2Stream } from "node:http2";
import { createServer as createHttpsServer } from "node:https";
import { setTimeout as delay } from "node:timers/promises";

process.on("SIGTERM", () => process.exit(0));

const RAW: Record<string, string> = {
  "/folded": "HTTP/1.1 200 OK\r\nX-A: b\r\n c\r\nContent-Length: 2\r\n\r\nok",
  "/blank": "HTTP/1.1 200 OK\r\nX-A : b\r\nContent-Length: 2\r\n\r\nok",
  "/no-reason": "HTTP/1.1 200\r\nContent-Length: 2\r\n\r\nok",
  "/line-feeds": "HTTP/1.1 200 OK\nContent-Length: 2\n\nok",
  "/until-close": "HTTP/1.0 200 OK\r\n\r\nok",
  "/garbage": "this is not HTTP\r\n\r\n",
};
/** How often each URL was requested. `closed:URL` is 1 once a response for it has closed. */
const calls = new Map<string, number>();

const listener: RequestListener = async (request, response) => {
  const { method, url = "", headers, rawHeaders } = request;
  const { pathname: path, searchParams: query } = new URL(url, "http://site");
  const text = (type: string, body: string) => response.setHeader("content-type", type).end(body);
  calls.set(url, (calls.get(url) ?? 0) + 1);
  response.on("close", () => calls.set(`closed:${url}`, 1));
  const raw = RAW[path];
  if (raw) return void request.socket.end(raw);
  if (path === "/refuse") {
    const length = query.has("length") ? "Content-Length: 9\r\n" : "";
    // closes with unread bytes, like a server without lingering close
    const refuse = () =>
      request.socket.write(`HTTP/1.1 413 No\r\n${length}\r\ntoo large`, () => request.socket.destroy());
    let left = 1 << 20;
    return void request.on("data", (chunk) => {
      if (left > 0 && left <= chunk.length) refuse();
      left -= chunk.length;
    });
  }
  if (path === "/parts")
    return void response.write("first", () =>
      query.has("cut") ? request.socket.destroy() : response.end("last"),
    );
  if (path === "/calls") return void response.end(String(calls.get(query.get("of") ?? "")));
  if (path === "/large") return void response.end(Buffer.alloc(Number(query.get("bytes"))));
  if (path === "/text") return void text("text/html", "many words ".repeat(20_000));
  if (path === "/stream")
    return void response.setHeader("content-type", query.get("type") ?? "").write("first");
  if (path.startsWith("/pages/")) return void text("text/html", `page ${url}`);
  if (path === "/verify") {
    const told = ["method", "proto", "host", "uri"].map((name) => headers[`x-forwarded-${name}`]).join(" ");
    if (JSON.stringify(headers).includes("forged/")) return void response.writeHead(500).end();
    const fields = { "remote-user": "ada", "remote-secret": "hidden", "set-cookie": "session=renewed" };
    const isKnown = headers.cookie === "session=good" || headers["proxy-authorization"] === "Basic good";
    if (isKnown) return void response.writeHead(200, fields).end("ok");
    return void response.writeHead(302, { location: "https://login.internal/" }).end(told);
  }
  if (path === "/hints") response.writeEarlyHints({ link: "</a.css>; rel=preload; as=style" });
  for (let i = 0; i < Number(query.get("fields")); i++) response.setHeader(`x-${i}`, "b");
  let bytes = 0;
  try {
    for await (const chunk of request) bytes += chunk.length;
  } catch {
    // the proxy has aborted the request
    return;
  }
  if (query.has("wait")) await delay(Number(query.get("wait")));
  const fields = rawHeaders.flatMap((name, i) =>
    i % 2 ? [] : [`${name.toLowerCase()}: ${rawHeaders[i + 1]}`],
  );
  response.statusCode = Number(query.get("status") ?? 200);
  response
    .setHeader("server", "odd")
    .end(JSON.stringify({ site: process.env.SITE, method, url, fields, bytes }));
};

const server = createServer({ maxHeaderSize: 1 << 20 }, listener).listen(8000);
server.maxHeadersCount = 0;
if (process.env.PEM)
  createHttpsServer({ key: process.env.PEM, cert: process.env.PEM }, listener).listen(8443);
createHttp2Server({ settings: { maxConcurrentStreams: 10 } })
  .on("stream", (stream: ServerHttp2Stream) => stream.on("error", () => {}).respond())
  .listen(9000);
