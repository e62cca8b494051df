import assert from "node:assert/strict";
import { DockerSurvey, FromDocker } from "@creel/shared/gen/cluster/v1/docker.ts";
import { StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { planCertificates } from "../../src/features/deployment/docker/certificates.ts";
import { checkDockerConflicts, guardQuery } from "../../src/features/deployment/docker/guard.ts";
import { MigrationDraft } from "../../src/features/deployment/docker/plan/draft.ts";
import { planMigration } from "../../src/features/deployment/docker/plan/forward.ts";
import { planSpace } from "../../src/features/deployment/docker/plan/group.ts";
import { Sim } from "../support/sim.ts";

type Fields = Parameters<typeof DockerSurvey.fromPartial>[0];

const container = (volume: string, more = {}) => ({
  ...{ id: volume, name: "s-db-1", service: "db", slot: 1, running: true, imageId: "sha256:1" },
  mounts: [{ target: "/data", volume, path: `/docker/${volume}`, writable: true, hasContent: true }],
  ...more,
});
const volumes = (...names: string[]) =>
  names.map((name) => ({ name, path: `/docker/${name}`, hasContent: true, bytes: 5e6 }));
const usual = { containers: [container("s_data")], volumes: volumes("s_data") };
const surveysOf = (byNode: Record<string, Fields>) => ({
  byNode: new Map(
    Object.entries(byNode).map(([id, each]) => [
      id,
      DockerSurvey.fromPartial({ spareBytes: 1e9, swarmNodeId: `swarm-${id}`, ...each }),
    ]),
  ),
  errors: new Map(),
});
const contentOf = ({ source = "s_data", target = "/data", replicas = 1, labels = {} } = {}) => {
  const mounts = [{ type: source.startsWith("/") ? "bind" : "volume", source, target }];
  const mode = { $case: "replicated", value: { replicas } } as const;
  return StackContent.fromPartial({
    services: [{ spec: { name: "s_db", labels, mode, task: { container: { image: "db", mounts } } } }],
  });
};

describe("coexistence with Docker", () => {
  let sim: Sim;
  beforeEach(() => {
    sim = new Sim();
    sim.cluster();
    sim.nodes("a", "b");
  });

  describe("the plan of a migration", () => {
    const plan = (byNode: Record<string, Fields>, content = contentOf()) => {
      const source = FromDocker.fromPartial({ project: "s", services: { s_db: "db" }, imported: ["s_db"] });
      const draft = planMigration(new MigrationDraft(sim.view, "s", content, source, surveysOf(byNode)));
      planSpace([draft]);
      planCertificates(draft, new Map());
      const copies = draft.plan.volumes.map(({ nodeId, path, name }) => `${nodeId}:${path} ${name}`);
      return { copies, risks: [...draft.risks].join("\n"), blockers: [...draft.blockers].join("\n") };
    };
    const swarm = {
      services: [{ service: "db", nodeIds: ["swarm-b"] }],
      nodes: [{ id: "swarm-b", hostname: "b" }],
    };

    it("takes the volume that the container mounts, not the one with the same name", () => {
      const found = plan({
        a: { containers: [container("renamed")], volumes: volumes("s_data", "renamed") },
      });
      assert.deepEqual(found, { copies: ["a:/docker/renamed s_data"], risks: "", blockers: "" });
    });

    it("takes a Swarm service's data from the node of its running task, also if its slots have gaps", () => {
      const task = (volume: string, slot: number, running = true) =>
        container(volume, { isTask: true, slot, running });
      const a = { swarm, containers: [task("old", 1, false)], volumes: volumes("old") };
      const b = { containers: [task("x", 2), task("y", 5)], volumes: volumes("x", "y") };
      assert.deepEqual(plan({ a, b }, contentOf({ source: "v{{.Task.Slot}}", replicas: 2 })).copies, [
        "b:/docker/y v1",
        "b:/docker/x v2",
      ]);
      assert.match(plan({ a, b }).risks, /has data at \/data \(y\) that no task of Creel would get/);
    });

    for (const [what, byNode, pattern] of [
      ["two projects of one name", { a: usual, b: usual }, /--docker-node/],
      [
        "two volumes of one name",
        { a: { volumes: usual.volumes }, b: { volumes: usual.volumes } },
        /several nodes/,
      ],
      ["a Swarm node that Creel lacks", { a: { swarm } }, /tasks of s on b/],
      ["too little disk space", { a: { ...usual, spareBytes: 4e6 } }, /needs 5 MB/],
      [
        "another writer of a volume",
        {
          a: {
            ...usual,
            containers: [container("s_data"), container("s_data", { service: "", name: "cron" })],
          },
        },
        /cron.*stop it first/,
      ],
      [
        "an NFS volume that the file does not describe",
        { a: { ...usual, volumes: [{ name: "s_data" }] } },
        /driver_opts/,
      ],
      ["remapped users", { a: { ...usual, remapsUsers: true } }, /other owners/],
    ] as [string, Record<string, Fields>, RegExp][])
      it(`is blocked by ${what}`, () => assert.match(plan(byNode).blockers, pattern));

    it("warns before a site with plain HTTP is redirected to HTTPS", () => {
      const proxy = { service: "nginx", running: true, ports: ["80/tcp"] };
      const risks = (more: object) =>
        plan(
          { a: { ...usual, containers: [container("s_data"), proxy] } },
          contentOf({ labels: { "creel.http.hosts": "shop.test", "creel.http.port": "80", ...more } }),
        ).risks;
      assert.match(risks({}), /shop.test has plain HTTP/);
      assert.equal(risks({ "creel.http.https": "off" }), "");
    });

    it("does not replace Creel's volume with that of a stopped container", () => {
      sim.setVolumes("b", ["s_data"]);
      assert.equal(plan({ a: usual }).blockers, "");
      assert.match(
        plan({ a: { ...usual, containers: [container("s_data", { running: false })] } }).blockers,
        /may be newer/,
      );
    });
  });

  describe("a plain deployment", () => {
    const specsOf = (content: StackContent) => content.services.map(({ spec }) => spec);
    const assess = (a: Fields, content: StackContent) =>
      checkDockerConflicts(sim.view, "s", specsOf(content), surveysOf({ a }));

    it("is rejected as a second writer, unless its label allows that", () => {
      const writers = [{ path: "/srv/pg", database: "/srv/pg", container: "old", running: true }];
      assert.throws(
        () => assess({ writers }, contentOf({ source: "/srv/pg" })),
        /second writer.*container old/,
      );
      assert.deepEqual(
        assess({ writers }, contentOf({ source: "/srv/pg", labels: { "creel.docker.shared": "true" } })),
        { data: [], warnings: [] },
      );
    });

    it("warns about Docker's socket, and about a volume whose container is gone", () => {
      const source = "/var/run/docker.sock";
      assert.match(assess({ sockets: [source] }, contentOf({ source })).warnings.join(), /Docker's engine/);
      assert.match(assess({ volumes: usual.volumes }, contentOf()).data.join(), /s_data starts without it/);
    });

    it("does not query nodes about mounts that are already deployed", () => {
      const specs = specsOf(contentOf());
      assert.ok(guardQuery(sim.view, "s", specs));
      for (const spec of specs) sim.service("db", spec);
      assert.equal(guardQuery(sim.view, "s", specs), undefined);
    });
  });
});
