import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { duplexPair } from "node:stream";
import { CreelError } from "@creel/shared/errors";
import { DashboardLogin, SharedDashboard } from "@creel/shared/gen/cluster/v1/dashboard.ts";
import { User, UserDirectory } from "@creel/shared/gen/cluster/v1/users.ts";
import type { Kind, Stored } from "@creel/shared/kind";
import { DASHBOARD_LOGINS, DASHBOARDS, PROXY_KEY_HEADER, tokenHash } from "@creel/shared/kinds/dashboard";
import { USERS } from "@creel/shared/kinds/users";
import type { Cluster, View } from "../server/cluster.ts";
import { SharedAddress } from "../server/shared.ts";
import { Authenticator, type Flaws, HOST } from "./authenticator.ts";

const MINUTE = 60_000;
const LINK = "abc.secret";
/** A header with this value is not sent. */
const ABSENT = "absent";

/** The managers' state. Each write makes a new view. */
class State {
  now = 1_000_000;
  timers = new Set<{ at: number; fn(): void }>();
  #objects = new Map<string, Stored>();
  view = this.#viewAt(0);
  /** The view of a manager that lags behind, until it catches up. */
  staleView: View | undefined;
  isOutOfDate = false;
  /** What happens while the latest view is on its way to a request. */
  onLatestView = (): void => {};

  put<T extends Stored>(kind: Kind<T>, object: T): void {
    const version = this.view.index + 1;
    const meta = { version, createdAt: 0, updatedAt: 0 };
    this.#objects = new Map(this.#objects).set(`${kind.name}/${object.id}`, { ...object, meta });
    this.view = this.#viewAt(version);
  }

  advance(ms: number): void {
    this.now += ms;
    for (const timer of this.timers) if (timer.at <= this.now) timer.fn();
  }

  #viewAt(index: number): View {
    const objects = this.#objects;
    const of = ({ name }: { name: string }) => ({
      get: (id: string) => objects.get(`${name}/${id}`),
      list: () => [...objects].flatMap(([key, object]) => (key.startsWith(`${name}/`) ? [object] : [])),
    });
    return { index, of } as unknown as View;
  }
}

