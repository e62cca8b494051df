import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { get, type IncomingMessage } from "node:http";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { connect } from "node:tls";
import { createGunzip, gunzipSync, zstdDecompressSync } from "node:zlib";
import { creel, program } from "../../src/clients/cli.ts";
import { addUser } from "../../src/clients/users.ts";
import { useLab } from "../../src/lab/fixture.ts";
import {
  ask,
  createSite,
  everywhere,
  prepareSites,
  seen,
  siteArguments,
  siteAuthority,
} from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";
import { balancers } from "./balancers.ts";
import { curl, type Edge } from "./edge.ts";
import { lenience } from "./lenience.ts";

/** The routes of the service `site`. Each has the host NAME.internal and also HTTP, unless it says otherwise. */
const ROUTES: Record<string, Record<string, string>> = {
  plain: {},
  wild: { hosts: "*.wild.internal" },
  rpc: { port: "9000" },
  secure: { port: "8443", protocol: "https" },
  limits: { timeout: "2s", "client-timeout": "2s", "max-body": "1k" },
  fields: {
    hsts: "subdomains",
    "request-header.X-Tenant": "shop",
    "request-header.X-Debug": "",
    "response-header.X-Frame-Options": "DENY",
    "response-header.Server": "",
  },
  moved: { redirects: "^/blog/(\\d+)$ /posts/$1 302\n^http://moved\\.(.*) https://plain.$1" },
  git: { paths: "/repos", http2: "false" },
  packed: { compress: "true" },
  guarded: { "forward-auth": "http://side/verify", "forward-auth-headers": "Remote-User,Remote-Groups" },
  part: { hosts: "plain.internal", paths: "/admin", "forward-auth": "http://side:8000/garbage" },
  paged: { "error-page": "http://side/pages/{status}.html?from={url}", "error-statuses": "404,500-599" },
};

