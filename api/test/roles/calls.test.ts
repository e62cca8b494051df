// The checks before a route's handler. ../access.test.ts shows that every route has them.
import assert from "node:assert/strict";
import { type Call, type Caller, checkCall, type Guard, LOCAL_ADMIN } from "../../src/access/access.ts";
import { authorizationGuard } from "../../src/access/authorization.ts";
import type { EngineBackend } from "../../src/backend/backend.ts";

function callOf(caller: Partial<Caller> = {}, route: object = {}, more: object = {}): Call {
  const usual = { key: "POST /services/create", method: "POST", needs: "read", kind: "container" };
  const request = { url: "/a", params: {}, headers: {}, ...more };
  return {
    caller: { ...LOCAL_ADMIN, ...caller },
    route: { ...usual, ...route },
    ...request,
  } as unknown as Call;
}

const passes = (call: Call): Promise<boolean> =>
  checkCall([], call).then(
    () => true,
    () => false,
  );

describe("a call", () => {
  it("needs the route's permission", async () => {
    const byRole = { viewer: [true, false, false], deployer: [true, true, false], admin: [true, true, true] };
    for (const [role, expected] of Object.entries(byRole)) {
      const calls = ["read", "deploy", "admin"].map((needs) => callOf({ role } as Caller, { needs }));
      assert.deepEqual(await Promise.all(calls.map(passes)), expected, role);
    }
  });

  it("on a connection to a task reaches only its container, and an exec only by its full id", async () => {
    const to = (id: string, route: object = {}) =>
      passes(callOf({ via: "task", container: "own" }, { forwarded: true, ...route }, { params: { id } }));
    const [full, exec] = ["a".repeat(64), { kind: "exec" }];
    assert.deepEqual(
      [await to("own"), await to(full), await to("own", { forwarded: false })],
      [true, false, false],
    );
    assert.deepEqual([await to(full, exec), await to("a", exec)], [true, false]);
  });
});

describe("authorization plugins", () => {
  let asked: [question: string, body: Record<string, unknown>][];
  beforeEach(() => {
    asked = [];
  });
  const ALLOW = { Allow: true };
  const questions = () => asked.map(([question]) => question);

  /** A plugin for each answer. An error is thrown. */
  function guardOf(answers: Record<string, unknown>): Required<Guard> {
    const call = async ({ name, method, body }: { name: string; method: string; body: string }) => {
      asked.push([`${name} ${method.split(".")[1]}`, JSON.parse(body)]);
      if (answers[name] instanceof Error) throw answers[name];
      return { body: JSON.stringify(answers[name]) };
    };
    return authorizationGuard({ plugins: { call } } as unknown as EngineBackend, () =>
      Object.keys(answers),
    ) as Required<Guard>;
  }

  it("must each allow a call explicitly", async () => {
    const DENIALS: [answer: unknown, reason: RegExp][] = [
      [{ Allow: false, Msg: "not today" }, /not today/],
      [{ Allow: "true" }, /no reason given/],
      [null, /no reason given/],
      [new Error("it has crashed"), /it has crashed/],
    ];
    for (const [second, reason] of DENIALS)
      await assert.rejects(checkCall([guardOf({ first: ALLOW, second })], callOf()), reason);
  });

  it("see a response once, and can withhold it", async () => {
    const [answers, call] = [{ plugin: ALLOW }, callOf()];
    const guard = guardOf(answers);
    await guard.request(call);
    answers.plugin = { Allow: false };
    await assert.rejects(async () => guard.response(call, "a", 200), { code: "authorization_denied" });
    guard.finished(call, 403);
    assert.deepEqual(questions(), ["plugin AuthZReq", "plugin AuthZRes"]);
    assert.equal(asked[1]?.[1].ResponseBody, btoa('"a"'));
  });

  it("learn how a stream has ended, and get no body that is too large", async () => {
    const [guard, stream, large] = [guardOf({ plugin: ALLOW }), callOf(), callOf()];
    for (const call of [stream, large]) await guard.request(call);
    guard.finished(stream, 101);
    await guard.response(large, "a".repeat(1 << 20), 200);
    const responses = asked.slice(2).map(([, body]) => [body.ResponseStatusCode, body.ResponseBody]);
    assert.deepEqual(responses, [
      [101, undefined],
      [200, undefined],
    ]);
  });

  it("are not asked about the requests within a plan", async () => {
    const [guard, call] = [guardOf({ plugin: null }), callOf({}, {}, { planned: true })];
    await guard.request(call);
    assert.deepEqual([await guard.response(call, "a", 200), asked], ["a", []]);
  });

  it("see who calls and the body as JSON, but no credentials", async () => {
    const shown = async (...args: Parameters<typeof callOf>) => {
      await guardOf({ plugin: ALLOW }).request(callOf(...args));
      return asked.at(-1)?.[1];
    };
    const usual = { RequestMethod: "POST", RequestUri: "/a", RequestHeaders: {} };
    const headers = { "content-type": "text/plain", "x-registry-auth": "hunter2", authorization: "hunter2" };
    assert.deepEqual(await shown({}, {}, { headers, body: {} }), {
      ...usual,
      RequestHeaders: { "Content-Type": "application/json" },
      RequestBody: btoa("{}"),
    });
    assert.deepEqual(await shown({}, { key: "POST /auth" }, { body: { password: "hunter2" } }), usual);
    assert.deepEqual(await shown({ name: "ana", via: "dashboard" }), {
      ...usual,
      User: "ana",
      UserAuthNMethod: "passkey",
    });
    assert.partialDeepStrictEqual(await shown({ name: "ci", certificate: () => "PEM" }), {
      User: "ci",
      UserAuthNMethod: "TLS",
    });
  });
});
