import assert from "node:assert/strict";
import { exposureLines } from "../../src/commands/stack/report/exposure.ts";

describe("the end of a deployment's report", () => {
  it("names every published port, and the services in the node's network", () => {
    const ports = (Service: string, Protocol: string, numbers: number[]) =>
      numbers.map((Port) => ({ Service, Protocol, Port }));
    const media = Array.from({ length: 100 }, (_, i) => 10_000 + i);
    const all = [...ports("call", "udp", [...media, 5060]), ...ports("db", "tcp", [6379])];
    assert.deepEqual(exposureLines(all, { onHostNetwork: ["agent"] }), [
      "Published ports: 5060/udp (call), 10000-10099/udp (call), 6379/tcp (db)",
      "Open on every port that they listen on, because of network_mode: host: agent",
    ]);
  });
});