describe("routes with rules", () => {
  const fixture = useLab({ nodes: 2, managers: 1 });
  const own = () => creel(fixture.lab);
  let ca = "";
  const edge: Edge = {
    get lab() {
      return fixture.lab;
    },
    get ca() {
      return ca;
    },
    get addresses(): [string, string] {
      return [fixture.lab.node("node1").address, fixture.lab.node("node2").address];
    },
  };
  const first = () => edge.addresses[0];

  before(async () => {
    const { lab } = fixture;
    await prepareSites(lab);
    const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "-"];
    const pem = program("openssl", ["req", "-x509", "-subj", "/CN=self", ...key]).stdout;
    const on = (node: string) => [
      ...["--constraint", `node.hostname==${node}`],
      ...["--entrypoint", "/node /creel/e2e/src/sites/odd-app.ts"],
    ];
    const labels = Object.entries(ROUTES).flatMap(([name, own]) =>
      Object.entries({ hosts: `${name}.internal`, https: "optional", ...own }).map(([key, value]) => [
        `${name}.${key}`,
        value,
      ]),
    );
    await createSite(lab, "side", {}, ...on("node1"));
    await createSite(lab, "site", Object.fromEntries(labels), ...on("node2"), "--env", `PEM=${pem}`);
    ca = await siteAuthority(lab);
    // before it has a route of its own
    await everywhere(lab, "https://guarded.internal/", 302, { ca });
    const route = ["hosts=a.wild.internal", "paths=/api"].flatMap((it) => [
      "--label-add",
      `creel.http.${it}`,
    ]);
    await own().ok("service", "update", "-d", ...route, "side");
    await everywhere(lab, "http://a.wild.internal/api", 308);
    await everywhere(lab, "https://plain.internal/", 200, { ca });
  });

  it("set and remove fields, and send HSTS by HTTPS", async () => {
    const sent = { "x-tenant": "other", x_tenant: "other", "x-debug": "1" };
    const { headers, body } = await ask(first(), "https://fields.internal/", { ca, headers: sent });
    assert.deepEqual(body.match(/x.(tenant|debug): \w+/g), ["x-tenant: shop"]);
    assert.deepEqual(
      [headers["strict-transport-security"], headers["x-frame-options"], headers.server],
      ["max-age=31536000; includeSubDomains", "DENY", undefined],
    );
    assert.equal(
      (await ask(first(), "http://fields.internal/")).headers["strict-transport-security"],
      undefined,
    );
  });

  it("disable HTTP/2 for one host, except for clients that have nothing else", async () => {
    await everywhere(fixture.lab, "https://git.internal/repos", 200, { ca });
    for (const host of edge.addresses)
      for (const [servername, offered, expected] of [
        ["git.internal", "h2 http/1.1", "http/1.1"],
        ["git.internal", "h2", "h2"],
        ["plain.internal", "h2 http/1.1", "h2"],
      ] as const) {
        const socket = connect({ host, port: 443, ca, servername, ALPNProtocols: offered.split(" ") });
        await once(socket, "secureConnect");
        socket.end();
        assert.equal(socket.alpnProtocol, expected, `${servername}, offered ${offered}`);
      }
  });

  it("redirect by the first pattern that matches, and never to themselves", async () => {
    const lead = async (url: string) => {
      const { status, headers } = await ask(first(), url, { ca });
      return [status, headers.location];
    };
    assert.deepEqual(await lead("http://moved.internal/blog/7"), [302, "http://moved.internal/posts/7"]);
    assert.deepEqual(await lead("http://moved.internal/a?b"), [308, "https://plain.internal/a?b"]);
    assert.deepEqual(await lead("https://moved.internal/a"), [200, undefined]);
    const loop = siteArguments("loop", { hosts: "loop.internal", redirect: "https://loop.internal" }, "-d");
    assert.match((await own().fails(...loop)).stderr, /route loop.internal\/ redirects to itself/);
  });

  it("compress text, but no stream, and hold nothing back", async () => {
    const open = async (path: string, coding: string): Promise<IncomingMessage> => {
      const headers = { host: "packed.internal", "accept-encoding": coding };
      return (await once(get({ host: first(), path, headers, agent: false }), "response"))[0];
    };
    const whole = "many words ".repeat(20_000);
    for (const [coding, unpack] of [
      ["gzip", gunzipSync],
      ["zstd", zstdDecompressSync],
    ] as const) {
      const answer = await open("/text", coding);
      const packed = await buffer(answer);
      assert.deepEqual(
        [answer.headers["content-encoding"], answer.headers.vary],
        [coding, "accept-encoding"],
      );
      assert.ok(packed.length < whole.length / 10 && String(unpack(packed)) === whole);
    }
    assert.ok(
      (await curl(first(), "--http2", "--compressed", "https://packed.internal/text")).endsWith(whole),
    );
    assert.equal(String(await buffer(await open("/text", "identity"))), whole);
    const [events, page] = await Promise.all([
      open("/stream?type=text/event-stream", "gzip"),
      open("/stream?type=text/html", "gzip"),
    ]);
    for (const stream of [events, page.pipe(createGunzip())])
      assert.equal(String(await once(stream, "data")), "first");
    for (const stream of [events, page]) stream.on("error", () => {}).destroy();
  });

  it("ask a service whether a request may pass, and pass none without its answer", async () => {
    for (const address of edge.addresses) {
      const forged = {
        "remote-user": "root",
        remote_groups: "admins",
        "remote.groups": "admins",
        "x-forwarded-uri": "/public",
        "x.forwarded.host": "forged/",
        "x-original-url": "forged/",
        x_original_method: "forged/",
        "x-rewrite-url": "forged/",
        "x-envoy-original-path": "forged/",
      };
      const refused = await ask(address, "https://guarded.internal/a?b", {
        ca,
        method: "PUT",
        headers: forged,
      });
      assert.deepEqual(
        [refused.status, refused.headers.location, refused.body],
        [302, "https://login.internal/", "PUT https guarded.internal /a?b"],
      );
      const headers = { ...forged, cookie: "session=good" };
      const passed = await ask(address, "https://guarded.internal/", {
        ca,
        method: "POST",
        body: "abc",
        headers,
      });
      assert.deepEqual(passed.body.match(/remote.\w+: \w+|"bytes":\d+/g), ["remote-user: ada", '"bytes":3']);
      assert.doesNotMatch(passed.body, /forged/);
      assert.deepEqual(passed.headers["set-cookie"], ["session=renewed"]);
      // Authelia accepts a password in this header, which leaves Authorization to the site
      const password = { ca, headers: { "proxy-authorization": "Basic good" } };
      const { fields } = await seen(address, "https://guarded.internal/", password);
      assert.deepEqual(fields.join().match(/remote-user: ada|Basic/g), ["remote-user: ada"]);
    }
    assert.equal((await ask(first(), "http://plain.internal/%61dmin")).status, 400);
    assert.equal((await ask(first(), "https://guarded.internal/public/..%2Fadmin", { ca })).status, 400);
    const { status, body } = await ask(first(), "http://plain.internal/admin");
    assert.deepEqual([status, body], [503, "This site's authentication service did not respond.\n"]);
  });

  it("reach tasks by HTTPS", async () => {
    for (const address of edge.addresses)
      assert.equal((await seen(address, "http://secure.internal/")).site, "site");
  });

  it("show their own page for errors, and during maintenance", async () => {
    const shown = async (url: string, address = first()) => {
      const { status, body } = await ask(address, url);
      return `${status} ${body}`;
    };
    for (const address of edge.addresses)
      assert.equal(
        await shown("http://paged.internal/?status=404", address),
        "404 page /pages/404.html?from=http%3A%2F%2Fpaged%2Einternal%2F%3Fstatus%3D404",
      );
    assert.match(await shown("http://paged.internal/garbage"), /^502 page \/pages\/502/);
    assert.match(await shown("http://paged.internal/?status=403"), /^403 \{"site"/);

    await own().ok("route", "maintenance", "on", "paged.internal");
    await own().ok("route", "maintenance", "on", "--allow", "127.0.0.1", "plain.internal/");
    await own().ok("service", "update", "-d", "--label-add", "other=change", "site");
    await everywhere(fixture.lab, "http://plain.internal/", 503);
    assert.match(await shown("http://paged.internal/"), /^503 page \/pages\/503/);
    assert.match(await shown("http://plain.internal/"), /down for maintenance/);
    const inside = ["curl", "-sf", "--noproxy", "*", "-H", "Host: plain.internal", "127.0.0.1"];
    assert.equal(fixture.lab.exec("node1", inside).code, 0);
    assert.match(await own().ok("route", "ls"), /^paged.internal\/ +site +1\/1, in maintenance /m);
    assert.match(
      await own().ok("why", "route", "paged.internal"),
      /creel route maintenance off paged.internal/,
    );
    for (const host of ["paged.internal", "plain.internal"])
      await own().ok("route", "maintenance", "off", host);
    await everywhere(fixture.lab, "http://plain.internal/", 200);
  });

  it("put a host into maintenance with the paths that its wildcard serves, and no other host [long]", async () => {
    assert.match(
      await own().ok("route", "maintenance", "on", "a.wild.internal"),
      /^a.wild.internal\/ is in/m,
    );
    for (const path of ["/", "/api"])
      await everywhere(fixture.lab, `https://a.wild.internal${path}`, 503, { ca });
    await everywhere(fixture.lab, "https://b.wild.internal/", 200, { ca });
    assert.match(await own().ok("route", "ls"), /^\*.wild.internal\/ .*in maintenance for a.wild.internal/m);
    await own().ok("route", "maintenance", "off", "a.wild.internal");
    for (const path of ["/", "/api"])
      await everywhere(fixture.lab, `https://a.wild.internal${path}`, 200, { ca });
  });

  it("refuse a provider of DNS that lego does not have [long]", async () => {
    const { stderr } = await own().fails("route", "dns", "add", "a.example", "--provider", "hetznr");
    assert.match(stderr, /has no provider "hetznr": did you mean hetzner/);
  });

  it("let a deployer ask only services that are theirs or shared, and not take all hosts [long]", async () => {
    const { lab } = fixture;
    const dir = join(lab.dir, "node1");
    const ci = (await addUser(lab, dir, "ci", "--role", "deployer", "--stack", "shop")).creel;
    const create = (...labels: string[]) => [
      ...["service", "create", "-d", "--name", "shop_web", "--no-resolve-image", "--replicas", "0"],
      ...["hosts=shop.internal", "https=off", ...labels].flatMap((it) => ["-l", `creel.http.${it}`]),
      "site",
    ];
    const refusal = async (...args: string[]) => (await ci.fails(...args)).stderr;
    const page = "error-page=http://side/pages/x";
    assert.match(
      await refusal(...create(page)),
      /side is not in the stack shop: it needs the label creel.stacks=shop/,
    );
    assert.match(await refusal(...create("forward-auth=http://127.0.0.1:2375/")), /not the URL of a service/);
    assert.match(await refusal(...create("any.hosts=*")), /may not .*the host \*/);
    assert.match(
      await refusal("route", "maintenance", "on", "plain.internal"),
      /may not change a route of the service site/,
    );
    const labels = { "creel.http.hosts": "shop.internal", "creel.http.forward-auth": "http://auht/" };
    writeFileSync(
      join(dir, "compose.yaml"),
      JSON.stringify({ name: "shop", services: { web: { image: "site", labels } } }),
    );
    assert.match(await refusal("up", "-f", join(dir, "compose.yaml")), /there is no service auht/);

    await own().ok("service", "update", "-d", "--label-add", "creel.stacks=shop", "side");
    await ci.ok(...create(page));
    await ci.ok("route", "maintenance", "on", "shop.internal");
    const shows = (text: RegExp) =>
      until(`the site shows ${text}`, async () =>
        text.test((await ask(first(), "http://shop.internal/")).body),
      );
    await shows(/^page/);
    await own().ok("service", "update", "-d", "--label-rm", "creel.stacks", "side");
    await shows(/down for maintenance/);
    assert.match(
      await own().ok("route", "ls"),
      /error-page of route shop.internal\/: service side is not in/,
    );
    await ci.ok("service", "rm", "shop_web");
  });

  lenience(edge);
  balancers(edge);
});
