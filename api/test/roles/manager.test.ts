// What viewers and deployers may ask a manager about services, logs, routes and volumes.
import assert from "node:assert/strict";
import { EXPIRING_USERS_ID } from "@creel/shared/api/status";
import type { LogSelector } from "@creel/shared/gen/engine/v1/logs.ts";
import { STACK_LABEL } from "@creel/shared/stack";
import type { Call } from "../../src/access/access.ts";
import type { ManagerBackend, PlannedCluster } from "../../src/backend/backend.ts";
import type { ApiContext } from "../../src/context.ts";
import type { LimitedUser } from "../../src/roles/scope.ts";
import { change, contextOf, DEPLOYER, refusalOf, VIEWER } from "./backend.ts";
import { spec, TwoTeams } from "./cluster.ts";

const ERROR = 'output: exec: "hunter2"';
const FOR_VIEWERS = "output: exec: <hidden>";
const signal = new AbortController().signal;

/** A task has the id of its service. */
function twoTeams(): TwoTeams {
  const teams = new TwoTeams({ paths: ["/srv/shop:ro"] });
  teams.service(spec("shop_root", { privileged: true }));
  teams.service({ ...spec("shop_lost"), labels: { [STACK_LABEL]: "blog" } });
  teams.volumes({ shop_data: "shop", blog_data: "blog" });
  for (const id of ["shop_web", "shop_root", "blog_web"])
    teams.apply("createTasks", { serviceId: id, tasks: [{ id, slot: 1 }] });
  return teams;
}

const managerFor = (user: LimitedUser, manager: object): Promise<ManagerBackend> =>
  contextOf(twoTeams(), user, { manager }).cluster.requireManager();
const answering = (answer: unknown): object => new Proxy({}, { get: () => async () => answer });
const subject = (Kind: string, name: string) => ({ Kind, ID: name, Name: name });

