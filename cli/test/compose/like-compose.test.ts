import assert from "node:assert/strict";
import { stackSpecs } from "../../src/compose/convert/stack.ts";
import { load, loadOne } from "./support.ts";

describe("files that docker compose accepts", () => {
  const containerOf = (text: string) =>
    stackSpecs("s", loadOne(text)).services[0]?.TaskTemplate.ContainerSpec;

  it("refer to an external secret or config by its key", () => {
    const container = containerOf(`services: {a: {image: x, secrets: [key], configs: [conf]}}
secrets: {key: {external: true}}
configs: {conf: {external: true}}`);
    assert.deepEqual(
      [container?.Secrets?.[0]?.SecretName, container?.Configs?.[0]?.ConfigName],
      ["key", "conf"],
    );
  });

  it("require no variable in a default that is not used", () => {
    assert.equal(
      loadOne(`services: {a: {image: "\${A:-\${B:?}}"}}`, { A: "x" }).model.services.a?.image,
      "x",
    );
  });

  it("may repeat a port", () => {
    const { model } = loadOne('services: {a: {image: x, ports: ["81:80", "81:80/TCP"]}}');
    assert.equal(model.services.a?.ports?.length, 1);
  });

  it("mount a part of an image", () => {
    const mount = "{type: image, source: 'assets:1', target: /a, image: {subpath: www}}";
    assert.deepEqual(containerOf(`services: {a: {image: x, volumes: [${mount}]}}`)?.Mounts, [
      { Type: "image", Source: "assets:1", Target: "/a", ReadOnly: true, ImageOptions: { Subpath: "www" } },
    ]);
  });

  it("need the env_file only of the selected services", () => {
    const files = { "a.yaml": "services: {a: {image: x}, b: {image: x, env_file: absent.env}}" };
    assert.ok(load(files, {}, { services: ["a"] }).model.services.a);
    assert.throws(() => load(files, {}, { services: ["b"] }), /absent\.env: no such file or directory/);
  });

  it("give an included secret the variables of its own file", () => {
    const { contents } = load({
      "a.yaml": "include: [{path: part/c.yaml, env_file: own.env}]",
      "part/c.yaml": "services: {a: {image: x, secrets: [s]}}\nsecrets: {s: {environment: TOKEN}}",
      "own.env": "TOKEN=t",
    });
    assert.equal(`${contents.secrets.get("s")}`, "t");
  });

  it("get a warning for a mistyped pull_policy", () => {
    assert.match(
      loadOne("services: {a: {image: x, pull_policy: Missing}}").warnings.join(),
      /"Missing" is not always/,
    );
  });
});
