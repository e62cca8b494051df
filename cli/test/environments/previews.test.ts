import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hostName } from "@creel/shared/policy";
import { clusterName } from "../../src/compose/convert/names.ts";
import type { Model } from "../../src/compose/model.ts";
import { allPreviews, parseEnvironments, previewNamed } from "../../src/environments/file.ts";
import { loadEnvironment } from "../../src/environments/load.ts";
import { isAliasOf, previewLabel } from "../../src/environments/preview-names.ts";

const FILE = `environments:
  production: {stack: shop, files: compose.yaml}
previews:
  stack: shop-preview
  files: compose.yaml
  host: "{name}.preview.example"
  variables: {HOST: "{host}"}
  idle: 5m`;

describe("previews", () => {
  let folder = "";
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "creel-previews-"));
    writeFileSync(join(folder, "creel.yaml"), FILE);
  });
  afterEach(() => rmSync(folder, { recursive: true }));
  const load = (compose: string): Model => {
    writeFileSync(join(folder, "compose.yaml"), compose);
    return loadEnvironment(previewNamed("pr-1", folder), {}, { env: {}, folder }).model;
  };
  const labels = ({ services }: Model, start: string) =>
    Object.entries(services).flatMap(([key, each]) =>
      Object.entries({ ...each.labels, ...each.deploy?.labels })
        .filter(([name]) => name.startsWith(start))
        .map(([name, text]) => `${key} ${name.slice(start.length)}=${text}`),
    );

  it("make a valid and distinct name of any text", () => {
    const hashed = previewLabel("p", "a/b");
    const long = "feature/".repeat(30);
    const texts = [
      "a-b",
      "a/b",
      "a_b",
      "A-B",
      "a--b",
      "-a-b",
      hashed,
      "日本語",
      "🙂",
      "$(id)",
      "1",
      `${long}1`,
      `${long}2`,
    ];
    for (const prefix of ["p", "p".repeat(30)]) {
      const names = texts.map((text) => previewLabel(prefix, text));
      assert.equal(new Set(names).size, texts.length);
      for (const name of names) {
        assert.match(name, /^[a-z0-9]+(-[a-z0-9]+)*$/);
        assert.ok(hostName(`${name}--${"x".repeat(16)}.example`), name);
        assert.ok(clusterName(`${prefix}-${name}`, "s".repeat(80)).startsWith(`${prefix}-${name}_`), name);
      }
    }
    assert.equal(previewNamed("pr-12", folder).stack, "shop-preview-pr-12");
    assert.deepEqual([allPreviews(folder)?.stack, allPreviews(folder)?.project], ["shop-preview-", "shop"]);
    assert.throws(() => previewNamed("", folder), /requires a name/);
  });

  it("get a host for each site, and none of production's", () => {
    const model = load(`services:
  api: {image: x, labels: {creel.http.v1.hosts: www.shop.example, creel.http.v1.paths: /api}}
  web:
    image: x
    labels:
      creel.http.hosts: shop.example,www.shop.example
      creel.http.certificate: shop
      creel.http.old.hosts: old.example
      creel.http.old.redirect: https://shop.example
  admin: {image: x, labels: {creel.http.hosts: admin.shop.example}}
  docs: {image: x, labels: {creel.http.hosts: "docs.\${HOST},docs.shop.example"}}`);
    assert.deepEqual(labels(model, "creel.http."), [
      "api v1.hosts=pr-1.preview.example",
      "api v1.paths=/api",
      "web hosts=pr-1.preview.example",
      "admin hosts=pr-1--admin.preview.example",
      "docs hosts=docs.pr-1.preview.example",
    ]);
  });

  it("scale to zero together, and have their own names, volumes and images", () => {
    const model = load(`services:
  web:
    build: {context: ., tags: [acme/shop:next]}
    image: acme/shop
    ports: ["80:80"]
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {replicas: 3, labels: {creel.http.hosts: shop.example, creel.scale.max: 9}}
  worker: {image: "acme/shop:latest", network_mode: "container:postgres"}
  migrate: {image: acme/shop, depends_on: [db]}
  db: {image: postgres, container_name: postgres, volumes: ["data:/data"]}
  nightly: {image: x, labels: {creel.schedule: "0 3 * * *"}}
volumes: {data: {external: true, name: production}}
networks: {default: {name: shop}}`);
    assert.deepEqual(labels(model, "creel.scale."), [
      "web min=0",
      "web idle=5m",
      "worker with=web",
      "db with=web,worker",
    ]);
    const { web, worker, migrate, db, nightly } = model.services;
    assert.deepEqual(
      [web?.image, web?.build?.tags, web?.ports, nightly],
      [undefined, undefined, undefined, undefined],
    );
    assert.deepEqual([worker?.image, migrate?.image], ["shop-preview-pr-1_web", "shop-preview-pr-1_web"]);
    assert.deepEqual([web?.deploy?.replicas, worker?.network_mode], [1, "service:db"]);
    assert.deepEqual([db?.container_name, db?.networks], [undefined, { default: { aliases: ["postgres"] } }]);
    assert.deepEqual([model.volumes, model.networks], [{ data: {} }, { default: {} }]);
  });

  it("reject a creel.yaml in which they could collide with an environment, or share a host", () => {
    const parse = (from: string, to: string) => () => parseEnvironments(FILE.replace(from, to), folder);
    assert.throws(
      parse("stack: shop,", "stack: shop-preview-a,"),
      /starting with shop-preview- are reserved for previews/,
    );
    assert.throws(parse("{name}.preview", "preview"), /hostname containing \{name\}/);
    assert.throws(parse("idle: 5m", "copy_from: staging"), /there is no environment staging/);
    assert.throws(parse("idle: 5m", "expires: soon"), /must be a duration/);
  });
});

describe("a preview's aliases", () => {
  it("are its stack and the forms of its URL, but not the names of similar branches", () => {
    const label = previewLabel("shop", "fix/login");
    const preview = { Prefix: "shop", Stack: `shop-${label}` };
    const isAlias = (text: string) => isAliasOf(text, preview, "www.app-{name}.example");
    const host = `www.app-${label}.example`;
    for (const text of [label, preview.Stack, `app-${label}`, host, `https://${host}/a`])
      assert.ok(isAlias(text), text);
    assert.deepEqual(["fix-login", "fix", "www", "example", "shop"].filter(isAlias), []);
  });
});