describe("a manager serves", () => {
  const routes = [
    { Host: "shop.test", ServiceID: "shop_web" },
    ...["shop_web", "blog_web"].map((ServiceID) => ({ Host: "both.test", ServiceID })),
  ];
  const sites = { list: async () => routes, log() {}, why: async (id: string) => ({ id }) };
  const others = ["backups", "volumes", "failover", "whatIf", "docker", "users"].map((name) => [
    name,
    answering([]),
  ]);
  const whole = {
    features: { sites, ...Object.fromEntries(others) },
    ...{ why: async () => ({ causes: [] }), searchLogs() {}, connectToTask() {}, connectToVolume() {} },
  };
  const any = undefined as never;
  const callAny = (feature: object, method: string): unknown => Reflect.get(feature, method)();
  const logsOf = (serviceId: string) => ({ selectors: [{ serviceId }] }) as never;
  type Row = [what: string, call: (manager: ManagerBackend) => unknown, allowed: string];
  const ROWS: Row[] = [
    ["why of their service", (m) => m.why("service", "shop_web"), "viewer deployer"],
    ["why of another's", (m) => m.why("service", "blog_web"), "viewer"],
    ["why of their task", (m) => m.why("task", "shop_web"), "viewer deployer"],
    ["why of another's task", (m) => m.why("task", "blog_web"), "viewer"],
    ["their service's logs", (m) => m.searchLogs(logsOf("shop_root"), signal), "viewer deployer"],
    ["another service's logs", (m) => m.searchLogs(logsOf("blog_web"), signal), "viewer"],
    ["exec in their task", (m) => m.connectToTask("shop_web"), "deployer"],
    ["exec in a privileged task", (m) => m.connectToTask("shop_root"), ""],
    ["exec in another's task", (m) => m.connectToTask("blog_web"), ""],
    ["a signal to their privileged task", (m) => m.connectToTask("shop_root", "signal"), "deployer"],
    ["a signal to another's task", (m) => m.connectToTask("blog_web", "signal"), ""],
    ["a volume's files", (m) => m.connectToVolume(any, any), ""],
    ["their host's requests", (m) => m.features.sites.log("SHOP.test", 1), "viewer deployer"],
    ["a shared host's requests", (m) => m.features.sites.log("both.test", 1), "viewer"],
    ["all hosts' requests", (m) => m.features.sites.log("", 1), "viewer"],
    ["why of their host", (m) => m.features.sites.why("shop.test"), "viewer deployer"],
    ["why of a shared host", (m) => m.features.sites.why("both.test"), "viewer"],
    ["the removal of their volume", (m) => m.features.backups.removeVolume("shop_data", any), "deployer"],
    ["the removal of another's", (m) => m.features.backups.removeVolume("blog_data", any), ""],
    ["the adoption of their volume", (m) => m.features.volumes.adopt("shop_data", "n1"), "deployer"],
    ["the adoption of another's", (m) => m.features.volumes.adopt("blog_data", "n1"), ""],
    ["any operation", (m) => m.features.backups.operation("1"), "viewer"],
    ["a restore", (m) => callAny(m.features.backups, "restore"), ""],
    ["the acknowledgement of a failover", (m) => callAny(m.features.failover, "acknowledge"), ""],
    ["the plan of a node's failure", (m) => callAny(m.features.whatIf, "plan"), "viewer"],
    ["a migration from Docker", (m) => callAny(m.features.docker, "migrate"), ""],
    ["the users", (m) => Reflect.get(m.features, "users"), ""],
  ];
  for (const [what, call, allowed] of ROWS)
    it(`${what} to ${allowed.replace(" ", " and ") || "no limited role"}`, async () => {
      for (const user of [VIEWER, DEPLOYER]) {
        const manager = await managerFor(user, whole);
        assert.equal((await refusalOf(() => call(manager))) === "", allowed.includes(user.role), user.role);
      }
    });

  it("no deployer a task that does not exist", async () => {
    const manager = await managerFor(DEPLOYER, whole);
    assert.throws(() => manager.connectToTask("gone"), { code: "no_such_task" });
  });

  it("a deployer only the volumes, backups and failovers of their stack", async () => {
    const of = (stack: string) => {
      const name = `${stack}_data`;
      return { Name: name, Volume: name, Volumes: ["other", name], Service: `${stack}_web` };
    };
    const all = [of("shop"), of("blog")];
    const features = { backups: answering(all), failover: answering(all) };
    for (const [user, expected] of [
      [VIEWER, all],
      [DEPLOYER, [of("shop")]],
    ] as const) {
      const { backups, failover } = (await managerFor(user, { features })).features;
      for (const list of [backups.volumes(false), backups.operations(), backups.snapshots(), failover.list()])
        assert.deepEqual(await list, expected);
    }
    const backups = answering({ Places: all, Problems: [ERROR] });
    const manager = await managerFor(DEPLOYER, { features: { backups } });
    assert.deepEqual(await manager.features.backups.status(), { Places: [], Problems: [] });
  });

  it("a deployer only the host paths that are granted", async () => {
    const manager = await managerFor(DEPLOYER, {
      features: { stacks: { findPaths: (paths: string[]) => paths } },
    });
    assert.deepEqual(await manager.features.stacks.findPaths(["/etc", "/srv/shop"]), ["/srv/shop"]);
  });

  it("a plan with the same limits as the real change", async () => {
    const cluster = { view: async () => twoTeams().scope.view, control: assert.fail };
    const manager = await managerFor(DEPLOYER, { plan: (run: (planned: object) => unknown) => run(cluster) });
    const remove = (cluster: PlannedCluster) =>
      change({ cluster } as ApiContext, ["removeService", "blog_web"]);
    assert.match(await refusalOf(() => manager.plan(remove as never)), /blog_web/);
  });
});

describe("a deployer's context", () => {
  it("refuses a stream before its response begins, by the latest state", async () => {
    const [before, { view: latest }] = [new TwoTeams().scope.view, twoTeams().scope];
    const view = async ({ linearizable = false }) => (linearizable ? latest : before);
    const [guard] = contextOf(twoTeams(), DEPLOYER, { cluster: { view } }).guards ?? [];
    const allowedFor = async (key: string) => {
      const call = (id: string) => () =>
        guard?.request?.({ route: { key }, params: { id } } as unknown as Call);
      const refusals = await Promise.all(
        ["shop_web", "shop_root", "blog_web"].map((id) => refusalOf(call(id))),
      );
      return refusals.map((refusal) => refusal === "");
    };
    assert.deepEqual(await allowedFor("GET /services/:id/logs"), [true, true, false]);
    assert.deepEqual(await allowedFor("GET /tasks/:id/logs"), [true, true, false]);
    assert.deepEqual(await allowedFor("POST /creel/tasks/:id/connect"), [true, false, false]);
    assert.deepEqual(await allowedFor("GET /tasks/:id"), [true, true, true]);
  });

  it("lends only the registry credentials of services that they may change", async () => {
    const services = await contextOf(twoTeams(), DEPLOYER).ownServices?.();
    assert.deepEqual(
      services?.map(({ id }) => id),
      ["shop_web"],
    );
  });

  it("copies only their images to other nodes, and is as limited on a build node", async () => {
    const engine = { engine: {}, plugins: {}, containers: {}, images: {}, builds: {} };
    const whole = { distributeImage: () => [], buildNode: () => ({ engine }) };
    const { cluster } = contextOf(twoTeams(), DEPLOYER, { cluster: whole });
    const copy = (image: string) => refusalOf(() => cluster.distributeImage({ image } as never, signal));
    assert.equal(await copy("shop_app"), "");
    assert.match(await copy("blog_app"), /change the image blog_app/);
    const { images } = cluster.buildNode({} as never).engine;
    assert.match(
      await refusalOf(() => images.remove({ ref: "blog_app" } as never)),
      /change the image blog_app/,
    );
  });
});

