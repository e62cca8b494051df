import assert from "node:assert/strict";
import { Assignments } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { routingOf } from "../src/assignments.ts";
import { RoutingPages } from "../src/session/routing-pages.ts";

describe("a routing update in pages", () => {
  const route = (host: string) => ({ kind: { $case: "route" as const, value: { host } } });

  it("changes the proxy's table only with its last page", () => {
    const pages = new RoutingPages();
    const receive = (message: Parameters<typeof Assignments.fromPartial>[0]) => {
      const assignments = Assignments.fromPartial(message);
      pages.complete(assignments);
      const update = routingOf(assignments);
      const hosts = Object.values(update?.set ?? {}).map(
        ({ kind }) => kind?.$case === "route" && kind.value.host,
      );
      return update && [update.full, hosts];
    };
    const set = { a: route("old"), b: route("removed") };
    assert.equal(receive({ full: true, routingContinues: true, routing: { full: true, set } }), undefined);
    assert.equal(
      receive({ routingContinues: true, routing: { full: true, set: { a: route("new") } } }),
      undefined,
    );
    assert.deepEqual(receive({ routing: { full: true, set: { c: route("last") }, remove: ["b"] } }), [
      true,
      ["new", "last"],
    ]);
    assert.deepEqual(receive({ routing: { set: { d: route("next") } } }), [false, ["next"]]);
    assert.deepEqual(receive({ full: true }), [true, []]);
  });
});
