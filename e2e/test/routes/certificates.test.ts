import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { creel, program } from "../../src/clients/cli.ts";
import { setResolvConf } from "../../src/lab/dns.ts";
import { useLab } from "../../src/lab/fixture.ts";

import { takeOffline } from "../../src/lab/offline.ts";
import { type Pebble, startPebble } from "../../src/sites/pebble.ts";
import { ask } from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";

const DAY = 86_400;

describe("certificates from an authority with lifetimes of a day and external accounts", () => {
  // node2 is outside the cluster: it runs the DNS, the CA, and nginx as a CDN that always redirects to HTTPS
  const fixture = useLab({ nodes: 2, join: false });
  const key = randomBytes(32).toString("base64url");
  let pebble: Pebble;
  const cli = () => creel(fixture.lab);
  const file = (name: string, text: string) => {
    writeFileSync(join(fixture.lab.dir, name), text);
    return join(fixture.lab.dir, name);
  };
  const served = async (host: string) =>
    (await ask(fixture.lab.node("node1").address, `https://${host}/`, { ca: pebble.root })).certificate!;
  const addSite = (name: string, host: string) =>
    cli().ok(
      ...["service", "create", "-d", "--name", name, "--replicas", "0", "--no-resolve-image"],
      ...["-l", `creel.http.hosts=${host}`, "-l", "creel.http.redirect=https://example.org", "busybox"],
    );

  before(async () => {
    const { lab } = fixture;
    const [cluster, outside] = lab.nodes.map(({ address }) => address) as [string, string];
    const run = (...command: string[]) => {
      const { code, stderr } = lab.exec("node2", command);
      assert.equal(code, 0, stderr);
    };
    takeOffline(lab);
    run(
      ...[
        "dnsmasq",
        "--conf-file=/dev/null",
        "--no-resolv",
        "--no-hosts",
        "--user=root",
        "--bind-interfaces",
      ],
      ...[`--listen-address=${outside}`, `--pid-file=${join(lab.dir, "dnsmasq.pid")}`],
      ...[
        `--address=/internal/${cluster}`,
        `--address=/example.org/${cluster}`,
        `--address=/cdn.example.org/${outside}`,
      ],
    );
    for (const { name } of lab.nodes) setResolvConf(lab, name, `nameserver ${outside}\n`);
    // only the manager resolves these: a second address that does not respond, and one that the CA does not use
    const dead = cluster.replace(/\d+$/, "99");
    const hosts = file(
      "hosts",
      `${cluster} two.example.org\n${dead} two.example.org\n${dead} hidden.example.org\n`,
    );
    assert.equal(lab.exec("node1", ["mount", "--bind", hosts, "/etc/hosts"]).code, 0);
    const pem = join(lab.dir, "cdn.pem");
    const newKey = [
      "-newkey",
      "ec",
      "-pkeyopt",
      "ec_paramgen_curve:P-256",
      "-nodes",
      "-keyout",
      `${pem}.key`,
    ];
    assert.equal(program("openssl", ["req", "-x509", ...newKey, "-subj", "/CN=cdn", "-out", pem]).code, 0);
    const config = `pid ${lab.dir}/nginx.pid; error_log ${lab.dir}/nginx.log; events {} http { access_log off;
      server { listen ${outside}:80; return 301 https://$host$request_uri; }
      server { listen ${outside}:443 ssl; ssl_certificate ${pem}; ssl_certificate_key ${pem}.key;
        location / { proxy_pass http://${cluster}; proxy_http_version 1.1; proxy_set_header Host $host; } } }`;
    run("sh", "-c", 'nginx -c "$0" >/dev/null 2>&1', file("nginx.conf", config));
    pebble = await startPebble(lab, {
      externalAccountBindingRequired: true,
      externalAccountMACKeys: { team: key },
      profiles: { default: { description: "a day", validityPeriod: DAY } },
    });
    await cli().ok("swarm", "init", "--advertise-addr", cluster);
    await addSite("first", "shop.internal");
    await cli().ok("swarm", "update", "--acme-email", "admin@example.org", ...pebble.options);
    assert.match(
      (await cli().fails("route", "renew", "shop.internal")).stderr,
      /it requires external account binding \(EAB\)/,
    );
    await cli().ok("swarm", "update", "--acme-eab-id", "team", "--acme-eab-key", file("eab", `${key}\r\n`));
    assert.ok(!(await cli().ok("route", "settings")).includes(key));
  });

  it("are ordered for a private name, behind a redirect to HTTPS, and beside a dead address", async () => {
    await addSite("more", "cdn.example.org,two.example.org");
    for (const host of ["shop.internal", "cdn.example.org", "two.example.org"])
      await until(`${host} has the authority's certificate`, () => served(host), 120_000);
    assert.doesNotMatch(await cli().ok("why", "route", "cdn.example.org"), /resolves to/);
    assert.match(await cli().ok("why", "route", "two.example.org"), /\.99, where port 80 does not respond/);
  });

  it("are renewed on request, more than five times a week, and the old one is revoked [long]", async () => {
    let last = await until("the first certificate", () => served("shop.internal"), 120_000);
    const renew = async (...options: string[]) => {
      const before = last;
      assert.match(await cli().ok("route", "renew", ...options, "shop.internal"), /has a new certificate/);
      await until("it is served", async () => {
        last = await served("shop.internal");
        return last.serialNumber !== before.serialNumber;
      });
      assert.notDeepEqual(last.pubkey, before.pubkey);
      return pebble.statusOf(before.serialNumber);
    };
    for (let i = 0; i < 5; i++) assert.equal(await renew(), "Valid");
    assert.equal(await renew("--revoke"), "Revoked");
    assert.match(
      (await cli().fails("route", "renew", "other.internal")).stderr,
      /no route has the host other/,
    );
  });

  it("are ordered on request for a name that only the manager cannot reach [long]", async () => {
    await addSite("hidden", "hidden.example.org");
    await cli().ok("route", "renew", "hidden.example.org");
    await until("it is served", () => served("hidden.example.org"));
  });
});
