import assert from "node:assert/strict";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { ServiceSpec, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackService } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { deploymentsOf, hasEnded, stackValue } from "@creel/shared/kinds/deployment";
import type { RequestContext } from "../../src/control/proposal.ts";
import { dataOf } from "../../src/state/secrets-and-configs.ts";
import { proposalFor } from "../support/requests.ts";
import { Sim } from "../support/sim.ts";

const labels = { "com.docker.stack.namespace": "s" };
const JOB = { $case: "replicatedJob", value: { maxConcurrent: 1, totalCompletions: 1 } } as const;

type Spec = NonNullable<Parameters<typeof ServiceSpec.fromPartial>[0]>;
type Options = Spec & { after?: Record<string, string>; job?: boolean; container?: object };
type Services = (ReturnType<typeof service> & { ownImage?: boolean | undefined })[] | undefined;
type More = {
  key?: string;
  partial?: boolean;
  prune?: boolean;
  immediate?: boolean;
  timeout?: number;
  probation?: number;
  canaryPercent?: number;
  rollbackTo?: number;
  skipJobs?: boolean;
  commit?: { id: string };
  acceptLosses?: string[];
  rollbackValues?: "keep" | "restore";
};

/** A service of the stack `s`; `after` maps the keys of its dependencies to their conditions. */
export function service(
  key: string,
  image: string,
  { after = {}, job = false, container = {}, task = {}, ...more }: Options = {},
) {
  const spec = ServiceSpec.fromPartial({
    name: `s_${key}`,
    labels,
    mode: job ? JOB : { $case: "replicated", value: { replicas: 1 } },
    task: { container: { image, ...container }, ...(job && { restart: { condition: "none" } }), ...task },
    ...more,
  });
  return {
    spec,
    origin: `c.yaml:${key}`,
    dependsOn: Object.entries(after).map(([other, condition]) => ({ service: `s_${other}`, condition })),
  };
}

/** A cluster of three nodes on the virtual clock, with the stack `s`. */
export class Cluster extends Sim {
  warnings: string[] = [];
  constructor(seed = 1) {
    super(seed);
    this.cluster();
    this.nodes("a", "b", "c");
    for (const version of [1, 2, 3]) this.short.add(`migrate:${version}`);
    this.broken.set("broken:1", TaskState.TASK_STATE_STARTING);
  }
  request($case: string, value: unknown) {
    const proposal = proposalFor(
      { kind: { $case, value } } as ControlRequest,
      {
        view: this.view,
        clock: { now: () => this.now },
        random: this.random,
      } as RequestContext,
    );
    this.apply(...proposal.actions);
    return proposal;
  }
  start(services: Services, { key, ...more }: More = {}) {
    const values = key ? [stackValue("s", Buffer.from(key))] : [];
    const secrets = values.map(({ id }) => ({ spec: { name: "s_key", labels }, value: id }));
    return this.request(
      "deploy",
      Deploy.fromPartial({
        stack: "s",
        content: services && { services: services as StackService[], secrets },
        values,
        ...more,
      }),
    );
  }
  /** Returns the last deployment when all have ended. */
  up(services: Services, more?: More) {
    this.warnings = this.start(services, more).warnings;
    for (let seconds = 0; !this.history.every(hasEnded); seconds++) {
      assert.ok(seconds < 600, "the deployment ends");
      this.run(1000);
    }
    this.run(20_000);
    return this.history.at(-1)!;
  }
  get last() {
    return this.history.at(-1)!;
  }
  runUntil(isOver: () => boolean): void {
    for (const end = this.now + 600_000; !isOver(); this.run(250))
      assert.ok(this.now < end, "it is over in time");
  }
  get history() {
    return deploymentsOf(this.view, "s");
  }
  tasks(key: string) {
    return this.view.recordsOfService(this.view.serviceByName(`s_${key}`)?.id ?? "");
  }
  running(key: string) {
    return this.live(this.view.serviceByName(`s_${key}`)!.id);
  }
  images(key: string) {
    return this.running(key)
      .map(({ spec }) => spec!.container!.image)
      .join(" ");
  }
  keyOf(key: string) {
    return `${dataOf(this.view.secretByName("s_key")!, this.running(key)[0]!.spec!.container!.secrets[0]!.revision)}`;
  }
}
