import assert from "node:assert/strict";
import { DockerContainer } from "@creel/shared/gen/cluster/v1/docker.ts";
import { type ContainerSpec, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { differingKeys } from "../src/docker/differences.ts";

const IMAGE = {
  Entrypoint: ["docker-entrypoint.sh"],
  Cmd: ["postgres"],
  Env: ["PGDATA=/data"],
  User: "postgres",
  WorkingDir: "/home",
  StopSignal: "SIGINT",
  Labels: { maintainer: "somebody" },
  Volumes: { "/data": {} },
  Healthcheck: { Test: ["CMD", "pg_isready"], Retries: 5 },
};

function compare(container: Partial<ContainerSpec>, Config: object = {}, HostConfig: object = {}): string[] {
  const inspect = { Config: { ...IMAGE, Image: "postgres", ...Config }, HostConfig, NetworkSettings: {} };
  return differingKeys(
    ServiceSpec.fromPartial({ task: { container } }),
    DockerContainer.fromPartial({
      inspect: JSON.stringify(inspect),
      imageConfig: JSON.stringify(IMAGE),
      mounts: [{ target: "/data", writable: true }],
    }),
    (name) => name,
  );
}

describe("a service compared with Docker's container", () => {
  it("does not differ in what both get from the image", () => {
    assert.deepEqual(compare({}), []);
    assert.deepEqual(
      compare({ args: ["postgres"], env: ["PGDATA=/data"], labels: { "creel.backup": "true" } }),
      [],
    );
    assert.deepEqual(compare({ command: ["sh"] }, { Entrypoint: ["sh"], Cmd: null }), []);
  });

  it("differs in what only one of them overrides", () => {
    assert.deepEqual(compare({ user: "root" }), ["user"]);
    assert.deepEqual(compare({}, { Env: ["PGDATA=/other"], Hostname: "db" }).sort(), [
      "environment.PGDATA",
      "hostname",
    ]);
    assert.deepEqual(compare({}, { Healthcheck: { Test: ["NONE"] } }), ["healthcheck"]);
    assert.deepEqual(compare({}, {}, { CapAdd: ["NET_ADMIN"], CpusetCpus: "0" }).sort(), [
      "cap_add",
      "cpuset",
    ]);
  });
});
