import assert from "node:assert/strict";
import type { PlannedChange } from "@creel/shared/api/dashboard";
import { applyAction, parseAction, planAction } from "../server/actions.ts";
import { FakeApi } from "./api.ts";

const specOf = (Image: string, ...Env: string[]) => ({
  Name: "web",
  Mode: { Replicated: { Replicas: 1 } },
  TaskTemplate: { ContainerSpec: { Image, Env } },
});
const SPEC = specOf("web:2", "KEY=new", "DEBUG=1", "SAME=1");
const SERVICE = {
  ID: "s1",
  Version: { Index: 5 },
  Spec: SPEC,
  PreviousSpec: specOf("web:1", "KEY=old", "SAME=1"),
};
const CANARY = { State: "holding", Percent: 10, ServedPercent: 10, Services: [], Waiting: [] };
const NODE = { Role: "worker", Labels: { zone: "a" } };

describe("a dashboard action", () => {
  let api: FakeApi;
  beforeEach(() => {
    const plan = ({ body }: { body: object }) => ({ Warnings: [], Services: [], ...body });
    api = new FakeApi({
      "GET /services/:id": SERVICE,
      "GET /services": [SERVICE],
      "GET /nodes/:id": { ID: "n1", Version: { Index: 6 }, Spec: NODE },
      "GET /creel/deployments": [{ Number: 7, Canary: CANARY }, { Number: 6 }],
      "GET /creel/operations": [{ ID: "3", Kind: "backup", Volumes: ["data"] }],
      "POST /creel/backups/restore/plan": { Version: 12 },
      "POST /creel/backups/restore": { Operations: [{ ID: "4" }] },
      "POST /creel/backups/run": { Operations: [{ ID: "4" }] },
      "GET /creel/routes/proxies": [{ NodeID: "n1" }, { NodeID: "n2", HasBalancer: true }],
      "POST /creel/plan": plan,
      "POST /creel/stacks/:name/rollback/plan": plan,
      "POST /creel/nodes/:id/drain": { ID: "p1" },
      "POST /creel/stacks/:name/rollback": { Warnings: [], Deployment: { Number: 8 } },
      "POST /creel/stacks/:name/promote": { Number: 7 },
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
    [
      { Kind: "rollback", ID: "s1" },
      "/services/:id/update",
      { query: { version: 5, rollback: "previous", skipScaling: "true" } },
    ],
    [{ Kind: "restart", ID: "s1" }, "/creel/services/:id/restart", web],
    [{ Kind: "run", ID: "s1" }, "/creel/jobs/:id/run", web],
    [
      { Kind: "activate", ID: "n1" },
      "/nodes/:id/update",
      { query: { version: 6 }, body: { ...NODE, Availability: "active" } },
    ],
    [{ Kind: "cancel-drain", ID: "p1" }, "/creel/procedures/:id/cancel", { params: { id: "p1" } }],
    [{ Kind: "drain", ID: "n1" }, "/creel/nodes/:id/drain", { params: { id: "n1" } }],
    [
      { Kind: "rollback-stack", ID: "shop", To: 3, Values: "keep", AcceptLosses: ["data:a:b"] },
      "/creel/stacks/:name/rollback",
      { ...shop, body: { To: 3, Values: "keep", AcceptLosses: ["data:a:b"], Author: "ana" } },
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
    [
      { Kind: "promote", ID: "shop", To: 7, Percent: 5 },
      "/creel/stacks/:name/promote",
      { ...shop, body: { Number: 7, Percent: undefined, Author: "ana" } },
    ],
    [
      { Kind: "change-share", ID: "shop", To: 7, Percent: 0 },
      "/creel/stacks/:name/promote",
      { body: { Number: 7, Percent: 0 } },
    ],
    [{ Kind: "rollback-canary", ID: "shop", To: 7 }, "/creel/stacks/:name/cancel", { body: { Number: 7 } }],
    [{ Kind: "backup", ID: "data" }, "/creel/backups/run", { body: { Volumes: ["data"] } }],
    [
      { Kind: "restore", ID: "data", From: "n2", Snapshot: "abc" },
      "/creel/backups/restore",
      { body: { Volume: "data", From: "n2", Snapshot: "abc", IfVersion: 12 } },
    ],
  ];
  for (const [action, route, request] of ROWS)
    it(`${JSON.stringify(action)} changes nothing when it is planned, and one thing when it is applied`, async () => {
      const { Version, Plan, Restore, Text } = await plan(action);
      assert.ok(Plan ?? Restore ?? Text);
      await assert.rejects(apply(action), /requires its plan version/);
      assert.equal(api.changes.length, 0);
      assert.deepEqual((await apply(action, Version)).Warnings, []);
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
      ...["rollback-stack", "cancel", "kill-jobs", "promote"].map((Kind) => ({ Kind, ID: "shop" })),
      ...[undefined, -1, 101, "1"].map((Percent) => ({ Kind: "change-share", ID: "shop", To: 7, Percent })),
    ];
    for (const action of actions)
      assert.throws(() => parseAction(action), /unknown|number/, JSON.stringify(action));
    assert.equal(parseAction({ Kind: "restore", ID: "data", From: {} }).From, undefined);
    api.answers["GET /services/:id"] = { Spec: { Name: "agent", Mode: { Global: {} } } };
    await assert.rejects(plan({ Kind: "scale", ID: "s1", Replicas: 1 }), /agent is not a replicated service/);
  });

  const CHANGES: [action: object, route: string, answer: object][] = [
    [{ Kind: "rollback-stack", ID: "shop", To: 3 }, "GET /creel/deployments", [{ Number: 8 }]],
    [
      { Kind: "rollback-stack", ID: "shop", To: 3 },
      "GET /services",
      [{ ...SERVICE, Spec: specOf("web:2", "HOT=fix") }],
    ],
    ...[{ Changes: [{ Name: "db" }] }, { Rollback: { ChangedValues: ["KEY"] } }].map(
      (change): [object, string, object] => [
        { Kind: "rollback-stack", ID: "shop", To: 3 },
        "POST /creel/stacks/:name/rollback/plan",
        { Services: [], ...change },
      ],
    ),
    [
      { Kind: "promote", ID: "shop", To: 7 },
      "GET /creel/deployments",
      [{ Number: 7, Canary: { ...CANARY, Percent: 0 } }],
    ],
    [{ Kind: "drain", ID: "n1" }, "GET /nodes/:id", { ID: "n1", Version: { Index: 9 } }],
    [{ Kind: "drain", ID: "n1" }, "POST /creel/plan", { Services: [{ ID: "db", Counts: { wait: 1 } }] }],
    [{ Kind: "restart", ID: "s1" }, "GET /services/:id", { ...SERVICE, Version: { Index: 9 } }],
    [{ Kind: "run", ID: "s1" }, "GET /services/:id", { ...SERVICE, Version: { Index: 9 } }],
    [
      { Kind: "backup", ID: "data" },
      "GET /creel/operations",
      [{ ID: "4", Kind: "backup", Volumes: ["logs", "data"] }],
    ],
  ];
  for (const [action, route, answer] of CHANGES)
    it(`${JSON.stringify(action)} is refused if its plan is outdated by ${route}`, async () => {
      const { Version } = await plan(action);
      api.answers[route] = answer;
      await assert.rejects(apply(action, Version), { code: "out_of_sequence" });
      assert.deepEqual(api.changes, []);
    });

  it("on a stack is applied although the status of a service has changed", async () => {
    const action = { Kind: "rollback-stack", ID: "shop", To: 3 };
    const { Version } = await plan(action);
    api.answers["GET /services"] = [
      { ...SERVICE, Version: { Index: 9 }, UpdateStatus: { State: "completed" } },
    ];
    assert.equal((await apply(action, Version)).Deployment, 8);
  });

  for (const Kind of ["promote", "change-share", "rollback-canary"])
    it(`${Kind} is refused once its canary is promoted or replaced, but not for new figures`, async () => {
      const action = { Kind, ID: "shop", To: 7, Percent: 50 };
      const { Version } = await plan(action);
      for (const State of ["promoted", "ended"]) {
        api.answers["GET /creel/deployments"] = [
          { Number: 8, Canary: CANARY },
          { Number: 7, Canary: { ...CANARY, State } },
        ];
        await assert.rejects(apply(action, Version), new RegExp(`deployment 7 (was )?${State}`));
      }
      assert.deepEqual(api.changes, []);
      const Services = [{ Name: "web", New: { Requests: 5, Errors: 0 } }];
      api.answers["GET /creel/deployments"] = [{ Number: 7, Canary: { ...CANARY, Services } }];
      assert.equal((await apply(action, Version)).Deployment, 7);
    });

  it("on a service sends the version of its plan, so that the leader refuses an outdated one", async () => {
    api.answers["POST /services/:id/update"] = { Warnings: ["no room"] };
    assert.deepEqual(await apply({ Kind: "scale", ID: "s1", Replicas: 9 }, 4), { Warnings: ["no room"] });
    assert.partialDeepStrictEqual(api.changes, [["POST /services/:id/update", { query: { version: 4 } }]]);
  });

  it("that rolls a service back shows the differences without values, and needs an earlier version", async () => {
    const { Differences } = await plan({ Kind: "rollback", ID: "s1" });
    assert.deepEqual(Differences, [
      "Image: web:2 → web:1",
      "Variable KEY: changed",
      "Variable DEBUG: removed",
    ]);
    api.answers["GET /services/:id"] = { ...SERVICE, PreviousSpec: undefined };
    await assert.rejects(apply({ Kind: "rollback", ID: "s1" }, 5), /web was rolled back already/);
    assert.deepEqual(api.changes, []);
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
});
