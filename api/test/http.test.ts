import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";
import { seededRandom } from "@creel/shared";
import { dockerRestRoutes } from "./docker-rest-routes.ts";
import { startApi, type TestApi } from "./support.ts";

describe("the HTTP API", () => {
  let api: TestApi;
  before(async () => {
    api = await startApi();
  });
  after(() => api.close());

  it("returns the headers for version negotiation with ping", async () => {
    for (const method of ["GET", "HEAD"]) {
      const { status, headers } = await api.call(method, "/_ping");
      assert.equal(status, 200);
      assert.equal(headers["api-version"], "1.53");
      assert.equal(headers.ostype, "linux");
      assert.equal(headers["docker-experimental"], "false");
      assert.equal(headers.swarm, "inactive");
    }
    assert.equal((await api.call("GET", "/v1.24/_ping")).text, "OK");
  });

  it("rejects unsupported versions with Docker's errors", async () => {
    const old = await api.call("GET", "/v1.23/info");
    assert.equal(old.status, 400);
    assert.match(
      old.json().message!,
      /^client version 1\.23 is too old\. Minimum supported API version is 1\.24/,
    );
    const newer = await api.call("GET", "/v1.99/info");
    assert.equal(newer.status, 400);
    assert.match(newer.json().message!, /^client version 1\.99 is too new/);
    assert.equal((await api.call("GET", "/v1.9/info")).status, 400);
  });

  it("distinguishes unknown pages from routes that are not implemented", async () => {
    const unknown = await api.call("GET", "/v1.40/nowhere");
    assert.deepEqual([unknown.status, unknown.json().message], [404, "page not found"]);
    const missing = await api.call("PUT", "/v1.42/volumes/x");
    assert.equal(missing.status, 501);
    assert.match(missing.json().message!, /PUT \/volumes\/\{name\} is not implemented/);
    assert.equal((await api.call("GET", "/volumes/acme/shop")).status, 404);
    // the same applies if the body is not JSON
    const archive = Buffer.alloc(12 << 20, 7);
    assert.equal((await api.call("PUT", "/v1.45/volumes/x", archive)).status, 501);
    assert.equal((await api.call("PUT", "/containers/x/archive?path=/", archive)).status, 503);
    assert.equal((await api.call("POST", "/nowhere", archive)).status, 404);
  });

  it("lets a client that is refused go on sending until it has read the response", async () => {
    const socket = connect({ path: api.socket, allowHalfOpen: true });
    const send = promisify((data: string, done: (error?: Error | null) => void) => socket.write(data, done));
    socket.on("error", () => {});
    await send("POST /nowhere HTTP/1.1\r\nHost: d\r\nConnection: close\r\nContent-Length: 999999\r\n\r\n");
    assert.match(String(await once(socket, "data")), /^HTTP\/1.1 404/);
    await once(socket, "end");
    await delay(50);
    await send("x".repeat(999_999));
    socket.destroy();
  });

  it("handles every route of Docker's API", async () => {
    // the stream of events never ends
    for (const { method, route } of dockerRestRoutes.filter((candidate) => candidate.route !== "/events")) {
      const path = route.replace("{id}", "x").replace("{name}", "x");
      const { status, text } = await api.call(method, `/v1.51${path}`, method === "POST" ? "{}" : undefined);
      assert.doesNotMatch(text, /page not found/, `${method} ${route}`);
      if (status === 501 && method !== "HEAD")
        assert.match(text, /this version|not here/, `${method} ${route}`);
    }
  });

  it("reports that the engine is unavailable", async () => {
    const { status, json } = await api.call("GET", "/containers/json");
    assert.equal(status, 503);
    assert.match(json().message!, /creel-engine is not responding/);
  });

  it("returns Docker's errors on a node that is not in a swarm", async () => {
    const { status, json } = await api.call("GET", "/services");
    assert.equal(status, 503);
    assert.match(json().message!, /^This node is not a swarm manager\. Use "docker swarm init"/);
    assert.equal((await api.call("POST", "/swarm/leave")).status, 503);
  });

  it("names the invalid field of a body", async () => {
    const broken = await api.call("POST", "/containers/create", '{"Image":');
    assert.equal(broken.status, 400);
    assert.match(broken.json().message!, /^invalid JSON/);
    const wrong = await api.call(
      "POST",
      "/containers/create",
      '{"Image":"x","HostConfig":{"Memory":"lots"}}',
    );
    assert.equal(wrong.status, 400);
    assert.match(wrong.json().message!, /HostConfig\.Memory/);
    const none = await api.call("POST", "/containers/create", "");
    assert.equal(none.status, 400);
    const filter = await api.call("GET", `/containers/json?filters=${encodeURIComponent('{"nope":["1"]}')}`);
    assert.deepEqual([filter.status, filter.json().message], [400, "invalid filter 'nope'"]);
  });

  it("rejects bodies above the size limit", async () => {
    const { status } = await api.call("POST", "/containers/create", Buffer.alloc((10 << 20) + 1, 32));
    assert.equal(status, 413);
  });

  it("returns errors to requests for an upgrade", async () => {
    const socket = connect(api.socket);
    socket.write(
      "POST /v1.45/exec/x/start HTTP/1.1\r\nHost: d\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Length: 1\r\n\r\n{",
    );
    let text = "";
    for await (const part of socket) text += part;
    assert.match(text, /^HTTP\/1\.1 400 /);
    assert.match(text, /invalid JSON/);
  });

  it("ignores requests for an upgrade on other routes", async () => {
    for (const [target, status] of [
      ["GET /_ping", 200],
      ["PUT /volumes/x", 501],
      ["GET //", 404],
      ["POST /exec/%zz/start", 400],
    ] as const) {
      const socket = connect(api.socket);
      socket.write(
        `${target} HTTP/1.1\r\nHost: d\r\nConnection: Upgrade, close\r\nUpgrade: h2c\r\nContent-Length: 0\r\n\r\n`,
      );
      let text = "";
      for await (const part of socket) text += part;
      assert.match(text, new RegExp(`^HTTP/1\\.1 ${status} `), target);
      assert.match(text, /x-request-id: [0-9a-f]{16}/i, target);
    }
  });

  it("never returns 500 for random bodies", async () => {
    const seed = Number(process.env.CREEL_TEST_SEED);
    const random = seededRandom(seed);
    const pick = <T>(list: T[]): T => list[Math.floor(random.next() * list.length)]!;
    const names = [
      "Image",
      "Cmd",
      "HostConfig",
      "Name",
      "TaskTemplate",
      "Mode",
      "Labels",
      "Mounts",
      "Driver",
      "IPAM",
    ];
    const value = (depth: number): unknown =>
      pick<() => unknown>([
        () => null,
        () => random.next() < 0.5,
        () => Math.floor(random.next() * 1e9) - 5e8,
        () => pick(["", "x", "/", "tcp", "\u0000", "é".repeat(20)]),
        () => (depth > 3 ? [] : [value(depth + 1), value(depth + 1)]),
        () => (depth > 3 ? {} : Object.fromEntries([1, 2, 3].map(() => [pick(names), value(depth + 1)]))),
      ])();
    const routes = [
      "/containers/create",
      "/networks/create",
      "/volumes/create",
      "/services/create",
      "/swarm/init",
      "/swarm/join",
      "/nodes/x/update",
      "/containers/x/exec",
      "/exec/x/start",
    ];
    for (let i = 0; i < 400; i++) {
      const body = JSON.stringify(value(0));
      const route = pick(routes);
      const { status, text } = await api.call("POST", route, body);
      assert.ok(status !== 500 && status >= 400, `seed ${seed}: ${route} ${body} gave ${status} ${text}`);
    }
  });
});
