import assert from "node:assert/strict";
import { once } from "node:events";
import http, { type IncomingMessage, type Server } from "node:http";
import { text } from "node:stream/consumers";
import { mock } from "node:test";
import { DaemonError } from "@creel/shared/client/errors";
import { CreelError } from "@creel/shared/errors";
import { type DashboardAddresses, serveDashboard } from "../server/local.ts";
import { FakeApi } from "./api.ts";

const tokenOf = (address: string) => ({ authorization: `Bearer ${address.split("#token=")[1]}` });

describe("the dashboard on the loopback interface", () => {
  const SERVICES = [{ ID: "1", Spec: { TaskTemplate: { ContainerSpec: { Env: ["A=1"] } } } }];
  let api: FakeApi;
  let addresses: DashboardAddresses;
  let servers: () => (Server | undefined)[];

  beforeEach(async () => {
    const { mock: created } = mock.method(http, "createServer");
    servers = () => created.calls.map(({ result }) => result);
    api = new FakeApi({ "GET /creel/jobs": [], "GET /services": SERVICES });
    addresses = await serveDashboard(api.backend, 0);
  });
  afterEach(() => {
    for (const server of servers()) server?.close().closeAllConnections();
    mock.reset();
  });

  async function open(route: string, headers: object = tokenOf(addresses.address), body?: string) {
    const [method, path] = route.split(" ");
    const { hostname, port } = new URL(addresses.address);
    const sent = http
      .request({ hostname, port, method, path, headers: { ...headers }, agent: false })
      .end(body);
    return ((await once(sent, "response")) as [IncomingMessage])[0];
  }
  const status = async (...request: Parameters<typeof open>) => (await open(...request)).resume().statusCode;
  const read = async (...request: Parameters<typeof open>) => await text(await open(...request));

  it("serves its pages to anyone, and the cluster only with its token", async () => {
    const page = await open("GET /", {});
    assert.match(await text(page), /<html/);
    assert.match(`${page.headers["content-security-policy"]}`, /default-src 'none'/);
    const wrong = [{}, { authorization: `Bearer ${"a".repeat(32)}` }, tokenOf(addresses.singleUseAddress)];
    for (const headers of wrong) assert.equal(await status("GET /api/creel/jobs", headers), 401);
    assert.equal(await status("POST /", {}), 401);
    assert.deepEqual(JSON.parse(await read("GET /api/services")), SERVICES);
  });

  it("exchanges the browser's token once", async () => {
    const singleUse = tokenOf(addresses.singleUseAddress);
    assert.equal(await status("POST /api/session", {}), 401);
    assert.ok(addresses.address.endsWith(`=${JSON.parse(await read("POST /api/session", singleUse)).Token}`));
    assert.equal(await status("POST /api/session", singleUse), 401);
  });

  it("does not exchange it after a minute", async () => {
    const later = Date.now() + 60_000;
    mock.method(Date, "now", () => later);
    assert.equal(await status("POST /api/session", tokenOf(addresses.singleUseAddress)), 401);
  });

  it("refuses other host names and origins, even with the token", async () => {
    const statusWith = (headers: object) =>
      status("GET /api/creel/jobs", { ...tokenOf(addresses.address), ...headers });
    assert.equal(await statusWith({ host: "localhost:9", origin: "http://localhost:9" }), 200);
    assert.equal(await statusWith({ host: "localhost:9", origin: "http://localhost:8" }), 403);
    assert.equal(await statusWith({ host: "localhost.example" }), 403);
  });

  it("serves no other route of the API", async () => {
    api.answers["GET /secrets"] = [];
    assert.equal(await status("GET /api/secrets"), 404);
    assert.equal(await status("POST /api/services", undefined, "{}"), 404);
    assert.deepEqual(api.changes, []);
  });

  it("changes nothing for a plan, or for a body that is too large or malformed", async () => {
    const action = JSON.stringify({ Kind: "cancel-drain", ID: "drain-1", Version: 0 });
    assert.match(await read("POST /api/plan", undefined, action), /"Text":/);
    assert.equal(await status("POST /api/apply", undefined, action.padEnd(4_097)), 413);
    assert.equal(await status("POST /api/apply", undefined, "{"), 400);
    assert.equal(api.changes.length, 0);
    assert.equal(await status("POST /api/apply", undefined, action.padEnd(4_096)), 200);
    assert.equal(api.changes.length, 1);
  });

  it("does not let the API's errors look like a wrong token", async () => {
    const errors = [0, 401, 403].map((code): Error => new DaemonError(code, "no"));
    const statuses = [];
    for (const error of [...errors, new CreelError("out_of_sequence"), new CreelError("no_leader")]) {
      api.answers["GET /creel/jobs"] = () => Promise.reject(error);
      statuses.push(await status("GET /api/creel/jobs"));
    }
    assert.deepEqual(statuses, [502, 502, 403, 412, 503]);
  });

  it("streams changes, with an error as the last line", async () => {
    const large = "a".repeat(1 << 17);
    api.answers.watch = async function* () {
      yield* [1, large];
      throw new Error("lost");
    };
    const stream = await open("GET /api/watch");
    assert.equal(stream.headers["content-type"], "application/x-ndjson");
    assert.equal(await text(stream), `1\n"${large}"\n{"message":"lost"}\n`);
    api.answers.watch = () => [1];
    assert.equal(await read("GET /api/watch"), "1\n");
  });

  it("stops watching when the page is closed", async () => {
    const { promise: stopped, resolve } = Promise.withResolvers();
    api.answers.watch = async function* (signal: AbortSignal) {
      signal.addEventListener("abort", resolve);
      yield 1;
      await stopped;
    };
    (await open("GET /api/watch")).destroy();
    await stopped;
  });

  it("adds a log to the stream, and asks for it again after a failure but not after a refusal", async () => {
    const queries: { since: string; grep: string; service: string[] }[] = [];
    const refused = Promise.withResolvers<void>();
    api.answers["GET /creel/logs"] = ({ query }: { query: (typeof queries)[0] }) => {
      if (queries.push(query) === 1) throw new DaemonError(503, "no leader");
      setImmediate(refused.resolve);
      throw new DaemonError(403, "not yours");
    };
    api.answers.watch = async function* () {
      await refused.promise;
      yield 1;
    };
    assert.match(
      await read("GET /api/watch?id=s1&since=5&search=/a.b/"),
      /^.*"End":"The log is interrupted: no leader".*\n.*"End":"not yours".*\n1\n$/,
    );
    const asked = queries.map(({ since, grep, service }) => `${service} ${since} ${grep}`);
    assert.deepEqual(asked, Array(2).fill("s1 5 (?i)/a\\.b/"));
  });

  it("says so if its port is taken", async () => {
    const port = Number(new URL(addresses.address).port);
    await assert.rejects(serveDashboard(api.backend, port), /already in use; choose another/);
  });
});
