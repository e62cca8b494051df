import assert from "node:assert/strict";
import { seededRandom } from "@creel/shared";
import { NetworkSpec, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { StackService } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { hasEnded } from "@creel/shared/kinds/deployment";
import { contextIn, policyOf, updateOrder } from "@creel/shared/policy";
import { runningStack } from "../../src/features/deployment/stacks/losses/check.ts";
import { findLosses } from "../../src/features/deployment/stacks/losses/find.ts";
import { Cluster, service } from "./cluster.ts";

/** A mount, and the directory that a task really writes to through it. */
type Choice = [mount: object, directory: string | undefined];

const bind = (source: string, readOnly = false) => ({ type: "bind", source, readOnly });
const volume = (source: string, volumeOptions = {}) => ({ type: "volume", source, volumeOptions });
const MOUNTS: Choice[] = [
  [bind("/srv/x"), "/srv/x/"],
  [bind("/srv/x/db"), "/srv/x/db/"],
  [bind("/srv/symlink"), "/srv/x/"],
  [volume("s_bound", { type: "none", o: "bind", device: "/srv/x" }), "/srv/x/"],
  [volume("external"), "/srv/x/db/"],
  [volume("s_nfs", { type: "nfs", o: "addr=nas", device: ":/x" }), "nas/x/"],
  [volume("s_nfs-db", { type: "nfs", o: "addr=nas", device: ":/x/db" }), "nas/x/db/"],
  [volume("s_data"), "s_data/"],
  [volume("s_data-{{.Task.Slot}}"), "s_data-N/"],
  [bind("/etc/letsencrypt"), "/etc/letsencrypt/"],
  [bind("/var/run/app"), "/run/app/"],
  [bind("/run/app"), "/run/app/"],
  [bind("/srv/x", true), undefined],
  [bind("/etc/localtime"), undefined],
  [bind("/var/run/docker.sock"), undefined],
  [{ type: "tmpfs" }, undefined],
];

interface Version {
  mounts?: Choice[];
  /** Each is `[published, target]`. */
  ports?: [number, number][];
  order?: string;
  replicas?: number;
  labels?: Record<string, string>;
}

function web(image: string, { mounts = [], ports = [[80, 80]], order = "", replicas = 1, labels }: Version) {
  return service("web", image, {
    container: { mounts: mounts.map(([mount], i) => ({ ...mount, target: `/m${i}` })) },
    labels: { "com.docker.stack.namespace": "s", ...labels },
    mode: { $case: "replicated", value: { replicas } },
    update: { order, parallelism: 1 },
    endpoint: { ports: ports.map(([publishedPort, targetPort]) => ({ publishedPort, targetPort })) },
  });
}

/** Deploys one version after the other. Returns the planned order, and whether a replica ever ran in both versions. */
function release(current: Version, next: Version): { planned: string; overlapped: boolean } {
  const sim = new Cluster();
  sim.request("createNetwork", { spec: NetworkSpec.fromPartial({ name: "ingress", ingress: true }) });
  sim.settle();
  const [before, after] = [web("web:1", current), web("web:2", next)];
  sim.up([before], { immediate: true });
  const stack = contextIn([after] as Parameters<typeof contextIn>[0], "s_web", sim.view);
  const { order, reason } = updateOrder(policyOf(before.spec), policyOf(after.spec, stack));
  let overlapped = false;
  sim.onApply = () => {
    const slots = sim
      .tasks("web")
      .filter(
        ({ state }) => state === TaskState.TASK_STATE_STARTING || state === TaskState.TASK_STATE_RUNNING,
      )
      .map(({ slot }) => slot);
    overlapped ||= new Set(slots).size < slots.length;
  };
  const running = runningStack(sim.view, "s");
  const losses = findLosses(running, {
    ...running,
    services: [StackService.fromPartial({ spec: after.spec })],
  });
  sim.start([after], { acceptLosses: losses.map(({ name }) => name) });
  sim.runUntil(() => hasEnded(sim.last));
  assert.equal(sim.last.error, "");
  return { planned: `${order}: ${reason}`, overlapped };
}

describe("the order of a release", () => {
  it("is the planned one, and lets two writers overlap only if the user asks for it", function () {
    this.timeout(600_000);
    const random = seededRandom(Number(process.env.CREEL_TEST_SEED ?? 1));
    const pick = <T>(...all: T[]): T => all[Math.floor(random.next() * all.length)]!;
    const version = (): Required<Version> => ({
      mounts: Array.from({ length: pick(0, 1, 1, 2) }, () => pick(...MOUNTS)),
      ports: pick<[number, number][]>(
        [],
        [[80, 80]],
        [[80, 80]],
        [[80, 81]],
        [
          [80, 80],
          [90, 90],
        ],
      ),
      order: pick("", "", "", "", "start-first", "stop-first"),
      replicas: pick(1, 1, 1, 2),
      labels: pick<Record<string, string>>(
        {},
        {},
        {},
        { "traefik.enable": "true" },
        { "creel.volumes": "anywhere" },
        { "creel.role": "server" },
      ),
    });
    const directories = ({ mounts }: Required<Version>) => mounts.flatMap(([, directory]) => directory ?? []);
    const seen = new Set<string>();
    for (let pairs = process.env.CREEL_TEST_LONG ? 1_000 : 40; pairs > 0; pairs--) {
      const [current, next] = [version(), version()];
      const { planned, overlapped } = release(current, next);
      const text = `${planned}: ${JSON.stringify([current, next])}`;
      const shares = directories(current).some((a) =>
        directories(next).some((b) => a.startsWith(b) || b.startsWith(a)),
      );
      if (shares && overlapped) assert.equal(next.order, "start-first", text);
      // The simulated tasks answer no probe.
      assert.equal(
        overlapped,
        planned.startsWith("start-first") && !planned.endsWith("responds to HTTP"),
        text,
      );
      if (planned.endsWith("responds to HTTP")) assert.ok(current.replicas > 1, text);
      seen.add(`${shares} ${overlapped}`);
    }
    assert.equal(seen.size, 4);
  });

  it("is start-first with the node's time zone mounted writable, and for an added port", () => {
    const mounts: Choice[] = [[bind("/etc/localtime"), undefined]];
    assert.ok(release({ mounts }, { mounts }).overlapped);
    assert.ok(
      release(
        {},
        {
          ports: [
            [80, 80],
            [90, 90],
          ],
        },
      ).overlapped,
    );
  });
});