describe("a search of the logs", () => {
  async function searched(user: LimitedUser, selector: Partial<LogSelector>): Promise<unknown> {
    const manager = await managerFor(user, {
      searchLogs: ({ selectors }: { selectors: unknown }) => selectors,
    });
    return manager.searchLogs({ selectors: [selector] } as never, signal);
  }

  it("covers everything for a viewer", async () => assert.deepEqual(await searched(VIEWER, {}), [{}]));

  it("covers a deployer's stack, and a removed service only for its time in that stack", async () => {
    for (const selector of [{ serviceId: "shop_web" }, { stack: "shop" }])
      assert.deepEqual(await searched(DEPLOYER, selector), [selector]);
    for (const serviceName of ["shop_web", "shop_removed"])
      assert.deepEqual(await searched(DEPLOYER, { serviceName }), [{ serviceName, stack: "shop" }]);
  });

  it("covers nothing else", async () => {
    for (const selector of [
      {},
      { serviceId: "gone" },
      { serviceName: "blog_web" },
      { serviceName: "shop_lost" },
    ])
      assert.deepEqual(await searched(DEPLOYER, selector), []);
    for (const selector of [{ serviceId: "blog_web" }, { stack: "blog" }])
      assert.match(await refusalOf(() => searched(DEPLOYER, selector)), /look into/);
  });
});

