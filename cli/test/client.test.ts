import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ContextStore } from "../src/config/contexts.ts";
import { Client } from "../src/rest/client.ts";
import { resolveHost } from "../src/rest/host.ts";
import { NO_DAEMON } from "./no-daemon.ts";

describe("the client's GET", () => {
  const dir = mkdtempSync(join(tmpdir(), "creel-cli-"));
  const socketPath = join(dir, "api.sock");
  let asked = "";
  let answer = "";
  const server = createServer((socket) =>
    socket.once("data", (request) => {
      asked = request.toString();
      socket.end(answer);
    }),
  );
  before((done) => void server.listen(socketPath, done));
  after((done) => {
    server.close(done);
    rmSync(dir, { recursive: true, force: true });
  });
  const get = (text: string, path = "/things") => {
    answer = text;
    return new Client({ socketPath }).send({ method: "GET", path, query: { all: true, limit: undefined } });
  };

  it("returns JSON, and throws the daemon's errors", async () => {
    assert.deepEqual(await get("HTTP/1.1 200 OK\r\nserver: x\r\n\r\n[1]"), [1]);
    assert.match(asked, /^GET \/v[\d.]+\/things\?all=true HTTP\/1\.1\r\n/);
    const refusal = 'HTTP/1.1 404 Not Found\r\n\r\n{"message":"no such thing"}';
    await assert.rejects(get(refusal), { status: 404, message: "no such thing" });
  });
  it("fails if the response is incomplete or missing", async () => {
    await assert.rejects(get("HTTP/1.1 200 OK\r\n\r\n[1"), /JSON/);
    await assert.rejects(
      get(""),
      new RegExp(`^Error: cannot connect to the daemon at unix:.*: ${NO_DAEMON}$`),
    );
  });
  it("differs from a write, whose outcome is unknown without a response", async () => {
    answer = "";
    const write = (path: string) =>
      new Client({ socketPath: path }).send({ method: "POST", path: "/things", query: {} });
    await assert.rejects(write(socketPath), /the outcome is unknown: the connection to the daemon at unix:/);
    await assert.rejects(write(join(dir, "nowhere")), /cannot connect to the daemon/);
  });
  it("says how to get a context if there is none, unless the machine is a node", async () => {
    const nowhere = join(dir, "nowhere");
    /** The host that the client finds, with the test's socket in place of the machine's. */
    const ask = (nodeFile: string, socket = nowhere, env: NodeJS.ProcessEnv = {}): Promise<unknown> => {
      const host = resolveHost({}, { DOCKER_CONFIG: dir, ...env }, [nodeFile]);
      return new Client({ ...host, socketPath: socket }).send({
        method: "GET",
        path: "/creel/status",
        query: {},
      });
    };
    const advice = /no cluster is selected.*\n +creel cluster create .*\n +creel context import /;
    await assert.rejects(ask(nowhere), advice);
    await assert.rejects(ask(mkdtempSync(join(dir, "empty-"))), advice);
    await assert.rejects(ask(dir), new RegExp(`${NO_DAEMON}$`));
    await assert.rejects(
      ask(nowhere, nowhere, { CREEL_HOST: `unix://${nowhere}` }),
      new RegExp(`${NO_DAEMON}$`),
    );

    answer = 'HTTP/1.1 404 Not Found\r\n\r\n{"message":"page not found"}';
    await assert.rejects(ask(nowhere, socketPath), { status: 404, message: advice });
    answer = 'HTTP/1.1 404 Not Found\r\n\r\n{"message":"no such thing"}';
    await assert.rejects(ask(nowhere, socketPath), { message: "no such thing" });

    new ContextStore(dir).save(
      {
        Name: "prod",
        Metadata: {},
        Endpoints: { docker: { Host: `unix://${nowhere}`, SkipTLSVerify: false } },
      },
      {},
    );
    await assert.rejects(ask(nowhere), /creel context use NAME +select an existing context: prod\n/);
  });
  it("encodes the path", async () => {
    await get("HTTP/1.1 200 OK\r\n\r\n[]", "/x HTTP/1.1\r\n\r\nPOST /y");
    assert.match(asked, /^GET \S+ HTTP\/1\.1\r\nhost: docker\r\nConnection: close\r\n\r\n$/);
  });
});
