import assert from "node:assert/strict";
import { generateKeyPairSync, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { Agent, request } from "node:https";
import { type AddressInfo, connect, createServer } from "node:net";
import { type ApiContext, createApi, type RestRoute } from "@creel/api";
import { type NewCluster, newCluster, withoutUser, withUser } from "@creel/manager";
import { type Clock, CreelError, createLogger, systemClock, systemRandom } from "@creel/shared";
import type { UserDirectory } from "@creel/shared/gen/cluster/v1/users.ts";
import { identityOfCertificate } from "@creel/shared/tls";
import { FailedHandshakes } from "../src/users/failed-handshakes.ts";
import { UserListener } from "../src/users/listener.ts";

const tools = { clock: systemClock, random: systemRandom };
const PASSED = "has passed the check of roles";
const DAY_MS = 24 * 60 * 60_000;
type Tls = { cert?: string; key?: string; agent?: Agent };

/** A stub that has every property, and whose functions return further stubs. No handler gets to use it. */
const anything = (): never =>
  new Proxy(() => {}, {
    get: (_, name) => (name === "then" ? undefined : anything()),
    apply: anything,
  }) as never;

describe("the managers' port for users", () => {
  const clients: Record<string, Tls> = {};
  let cluster: NewCluster;
  let directory: UserDirectory | undefined;
  let listener: UserListener;
  let routes: readonly RestRoute[];
  let port: number;
  const reached: string[] = [];
  const known: Partial<ApiContext> = {
    clock: systemClock,
    logger: createLogger("fatal"),
    hostname: () => "m1",
    facts: { version: "0" } as ApiContext["facts"],
    guards: [
      {
        request({ route }) {
          reached.push(route.key);
          throw new CreelError("conflict", { message: PASSED });
        },
      },
    ],
  };
  const context = new Proxy(
    { ...known, engine: anything(), cluster: anything(), events: anything(), metrics: anything() },
    { get: (target, name) => Reflect.get(target, name) ?? anything() },
  ) as ApiContext;

  async function add(name: string, role: string, stacks: string[] = []): Promise<void> {
    const { publicKey, privateKey } = generateKeyPairSync("ec", {
      namedCurve: "P-256",
      publicKeyEncoding: { type: "spki", format: "pem" },
      privateKeyEncoding: { type: "pkcs8", format: "pem" },
    });
    const user = { name, role, stacks, hosts: [], publicKey, lifetimeMs: DAY_MS, replace: false };
    const added = await withUser(directory, cluster.cluster, user, tools);
    directory = added.directory;
    clients[name] = { cert: added.certificate, key: privateKey };
  }

  function call(tls: Tls, { method, path, protocol }: Pick<RestRoute, "method" | "path" | "protocol">) {
    const options = { host: "127.0.0.1", port, ca: directory!.caCertificate, agent: false, ...tls, method };
    const headers = protocol && { connection: "Upgrade", upgrade: protocol };
    return new Promise<{ status: number; text: string }>((resolve, reject) => {
      const sent = request({ ...options, path: path.replace(/[:*]\w+/g, "x"), headers }, (response) => {
        let text = "";
        response
          .on("data", (part) => (text += part))
          .on("end", () => resolve({ status: response.statusCode!, text }));
      });
      sent
        .on("upgrade", () => reject(new Error(`${path} was upgraded`)))
        .on("error", reject)
        .end();
    });
  }
  const ping = (tls: Tls) => call(tls, { method: "GET", path: "/_ping" });

  before(async () => {
    cluster = await newCluster({ spec: {} }, tools);
    await add("viewer", "viewer");
    await add("deployer", "deployer", ["shop"]);
    await add("admin", "admin");
    const api = await createApi(context);
    routes = api.restRoutes;
    await api.close(0);
    const free = createServer().listen(0, "127.0.0.1");
    await once(free, "listening");
    port = (free.address() as AddressInfo).port;
    await once(free.close(), "close");
  });
  beforeEach(async () => {
    listener = new UserListener(context, { host: "127.0.0.1", port, advertised: "127.0.0.1" });
    await listener.update(directory);
  });
  afterEach(() => listener.update(undefined));

  /** Every route. Routes that upgrade the connection are also tried without an upgrade request. */
  const everyRequest = () =>
    routes.flatMap((route) => (route.protocol ? [route, { ...route, protocol: undefined }] : route));

  const NEEDS = { viewer: ["read"], deployer: ["read", "deploy"], admin: ["read", "deploy", "admin"] };
  for (const [role, needs] of Object.entries(NEEDS))
    it(`lets the role ${role} through to the routes that need ${needs.join(" or ")}, and to no others`, async () => {
      assert.ok(routes.length > 100);
      const agent = new Agent({ keepAlive: true });
      for (const route of everyRequest()) {
        reached.length = 0;
        const { status } = await call({ ...clients[role], agent }, route);
        assert.deepEqual(
          [status, reached],
          needs.includes(route.needs) ? [409, [route.key]] : [403, []],
          route.key,
        );
      }
    });

  it("serves no route without a certificate", async () => {
    for (const [i, route] of everyRequest().entries()) {
      // so that the address is not rate-limited for failed handshakes
      if (i % 50 === 0) await ping(clients.viewer!);
      reached.length = 0;
      assert.deepEqual([(await call({}, route)).status, reached], [401, []], route.key);
    }
  });

  it("has no route that a viewer could change anything with, or that gives a deployer a single container", () => {
    const keys = (test: (route: RestRoute) => boolean) => routes.filter(test).map(({ key }) => key);
    assert.deepEqual(
      keys(({ needs, changes }) => needs === "read" && changes),
      [],
    );
    assert.deepEqual(
      keys(
        ({ needs, kind }) =>
          needs === "deploy" && ["container", "exec", "node", "plugin", "user"].includes(kind),
      ),
      [],
    );
  });

  it("does not accept a node's certificate as a user's, or vice versa", async () => {
    const { certificate: cert, key, root } = cluster.identity;
    const { status, text } = await ping({ cert, key });
    assert.equal(status, 401);
    assert.match(
      text,
      /the manager m1 refuses the connection: the client's certificate is not that of a user/,
    );
    const user = new X509Certificate(clients.admin!.cert!);
    assert.equal(user.verify(new X509Certificate(root).publicKey), false);
    assert.equal(identityOfCertificate(user.toLegacyObject(), Date.now()), undefined);
  });

  it("closes the port a day after the last user was removed", async () => {
    const empty = (at: number) =>
      Object.keys(clients).reduce((rest, name) => withoutUser(rest, name, at), directory!);
    await listener.update(empty(Date.now()));
    assert.match((await ping(clients.admin!)).text, /the user admin was removed/);
    await listener.update(empty(Date.now() - DAY_MS));
    await assert.rejects(ping(clients.admin!), /ECONNREFUSED/);
  });

  it("reports why it cannot listen", async () => {
    const second = new UserListener(context, { host: "127.0.0.1", port, advertised: "127.0.0.1" });
    await second.update(directory);
    assert.match(second.warnings().join(), /users cannot connect to this manager: .*EADDRINUSE/);
    await second.update(undefined);
  });

  it("serves users while silent connections from several addresses wait, and closes the oldest of them", async () => {
    const silent = [];
    for (let i = 0; i < 300; i++) {
      const socket = connect({ host: "127.0.0.1", port, localAddress: `127.0.0.${2 + (i % 4)}` });
      silent.push({
        socket,
        closed: new Promise((resolve) => socket.on("error", resolve).on("close", resolve).resume()),
      });
      await once(socket, "connect");
    }
    assert.equal((await ping(clients.viewer!)).status, 409);
    await Promise.all(silent.slice(0, 40).map(({ closed }) => closed));
    for (const { socket } of silent) socket.destroy();
  });
});

describe("failed handshakes", () => {
  it("are limited for each address, to one a second after a hundred", () => {
    let now = 0;
    const failures = new FailedHandshakes({ now: () => now } as Clock);
    const begun = (address: string) =>
      Array.from({ length: 200 }, () => failures.begin(address)).filter(Boolean).length;
    assert.deepEqual([begun("a"), begun("a"), begun("b")], [100, 0, 100]);
    now += 3_000;
    assert.equal(begun("a"), 3);
    failures.succeeded("a");
    assert.equal(begun("a"), 100);
  });
});
