// Stacks in a short notation, for the tests of losses.
import assert from "node:assert/strict";
import { Deploy, StackService } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { hasEnded } from "@creel/shared/kinds/deployment";
import { findLosses } from "../../src/features/deployment/stacks/losses/find.ts";
import type { ComparedStack } from "../../src/features/deployment/stacks/losses/stack.ts";
import { Cluster } from "./cluster.ts";

export interface Keys {
  image?: string;
  /** `SOURCE:TARGET[:ro]` */
  volumes?: string[];
  env?: string[];
  args?: string[];
  dir?: string;
  /** By key: the unset variable. */
  unset?: Record<string, string>;
  /** Without `creel.`. */
  labels?: Record<string, string>;
  /** Container ports that the file publishes without an address. */
  ports?: number[];
  declaredPorts?: number[];
  /** The address of the declared ports. */
  hostIp?: string;
  replicas?: number;
  maxReplicas?: number;
  order?: "start-first";
  isJob?: boolean;
}
export type Services = Record<string, Keys>;

export function servicesOf(services: Services): StackService[] {
  return Object.entries(services).map(([key, keys]) => {
    const { image = "app:1", volumes = [], env = [], args = [], unset = {}, labels = {} } = keys;
    const { ports = [], declaredPorts = [], hostIp = "", dir = "", replicas = 1, maxReplicas, order } = keys;
    const mounts = volumes.map((text) => {
      const [source = "", target = "", mode] = text.split(":");
      return { type: source.startsWith("/") ? "bind" : "volume", source, target, readOnly: mode === "ro" };
    });
    const own = Object.entries(labels).map(([name, value]) => [`creel.${name}`, value]);
    return StackService.fromPartial({
      spec: {
        name: `s_${key}`,
        labels: { "com.docker.stack.namespace": "s", ...Object.fromEntries(own) },
        mode: keys.isJob
          ? { $case: "replicatedJob", value: { totalCompletions: 1, maxConcurrent: 1 } }
          : { $case: "replicated", value: { replicas } },
        update: order && { order },
        task: {
          container: { image, mounts, env, args, dir },
          placement: maxReplicas ? { maxReplicas } : undefined,
        },
        endpoint: {
          ports: [...ports, ...declaredPorts].map((targetPort) => ({ protocol: "tcp", targetPort, hostIp })),
        },
      },
      fallbacks: Object.entries(unset).map(([key, unset]) => ({ key, unset })),
      undeclaredPorts: ports,
    });
  });
}

export function stackOf(services: Services): ComparedStack {
  const rest = { repositories: [], configurationPaths: ["/srv/app.conf"], acceptsPublicDatabases: false };
  return { name: "s", services: servicesOf(services), ...rest };
}

/** The change, the running and the wanted services, and the names of the losses. */
export type Change = [string, Services, Services, string];

export function describeChanges(suite: string, changes: Change[]): void {
  describe(suite, () => {
    for (const [title, running, wanted, expected] of changes)
      it(`${title}: ${expected || "none"}`, () => {
        const names = (from: Services) => findLosses(stackOf(from), stackOf(wanted)).map(({ name }) => name);
        assert.equal(names(running).join(), expected);
        assert.deepEqual(names(wanted), [], "only changes are judged");
      });
  });
}

type Request = Parameters<typeof Deploy.fromPartial>[0];

/** Deploys stacks in that notation. */
export class LossCluster extends Cluster {
  enqueue(services: Services, more: Request = {}): void {
    const content = { services: servicesOf(services) };
    this.request("deploy", Deploy.fromPartial({ stack: "s", content, probation: 0, ...more }));
  }
  /** Returns the last deployment's error, or else its state. */
  finish(): string {
    this.runUntil(() => this.history.every(hasEnded));
    return this.last.error || this.last.state;
  }
  deploy(services: Services, more?: Request): string {
    this.enqueue(services, more);
    return this.finish();
  }
}