describe("the errors of tasks", () => {
  /** What a deployer sees for their own service and for another team's, and what a viewer sees. */
  function itShows(
    title: string,
    read: (user: LimitedUser, id: string) => Promise<unknown>,
    ofOthers: unknown,
  ): void {
    it(`in ${title} are for the stack's deployers, and without commands for viewers`, async () =>
      assert.deepEqual(
        [await read(DEPLOYER, "shop_web"), await read(DEPLOYER, "blog_web"), await read(VIEWER, "blog_web")],
        [ERROR, ofOthers, FOR_VIEWERS],
      ));
  }
  const monitorFor = async (user: LimitedUser, monitor: object) =>
    (await managerFor(user, { monitor })).monitor;
  const first = async <T>(stream: AsyncIterable<T>) => (await Array.fromAsync(stream))[0];
  const problem = (Subject: object, ID = "") => ({ Problems: [{ ID, Subject, Causes: [ERROR] }], Risks: [] });
  const causeOf = async (user: LimitedUser, status: object) =>
    (await (await monitorFor(user, answering(status))).status()).Problems[0]?.Causes[0];
  const watched = async (user: LimitedUser, changes: object) =>
    await first((await monitorFor(user, { watch: () => [changes] })).watch(signal));
  const verdict = async (user: LimitedUser, each: object) =>
    (await first((await monitorFor(user, { verdicts: () => [[each]] })).verdicts({} as never, signal)))?.[0];
  const events = (user: LimitedUser, ...all: object[]) =>
    Array.fromAsync(
      contextOf(twoTeams(), user, { events: { read: () => all } }).events.read("0", "0", true, signal),
    );
  const why = async (user: LimitedUser, kind: "node" | "service", id: string, ...causes: object[]) =>
    (await (await managerFor(user, { why: async () => ({ kind, id, causes }) })).why(kind, id)).causes;

  itShows(
    "a stuck service",
    async (user, id) => (await managerFor(user, { stuck: () => ERROR })).stuck(id),
    "<hidden>",
  );
  itShows(
    "a job's runs",
    async (user, ID) => {
      const jobs = answering([{ ID, Runs: [{ Message: ERROR }] }]);
      return (await (await managerFor(user, { features: { jobs } })).features.jobs.list())[0]?.Runs[0]
        ?.Message;
    },
    "<hidden>",
  );
  for (const field of ["error", "cause"])
    itShows(
      `an event's ${field}`,
      async (user, serviceID) => {
        const [event] = await events(user, { scope: "swarm", attributes: { serviceID, [field]: ERROR } });
        assert.deepEqual(Object.keys(event?.attributes ?? {}), ["serviceID", field]);
        return event?.attributes[field];
      },
      "<hidden>",
    );
  for (const kind of ["service", "route"])
    itShows(`a ${kind}'s problem`, (user, id) => causeOf(user, problem(subject(kind, id))), undefined);
  itShows(
    "a stack's problem",
    (user, id) => causeOf(user, problem(subject("stack", id.slice(0, 4)))),
    undefined,
  );
  itShows(
    "a watched status",
    async (user, id) =>
      (await watched(user, { Status: problem(subject("service", id)) }))?.Status?.Problems[0]?.Causes[0],
    undefined,
  );
  itShows(
    "a watched task",
    async (user, ServiceID) =>
      (await watched(user, { Tasks: { a: { ServiceID, Error: ERROR }, gone: null } }))?.Tasks?.a?.Error,
    undefined,
  );
  itShows(
    "watched activity",
    async (user, id) => {
      const Subject = subject("service", id);
      const changes = await watched(user, { Activity: [{ Subject }, { Subject, Failure: ERROR }] });
      assert.deepEqual(changes?.Activity?.[0], { Subject });
      return changes?.Activity?.[1]?.Failure;
    },
    undefined,
  );
  for (const field of ["Cause", "Warning", "MissingMembers"] as const)
    itShows(
      `a verdict's ${field}`,
      async (user, ID) => (await verdict(user, { ID, [field]: ERROR }))?.[field],
      undefined,
    );
  itShows(
    "a failed update",
    async (user, ID) =>
      (await verdict(user, { ID, UpdateFailure: { Message: ERROR } }))?.UpdateFailure?.Message,
    "<hidden>",
  );
  itShows(
    "why of a node",
    async (user, id) => {
      const cause = { code: "failed", text: ERROR, tasks: ["shop_web.1", `${id}.2`] };
      return (await why(user, "node", "n1", cause))[0]?.text;
    },
    "tasks have failed: <hidden>",
  );

  it("of backups are hidden from deployers, who still see a node's other causes", async () => {
    assert.equal(await causeOf(DEPLOYER, problem(subject("backups", ""))), undefined);
    assert.equal(await causeOf(DEPLOYER, problem(subject("node", "n1"))), ERROR);
    const causes = ["backup-failed", "down", "risk"].map((code) => ({ code, text: ERROR, tasks: [] }));
    const shown = await why(DEPLOYER, "node", "n1", ...causes);
    assert.deepEqual(
      shown.map(({ text }) => text),
      ["a backup has failed: <hidden>", ERROR, ERROR],
    );
    assert.deepEqual(await why(DEPLOYER, "service", "shop_web", ...causes), causes);
  });

  it("come without the names of users, the events of containers, and the values of ignored settings", async () => {
    assert.equal(await causeOf(VIEWER, problem(subject("cluster", ""), EXPIRING_USERS_ID)), undefined);
    const created = { scope: "swarm", attributes: { name: "blog_web" } };
    assert.deepEqual(await events(VIEWER, { scope: "local", attributes: {} }, created), [created]);
    const causes = ["risk", "failed"].map((code) => ({ code }));
    assert.deepEqual(await why(VIEWER, "service", "blog_web", ...causes), [{ code: "failed" }]);
    const risk = (Kind: string, kind: string, name: string) => ({
      Kind,
      Subject: subject(kind, name),
      Summary: name,
    });
    const Risks = [
      ...["shop_web", "blog_web"].map((name) => risk("ineffective-setting", "service", name)),
      ...[risk("one-replica", "service", "blog_web"), risk("ineffective-setting", "node", "n1")],
    ];
    const summariesFor = async (user: LimitedUser) =>
      (await (await monitorFor(user, answering({ Problems: [], Risks }))).status()).Risks?.map(
        ({ Summary }) => Summary,
      );
    const vague = (name: string) => `service ${name} has a setting without effect`;
    assert.deepEqual(await summariesFor(DEPLOYER), ["shop_web", "n1"]);
    assert.deepEqual(await summariesFor(VIEWER), [vague("shop_web"), vague("blog_web"), "blog_web", "n1"]);
  });
});
