import assert from "node:assert/strict";
import { Availability, TaskError, TaskState, UpdateConfig } from "@creel/shared/gen/cluster/v1/objects.ts";
import { AcmeCertificate, HttpSettings } from "@creel/shared/gen/cluster/v1/routes.ts";
import { write } from "@creel/shared/kind";
import { ACME_CERTIFICATES, HTTP_SETTINGS, SINGLETON_ID } from "@creel/shared/kinds/routes";
import { summariesOf } from "../../src/diagnostics/status/summaries.ts";
import { aNetwork, aServiceSpec, aTaskSpec, putNetwork } from "../support/specs.ts";
import { Cluster } from "./support.ts";

describe("the cluster's health", () => {
  let cluster: Cluster;
  beforeEach(() => {
    cluster = new Cluster();
    cluster.broken.set("bad", TaskState.TASK_STATE_RUNNING);
  });
  const bad = (more = {}) => aTaskSpec({ container: { image: "bad" }, ...more });
  const staysHealthy = (seconds: number) => {
    for (let i = 0; i < 2 * seconds; i++) {
      assert.ok(cluster.status().Healthy, cluster.problems().join());
      cluster.run(500);
    }
  };

  it("stays good through starts, scaling, updates and drains", () => {
    cluster.service("web", aServiceSpec("web", 6));
    cluster.service("agent", aServiceSpec("agent", 0, { mode: { $case: "global", value: {} } }));
    assert.deepEqual(cluster.problems(), ["pending replicas-missing: web: 0 of 6 tasks running"]);
    staysHealthy(10);
    cluster.service("web", aServiceSpec("web", 4, { task: aTaskSpec({ container: { image: "whoami:2" } }) }));
    staysHealthy(40);
    cluster.availability("w", Availability.AVAILABILITY_DRAIN);
    staysHealthy(10);
    cluster.kill("w");
    staysHealthy(5);
    assert.deepEqual(cluster.problems(), []);
    assert.deepEqual(cluster.status().Tasks, { Well: 7, Total: 7 });
    assert.equal(summariesOf(cluster.health()).tasks.size, 7);
  });

  it("gives a new task a startup grace period while it waits for a volume, then reports the cause", () => {
    cluster.service("web", aServiceSpec("web", 1));
    cluster.settle();
    const task = cluster.view.recordsOfService("web")[0]!;
    cluster.stalled.add(task.id);
    const status = {
      ...task.toTask().status!,
      state: TaskState.TASK_STATE_READY,
      err: "waiting for volume media, which worker.1 uses until it has stopped",
      errCode: TaskError.TASK_ERROR_VOLUME_IN_USE,
    };
    cluster.apply({
      kind: { $case: "statusBatch", value: { nodeId: task.nodeId, updates: [{ taskId: task.id, status }] } },
    });
    staysHealthy(100);
    cluster.run(30_000);
    assert.deepEqual(cluster.problems(), ["critical replicas-missing: web: 0 of 1 task running"]);
    assert.match(cluster.status().Problems[0]!.Causes.join(), /volume media, which worker\.1 uses/);
  });

  it("starts a new task's grace period when its slow predecessor exits", () => {
    const spec = (image: string) =>
      aServiceSpec("worker", 1, { task: aTaskSpec({ container: { image, stopGracePeriod: 900_000 } }) });
    cluster.service("worker", spec("worker:1"));
    cluster.run(10_000);
    cluster.lingering.add(cluster.live("worker")[0]!.id);
    cluster.service("worker", spec("worker:2"));
    staysHealthy(200);
    cluster.stalled.add(cluster.view.recordsOfService("worker").at(-1)!.id);
    cluster.lingering.clear();
    staysHealthy(100);
    cluster.run(30_000);
    assert.ok(cluster.problems().includes("critical replicas-missing: worker: 0 of 1 task running"));
  });

  it("says why a task has no node", () => {
    cluster.service(
      "big",
      aServiceSpec("big", 2, { task: aTaskSpec({ reservations: { memoryBytes: 2 ** 40 } }) }),
    );
    cluster.run(1000);
    assert.deepEqual(cluster.problems(), ["critical replicas-missing: big: 0 of 2 tasks running"]);
    assert.match(
      cluster.status().Problems[0]!.Causes[0]!,
      /^big\.1, big\.2: 4 of 4 nodes: not enough memory/,
    );
  });

  for (const history of [5, 0]) {
    it(`finds a crash loop with a history of ${history} tasks, until a task has run for a minute`, () => {
      cluster.cluster(history);
      cluster.service("web", aServiceSpec("web", 1, { task: bad() }));
      cluster.run(60_000);
      assert.deepEqual(cluster.problems(), [
        "critical crash-loop: web is in a crash loop: 0 of 1 task running",
      ]);
      assert.match(cluster.status().Problems[0]!.Causes.join(), /exit 1/);
      cluster.broken.clear();
      while (cluster.live("web").length === 0) cluster.run(1000);
      assert.deepEqual(cluster.problems(), [
        "warning crash-loop: web is in a crash loop: 1 of 1 task running",
      ]);
      cluster.run(61_000);
      assert.deepEqual(cluster.problems(), []);
    });
  }

  it("has the cause of a crash loop in each state of the store", () => {
    const causes = new Set<boolean>();
    cluster.onApply = () => {
      const problem = cluster.status().Problems.find(({ Kind }) => Kind === "crash-loop");
      if (problem) causes.add(/exit 1/.test(problem.Causes.join()));
    };
    cluster.service("web", aServiceSpec("web", 1, { task: bad() }));
    cluster.run(120_000);
    assert.deepEqual([...causes], [true]);
  });

  it("finds a task that its policy does not restart, but not one that has completed", () => {
    cluster.short.add("short");
    const restart = { condition: "none" };
    cluster.service(
      "once",
      aServiceSpec("once", 1, { task: aTaskSpec({ container: { image: "short" }, restart }) }),
    );
    cluster.service("web", aServiceSpec("web", 1, { task: bad({ restart }) }));
    cluster.run(10_000);
    assert.deepEqual(cluster.problems(), ["critical replicas-missing: web: 0 of 1 task running"]);
  });

  for (const [failureAction, outcome] of [
    ["rollback", "was rolled back"],
    ["pause", "is paused"],
  ]) {
    it(`finds an update that ${outcome}, with its cause, until the next one`, () => {
      const update = UpdateConfig.fromPartial({
        parallelism: 1,
        failureAction,
        monitor: 5000,
        order: "start-first",
      });
      cluster.service("web", aServiceSpec("web", 2, { update }));
      cluster.run(10_000);
      cluster.service("web", aServiceSpec("web", 2, { update, task: bad() }));
      cluster.run(15_000);
      const problem = cluster.status().Problems.find(({ Kind }) => Kind === "update-failed");
      assert.equal(problem?.Summary, `the update of web has failed and ${outcome}`);
      assert.match(problem.Causes[0]!, /exit 1/);
      cluster.service(
        "web",
        aServiceSpec("web", 2, { update, task: aTaskSpec({ container: { image: "good" } }) }),
      );
      cluster.run(60_000);
      assert.deepEqual(cluster.problems(), []);
    });
  }

  for (const [lack, needs, cause] of [
    ["an address", { networks: [{ target: "n" }] }, /no address is left on network small/],
    ["memory", { reservations: { memoryBytes: 6 * 2 ** 30 } }, /not enough memory/],
  ] as const) {
    it(`finds an update whose new tasks wait for ${lack} while the old ones run`, () => {
      const network = aNetwork("n", "small");
      cluster.apply(putNetwork({ ...network, spec: { ...network.spec!, subnet: "10.5.0.0/29" } }));
      const update = UpdateConfig.fromPartial({ parallelism: 1, order: "start-first" });
      const deploy = (image: string, replicas: number) => {
        const task = aTaskSpec({ container: { image }, ...(needs as object) });
        cluster.service("web", aServiceSpec("web", replicas, { update, task }));
        cluster.run(60_000);
      };
      deploy("web:1", 4);
      deploy("web:2", 4);
      assert.deepEqual(cluster.problems(), ["warning update-failed: the update of web is stuck"]);
      assert.match(cluster.status().Problems[0]!.Causes.join(), cause);
      deploy("web:2", 3);
      assert.deepEqual(cluster.problems(), []);
    });
  }

  it("finds a global service whose image no node can run, unless its constraints wait for a node", () => {
    const deploy = (...constraints: string[]) => {
      const placement = { constraints, imagePlatforms: [{ os: "linux", architecture: "arm64" }] };
      const mode = { $case: "global", value: {} } as const;
      cluster.service("agent", aServiceSpec("agent", 0, { mode, task: aTaskSpec({ placement }) }));
      cluster.run(10_000);
    };
    deploy();
    assert.deepEqual(cluster.problems(), ["critical replicas-missing: agent has no node to run on"]);
    assert.match(cluster.status().Problems[0]!.Causes[0]!, /needs linux\/arm64.* linux\/amd64/);
    deploy("node.platform.arch==aarch64");
    assert.deepEqual(cluster.problems(), []);
  });

  for (const history of [5, 0]) {
    it(`names an image that only a lost node has, with a history of ${history} tasks`, () => {
      cluster.cluster(history);
      cluster.service("web", aServiceSpec("web", 1));
      cluster.run(10_000);
      const { nodeId } = cluster.live("web")[0]!;
      cluster.broken.set("whoami:1", TaskState.TASK_STATE_PREPARING);
      cluster.kill(nodeId);
      cluster.run(120_000);
      const ofWeb = () => cluster.status().Problems.find(({ Subject }) => Subject.Name === "web");
      const { Kind, Summary, Causes } = ofWeb()!;
      assert.equal(
        `${Kind}: ${Summary}`,
        "replicas-missing: web cannot get its image whoami:1: 0 of 1 task running",
      );
      assert.match(Causes[0]!, new RegExp(`^host-${nodeId} is down, and .* the image whoami:1`));
      cluster.broken.clear();
      cluster.revive(nodeId);
      while (cluster.live("web").length === 0) cluster.run(1000);
      assert.equal(ofWeb(), undefined);
    });
  }

  it("finds a failed job", () => {
    const mode = { $case: "replicatedJob", value: { maxConcurrent: 1, totalCompletions: 1 } } as const;
    cluster.service("job", aServiceSpec("job", 0, { mode, task: bad({ restart: { condition: "none" } }) }));
    cluster.run(10_000);
    assert.deepEqual(cluster.problems(), ["warning job-failed: job job has failed"]);
    assert.match(cluster.status().Problems[0]!.Causes[0]!, /exit 1/);
  });

  it("finds a route whose secret is missing", () => {
    const labels = {
      "creel.http.hosts": "shop.internal",
      "creel.http.port": "80",
      "creel.http.basic-auth": "gone",
    };
    cluster.service("web", aServiceSpec("web", 1, { labels }));
    cluster.run(40_000);
    assert.match(
      cluster.problems().join(),
      /^warning route-failed: the route shop\.internal\/ of web [^,]*$/,
    );
    assert.match(cluster.status().Problems[0]!.Causes[0]!, /gone/);
  });

  it("finds a certificate that does not renew, once for all routes of its host", () => {
    const labels = {
      "creel.http.hosts": "shop.example",
      "creel.http.paths": "/,/api",
      "creel.http.port": "80",
    };
    cluster.service("web", aServiceSpec("web", 1, { labels }));
    const day = 86_400_000;
    const signed = { notBefore: cluster.now - 65 * day, notAfter: cluster.now + 25 * day };
    const failure = { message: "shop.example does not lead to the cluster", since: cluster.now };
    const store = (more: object) =>
      cluster.apply(
        write([ACME_CERTIFICATES.put(AcmeCertificate.fromPartial({ id: "shop.example", signed, ...more }))]),
      );
    cluster.apply(
      write([HTTP_SETTINGS.put(HttpSettings.fromPartial({ id: SINGLETON_ID, acmeEmail: "a@shop.example" }))]),
    );
    store({});
    cluster.run(10_000);
    assert.deepEqual(cluster.problems(), []);
    store({ failure });
    const summary = "certificate-failed: the certificate of shop.example is failing to renew, and";
    assert.deepEqual(cluster.problems(), [`warning ${summary} expires on 2023-12-09`]);
    assert.deepEqual(cluster.status().Problems[0]!.Causes, [failure.message]);
    cluster.now += 26 * day;
    assert.deepEqual(cluster.problems(), [`critical ${summary} expired on 2023-12-09`]);
  });

  it("attributes service problems to a lost manager, and warns about the quorum", () => {
    const placement = { constraints: ["node.id==m3"] };
    cluster.service("db", aServiceSpec("db", 1, { task: aTaskSpec({ placement }) }));
    cluster.run(10_000);
    cluster.kill("m3");
    cluster.run(10_000);
    assert.deepEqual(cluster.problems(), [
      "critical node-down: host-m3 is down",
      "warning quorum-at-risk: the cluster loses quorum if one more manager fails",
      "critical replicas-missing: db: 0 of 1 task running",
    ]);
    assert.equal(cluster.status().Problems[2]!.CausedBy, "node/m3");
  });
});
