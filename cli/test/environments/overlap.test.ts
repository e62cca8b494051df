import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseEnvironments } from "../../src/environments/file.ts";
import {
  declaredUses,
  overlap,
  type ResourceReferences,
  type ResourceUse,
  usesOf,
} from "../../src/environments/overlap.ts";

type Mounts = NonNullable<ResourceReferences["TaskTemplate"]["ContainerSpec"]["Mounts"]>;
const mounting = (...Mounts: Mounts): ResourceUse[] =>
  usesOf([{ TaskTemplate: { ContainerSpec: { Mounts } } }], new Map());
const bind = (Source: string, ReadOnly = false): ResourceUse[] =>
  mounting({ Type: "bind", Source, ReadOnly });

describe("an overlap between two environments", () => {
  it("is a path that one writes to, or a part of it", () => {
    assert.deepEqual(overlap(bind("/srv/a/b", true), bind("/srv/a"), []), ["the path /srv/a/b"]);
    assert.deepEqual(overlap(bind("/srv"), bind("/srv/a", true), []), ["the path /srv"]);
    assert.deepEqual(overlap(bind("/srv/a", true), bind("/srv/a", true), []), []);
    assert.deepEqual(overlap(bind("/srv/a-staging"), bind("/srv/a"), []), []);
    assert.deepEqual(overlap(bind("/etc/localtime"), bind("/etc/localtime"), []), []);
    assert.deepEqual(overlap(bind("/srv/a"), bind("/srv/a"), ["/srv/a"]), []);
  });

  it("is the device behind volumes of different names", () => {
    const nfs = (Source: string, server: string): ResourceUse[] =>
      mounting({
        Type: "volume",
        Source,
        VolumeOptions: { DriverConfig: { Options: { device: ":/media", o: `addr=${server},rw` } } },
      });
    assert.deepEqual(overlap(nfs("a_d", "nas"), nfs("b_d", "nas"), []), ["the device :/media"]);
    assert.deepEqual(overlap(nfs("a_d", "nas"), nfs("b_d", "test"), []), []);
  });

  it("is a volume, host or secret file in the files of both, as far as the checkout has them", () => {
    const folder = mkdtempSync(join(tmpdir(), "creel-overlap-"));
    try {
      writeFileSync(
        join(folder, "compose.yaml"),
        `services: {web: {image: x, labels: {creel.http.hosts: "$HOST,admin.example"}}}
volumes: {own: {}, named: {name: pgdata}, media: {external: true}}`,
      );
      const text = `environments:
  a: {stack: a, files: compose.yaml, variables: {HOST: a.example}}
  b: {stack: b, files: compose.yaml, variables: {HOST: b.example}}
  c: {stack: c, files: absent.yaml}
  d: {stack: d, files: compose.yaml, env_files: absent.env}`;
      const [a = [], b = [], c] = [...parseEnvironments(text, folder).values()].map((each) =>
        declaredUses(each, folder),
      );
      assert.deepEqual(overlap(a, b, []), [
        "the volume pgdata",
        "the volume media",
        "the host admin.example",
      ]);
      assert.deepEqual(c, []);
    } finally {
      rmSync(folder, { recursive: true });
    }
  });
});
