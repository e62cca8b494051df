import assert from "node:assert/strict";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { setResolvConf } from "../../src/lab/dns.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { startKnot } from "../../src/sites/knot.ts";
import { type Pebble, startPebble } from "../../src/sites/pebble.ts";
import { ask } from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";

describe("sites that have come from Traefik, with certificates by DNS", () => {
  // node2 is outside the cluster: it runs the name server and the CA
  const fixture = useLab({ nodes: 2, join: false });
  let pebble: Pebble;
  let project: Project;
  let secret = "";
  const cluster = () => fixture.lab.node("node1").address;
  const served = (host: string) =>
    until(
      `${host} has the authority's certificate`,
      async () => (await ask(cluster(), `https://${host}/`, { ca: pebble.root })).certificate!,
      180_000,
    );
  const addSite = (name: string, hosts: string) =>
    project.ok(
      ...["service", "create", "-d", "--name", name, "--replicas", "0", "--no-resolve-image"],
      ...["-l", `creel.http.hosts=${hosts}`, "-l", "creel.http.redirect=https://example.org", "busybox"],
    );
  function addDomain(domain: string, key: string): Promise<string> {
    project.write({
      "dns.env": `export RFC2136_NAMESERVER=${fixture.lab.node("node2").address}\r
RFC2136_TSIG_KEY=creel\nRFC2136_TSIG_ALGORITHM=hmac-sha256.\nRFC2136_TSIG_SECRET="${key}"
RFC2136_SEQUENCE_INTERVAL=1\nRFC2136_POLLING_INTERVAL=1\n`,
    });
    return project.ok("route", "dns", "add", domain, "--provider", "rfc2136", "--env-file", "dns.env");
  }

  before(async () => {
    const { lab } = fixture;
    takeOffline(lab);
    const records = [`shop A ${cluster()}`, "_acme-challenge.wiki CNAME wiki.delegated"];
    secret = startKnot(lab, records, ["preview", "delegated", "docs"]);
    for (const { name } of lab.nodes) setResolvConf(lab, name, `nameserver ${lab.node("node2").address}\n`);
    const externalAccountMACKeys = { team: Buffer.from(secret).toString("base64url") };
    pebble = await startPebble(lab, { externalAccountBindingRequired: true, externalAccountMACKeys });
    await loadEverywhere(lab, [await busyboxImage()]);
    project = new Project(lab, "shop").write({ eab: externalAccountMACKeys.team });
    await project.ok("swarm", "init", "--advertise-addr", cluster());
    await project.ok(
      ...["swarm", "update", "--acme-email", "admin@example.org", ...pebble.options],
      ...["--acme-eab-id", "team", "--acme-eab-key", "eab"],
    );
  });

  it("get one certificate for a wildcard and its apex, and one for a private host through a CNAME", async () => {
    assert.match(await addSite("previews", "*.preview.example.org"), /creel route dns add/);
    await addDomain("preview.example.org", secret);
    await addDomain("wiki.example.org", secret);
    await addSite("more", "preview.example.org,wiki.example.org");
    const wildcard = await served("pr-1.preview.example.org");
    assert.equal((await served("preview.example.org")).serialNumber, wildcard.serialNumber);
    assert.equal((await served("wiki.example.org")).subjectaltname, "DNS:wiki.example.org");
    assert.match(await project.ok("route", "ls"), /\*\.preview\.example\.org\/.* ACME/);
    assert.equal(pebble.count("accounts in memory"), 1, "lego uses the cluster's account");
  });

  it("say why a provider refuses, keep their certificate, and never show the credentials [long]", async () => {
    const wrong = Buffer.from("another secret").toString("base64");
    await addDomain("docs.example.org", secret);
    await addSite("docs", "docs.example.org");
    const before = await served("docs.example.org");
    await addDomain("docs.example.org", wrong);
    const refusal = await project.fails("route", "renew", "docs.example.org");
    assert.match(refusal, /lego failed with the provider rfc2136: .*DNS update failed/);
    assert.equal((await served("docs.example.org")).serialNumber, before.serialNumber);
    const shown = [refusal];
    for (const line of ["route dns ls", "route settings", "why route docs.example.org", "audit"])
      shown.push(await project.ok(...line.split(" ")));
    assert.match(shown[1]!, /docs\.example\.org +rfc2136 .*RFC2136_TSIG_SECRET/);
    for (const text of shown) assert.ok(!text.includes(secret) && !text.includes(wrong), text);
    await addDomain("docs.example.org", secret);
    await until(
      "the new one",
      async () => (await served("docs.example.org")).serialNumber !== before.serialNumber,
      180_000,
    );
    await project.ok("route", "dns", "rm", "docs.example.org");
    assert.match(await project.fails("route", "dns", "rm", "docs.example.org"), /is not among the domains/);
    assert.match(
      await project.fails("route", "dns", "add", "a b", "--provider", "rfc2136"),
      /is not a domain/,
    );
  });

  it("are served with the labels that route convert prints, and certified by HTTP outside of those domains [long]", async () => {
    project.write({
      ".env": "DOMAIN=shop.example.org",
      "compose.yaml": `services:
  web:
    image: busybox
    command: [busybox, httpd, -f, -p, "8000", -h, /etc]
    stop_signal: SIGKILL
    labels:
      - traefik.http.routers.web.rule=Host(\`\${DOMAIN}\`) && PathPrefix(\`/files\`)
      - traefik.http.routers.web.middlewares=strip
      - traefik.http.middlewares.strip.stripprefix.prefixes=/files
      - traefik.http.services.web.loadbalancer.server.port=8000`,
    });
    assert.match(
      await project.ok("plan", "up"),
      /does not read the Traefik labels of web.*creel route convert/,
    );
    const converted = await project.ok("route", "convert");
    assert.match(converted, /creel\.http\.hosts: \$\{DOMAIN\}/);
    project.write({ "routes.yaml": converted });
    assert.doesNotMatch(await project.ok("up", "-f", "compose.yaml", "-f", "routes.yaml"), /Traefik/);
    await served("shop.example.org");
    const { body } = await ask(cluster(), "https://shop.example.org/files/passwd", { ca: pebble.root });
    assert.match(body, /^root:/);
  });
});
