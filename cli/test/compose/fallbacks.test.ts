import assert from "node:assert/strict";
import { load } from "./support.ts";

function fallbacks(files: Record<string, string>, env: Record<string, string> = {}): string[] {
  const stack = load(files, env);
  assert.ok(!("unset" in (stack.model.services.web ?? {})));
  return (stack.fallbacks?.get("web") ?? []).map(({ Key, Unset }) => `${Key} ${Unset}`).sort();
}

describe("the keys that fall back", () => {
  it("are those with an unset variable, and not those with an empty or unused one", () => {
    const compose = `services:
  web:
    image: app
    command: [serve, "--key=$KEY"]
    environment: ["URL=\${USER:-app}:$PASSWORD", BARE, SET, "EMPTY=\${EMPTY:-x}", "FIRST=\${SET:-$OTHER}"]`;
    assert.deepEqual(fallbacks({ "a.yaml": compose }, { SET: "1", EMPTY: "" }), [
      "command KEY",
      "environment.BARE BARE",
      "environment.URL PASSWORD",
      "environment.URL USER",
    ]);
  });

  it("follow anchors, extends, overrides and resets", () => {
    const base = `x-env: &env {A: $A, B: $B, C: $C}
services:
  base: {image: app, environment: *env}
  web: {extends: base, entrypoint: $E}`;
    const override = 'services: {web: {environment: {B: "", C: !reset null}, entrypoint: run}}';
    assert.deepEqual(fallbacks({ "a.yaml": base, "b.yaml": override }), ["environment.A A"]);
  });

  it("include labels, ports, the user and inline configs, but not the image", () => {
    const base = `services:
  web:
    image: app:\${TAG:-1}
    user: \${OWNER:-0}
    labels: [team=$TEAM]
    deploy: {labels: {creel.http.allow: "\${OFFICE:-0.0.0.0/0}", creel.accept-loss: "\${ACCEPT:-value:A}"}}
    ports: ["\${BIND:-0.0.0.0}:5432:5432", "5433:5432", {target: 80, published: "\${PORT:-80}"}]
    configs: [cf, {source: other, target: /etc/other}]
configs: {cf: {content: "pw=\${CF:-dev}"}, other: {content: "a$OTHER"}}`;
    const lasting = [
      "configs./cf CF",
      "deploy.labels.creel.http.allow OFFICE",
      "labels.team TEAM",
      "ports BIND",
    ];
    assert.deepEqual(
      fallbacks({ "a.yaml": base }),
      [...lasting, "configs./etc/other OTHER", "ports PORT", "user OWNER"].sort(),
    );
    const override = `services: {web: {user: !reset null, ports: ["8080:80"]}}
configs: {other: {content: fixed}}`;
    assert.deepEqual(fallbacks({ "a.yaml": base, "b.yaml": override }), lasting);
  });

  it("include an optional env file that is missing", () => {
    const files = { "a.yaml": "services: {web: {image: app, env_file: [{path: web.env, required: false}]}}" };
    assert.deepEqual(fallbacks(files), ["env_file web.env"]);
    assert.deepEqual(fallbacks({ ...files, "web.env": "" }), []);
  });
});
