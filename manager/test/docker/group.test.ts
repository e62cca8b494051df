import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { DockerSurvey, FromDocker, Migration } from "@creel/shared/gen/cluster/v1/docker.ts";
import { Procedure } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import type { StepIo } from "../../src/features/base/procedures/procedure.ts";
import {
  dependenciesFirst,
  dependentsFirst,
  performEach,
} from "../../src/features/deployment/docker/migration/group.ts";
import { planDiscovery, withDiscovery } from "../../src/features/deployment/docker/plan/discovery.ts";
import { MigrationDraft } from "../../src/features/deployment/docker/plan/draft.ts";
import { planMigration } from "../../src/features/deployment/docker/plan/forward.ts";
import { planGroup, planSpace } from "../../src/features/deployment/docker/plan/group.ts";
import { Sim } from "../support/sim.ts";

const SOCKET = "/var/run/docker.sock";

describe("projects that migrate together", () => {
  let sim: Sim;
  beforeEach(() => {
    sim = new Sim();
    sim.cluster();
    sim.nodes("a");
  });

  /** A project with one service. In Docker, it mounts `volume`. */
  function project(
    stack: string,
    container: object = {},
    { network = "shared", volume = "files", labels = {} } = {},
  ): MigrationDraft {
    const [name, path] = [`${stack}_app`, `/docker/${volume}`];
    const task = { container: { image: stack, ...container }, networks: [{ target: network }] };
    const mode = { $case: "replicated", value: { replicas: 1 } } as const;
    const mounts = [{ target: "/data", volume, path, writable: true }];
    const survey = DockerSurvey.fromPartial({
      containers: [
        { name: `${stack}-app-1`, service: "app", slot: 1, running: true, imageId: "sha256:1", mounts },
      ],
      volumes: [{ name: volume, path, bytes: 6e6 }],
      ...{ spareBytes: 10e6, sockets: [SOCKET], ownSocket: "/run/creel/creel.sock" },
    });
    const content = StackContent.fromPartial({ services: [{ spec: { name, labels, mode, task } }] });
    const source = FromDocker.fromPartial({ project: stack, services: { [name]: "app" }, imported: [name] });
    return planMigration(
      new MigrationDraft(sim.view, stack, content, source, {
        byNode: new Map([["a", survey]]),
        errors: new Map(),
      }),
    );
  }
  const mounting = (source: string) => ({ mounts: [{ type: "volume", source, target: "/data" }] });
  const calling = (host: string) => ({ env: [`API_URL=http://${host}/`] });
  function planned(...drafts: MigrationDraft[]): MigrationDraft[] {
    planGroup(drafts);
    planSpace(drafts);
    planDiscovery(drafts);
    return drafts;
  }
  const blockersOf = (drafts: MigrationDraft[]): string =>
    drafts.flatMap(({ blockers }) => [...blockers]).join();

  it("keep sharing a volume, which needs one name", () => {
    const drafts = planned(...["x", "y", "z"].map((stack) => project(stack, mounting("files"))));
    assert.equal(blockersOf(drafts), "");
    for (const { plan } of drafts)
      assert.deepEqual(plan.volumes[0]?.users.toSorted(), ["x_app.1", "y_app.1", "z_app.1"]);
    assert.match(
      blockersOf(planned(project("x", mounting("files")), project("y", mounting("copy")))),
      /one name/,
    );
  });

  it("need disk space for all of their volumes", () => {
    const drafts = planned(...["x", "y"].map((volume) => project(volume, mounting(volume), { volume })));
    assert.match(blockersOf(drafts), /needs 12 MB/);
  });

  it("wait for the reachable services that they refer to, without cycles", () => {
    const drafts = planned(
      project("x", calling("y-app-1")),
      project("y", calling("z-app-1")),
      project("z", calling("x-app-1")),
      project("apart", calling("x-app-1"), { network: "other" }),
      project("itself", calling("app")),
    );
    assert.deepEqual(
      drafts.map(({ plan }) => Object.keys(plan.needs).join()),
      ["y_app", "z_app", "", "", ""],
    );
  });

  it("stop a database last and start it first, and one failure holds up no other project", async () => {
    const data = Migration.fromPartial({
      plan: { needs: { data_db: "data" } },
      connected: [{ stack: "data", plan: {} }],
    });
    const turn = { view: sim.view, now: 0, data, procedure: Procedure.fromPartial({ subject: "shop" }) };
    for (const [order, expected] of [
      [dependentsFirst, "shop shop data data"],
      [dependenciesFirst, "data data shop shop"],
    ] as const) {
      const events: string[] = [];
      const step = performEach(async ({ procedure: { subject } }) => {
        events.push(subject);
        events.push(await setImmediate(subject));
        return subject === "data" ? { failure: "broken" } : {};
      }, order);
      assert.equal((await step(turn, {} as StepIo)).failure, "broken");
      assert.equal(events.join(" "), expected);
    }
  });

  it("give Creel's socket only to a proxy, and keep only its sites on its node", () => {
    const socket = { mounts: [{ type: "bind", source: SOCKET, target: SOCKET }] };
    const drafts = planned(
      project("traefik", socket),
      project("site", { labels: { "traefik.enable": "true" } }),
      project("runner", socket),
      project("caddy", socket, { labels: { "creel.docker.shared": "true" } }),
    );
    const tasks = drafts.flatMap(({ specs, plan }) => specs.map((spec) => withDiscovery(spec, plan).task));
    assert.deepEqual(
      tasks.map(({ container, placement }) => [container.mounts[0]?.source, placement?.constraints[0]]),
      [
        ["/run/creel/creel.sock", "node.id==a"],
        [undefined, "node.id==a"],
        [SOCKET, undefined],
        [SOCKET, undefined],
      ],
    );
  });
});
