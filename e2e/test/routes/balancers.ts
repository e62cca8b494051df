// The cluster behind HAProxy, which stands in for load balancers and CDNs.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import { connect } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { connect as connectTls } from "node:tls";
import { startDashboard } from "../../../tools/src/dashboard.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { ask, createSite, everywhere, seen, settled } from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";
import { curl, type Edge } from "./edge.ts";

/** The last test retires node2. */
export function balancers(edge: Edge): void {
  const own = () => creel(edge.lab);
  const first = () => edge.addresses[0];
  const machine = () => first().replace(/\d+$/, "1");
  const trust = (subnets: string) => own().ok("swarm", "update", "--trusted-proxies", subnets);
  const readiness = (address: string, status: number) =>
    until(
      `${address} answers ${status}`,
      async () => (await ask(address, `http://${address}/.creel/ready`)).status === status,
    );

  describe("behind a balancer", () => {
    before(async () => {
      const [one, two] = edge.addresses;
      const config = join(edge.lab.dir, "node1", "haproxy.cfg");
      const lines = [
        ...["global", "maxconn 100", "defaults", "mode tcp"],
        ...["client", "server", "connect"].map((name) => `timeout ${name} 60s`),
        "timeout check 60s",
        ...["listen text", "bind :8081", `server two ${two}:80 send-proxy`],
        ...["listen binary", "bind :8082", `server two ${two}:443 send-proxy-v2`],
        ...["listen nameless", "bind :8083", "mode http", `server two ${two}:443 ssl verify none`],
        ...["listen checked", "bind :8084", "mode http", "option httpchk GET /.creel/ready"],
        "http-response set-header X-Node %s",
        `server two ${two}:80 check inter 200ms fall 1 rise 1 send-proxy-v2 proto h2 check-proto h1`,
        `server one ${one}:80 backup`,
        ...["listen multiplexed", "bind :8086", "mode http", "http-reuse always"],
        `server two ${two}:80 proto h2 ws h1`,
        // this one has no health checks and no retries
        ...["listen unchecked", "bind :8085", "mode tcp", "retries 0", `server two ${two}:80 send-proxy`],
      ];
      writeFileSync(config, `${lines.join("\n")}\n`);
      const [runner = "", ...args] = edge.lab.command("node1", ["haproxy", "-f", config]);
      // it is killed with the lab
      spawn(runner, args, { stdio: "ignore" });
      await until("HAProxy listens", () => through(8086));
    });
    const through = (port: number, scheme = "http") =>
      curl(`${first()}`, `${scheme}://plain.internal:${port}/`, "-H", "X-Forwarded-For: 192.0.2.9");

    it("give a handshake without a name a certificate of the cluster's", async () => {
      const socket = connectTls({
        host: first(),
        port: 443,
        ca: edge.ca,
        checkServerIdentity: () => undefined,
      });
      await once(socket, "secureConnect");
      socket.destroy();
      await until("HAProxy reaches the site", async () => /"site":"site"/.test(await through(8083)));
    });

    it("take URLs with quotes by HTTP/2, which HAProxy adds to the dynamic table", async () => {
      const urls = ['/?query=up{job="x"}', "/plain", "/a<b>"].map((it) => `http://plain.internal:8086${it}`);
      assert.deepEqual((await curl(first(), ...urls)).match(/(?<="url":")[^"]+/g), [
        "/?query=up{job=%22x%22}",
        "/plain",
        "/a%3Cb%3E",
      ]);
    });

    it("take the PROXY protocol, and further X-Forwarded fields, only from trusted addresses", async () => {
      const socket = connect(80, first());
      socket.write("PROXY TCP4 192.0.2.7 192.0.2.8 1 80\r\nGET / HTTP/1.0\r\nHost: plain.internal\r\n\r\n");
      assert.match(await text(socket), /^HTTP\/1.. 400.*only from the cluster's trusted proxies/s);
      await trust(first());
      for (const [port, scheme] of [
        [8081, "http"],
        [8082, "https"],
      ] as const)
        await until(`the task sees the client through port ${port}`, async () =>
          (await through(port, scheme)).includes(`"x-forwarded-for: ${machine()}"`),
        );
      const headers = { "x-forwarded-port": "8443", "x-forwarded-prefix": "/cdn", x_forwarded_ssl: "on" };
      const fields = async () => (await seen(first(), "http://plain.internal/", { headers })).fields.join();
      assert.doesNotMatch(await fields(), /8443|cdn|ssl/);
      await trust(`${first()},${machine()}`);
      await until("the fields pass", async () => /x-forwarded-port: 8443/.test(await fields()));
      assert.match(await fields(), /x-forwarded-prefix: \/cdn/);
      assert.doesNotMatch(await fields(), /ssl/);
      // a CDN forwards its clients' headers, even forged ones
      const claims = ["uri", "method", "host"].map((name) => [`x-forwarded-${name}`, "forged/"]);
      const signedIn = { ca: edge.ca, headers: { ...Object.fromEntries(claims), cookie: "session=good" } };
      assert.doesNotMatch(
        (await seen(first(), "https://guarded.internal/", signedIn)).fields.join(),
        /forged/,
      );
      const unknown = connect(80, first());
      unknown.write(
        "PROXY UNKNOWN\r\nGET / HTTP/1.0\r\nHost: plain.internal\r\nX-Forwarded-For: 192.0.2.9\r\n\r\n",
      );
      assert.ok((await text(unknown)).includes(`"x-forwarded-for: ${machine()}"`));
    });

    async function serveAllHosts() {
      await own().ok(
        "service",
        "update",
        "-d",
        "--label-add",
        "creel.http.any.hosts=*",
        "--label-add",
        "creel.http.any.https=optional",
        "side",
      );
      await everywhere(edge.lab, "http://unknown.example/", 200);
    }

    it("serve all other hosts by the host *", async () => {
      await everywhere(edge.lab, "http://unknown.example/", 404);
      await serveAllHosts();
      for (const url of [`http://${first()}/`, "https://unknown.example/"])
        assert.match(await curl(first(), url), /"site":"side"/);
      assert.equal((await seen(first(), "http://plain.internal/")).site, "site");
    });

    it("lose no request that it sends to a node which Docker's client drains [long]", async () => {
      const [one, two] = edge.addresses;
      const labels = { hosts: "moving.internal", https: "optional" };
      const tasksOnTwo = () => docker(edge.lab, "node2").ok("ps", "-q", "--filter", "name=moving");
      await trust(`${one},${machine()}`);
      await createSite(edge.lab, "moving", labels, "--replicas", "2", "--placement-pref", "spread=node.id");
      const visit = (wait: number) => curl(one, "-f", "-d", "a", `http://moving.internal:8085/?wait=${wait}`);
      await until("HAProxy reaches the site", () => visit(0));
      assert.notEqual(await tasksOnTwo(), "");
      let isDone = false;
      const visits = [100, 700, 700].map(async (wait) => {
        while (!isDone) await visit(wait);
      });
      const drain = async () => {
        await docker(edge.lab).ok("node", "update", "--availability", "drain", "node2");
        await until("the task has left node2", async () => (await tasksOnTwo()) === "");
        assert.equal((await ask(two, `http://${two}/.creel/ready`)).status, 503);
        await settled(edge.lab, "moving");
        await visit(0);
      };
      await Promise.all([drain().finally(() => (isDone = true)), ...visits]);
      await own().ok("service", "rm", "moving");
      await docker(edge.lab).ok("node", "update", "--availability", "active", "node2");
    });

    it("turn it away before the dashboard drains a node [long]", async () => {
      const host = `unix://${edge.lab.socket("node1")}`;
      const { address, origin, stop } = await startDashboard(["-H", host, "dashboard", "--no-open"]);
      const node = (field: string) => own().ok("node", "inspect", "-f", `{{.${field}}}`, "node2");
      const ID = await node("ID");
      const post = async (path: string, Version?: number): Promise<string> => {
        const headers = { authorization: `Bearer ${address.split("=")[1]}` };
        const body = JSON.stringify({ Kind: "drain", ID, Version });
        return await (await fetch(`${origin}/api/${path}`, { method: "POST", headers, body })).text();
      };
      try {
        await readiness(edge.addresses[1], 200);
        await until("the plan tells of the wait", async () => /first waits 30 s/.test(await post("plan")));
        const applied = await post("apply", JSON.parse(await post("plan")).Version);
        await readiness(edge.addresses[1], 503);
        assert.equal(await node("Spec.Availability"), "active");
        assert.match(JSON.parse(applied).Procedure, /^drain-/);
        await until(
          "node2 is drained",
          async () => (await node("Spec.Availability")) === "drain",
          120_000,
          1_000,
        );
      } finally {
        await stop();
      }
      await own().ok("node", "update", "--availability", "active", "node2");
    });

    it("turn it away during a pause, and before a node is drained or retired [long]", async () => {
      const [one, two] = edge.addresses;
      const node = () =>
        curl(one, "http://unknown.example:8084/").then((it) => /^x-node: (\w+)/m.exec(it)?.[1]);
      const pause = (Seconds: number) =>
        edge.lab.rest("node1").post("/creel/routes/pause", { NodeID: "node2", Seconds });
      await trust(`${one},${machine()}`);
      await serveAllHosts();
      await until("HAProxy takes node2", async () => (await node()) === "two");
      await pause(600);
      await until("HAProxy leaves node2", async () => (await node()) === "one");
      assert.match(await curl(two, "http://unknown.example/"), /^connection: close/m);
      const session = connectHttp2(`http://${two}`);
      session.request({ ":authority": "unknown.example" }).resume();
      await once(session, "goaway").finally(() => session.destroy());
      await pause(0);
      await until("HAProxy takes node2 again", async () => (await node()) === "two");
      await own().ok("service", "rm", "site");
      const drained = own().ok("node", "update", "--availability", "drain", "--balancer-wait", "1s", "node2");
      await readiness(two, 503);
      await drained;
      await until("HAProxy leaves the drained node", async () => (await node()) === "one");
      assert.equal((await ask(two, "http://unknown.example/")).status, 200, "a drained node serves on");
      await own().ok("node", "update", "--availability", "active", "node2");
      await until("HAProxy takes the active node", async () => (await node()) === "two");
      const idle = connect(80, two);
      idle.write("GET / HTTP/1.1\r\nHost: unknown.example\r\n\r\n");
      assert.doesNotMatch(String(await once(idle, "data")), /connection: close/);
      const retired = own().ok("node", "retire", "-y", "--balancer-wait", "3s", "node2");
      await readiness(two, 503);
      assert.match(
        await retired,
        /Downloads and WebSockets.*Waiting for the load balancer to notice that node2 is not ready\nMoving the tasks.*is retired/s,
      );
      await until("HAProxy leaves the retired node", async () => (await node()) === "one");
      await readiness(one, 200);
      // Its next request would get an error. An idle connection lasts over a minute otherwise.
      await until("node2 closes an idle connection", async () => idle.closed, 50_000);
    });
  });
}
