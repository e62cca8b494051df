// What viewers and deployers see of the cluster's objects. Each value that must stay hidden is `hunter2`.
import assert from "node:assert/strict";
import { Cluster, Config, Network, Service, type Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Procedure } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { PROCEDURES } from "@creel/shared/kinds/procedures";
import { directoryOf } from "@creel/shared/kinds/users";
import type { ClusterView } from "../../src/backend/backend.ts";
import { override } from "../../src/backend/override.ts";
import type { LimitedUser } from "../../src/roles/scope.ts";
import { contextOf, DEPLOYER, VIEWER } from "./backend.ts";
import { named, spec, TwoTeams } from "./cluster.ts";

const SECRET = "hunter2";
/** A viewer reads logs, and so sees all of an error but the command. */
const ERROR = `output: exec: "${SECRET}"`;
const options = { password: SECRET };

function twoTeams(): TwoTeams {
  const teams = new TwoTeams();
  const [words, env, labels] = [[SECRET], [`A=${SECRET}`], { "creel.backup.dump": SECRET, team: "a" }];
  const hooks = [{ command: words, env }];
  const container = {
    ...{ image: "nginx", command: words, args: words, env, labels, healthcheck: { test: words } },
    ...{ mounts: [{ volumeOptions: options }], runOptions: { postStart: hooks, preStop: hooks } },
    registryAuth: { password: "registry-password" },
  };
  const task = {
    container,
    members: { check: words },
    networks: [{ driverOptions: options }],
    logDriver: { options },
  };
  for (const stack of ["blog", "shop"]) {
    const id = `${stack}_db`;
    const full = spec(id, {}, { labels, task });
    const updateStatus = { state: "rollback_completed" as const, message: ERROR, failure: ERROR };
    teams.apply("putService", {
      service: Service.fromPartial({ id, spec: full, previousSpec: full, updateStatus }),
    });
    teams.apply("createTasks", { serviceId: id, tasks: [{ id, slot: 1 }], cause: { detail: ERROR } });
    const network = Network.fromPartial({
      id,
      spec: { ...named(id), options: { ...options, encrypted: "yes" } },
    });
    teams.apply("putNetwork", { network });
    const revisions = [{ number: 1, data: Buffer.from(SECRET) }];
    teams.apply("putConfig", { config: Config.fromPartial({ id, spec: named(id), revisions, revision: 1 }) });
    const steps = [{ error: ERROR, note: ERROR }];
    teams.write(
      DEPLOYMENTS.put(
        Deployment.fromPartial({
          id,
          stack,
          error: ERROR,
          warnings: [ERROR],
          steps,
          canary: { secret: SECRET },
        }),
      ),
      PROCEDURES.put(
        Procedure.fromPartial({
          id,
          kind: "removal",
          subject: stack,
          message: ERROR,
          notes: [{ text: SECRET }],
        }),
      ),
    );
  }
  return teams;
}

/** With the errors that nodes and loops add to a task. */
function viewOf(teams: TwoTeams, user: LimitedUser): Promise<ClusterView> {
  const { view } = teams.scope;
  const failed = (task: Task) => ({
    ...task,
    status: { ...task.status, err: ERROR },
    stoppedBy: { detail: ERROR },
  });
  const tasks = view.tasks().map(failed) as Task[];
  const withErrors = override<ClusterView>(view, { tasks: () => tasks, task: (id) => withId(tasks, id) });
  return contextOf(teams, user, { cluster: { view: async () => withErrors } }).cluster.view();
}

const textOf = (value: unknown): string =>
  JSON.stringify(value, (_, each) => (each?.type === "Buffer" ? Buffer.from(each).toString() : each));

const withId = <T extends { id: string }>(all: T[], id: string): T | undefined =>
  all.find((each) => each.id === id);
const READS: Record<string, (view: ClusterView, id: string) => unknown> = {
  "a service": (view, id) => view.service(id),
  "a service by its name": (view, id) => view.serviceByName(id),
  "the list of services": (view, id) => withId(view.services(), id),
  "a task": (view, id) => view.task(id),
  "the list of tasks": (view, id) => withId(view.tasks(), id),
  "the tasks of a service": (view, id) => view.tasksOfService(id)[0],
  "a network": (view, id) => view.network(id),
  "the list of networks": (view, id) => withId(view.networks(), id),
  "the list of configs": (view, id) => withId(view.configs(), id),
  "a deployment": (view, id) => view.of(DEPLOYMENTS).get(id),
  "the list of deployments": (view, id) => withId(view.of(DEPLOYMENTS).list(), id),
  "a removal": (view, id) => view.of(PROCEDURES).get(id),
};

