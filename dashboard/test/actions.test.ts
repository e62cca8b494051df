import assert from "node:assert/strict";
import type { PlannedChange } from "@creel/shared/api/dashboard";
import { DaemonError } from "@creel/shared/client/errors";
import { applyAction, parseAction, planAction } from "../server/actions.ts";
import { FakeApi } from "./api.ts";

const SPEC = { Name: "web", Mode: { Replicated: { Replicas: 1 } } };
const NODE = { Role: "worker", Labels: { zone: "a" } };
const backup = (ID: string, Time: string, more: object = {}) => ({
  ID,
  Time,
  Volume: "data",
  Node: "n1",
  ...more,
});
const BACKUPS = [
  backup("first", "2027-01-01T00:00:00Z", { Node: "n2", Method: "base" }),
  backup("latest", "2027-01-02T00:00:00Z"),
  backup("other", "2027-01-03T00:00:00Z", { Volume: "other" }),
  backup("foreign", "2027-01-04T00:00:00Z", { Own: false }),
];

describe("a dashboard action", () => {
  let api: FakeApi;
  beforeEach(() => {
    const plan = ({ body }: { body: object }) => ({ Warnings: [], ...body });
    api = new FakeApi({
      "GET /services/:id": { ID: "s1", Version: { Index: 5 }, Spec: SPEC },
      "GET /nodes/:id": { ID: "n1", Version: { Index: 6 }, Spec: NODE },
      "GET /creel/deployments": [{ Number: 7 }, { Number: 6 }],
      "GET /creel/backups/snapshots": BACKUPS,
      "GET /creel/routes/proxies": [{ NodeID: "n1" }, { NodeID: "n2", HasBalancer: true }],
      "GET /creel/procedures/:id": { State: "succeeded" },
      "POST /creel/plan": plan,
      "POST /creel/stacks/:name/rollback/plan": plan,
      "POST /creel/nodes/:id/drain": { ID: "p1" },
      "POST /creel/stacks/:name/rollback": { Warnings: [] },
      "POST /creel/stacks/:name/cancel": { Warnings: [] },
    });
  });
  const plan = (action: object): Promise<PlannedChange> => planAction(api.backend, parseAction(action));
  const apply = (action: object, Version?: number) =>
    applyAction(api.backend, parseAction({ ...action, Version }));

  const scaled = { ...SPEC, Mode: { Replicated: { Replicas: 0 } } };
  const [web, shop] = [{ params: { id: "s1" }, query: { version: 5 } }, { params: { name: "shop" } }];
  const ROWS: [action: object, route: string, request: object][] = [
    [{ Kind: "scale", ID: "s1", Replicas: 0 }, "/services/:id/update", { ...web, body: scaled }],
    [{ Kind: "rollback", ID: "s1" }, "/services/:id/update", { query: { version: 5, rollback: "previous" } }],
    [{ Kind: "restart", ID: "s1" }, "/creel/services/:id/restart", web],
    [{ Kind: "run", ID: "s1" }, "/creel/jobs/:id/run", web],
    [
      { Kind: "activate", ID: "n1" },
      "/nodes/:id/update",
      { query: { version: 6 }, body: { ...NODE, Availability: "active" } },
    ],
    [{ Kind: "drain", ID: "n1" }, "/creel/nodes/:id/drain", { params: { id: "n1" } }],
    [
      { Kind: "rollback-stack", ID: "shop", To: 3 },
      "/creel/stacks/:name/rollback",
      { ...shop, body: { To: 3, Author: "ana" } },
    ],
    [
      { Kind: "cancel", ID: "shop", To: 7 },
      "/creel/stacks/:name/cancel",
      { ...shop, body: { Number: 7, KillJobs: false } },
    ],
    [
      { Kind: "kill-jobs", ID: "shop", To: 7 },
      "/creel/stacks/:name/cancel",
      { body: { Number: 7, KillJobs: true } },
    ],
    [{ Kind: "backup", ID: "data" }, "/creel/backups/run", { body: { Volumes: ["data"] } }],
    [
      { Kind: "restore", ID: "data", From: "n2" },
      "/creel/backups/restore",
      { body: { Volume: "data", From: "n2" } },
    ],
  ];
  for (const [action, route, request] of ROWS)
    it(`${JSON.stringify(action)} changes nothing when it is planned, and one thing when it is applied`, async () => {
      const { Version, Plan, Text } = await plan(action);
      assert.ok(Plan ?? Text);
      await assert.rejects(apply(action), /requires its plan version/);
      assert.equal(api.changes.length, 0);
      assert.deepEqual(await apply(action, Version), { Warnings: [] });
      assert.deepEqual(
        api.changes.map(([key]) => key),
        [`POST ${route}`],
      );
      assert.partialDeepStrictEqual(api.changes[0]?.[1], request);
    });

  it("is refused if it is unknown or incomplete", async () => {
    const actions = [
      ...[
        null,
        { Kind: "remove", ID: "s1" },
        { Kind: "run" },
        { Kind: "run", ID: "" },
        { Kind: "run", ID: 1 },
      ],
      ...[undefined, -1, 1.5, "1"].map((Replicas) => ({ Kind: "scale", ID: "s1", Replicas })),
      ...["rollback-stack", "cancel", "kill-jobs"].map((Kind) => ({ Kind, ID: "shop" })),
    ];
    for (const action of actions)
      assert.throws(() => parseAction(action), /unknown|number/, JSON.stringify(action));
    assert.equal(parseAction({ Kind: "restore", ID: "data", From: {} }).From, undefined);
    api.answers["GET /services/:id"] = { Spec: { Name: "agent", Mode: { Global: {} } } };
    await assert.rejects(plan({ Kind: "scale", ID: "s1", Replicas: 1 }), /agent is not a replicated service/);
  });

  const CHANGES: [action: object, route: string, answer: object][] = [
    [{ Kind: "rollback-stack", ID: "shop", To: 3 }, "GET /creel/deployments", [{ Number: 8 }]],
    [{ Kind: "drain", ID: "n1" }, "GET /nodes/:id", { ID: "n1", Version: { Index: 9 } }],
    [
      { Kind: "restore", ID: "data" },
      "GET /creel/backups/snapshots",
      [backup("new", "2027-02-01T00:00:00Z")],
    ],
  ];
  for (const [action, route, answer] of CHANGES)
    it(`${JSON.stringify(action)} is refused if its plan is outdated`, async () => {
      const { Version } = await plan(action);
      api.answers[route] = answer;
      await assert.rejects(apply(action, Version), { code: "out_of_sequence" });
      assert.deepEqual(api.changes, []);
    });

  it("on a service sends the version of its plan, so that the leader refuses an outdated one", async () => {
    api.answers["POST /services/:id/update"] = { Warnings: ["no room"] };
    assert.deepEqual(await apply({ Kind: "scale", ID: "s1", Replicas: 9 }, 4), { Warnings: ["no room"] });
    assert.partialDeepStrictEqual(api.changes, [["POST /services/:id/update", { query: { version: 4 } }]]);
  });

  it("that restores names this cluster's latest backup of the volume", async () => {
    const textOf = async (more: object) => (await plan({ Kind: "restore", ID: "data", ...more })).Text ?? "";
    assert.match(
      await textOf({}),
      /backup latest from 2027-01-02T00:00:00Z, taken on n1. Volumes backed up with it/,
    );
    assert.match(await textOf({ From: "n2" }), /backup first .* WAL is replayed/);
    await assert.rejects(textOf({ ID: "new" }), /has no backup of new/);
  });

  it("that drains a node is planned as a drain, and mentions its load balancer", async () => {
    const planOf = async (Kind: string, ID: string) => (await plan({ Kind, ID })).Plan;
    assert.partialDeepStrictEqual(await planOf("drain", "n1"), {
      Requests: [{ Body: { Availability: "drain" } }],
    });
    const plans = [await planOf("drain", "n2"), await planOf("drain", "n1"), await planOf("activate", "n2")];
    assert.deepEqual(
      plans.map((each) => each?.Warnings.length),
      [1, 0, 0],
    );
  });

  describe("that drains a node", () => {
    /** The procedure's state, or the status of an error, by the seconds since its start. */
    function drain(stateAt: (seconds: number) => string | number): Promise<unknown> {
      api.answers["GET /creel/procedures/:id"] = () => {
        const State = stateAt(api.now / 1000);
        if (typeof State === "number") throw new DaemonError(State, "no answer");
        return { State, Message: "no room" };
      };
      return apply({ Kind: "drain", ID: "n1" }, 6);
    }

    it("waits for its end, also through an election", async () => {
      await drain((seconds) => (seconds < 70 ? "running" : seconds < 100 ? 503 : "succeeded"));
      assert.equal(api.now, 100_000);
    });

    it("reports its failure", () =>
      assert.rejects(
        drain(() => "failed"),
        /p1 failed: no room/,
      ));

    it("gives up at once if it is refused, and after a minute without managers", async () => {
      await assert.rejects(
        drain(() => 403),
        { status: 403 },
      );
      assert.equal(api.now, 0);
      await assert.rejects(
        drain((seconds) => (seconds < 100 ? 503 : "succeeded")),
        { status: 503 },
      );
      assert.equal(Math.round(api.now / 1000), 60);
    });
  });
});
