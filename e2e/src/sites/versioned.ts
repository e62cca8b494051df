// A site whose page, script and WebSocket tell their version. All versions use the same URLs. /crash makes it exit.
import { createServer } from "node:http";
import { WebSocketServer } from "ws";

const { SITE = "" } = process.env;

process.on("SIGTERM", () => process.exit(0));
const server = createServer((request, response) => {
  const { url, headers } = request.resume();
  const send = (type: string, body: string): void =>
    void response
      .writeHead(200, { "content-type": `text/${type}`, "cache-control": "public, no-cache", version: SITE })
      .end(body);
  if (url === "/crash") response.on("finish", () => process.exit(1)).end();
  else if (url === "/app.js")
    send("javascript", `document.title += " script ${SITE} from ${headers.referer}"`);
  else send("html", `<!doctype html><title>page ${SITE}</title><script src="/app.js"></script>`);
});
server.listen(8000);
new WebSocketServer({ server }).on("connection", (socket) => socket.on("error", () => {}).send(SITE));
