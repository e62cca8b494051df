import assert from "node:assert/strict";
import { render } from "../../src/compose/render.ts";
import { load, loadOne } from "./support.ts";

const variable = (inner: string) => `\${${inner}}`;

describe("compose files loaded without interpolation", () => {
  const [port, data, count] = [
    `${variable("PORT:-8080")}:80`,
    `${variable("DATA:-./d")}:/d`,
    variable("N:?how many"),
  ];
  const text = `services:
  web:
    image: "a:${variable(`TAG:-${variable("OLD-1")}`)}"
    command: echo $$NONE $BARE ${variable("DEBUG:+-v")}
    ports: ["${port}", "90:90"]
    volumes: ["${data}"]
    mem_swappiness: "$N"
    deploy: {replicas: "${count}"}`;

  it("keep variables in ports, mounts and numbers, even through a merge", () => {
    const files = { "a.yaml": text, "b.yaml": 'services: {web: {ports: ["$MORE"]}}' };
    const { web } = JSON.parse(render(load(files, {}, { raw: true }).model, true, "json")).services;
    assert.deepEqual(web.ports, [
      port,
      { mode: "ingress", target: 90, published: 90, protocol: "tcp" },
      "$MORE",
    ]);
    assert.deepEqual([web.volumes, web.deploy.replicas, web.mem_swappiness], [[data], count, "$N"]);
  });

  it("are still rejected for an invalid literal value", () => {
    assert.throws(
      () => load({ "a.yaml": text.replace("90:90", "x") }, {}, { raw: true }),
      /"x" is not a port/,
    );
  });

  it("list each variable once", () => {
    const uses = [...load({ "a.yaml": text }, {}, { raw: true }).variables.values()];
    assert.deepEqual(
      uses.map((use) => Object.values(use).join("|")),
      [
        `TAG|${variable("OLD-1")}||false`,
        "OLD|1||false",
        "BARE|||false",
        "DEBUG||-v|false",
        "PORT|8080||false",
        "DATA|./d||false",
        "N|||true",
      ],
    );
  });
});

describe("input that docker compose rejects but earlier releases accepted", () => {
  it("gets a warning", () => {
    const { warnings } = loadOne(`services:
  a: {image: a, container_name: x, healthcheck: {test: check, start_interval: 1s}}
  b: {image: a, container_name: x, healthcheck: {test: check, start_interval: 1s, start_period: 9s}}`);
    assert.equal(warnings.length, 2);
    assert.match(
      warnings[0] ?? "",
      /services\.a\.healthcheck\.start_interval applies only during start_period/,
    );
    assert.match(warnings[1] ?? "", /services\.b\.container_name is also used by a/);
  });
});
