// A web server or worker whose fault is named by the variable FAULT. Its page / needs the database at DATABASE, if that is set.
import { createServer } from "node:http";
import { connect } from "node:net";

const { FAULT = "", VERSION = "", DATABASE = "", PORT = "8000", DELAY_MS = "0" } = process.env;
const kept: Buffer[] = [];
let requests = 0;
let hangs = FAULT === "hangs";

process.on("SIGTERM", () => process.exit(0));
const after = (seconds: number, then: () => void) => setTimeout(then, seconds * 1000);

function die(): never {
  console.error("ImportError: no module named shop");
  process.exit(1);
}

if (FAULT === "dies-at-once") die();
if (FAULT === "dies") after(8, die);
if (FAULT === "grows") after(4, () => setInterval(() => kept.push(Buffer.alloc(32 << 20, 1)), 50));

function hasDatabase(): Promise<boolean> {
  const [host, port] = DATABASE.split(":");
  return new Promise((resolve) => {
    const socket = connect({ host, port: Number(port), timeout: 500 });
    const end = (isThere: boolean) => () => {
      socket.destroy();
      resolve(isThere);
    };
    socket.on("connect", end(true)).on("error", end(false)).on("timeout", end(false));
  });
}

async function fails(method: string | undefined, url: string | undefined): Promise<boolean> {
  if (url === "/healthz") return false;
  if (FAULT === "errors") return true;
  if (FAULT === "third" || (FAULT === "third-of-posts" && method === "POST")) return ++requests % 3 === 0;
  return DATABASE !== "" && url === "/" && !(await hasDatabase());
}

const server = createServer(async (request, response) => {
  const { method, url } = request.resume();
  hangs ||= FAULT === "hangs-later" && method === "POST";
  if (url === "/hangup") return void request.socket.destroy();
  if (hangs) return;
  if (FAULT === "unknown-host") return void response.writeHead(400).end();
  const isError = await fails(method, url);
  if (isError) console.error(`Internal Server Error: ${url}`);
  response.writeHead(isError ? 500 : 200).end(VERSION);
});
setTimeout(
  () => server.listen(Number(PORT), FAULT === "loopback" ? "127.0.0.1" : "0.0.0.0"),
  Number(DELAY_MS),
);
