import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { CreelError } from "@creel/shared";
import {
  type Call,
  type Caller,
  type Guard,
  LOCAL_ADMIN,
  type ManagerBackend,
  type RestRoute,
} from "../src/mod.ts";
import { noCluster, startApi, type TestApi, unavailableEngine } from "./support.ts";

const ID = "a".repeat(64);

describe("the check of calls", () => {
  let api: TestApi;
  let caller: Caller | undefined;
  let guard: Guard;
  let finished: [Call, number, string?][];
  const refuse = () => {
    throw new CreelError("conflict", { message: "reached the guard" });
  };

  /** Each route as a plain request, and as an upgrade if it has one. */
  const ways = () =>
    api.restRoutes.flatMap((route) => [
      { route, headers: {} },
      ...(route.protocol ? [{ route, headers: { connection: "Upgrade", upgrade: route.protocol } }] : []),
    ]);
  const send = ({ method, path }: RestRoute, headers: object, id = ID) =>
    api.call(method, `/v1.51${path.replace(/:\w+/g, id).replace(/\*\w+/, "a/b")}`, undefined, { ...headers });

  before(async () => {
    const plan: ManagerBackend["plan"] = async (change) => {
      await change(noCluster);
      assert.fail("the plan's request was not refused");
    };
    api = await startApi(
      new Proxy(unavailableEngine, {
        get: (engine, part) =>
          part === "plugins" ? { list: async () => ({ plugins: [] }) } : Reflect.get(engine, part),
      }),
      undefined,
      { ...noCluster, requireManager: async () => ({ plan }) as ManagerBackend },
      {
        identify: async () => caller ?? Promise.reject(new CreelError("invalid_token")),
        guards: [
          {
            request: (call) => guard.request?.(call),
            response: (call, body, status) => guard.response?.(call, body, status) ?? body,
            finished: (call, status, error) => finished.push([call, status, error?.code]),
          },
        ],
      },
    );
  });
  beforeEach(() => {
    [caller, guard, finished] = [LOCAL_ADMIN, { request: refuse }, []];
  });
  after(() => api.close());

  it("precedes every route and every upgrade, and reports each call once", async () => {
    assert.ok(ways().length > 110);
    for (const { route, headers } of ways())
      assert.equal((await send(route, headers)).status, 409, route.key);
    assert.deepEqual(
      finished.map(([call, ...result]) => [call.route.key, ...result]),
      ways().map(({ route }) => [route.key, 409, "conflict"]),
    );
  });

  it("serves nothing to a caller whom the listener does not know", async () => {
    caller = undefined;
    const { status } = new CreelError("invalid_token");
    for (const { route, headers } of ways())
      assert.equal((await send(route, headers)).status, status, route.key);
  });

  it("refuses a role that is below what the route needs", async () => {
    for (const [role, allowed] of [
      ["viewer", /read/],
      ["deployer", /read|deploy/],
    ] as const) {
      caller = { ...LOCAL_ADMIN, role };
      for (const { route, headers } of ways())
        assert.equal((await send(route, headers)).status, allowed.test(route.needs) ? 409 : 403, route.key);
    }
  });

  it("lets no route that changes something be read by viewers", () => {
    assert.deepEqual(
      api.restRoutes.filter(({ needs, changes }) => needs === "read" && changes),
      [],
    );
  });

  it("has a row for each route of the OpenAPI document", () => {
    const { paths } = JSON.parse(readFileSync(new URL("../../docs/openapi.json", import.meta.url), "utf8"));
    const served = new Set(api.restRoutes.map(({ key }) => key.replace(/[:*](\w+)/g, "{$1}")));
    const documented = Object.entries<object>(paths).flatMap(([path, methods]) =>
      Object.keys(methods).map((method) => `${method.toUpperCase()} ${path}`),
    );
    assert.ok(documented.length > 20);
    assert.deepEqual(
      documented.filter((key) => !served.has(key)),
      [],
    );
  });

  it("limits a forwarded connection to its container", async () => {
    caller = { ...LOCAL_ADMIN, via: "task", container: ID };
    for (const { route, headers } of ways()) {
      assert.equal((await send(route, headers)).status, route.forwarded ? 409 : 403, route.key);
      const other = route.kind === "exec" ? "a" : "b".repeat(64);
      assert.equal((await send(route, headers, other)).status, 403, route.key);
    }
  });

  it("shows guards the parameters and the body, also of an upgrade", async () => {
    await api.call("GET", "/v1.44/images/reg:5000/a/json/history?platform=x");
    await api.call("POST", "/exec/a%2Fb/start", '{"Tty":true}', { connection: "Upgrade", upgrade: "tcp" });
    assert.deepEqual(
      finished.map(([{ url, params, query, body }]) => [url, { ...params }, { ...query }, body]),
      [
        [
          "/v1.44/images/reg:5000/a/json/history?platform=x",
          { name: "reg:5000/a/json" },
          { platform: "x" },
          undefined,
        ],
        ["/exec/a%2Fb/start", { id: "a/b" }, {}, { Tty: true }],
      ],
    );
  });

  it("checks the requests of a plan as those of its caller", async () => {
    caller = { ...LOCAL_ADMIN, name: "ci", role: "deployer" };
    guard = { request: ({ planned }) => (planned ? refuse() : undefined) };
    const plan = (Path: string) =>
      api.call("POST", "/creel/plan", JSON.stringify({ Requests: [{ Method: "DELETE", Path }] }));
    assert.match((await plan("/nodes/x")).text, /a deployer may not call DELETE \/nodes\/:id/);
    assert.match((await plan("/services/x")).text, /reached the guard/);
    assert.deepEqual([...new Set(finished.map(([call]) => call.caller.name))], ["ci"]);
  });

  it("lets guards change or refuse a response", async () => {
    guard = { response: async (_call, body, status) => ({ body, status }) };
    assert.deepEqual((await api.call("GET", "/plugins")).json(), { body: [], status: 200 });
    guard = { response: refuse };
    assert.equal((await api.call("GET", "/plugins")).status, 409);
  });
});
