// A typical server under Docker Compose: Traefik, three sites on its external network, and a PostgreSQL that two of them share.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { program } from "../clients/cli.ts";
import { Project } from "../clients/project.ts";
import { officialImage } from "../database/official-image.ts";
import { traefikImage } from "../images/traefik-image.ts";
import { NodeDockerd } from "../servers/dockerd.ts";
import { requireStatus, until } from "../wait.ts";

/** Each is served at NAME.internal. */
export const SITES = ["shop", "blog", "wiki"] as const;
type Site = (typeof SITES)[number];
/** In the order of their first start. */
export const PROJECTS = ["data", "proxy", ...SITES] as const;
type Name = (typeof PROJECTS)[number];

const WAIT_MS = 300_000;
const PAUSE_MS = 200;
/** A short timeout, since a request that hangs during the switchover counts as downtime. */
const WRITE_TIMEOUT_MS = 2_000;
const IN_DATABASE = {
  add: 'psql -Xqc "insert into rows values ($QUERY_STRING)"',
  list: 'psql -XAtc "select id from rows"',
};
const IN_VOLUME = { add: "echo $QUERY_STRING >> /uploads/rows", list: "cat /uploads/rows" };

/** The compose file of a site. `shop` owns the volume to which `wiki` writes, and `blog` calls the database by its container's name. */
export function siteFile(name: Site, labels: Record<string, string> = {}): string {
  const hasDatabase = name !== "wiki";
  const web = {
    image: "postgres:test",
    command: ["sh", "-c", "trap 'exit 0' INT; busybox httpd -f -p 8000 -h /www -c /www/httpd.conf & wait"],
    restart: "always",
    environment: hasDatabase
      ? { PGHOST: name === "shop" ? "db" : "data-db-1", PGUSER: "postgres", PGPASSWORD: "secret" }
      : {},
    networks: hasDatabase ? ["web", "data_default"] : ["web"],
    volumes: ["./www:/www:ro", ...(name === "blog" ? [] : ["uploads:/uploads"])],
    labels: {
      "traefik.enable": "true",
      [`traefik.http.routers.${name}.rule`]: `Host(\`${name}.internal\`)`,
      [`traefik.http.routers.${name}.tls`]: "true",
      [`traefik.http.services.${name}.loadbalancer.server.port`]: "8000",
      ...labels,
    },
  };
  return JSON.stringify({
    services: { web },
    networks: Object.fromEntries(web.networks.map((each) => [each, { external: true }])),
    volumes: { shop: { uploads: {} }, blog: {}, wiki: { uploads: { external: true, name: "shop_uploads" } } }[
      name
    ],
  });
}

const DATA_FILE = `services:
  db:
    image: postgres:test
    restart: always
    environment: {POSTGRES_PASSWORD: secret}
    volumes: ["files:/var/lib/postgresql/data"]
volumes: {files: {}}`;

const proxyFile = (socket: string): string => `services:
  traefik:
    image: traefik:3
    restart: always
    command:
      - --global.checkNewVersion=false
      - --providers.docker.exposedByDefault=false
      - --providers.docker.network=web
      - --providers.file.filename=/tls/tls.yaml
      - --entryPoints.web.address=:80
      - --entryPoints.websecure.address=:443
    ports: ["80:80", "443:443"]
    networks: [web]
    volumes: ["${socket}:/var/run/docker.sock:ro", "./tls:/tls:ro"]
networks: {web: {external: true}}`;

/** Runs that server on node1, with visitors that write to each site and trust only Traefik's certificate. */
export class ComposeServer {
  readonly dockerd: NodeDockerd;
  readonly projects: Record<Name, Project>;
  /** The acknowledged writes. */
  readonly writes: Record<Site, { id: string; at: number }[]> = { shop: [], blog: [], wiki: [] };
  /** The codes of the errors that visitors have had. */
  readonly errors = new Set<string>();
  readonly #address: string;
  readonly #stopped = new AbortController();
  #visitors: Promise<void>[] = [];
  #certificate = "";
  #lastId = 0;

  constructor(lab: Lab) {
    const project = (name: Name): Project => new Project(lab, name, "node1");
    this.dockerd = new NodeDockerd(lab);
    this.#address = lab.node("node1").address;
    this.projects = {
      data: project("data"),
      proxy: project("proxy"),
      shop: project("shop"),
      blog: project("blog"),
      wiki: project("wiki"),
    };
  }

