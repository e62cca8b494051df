import assert from "node:assert/strict";
import type { Why } from "@creel/shared";
import {
  Availability,
  type ServiceSpec,
  TaskState,
  UpdateConfig,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { FEATURES } from "../../src/all-features.ts";
import { why } from "../../src/diagnostics/why/why.ts";
import { Sim } from "../support/sim.ts";
import { aNetwork, aNode, aServiceSpec, aTaskSpec, putNetwork, putNode } from "../support/specs.ts";

const GIB = 2 ** 30;

function threeNodes(): Sim {
  const sim = new Sim();
  sim.nodes("n1", "n2", "n3");
  return sim;
}

const withTask = (name: string, replicas: number, change: Parameters<typeof aTaskSpec>[0]): ServiceSpec =>
  aServiceSpec(name, replicas, { task: aTaskSpec(change) });
const explain = (sim: Sim, kind: Why["kind"], id: string) =>
  why({ view: sim.view, now: sim.now, sources: FEATURES }, kind, id);
const causeLines = ({ causes }: Why) => causes.map(({ code, text }) => `${code}: ${text}`);

describe("why", () => {
  it("no node can run a task: the number of nodes that each filter excludes, and what they lack", () => {
    const sim = threeNodes();
    sim.availability("n1", Availability.AVAILABILITY_DRAIN);
    sim.service("web", withTask("web", 2, { reservations: { memoryBytes: 9 * GIB } }));
    sim.run(5_000);
    const answer = explain(sim, "service", "web");
    assert.equal(answer.summary, "web: 0 of 2 tasks running");
    const [first] = answer.causes;
    assert.deepEqual([first?.code, first?.count, first?.tasks], ["no-place", 2, ["web.1", "web.2"]]);
    assert.match(
      first!.text,
      /^2 of 3 nodes: not enough memory: needs 9\.0 GiB of memory, largest free 8\.0 GiB on host-n\d; 1 of 3 nodes: host-n1 is drained$/,
    );
    const id = sim.view.recordsOfService("web")[0]!.id;
    assert.equal(explain(sim, "task", id).causes[0]?.text, first!.text);
    assert.deepEqual(causeLines(explain(sim, "task", id)).slice(1), [
      "made: created: the service spec requires it",
    ]);
  });

  it("a task was restarted: how often, after which failure, and the delay before the next start", () => {
    const sim = threeNodes();
    sim.broken.set("bad:1", TaskState.TASK_STATE_STARTING);
    const restart = { delaySet: true, delay: 4_000 };
    sim.service("web", withTask("web", 1, { container: { image: "bad:1" }, restart }));
    sim.run(30_000);
    const waiting = sim.view.recordsWaiting()[0] ?? assert.fail("none waits");
    const answer = explain(sim, "task", waiting.id);
    assert.match(answer.summary, /^web\.1 is waiting to start on host-n\d$/);
    const [first, second] = answer.causes;
    assert.equal(first?.code, "restart-delay");
    assert.ok(first.until > sim.now && first.until <= sim.now + 60_000, String(first.until - sim.now));
    assert.match(second!.text, /^restarted [2-9] times: exit 1$/);
    assert.ok(
      answer.causes.some(({ code, text }) => code === "failed" && /^failed on host-n\d: exit 1$/.test(text)),
    );
    assert.match(
      causeLines(explain(sim, "service", "web")).join("\n"),
      /restarted: restarted \d times: exit 1/,
    );
  });

  it("there is no such image, and the restart policy prevents a restart", () => {
    const sim = threeNodes();
    sim.broken.set("none:1", TaskState.TASK_STATE_PREPARING);
    sim.service(
      "web",
      withTask("web", 1, { container: { image: "none:1" }, restart: { condition: "none" } }),
    );
    sim.run(10_000);
    const answer = explain(sim, "service", "web");
    assert.equal(answer.summary, "web: 0 of 1 task running");
    assert.match(
      answer.causes[0]!.text,
      /^failed on host-n\d: No such image: \S+; its restart policy \(none\) prevents a restart$/,
    );
  });

  it("there is no such image, at any moment between restarts", () => {
    const sim = threeNodes();
    sim.broken.set("none:1", TaskState.TASK_STATE_PREPARING);
    const restart = { delaySet: true, delay: 5_000 };
    sim.service("web", withTask("web", 1, { container: { image: "none:1" }, restart }));
    for (let i = 0; i < 20; i++) {
      sim.run(3_000);
      assert.match(causeLines(explain(sim, "service", "web")).join("\n"), /No such image/);
    }
  });

  it("a task moved because its node is down", () => {
    const sim = threeNodes();
    sim.service("web", aServiceSpec("web", 1));
    sim.run(5_000);
    const lost = sim.live("web")[0]!;
    sim.kill(lost.nodeId);
    sim.run(5_000);
    const now = sim.live("web")[0]!;
    const text = new RegExp(`^moved: moved to host-${now.nodeId}: host-${lost.nodeId} `);
    assert.match(causeLines(explain(sim, "task", now.id))[1]!, text);
    assert.match(causeLines(explain(sim, "service", "web"))[0]!, text);
    const node = explain(sim, "node", lost.nodeId);
    assert.match(node.summary, /is down: it takes no tasks; 0 tasks are assigned to it$/);
    assert.match(causeLines(node).join("\n"), /^moved: 1 task moved away: host-n\d /m);
    assert.match(causeLines(node).join("\n"), /^node-state: is down/m);
    assert.match(causeLines(explain(sim, "task", lost.id)).join("\n"), /^stopped: stopped: host-n\d /m);
  });

  it("an update is paused because a task failed", () => {
    const sim = threeNodes();
    sim.service("web", aServiceSpec("web", 3));
    sim.run(10_000);
    sim.broken.set("bad:1", TaskState.TASK_STATE_STARTING);
    const update = UpdateConfig.fromPartial({ parallelism: 1, failureAction: "pause" });
    sim.service("web", { ...withTask("web", 3, { container: { image: "bad:1" } }), update });
    sim.run(30_000);
    const answer = explain(sim, "service", "web").causes.find(({ code }) => code === "update-paused");
    assert.match(
      answer?.text ?? "",
      /^update paused due to failure or early termination of task \S+: web\.\d: exit 1$/,
    );
  });

  it("a node is drained or paused, has reservations, or a service fails on it", () => {
    const sim = threeNodes();
    sim.broken.set("bad:1", TaskState.TASK_STATE_STARTING);
    const placement = { constraints: ["node.id == n1"] };
    sim.service(
      "web",
      withTask("web", 1, { placement, reservations: { nanoCpus: 1.5e9, memoryBytes: 2 * GIB } }),
    );
    const restart = { delaySet: true, delay: 0 };
    sim.service("bad", withTask("bad", 1, { placement, restart, container: { image: "bad:1" } }));
    sim.run(60_000);
    let answer = causeLines(explain(sim, "node", "n1")).join("\n");
    assert.match(answer, /reserved: 2\.0 GiB of 8\.0 GiB of memory, 1\.5 of 4 CPUs/);
    assert.match(answer, /bad failed \d times in the last 5 minutes: exit 1/);
    sim.availability("n1", Availability.AVAILABILITY_PAUSE);
    assert.match(causeLines(explain(sim, "node", "n1")).join("\n"), /availability: is paused/);
    sim.availability("n1", Availability.AVAILABILITY_DRAIN);
    sim.run(1_000);
    answer = explain(sim, "node", "n1").summary;
    assert.match(answer, /is drained: it takes no tasks/);
  });

  it("reports that a service cannot reach its desired state only once that is certain", () => {
    const sim = threeNodes();
    const stuck = (name: string) => explain(sim, "service", name).stuck;
    sim.service("fine", aServiceSpec("fine", 2));
    sim.service("big", withTask("big", 2, { reservations: { memoryBytes: 5 * GIB } }));
    sim.run(10_000);
    assert.deepEqual([stuck("fine"), stuck("big")], ["", ""]);
    sim.service("big", withTask("big", 4, { reservations: { memoryBytes: 5 * GIB } }));
    sim.run(2_000);
    assert.equal(stuck("big"), "");
    sim.run(10_000);
    assert.equal(stuck("big"), "no suitable node (insufficient resources on 3 nodes)");
    sim.nodes("n4");
    sim.run(5_000);
    assert.equal(stuck("big"), "", "another node came");

    sim.broken.set("none:1", TaskState.TASK_STATE_PREPARING).set("bad:1", TaskState.TASK_STATE_STARTING);
    const restart = { delaySet: true, delay: 1_000 };
    sim.service("none", withTask("none", 1, { container: { image: "none:1" }, restart }));
    sim.service("bad", withTask("bad", 1, { container: { image: "bad:1" }, restart }));
    sim.service(
      "once",
      withTask("once", 1, { container: { image: "bad:1" }, restart: { condition: "none" } }),
    );
    sim.run(3_000);
    assert.deepEqual([stuck("none"), stuck("bad")], ["", ""]);
    assert.equal(stuck("once"), "exit 1; its restart policy prevents a restart");
    sim.run(60_000);
    assert.match(stuck("none"), /^No such image: \S+ \([3-9] times in a row\)$/);
    assert.match(stuck("bad"), /^exit 1 \([5-9] times in a row\)$/);
  });

  it("is stuck after three attempts if the command does not exist, and no mount could provide it", () => {
    const stuckAfter20s = (
      error: string,
      mounts: { type: "volume"; source: string; target: string }[] = [],
    ) => {
      const sim = threeNodes();
      sim.startError = error;
      for (const { id } of sim.view.nodes()) sim.brokenNodes.set(id, TaskState.TASK_STATE_STARTING);
      sim.service("web", withTask("web", 1, { container: { image: "web:1", mounts } }));
      sim.run(20_000);
      return explain(sim, "service", "web").stuck;
    };
    const noFile = 'exec: "/app/serve": stat /app/serve: no such file or directory';
    for (const error of [noFile, 'exec: "serve": executable file not found in $PATH'])
      assert.equal(stuckAfter20s(error), `${error} (3 times in a row)`);
    assert.equal(stuckAfter20s(noFile, [{ type: "volume", source: "code", target: "/app" }]), "");
    assert.equal(stuckAfter20s("no such device"), "");
  });

  it("is refused for unknown ids", () => {
    const sim = threeNodes();
    assert.throws(() => explain(sim, "service", "x"), { code: "no_such_service" });
    assert.throws(() => explain(sim, "task", "x"), { code: "no_such_task" });
    assert.throws(() => explain(sim, "node", "x"), { code: "no_such_node" });
  });

  it("a network of a service is not encrypted yet: the nodes that cannot encrypt", () => {
    const sim = threeNodes();
    const old = aNode("n4");
    sim.apply(putNode({ ...old, description: { ...old.description!, tunnelKey: Buffer.alloc(0) } }));
    const network = aNetwork("w1", "private");
    sim.apply(putNetwork({ ...network, spec: { ...network.spec!, options: { encrypted: "" } } }));
    sim.service("web", withTask("web", 1, { networks: [{ target: "w1" }] }));
    sim.run(5_000);
    const lines = () => causeLines(explain(sim, "service", "web")).filter((line) => /encrypt/.test(line));
    assert.match(lines().join(), /^not-encrypted: network private is not encrypted yet: host-n4 cannot/);
    sim.setNode("n4", undefined, old.description);
    sim.run(5_000);
    assert.deepEqual(lines(), []);
  });
});