describe("a limited user's view", () => {
  const teams = twoTeams();

  for (const [title, read] of Object.entries(READS))
    it(`of ${title} has values only for the stack's deployers, and never its registry's password`, async () => {
      const [viewer, deployer] = [await viewOf(teams, VIEWER), await viewOf(teams, DEPLOYER)];
      const [own, other, viewed] = [
        read(deployer, "shop_db"),
        read(deployer, "blog_db"),
        read(viewer, "shop_db"),
      ];
      assert.match(textOf(own), /hunter2/);
      assert.doesNotMatch(textOf(own), /registry-password/);
      assert.doesNotMatch(textOf(other), /hunter2|registry-password|output/);
      assert.doesNotMatch(textOf(viewed), /hunter2|registry-password/);
      assert.equal(read(viewer, "missing"), undefined);
    });

  it("has a canary's secret for the stack's deployers", async () => {
    assert.equal((await viewOf(teams, DEPLOYER)).of(DEPLOYMENTS).get("shop_db")?.canary?.secret, SECRET);
  });

  it("has the whole spec of a deployer's own service, so that they can update it", async () => {
    const container = (await viewOf(teams, DEPLOYER)).service("shop_db")?.spec.task.container;
    assert.deepEqual(container, {
      ...teams.scope.view.service("shop_db")?.spec.task.container,
      registryAuth: undefined,
    });
  });

  it("has the names of variables and options, ordinary labels, and for a viewer the rest of an error", async () => {
    const view = await viewOf(teams, VIEWER);
    const [hidden, error] = [["<hidden>"], "output: exec: <hidden>"];
    const container = {
      env: ["A=<hidden>"],
      healthcheck: { test: hidden },
      runOptions: { preStop: [{ command: hidden }] },
    };
    const task = { container, members: { check: hidden }, logDriver: { options: { password: "<hidden>" } } };
    assert.partialDeepStrictEqual(view.service("blog_db"), {
      spec: { labels: { team: "a" }, task },
      previousSpec: { task },
      updateStatus: { message: error, failure: error },
    });
    assert.partialDeepStrictEqual(view.task("blog_db"), {
      status: { err: error },
      madeBy: { detail: error },
      stoppedBy: { detail: error },
    });
    assert.equal(view.network("blog_db")?.spec.options.encrypted, "yes");
    assert.equal(directoryOf(view)?.users[0]?.name, "blogger");
  });

  it("makes up no command or error that another stack's service lacks", async () => {
    const teams = new TwoTeams();
    const updateStatus = { state: "completed" as const, message: "update completed" };
    teams.apply("putService", {
      service: Service.fromPartial({ id: "blog_a", spec: spec("blog_a"), updateStatus }),
    });
    teams.apply("createTasks", { serviceId: "blog_a", tasks: [{ id: "t", slot: 1 }] });
    const view = await contextOf(teams, DEPLOYER).cluster.view();
    assert.doesNotMatch(textOf([view.service("blog_a"), view.task("t")]), /<hidden>/);
  });

  it("has the content of a shared config, but not the notes of a drain that is named like their stack", async () => {
    const teams = new TwoTeams();
    teams.file("config", named("blog_theme", { "creel.stacks": "shop" }));
    teams.write(
      PROCEDURES.put(
        Procedure.fromPartial({ id: "1", kind: "drain", subject: "shop", notes: [{ text: SECRET }] }),
      ),
    );
    const view = await viewOf(teams, DEPLOYER);
    assert.match(textOf(withId(view.configs(), "blog_theme")), /former/);
    assert.deepEqual(view.of(PROCEDURES).get("1")?.notes, []);
  });

  it("has no key, token or driver option of the cluster and its secrets", async () => {
    const teams = new TwoTeams();
    const keys = { key: Buffer.from(SECRET), workerToken: SECRET, managerToken: SECRET };
    const cluster = Cluster.fromPartial({
      ...{
        id: "c",
        unlockKey: SECRET,
        networkKeys: [{ secret: keys.key }],
        spec: { logDriver: { options } },
      },
      rootCa: { ...keys, rotation: keys },
    });
    teams.apply("putCluster", { cluster });
    teams.file("secret", { ...named("shop_vault"), driver: { name: "vault", options } as { name: string } });
    const view = await viewOf(teams, DEPLOYER);
    assert.doesNotMatch(textOf([view.cluster(), view.secrets()]), /hunter2/);
    assert.partialDeepStrictEqual(view.cluster().rootCa, {
      workerToken: "<hidden>",
      rotation: { workerToken: "" },
    });
  });
});