  async start(): Promise<void> {
    await this.dockerd.start(await officialImage(), await traefikImage());
    this.#writeFiles();
    await this.dockerd.ok("network", "create", "web");
    for (const name of PROJECTS) await this.compose(name, "up", "-d");
    this.#visitors = SITES.map((site) => this.#keepWriting(site));
    await this.assertNoWriteLost();
  }

  async stopVisitors(): Promise<void> {
    this.#stopped.abort();
    await Promise.all(this.#visitors);
  }

  compose(name: Name, ...args: string[]): Promise<string> {
    return this.dockerd.ok("compose", "--project-directory", this.projects[name].dir, ...args);
  }

  /** Waits until each site accepts writes, and checks that it has all acknowledged ones. */
  async assertNoWriteLost(): Promise<void> {
    const since = Date.now();
    for (const site of SITES) {
      await until(`${site} takes writes`, async () => (this.writes[site].at(-5)?.at ?? 0) > since, WAIT_MS);
      const expected = new Set(this.writes[site].map(({ id }) => id));
      const found = new Set((await this.#request(site, "/list.sh")).split("\n"));
      assert.deepEqual([...expected.difference(found)], [], `writes that ${site} has lost`);
    }
  }

  /** Runs `work`, and returns the longest gap between a site's writes, in seconds. */
  async downtime(work: () => Promise<unknown>): Promise<number> {
    const since = Date.now();
    await work();
    await this.assertNoWriteLost();
    const gaps = Object.values(this.writes).flatMap((all) =>
      all.map(({ at }, i) => (at > since ? at - (all[i - 1]?.at ?? at) : 0)),
    );
    return gaps.reduce((a, b) => Math.max(a, b)) / 1000;
  }

  #writeFiles(): void {
    const { data, proxy } = this.projects;
    data.write({ "compose.yaml": DATA_FILE });
    proxy.write({
      "compose.yaml": proxyFile(this.dockerd.socket),
      "tls/tls.yaml": "tls: {certificates: [{certFile: /tls/site.crt, keyFile: /tls/site.key}]}",
    });
    const [key, certificate] = [join(proxy.dir, "tls/site.key"), join(proxy.dir, "tls/site.crt")];
    const names = [
      "-subj",
      "/CN=sites",
      "-addext",
      `subjectAltName=${SITES.map((site) => `DNS:${site}.internal`)}`,
    ];
    const { code, stderr } = program("openssl", [
      "req",
      "-x509",
      "-nodes",
      ...names,
      "-keyout",
      key,
      "-out",
      certificate,
    ]);
    requireStatus(code, 0, stderr);
    this.#certificate = readFileSync(certificate, "utf8");
    const page = (command: string): string =>
      `busybox printf 'Content-Type: text/plain\\r\\n\\r\\n'; ${command} && echo end`;
    for (const site of SITES) {
      const { add, list } = site === "wiki" ? IN_VOLUME : IN_DATABASE;
      this.projects[site].write({
        "compose.yaml": siteFile(site),
        "www/httpd.conf": "*.sh:/bin/sh\n",
        "www/index.html": site,
        "www/add.sh": page(add),
        "www/list.sh": page(list),
      });
    }
  }

  async #keepWriting(site: Site): Promise<void> {
    for (; !this.#stopped.signal.aborted; await delay(PAUSE_MS)) {
      const id = String(++this.#lastId);
      await this.#request(site, `/add.sh?${id}`, WRITE_TIMEOUT_MS).then(
        () => this.writes[site].push({ id, at: Date.now() }),
        (error: NodeJS.ErrnoException) => this.errors.add(error.code ?? error.name),
      );
    }
  }

  async #request(site: Site, path: string, timeoutMs = WAIT_MS): Promise<string> {
    const target = { host: this.#address, path, headers: { host: `${site}.internal` } };
    const options = {
      ...target,
      ca: this.#certificate,
      agent: false,
      signal: AbortSignal.timeout(timeoutMs),
    };
    const body = await text(
      await new Promise<IncomingMessage>((resolve, reject) => get(options, resolve).on("error", reject)),
    );
    assert.match(body, /^end$/m);
    return body;
  }
}
