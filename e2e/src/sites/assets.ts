// A site whose page loads a script with the version in its name. FAULT=no-assets leaves the script out.
import { createServer } from "node:http";

const { FAULT, VERSION } = process.env;

process.on("SIGTERM", () => process.exit(0));
createServer((request, response) => {
  const { url = "" } = request.resume();
  const send = (status: number, type: string, body: string): void =>
    void response.writeHead(status, { "content-type": `text/${type}`, version: VERSION }).end(body);
  if (url.endsWith(`/app-${VERSION}.js`) && FAULT !== "no-assets") send(200, "javascript", "start()");
  // /spa/ is served like a single-page application
  else if (url === "/" || url === `/news-${VERSION}` || url.startsWith("/spa/"))
    send(200, "html", `<!doctype html><script src="/app-${VERSION}.js"></script>`);
  else send(404, "plain", "not found");
}).listen(8000);