describe("the dashboard's shared address", () => {
  let state: State;
  let managers: SharedAddress[];
  let passkey: Authenticator;
  let audited: string[];
  const SERVICE = { ID: "1", Spec: { Name: "db", TaskTemplate: { ContainerSpec: { Env: ["A=hunter2"] } } } };
  const CHANGES = { Status: { Unconfirmed: { Manager: "node3" } }, Services: { 1: { Name: "db" } } };
  /** A fake REST API, whose watch stream never ends. */
  const api = createServer(({ url = "", method }, response) => {
    if (url.includes("watch")) response.write(`${JSON.stringify(CHANGES)}\n`);
    else if (url.includes("volumes")) response.writeHead(400).end('{"message":"refused"}');
    else if (url.includes("deployments")) response.end('[{"Number":7}]');
    else response.end(method === "POST" ? "{}" : JSON.stringify([SERVICE]));
  });

  function setUser(fields: Partial<User>): void {
    const user = User.fromPartial({
      name: "ana",
      role: "viewer",
      fingerprint: "1",
      expiresAt: 1e12,
      ...fields,
    });
    state.put(USERS, UserDirectory.fromPartial({ id: "users", users: [user] }));
    for (const manager of managers) manager.recheck();
  }

  function send(
    path: string,
    body?: unknown,
    headers: Record<string, string> = {},
    manager = 0,
  ): Promise<Response> {
    const { port } = managers[manager]!.server.address() as AddressInfo;
    return fetch(`http://127.0.0.1:${port}${path}`, {
      ...(body !== undefined && { method: "POST", body: JSON.stringify(body) }),
      headers: Object.entries({
        [PROXY_KEY_HEADER]: "proxy",
        "x-real-ip": "10.0.0.1",
        origin: `https://${HOST}`,
        ...headers,
      }).filter(([, value]) => value !== ABSENT),
    });
  }
  const status = async (...request: Parameters<typeof send>) => (await send(...request)).status;
  const challenge = async () =>
    ((await (await send("/api/login/options", {})).json()) as { challenge: string }).challenge;
  const register = async (flaws?: Flaws, by = passkey) =>
    await send("/api/register", { Link: LINK, Response: by.create(await challenge(), flaws) }, {}, 1);
  const logIn = (Response: object) => send("/api/login", { Response }, {}, 1);
  const sessionOf = (response: Response) => ({ cookie: response.headers.get("set-cookie")!.split(";")[0]! });

  beforeEach(async () => {
    [state, passkey, audited] = [new State(), new Authenticator(), []];
    const cluster: Cluster = {
      clock: {
        now: () => state.now,
        after(ms, fn) {
          const timer = { at: state.now + ms, fn };
          state.timers.add(timer);
          return { cancel: () => state.timers.delete(timer) };
        },
      },
      view: () => state.staleView ?? state.view,
      isOutOfDate: () => state.isOutOfDate,
      async latestView() {
        state.staleView = undefined;
        const { view } = state;
        state.onLatestView();
        return view;
      },
      async saveLogin(login) {
        if (state.view.of(DASHBOARD_LOGINS).get(login.id)?.meta.version !== login.meta.version)
          throw new CreelError("out_of_sequence");
        state.put(DASHBOARD_LOGINS, login);
      },
      connect() {
        const [near, far] = duplexPair();
        api.emit("connection", far);
        return near;
      },
      audit: (action, login, from, refusal) =>
        void audited.push(`${action} ${login?.user} ${from}${refusal ? `: ${refusal}` : ""}`),
    };
    managers = [new SharedAddress(cluster), new SharedAddress(cluster)];
    for (const { server } of managers) await once(server.listen(0, "127.0.0.1"), "listening");
    setUser({});
    state.put(
      DASHBOARDS,
      SharedDashboard.fromPartial({ id: "dashboard", host: HOST, proxyKey: "proxy", challengeKey: "key" }),
    );
    const link = { hash: tokenHash(LINK), expiresAt: state.now + 15 * MINUTE };
    state.put(
      DASHBOARD_LOGINS,
      DashboardLogin.fromPartial({ id: "abc", user: "ana", fingerprint: "1", link }),
    );
  });
  afterEach(() => {
    for (const { server } of managers) server.close().closeAllConnections();
  });

  it("accepts another manager's challenge, and stores only the hash of the session", async () => {
    assert.equal((await register()).status, 200);
    const session = sessionOf(await logIn(passkey.get(await challenge())));
    assert.equal(await status("/api/creel/jobs", undefined, session), 200);
    assert.ok(!JSON.stringify(state.view.of(DASHBOARD_LOGINS).list()).includes(session.cookie.slice(-43)));
  });

  it("accepts a session that this manager has not heard of yet", async () => {
    const before = state.view;
    const session = sessionOf(await register());
    state.staleView = before;
    assert.equal(await status("/api/creel/jobs", undefined, session), 200);
  });

  it("does not serve such a session if its user is replaced at that moment", async () => {
    const before = state.view;
    const session = sessionOf(await register());
    state.staleView = before;
    state.onLatestView = () => setUser({ fingerprint: "2" });
    await assert.rejects(send("/api/creel/jobs", undefined, session));
  });

  it("registers one passkey with a link, also for concurrent requests", async () => {
    const responses = await Promise.all([1, 2, 3, 4].map(() => register({}, new Authenticator())));
    assert.deepEqual(responses.map((each) => each.status).sort(), [200, 403, 403, 403]);
    assert.equal((await register()).status, 403);
  });

  it("takes a link for no session, a session for no link, and no link after it has expired", async () => {
    assert.equal(await status("/api/creel/jobs", undefined, { cookie: `__Host-creel-session=${LINK}` }), 401);
    assert.equal(await status("/api/register/options", { Link: "abc.guess" }), 403);
    state.advance(15 * MINUTE);
    assert.equal((await register()).status, 403);
    state.advance(-1);
    const Link = sessionOf(await register()).cookie.split("=")[1];
    assert.equal(await status("/api/register/options", { Link }), 403);
  });

  it("accepts a signed response once, and only for a challenge of its own that is recent", async () => {
    await register();
    const response = passkey.get(await challenge());
    const [first, second] = await Promise.all([logIn(response), logIn(response)]);
    assert.deepEqual([first.status, second.status, (await logIn(response)).status].sort(), [200, 403, 403]);
    const forged = Buffer.from(await challenge(), "base64url").fill(0x7f, 0, 1);
    assert.equal((await logIn(passkey.get(forged.toString("base64url")))).status, 403);
    const old = await challenge();
    state.advance(5 * MINUTE);
    assert.equal((await logIn(passkey.get(old))).status, 403);
  });

  it("stores nothing for a wrong origin, key or attestation, an unverified user or a malformed body", async () => {
    const flawed: Flaws[] = [{ origin: `https://app.${HOST}` }, { isUnverified: true }];
    const invited = state.view;
    for (const flaws of flawed) assert.equal((await register(flaws)).status, 403);
    // the message lacks the library's reason in parentheses, so the library never saw the certificates
    const attested = await register({ attestation: ["packed", new Map([["x5c", []]])] });
    assert.deepEqual(await attested.json(), { message: "the passkey could not be verified: try again" });
    for (const body of [null, 1, { Link: LINK }, { Link: LINK, Response: { response: {} } }])
      for (const path of ["/api/register", "/api/login"]) assert.equal(await status(path, body), 403);
    assert.equal(await status("/api/login", "x".repeat(20_000)), 413);
    assert.equal(state.view, invited);
    await register();
    const registered = state.view;
    for (const flaws of flawed)
      assert.equal((await logIn(passkey.get(await challenge(), flaws))).status, 403);
    const other = Object.assign(new Authenticator(), { id: passkey.id });
    assert.equal((await logIn(other.get(await challenge()))).status, 403);
    assert.equal(state.view, registered);
  });

  it("records refused links and passkeys in the audit log", async () => {
    await register();
    await send("/api/register/options", { Link: LINK });
    await logIn(passkey.get(await challenge(), { isUnverified: true }));
    await logIn(new Authenticator().get(await challenge()));
    assert.deepEqual(audited.slice(1), [
      "register ana 10.0.0.1: this link has expired or was used already",
      "login ana 10.0.0.1: the passkey could not be verified",
      "login undefined 10.0.0.1: this passkey is unknown or was revoked",
    ]);
  });

  it("shows a browser that is over the rate limit a page, which reloads itself", async () => {
    for (let i = 0; i < 40; i++) await send("/icon.svg");
    const page = await send("/login", undefined, { accept: "text/html,*/*" });
    assert.deepEqual([page.status, page.headers.get("refresh")], [429, "10"]);
    assert.match(await page.text(), /^<!doctype html>.*<p>too many requests/s);
  });

  it("refuses requests from other origins, and those that bypass the proxy", async () => {
    const session = sessionOf(await register());
    const wrong: Record<string, string>[] = [
      { origin: `https://app.${HOST}` },
      { origin: "null" },
      { "sec-fetch-site": "same-site" },
      { [PROXY_KEY_HEADER]: "" },
    ];
    for (const headers of wrong) {
      assert.equal(await status("/api/creel/jobs", undefined, { ...session, ...headers }), 403);
      assert.equal(await status("/api/logout", {}, { ...session, ...headers }), 403);
    }
    assert.equal(await status("/api/creel/jobs", undefined, { cookie: `x${session.cookie}` }), 401);
    assert.equal(await status("/api/creel/jobs", undefined, { cookie: `a=b; ${session.cookie}` }), 200);
  });

  it("limits the requests without a login, for each client and in total", async () => {
    const session = sessionOf(await register());
    const from = (address: string, headers = {}) =>
      status("/icon.svg", undefined, { "x-real-ip": address, ...headers });
    for (let i = 0; i < 40; i++) assert.equal(await from(`2001:db8::${i}`), 200);
    assert.deepEqual(
      [await from("2001:db8::ff"), await from("2001:db8::ff", session), await from("2001:db8:1::")],
      [429, 200, 200],
    );
    assert.equal(
      (await send("/icon.svg", undefined, { "x-real-ip": "2001:db8::ff" })).headers.get("retry-after"),
      "10",
    );
    state.advance(10_000);
    assert.equal(await from("2001:db8::ff"), 200);
    state.advance(10_000);
    for (let i = 0; i < 1_000; i++) assert.equal(await from(`10.1.0.${i % 100}`), 200);
    assert.deepEqual([await from("10.2.0.1"), await from("10.2.0.1", session)], [429, 200]);
  }).timeout(60_000);

  it("accepts only reads without an origin, and tells browsers to use HTTPS", async () => {
    const headers = { ...sessionOf(await register()), origin: ABSENT };
    const read = await send("/api/creel/jobs", undefined, headers);
    assert.deepEqual([read.status, await status("/api/logout", {}, headers)], [200, 403]);
    assert.match(read.headers.get("strict-transport-security") ?? "", /^max-age=/);
  });

  it("accepts a passkey that attests to itself, but passes no other attestation to the library", async () => {
    const other = await register({ attestation: ["android-safetynet", new Map()] });
    assert.deepEqual(await other.json(), { message: "the passkey could not be verified: try again" });
    assert.match(
      await (await register({ attestation: ["packed", new Map()] })).text(),
      /try again \(.*signature/,
    );
  });

  it("logs in as the user of the passkey, among several logins", async () => {
    await register();
    const link = { hash: tokenHash("def.secret"), expiresAt: state.now + MINUTE };
    for (const id of ["unused", "def"])
      state.put(DASHBOARD_LOGINS, DashboardLogin.fromPartial({ id, user: "ana", fingerprint: "1", link }));
    const second = new Authenticator();
    await send("/api/register", { Link: "def.secret", Response: second.create(await challenge()) });
    assert.match(sessionOf(await logIn(second.get(await challenge()))).cookie, /=def\./);
    assert.match(
      await (await logIn(new Authenticator().get(await challenge()))).text(),
      /passkey is unknown/,
    );
  });

  it("ends a user's sessions and passkeys when their certificate expires", async () => {
    setUser({ expiresAt: state.now + MINUTE });
    const session = sessionOf(await register());
    const stream = await send("/api/watch", undefined, session);
    state.advance(MINUTE);
    await assert.rejects(stream.text(), /terminated/);
    assert.equal(await status("/api/creel/jobs", undefined, session), 401);
    assert.equal((await logIn(passkey.get(await challenge()))).status, 403);
  });

  it("keeps a passkey's five latest sessions, and ends only the one that logs out", async () => {
    const sessions = [sessionOf(await register())];
    while (sessions.length < 6) sessions.push(sessionOf(await logIn(passkey.get(await challenge()))));
    const before = state.view;
    assert.match(
      (await send("/api/logout", {}, sessions[2])).headers.get("set-cookie") ?? "",
      /=; Max-Age=0/,
    );
    // a manager that lags behind still knows the session
    state.staleView = before;
    assert.equal(await status("/api/logout", {}, sessions[2]), 200);
    const statuses = await Promise.all(sessions.map((each) => status("/api/creel/jobs", undefined, each)));
    assert.deepEqual(statuses, [401, 200, 401, 200, 200, 200]);
    const actions = ["register", ...Array(5).fill("login"), "logout"];
    assert.deepEqual(
      audited,
      actions.map((action) => `${action} ana 10.0.0.1`),
    );
    state.advance(12 * 60 * MINUTE);
    await logIn(passkey.get(await challenge()));
    assert.equal(state.view.of(DASHBOARD_LOGINS).get("abc")?.sessions.length, 1);
  });

  it("passes on the API's answers and refusals, but no variable's value", async () => {
    const session = sessionOf(await register());
    const read = async (path: string, body?: object) => {
      const response = await send(path, body, session);
      return `${response.status} ${await response.text()}`;
    };
    assert.match(await read("/api/services"), /^200 .*"Env":\["A=<hidden>"\]/);
    assert.equal(await read("/api/creel/deployments"), '200 [{"Number":7}]');
    assert.equal(await read("/api/creel/volumes"), '400 {"message":"refused"}');
    assert.match(
      await read("/api/plan", { Kind: "rollback-stack", ID: "shop", To: 1 }),
      /^200 .*"Version":\d+/,
    );
    assert.equal(state.timers.size, 0);
  });

  it("stops an action between its calls if the user is replaced", async () => {
    const session = sessionOf(await register());
    const methods: unknown[] = [];
    const replaceUser = ({ method }: IncomingMessage) => {
      methods.push(method);
      setUser({ fingerprint: "2" });
    };
    api.on("request", replaceUser);
    await assert.rejects(
      send("/api/apply", { Kind: "rollback-stack", ID: "shop", To: 1, Version: 7 }, session),
    );
    assert.equal(await status("/api/creel/jobs", undefined, session), 401);
    api.off("request", replaceUser);
    assert.deepEqual(methods, ["GET"]);
  });

  it("says only which managers respond while it cannot know of revocations", async () => {
    const session = sessionOf(await register());
    const setOutOfDate = (value: boolean) => {
      state.isOutOfDate = value;
      managers[0]!.recheck();
    };
    const stream = await send("/api/watch", undefined, session);
    setOutOfDate(true);
    await assert.rejects(stream.text(), /terminated/);
    assert.equal(await status("/api/creel/jobs", undefined, session), 503);
    assert.equal(await status("/api/plan", { Kind: "backup", ID: "data" }, session), 503);
    assert.equal(await status("/api/watch"), 401);
    const reader = (await send("/api/watch?id=1", undefined, session)).body!.getReader();
    assert.equal(`${Buffer.from((await reader.read()).value)}`, '{"Withheld":{"Manager":"node3"}}\n');
    setOutOfDate(false);
    await assert.rejects(reader.read(), /terminated/);
    assert.equal(await status("/api/creel/jobs", undefined, session), 200);
  });

  const endings: [string, () => void, number][] = [
    ["the session expires", () => state.advance(12 * 60 * MINUTE), 401],
    ["the user is replaced", () => setUser({ fingerprint: "2" }), 401],
    ["the user's stacks change", () => setUser({ stacks: ["shop"] }), 200],
  ];
  for (const [what, end, afterwards] of endings)
    it(`ends an open stream when ${what}`, async () => {
      const session = sessionOf(await register());
      const stream = await send("/api/watch", undefined, session);
      assert.equal(stream.status, 200);
      end();
      await assert.rejects(stream.text(), /terminated/);
      assert.equal(await status("/api/creel/jobs", undefined, session), afterwards);
    });
});
