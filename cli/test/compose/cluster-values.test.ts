import assert from "node:assert/strict";
import { placeholderFor } from "@creel/shared/env-placeholders";
import { type LoadedStack, type LoadOptions, loadStack } from "../../src/compose/load.ts";
import { render } from "../../src/compose/render.ts";

const PW = placeholderFor("PW");
/** In these files, `%{` begins a variable. */
function load(
  files: Record<string, string>,
  o: LoadOptions = { clusterValues: new Set(["PW"]) },
): LoadedStack {
  const read = (path: string): Buffer => {
    const text = files[path.replace("/shop/", "")];
    if (text === undefined) throw Object.assign(new Error("absent"), { code: "ENOENT" });
    return Buffer.from(text.replaceAll("%{", "${"));
  };
  return loadStack(["compose.yaml"], { read, env: o.namesOnly ? {} : { PW: "shell" }, folder: "/shop" }, o);
}

describe("the cluster's values in compose files", () => {
  it("override the shell and .env in all keys that allow them", () => {
    const { model, contents } = load({
      ".env": "PW=laptop\nURL=db://%{PW}@db",
      "web.env": "FROM_FILE=%{PW}",
      "compose.yaml": `x-base: &base {image: web, command: "serve --password %{PW:?}"}
services:
  web:
    <<: *base
    env_file: web.env
    environment: [PW, URL, "A=%{PW:-default}", "B=%{PW:+set}"]
    healthcheck: {test: "check $PW"}
    post_start: [{command: [login, $PW]}]
    secrets: [key]
    configs: [conf]
secrets: {key: {environment: PW}}
configs: {conf: {content: "password $PW"}}`,
    });
    const { environment, command, healthcheck, post_start } = model.services.web ?? {};
    assert.deepEqual(environment, { FROM_FILE: PW, PW, URL: `db://${PW}@db`, A: PW, B: "set" });
    assert.deepEqual(command, ["serve", "--password", PW]);
    assert.deepEqual(healthcheck?.test, ["CMD-SHELL", `check ${PW}`]);
    assert.deepEqual(post_start?.[0]?.command, ["login", PW]);
    assert.equal(`${contents.secrets.get("key")} ${contents.configs.get("conf")}`, `${PW} password ${PW}`);
    assert.match(render(model, false), /URL: db:\/\/\$\{PW\}@db/);
  });

  for (const [key, service] of Object.entries({
    hostname: "hostname: $PW",
    "ports[0]": "ports: [$PW]",
    "labels.command": "labels: {command: $PW}",
    "labels.a": "label_file: labels",
    "build.args.PW": "build: {args: [PW]}",
    "build.secrets": "build: {secrets: [key]}",
    environment: "environment: [$PW=1]",
  }))
    it(`are rejected in ${key}`, () => {
      const compose = `services: {web: {image: web, ${service}}}\nsecrets: {key: {environment: PW}}`;
      assert.throws(
        () => load({ labels: "a=$PW", "compose.yaml": compose }),
        ({ message }: Error) =>
          message.includes(`services.web.${key}: PW has a value in the cluster`) && !message.includes(PW),
      );
    });

  it("are not needed to find a stack's names, unless a name depends on one", () => {
    const services = 'services: {web: {image: web, environment: {A: "%{A:?}%{B:?}"}}}';
    const names = { namesOnly: true };
    assert.ok(load({ "compose.yaml": services, ".env": "URL=%{C:?}" }, names).model.services.web);
    assert.throws(
      () => load({ "compose.yaml": `name: "%{D:?}"\n${services}` }, names),
      /required variable D is missing/,
    );
    assert.throws(() => load({ "compose.yaml": services }, {}), /required variable A is missing/);
  });
});
