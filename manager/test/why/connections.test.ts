import assert from "node:assert/strict";
import { connectionCauses } from "../../src/diagnostics/why/connections.ts";

type Load = [Connections: number, NetworkIn?: number, Requests?: number];

const causesOf = (loads: Load[], shouldBeEven = true) =>
  connectionCauses(
    loads.map(([Connections, NetworkIn = 0, Requests = 0], i) => ({
      Name: `web.${i + 1}`,
      Connections,
      NetworkIn,
      Requests,
    })),
    shouldBeEven,
  );

describe("why about the connections of replicas", () => {
  const cases: [string, Load[], string][] = [
    ["no connections", [[0, 5_000], [0]], ""],
    ["similar pools", [[20], [14], [9]], "connections"],
    ["a few idle connections", [[2], [0], [0]], "connections"],
    [
      "short connections to all",
      [
        [1, 9_000],
        [0, 8_000],
      ],
      "connections",
    ],
    [
      "the proxy's pools",
      [
        [40, 9_000, 10],
        [2, 9_000, 10],
      ],
      "connections",
    ],
    ["pools from before a scale-up", [[20], [20], [1]], "connections uneven"],
    [
      "one busy channel",
      [
        [1, 9_000],
        [0, 50],
      ],
      "connections uneven",
    ],
  ];
  for (const [name, loads, codes] of cases)
    it(`gives "${codes}" for ${name}`, () =>
      assert.equal(
        causesOf(loads)
          .map(({ code }) => code)
          .join(" "),
        codes,
      ));

  it("only lists the extremes of a large service that is uneven by design", () => {
    const loads = Array.from({ length: 12 }, (_, i): Load => [i]);
    assert.deepEqual(
      causesOf(loads, false).map(({ text }) => text),
      [
        "open connections: web.12 11, web.11 10, web.10 9, web.9 8, web.8 7, …, web.5 4, web.4 3, web.3 2, web.2 1, web.1 0",
      ],
    );
  });
});
