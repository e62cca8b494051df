// The mutable state that the migration planners share.

import {
  type DockerContainer,
  type DockerSwarm,
  type DockerVolume,
  type FromDocker,
  MigrationPlan,
} from "@creel/shared/gen/cluster/v1/docker.ts";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { type LabelledRoute, policyOf } from "@creel/shared/policy";
import type { StoreView } from "../../../../state/store/mod.ts";
import { nodeName } from "../../../../state/task-texts.ts";
import type { DockerSurveys } from "../nodes.ts";

/** A container of Docker, with the node that has it. */
export type NodeContainer = DockerContainer & { nodeId: string };

const containersIn = ({ byNode }: DockerSurveys): NodeContainer[] =>
  [...byNode].flatMap(([nodeId, { containers }]) => containers.map((each) => ({ ...each, nodeId })));

/**
 * The current container of each replica: the running one, or else the newest. Swarm also retains the containers of earlier
 * tasks.
 */
export function replicasIn(surveys: DockerSurveys): NodeContainer[] {
  const ofProject = containersIn(surveys).filter(({ service }) => service);
  const services = Map.groupBy(ofProject, ({ service }) => service);
  return [...services.values()].flatMap((containers) => {
    const hasTasks = containers.some(({ isTask, running }) => isTask && running);
    const slots = Map.groupBy(
      containers.filter(({ running }) => running || !hasTasks),
      ({ nodeId, slot }) => `${nodeId} ${slot}`,
    );
    return [...slots.values()]
      .flatMap((slot) =>
        slot.some(({ running }) => running) ? slot.filter(({ running }) => running) : slot.slice(0, 1),
      )
      .sort((a, b) => a.slot - b.slot);
  });
}

/** A migration plan under construction. */
export class MigrationDraft {
  readonly view: StoreView;
  readonly stack: string;
  readonly content: StackContent;
  readonly surveys: DockerSurveys;
  readonly plan: MigrationPlan;
  readonly replicas: NodeContainer[];
  readonly swarm: DockerSwarm | undefined;
  /** Human-readable descriptions of the planned actions. */
  readonly lines = new Set<string>();
  /** Changes that may break the application, which the user must accept. */
  readonly risks = new Set<string>();
  readonly blockers = new Set<string>();

  constructor(
    view: StoreView,
    stack: string,
    content: StackContent,
    source: FromDocker,
    surveys: DockerSurveys,
  ) {
    this.view = view;
    this.stack = stack;
    this.content = content;
    this.surveys = surveys;
    this.replicas = replicasIn(surveys);
    const [swarmManagerId, survey] =
      [...surveys.byNode].find(([, { swarm }]) => swarm?.services.length) ?? [];
    this.swarm = survey?.swarm;
    this.plan = MigrationPlan.fromPartial({ source, swarmManagerId });
  }

  get specs(): ServiceSpec[] {
    return this.content.services.map(({ spec }) => spec);
  }

  get routes(): LabelledRoute[] {
    return this.specs.flatMap((spec) => policyOf(spec).routes);
  }

  /** Running containers outside the project. */
  get others(): NodeContainer[] {
    return containersIn(this.surveys).filter(({ service }) => !service);
  }

  /** The spec of the service with this key in the compose file. */
  specOf(key: string): ServiceSpec | undefined {
    return this.specs.find(({ name }) => this.plan.source.services[name] === key);
  }

  replicasOf({ name }: ServiceSpec): NodeContainer[] {
    return this.replicas.filter(({ service }) => service === this.plan.source.services[name]);
  }

  /** Whether the deployment has a service with this key. */
  deploys(key: string): boolean {
    return Object.values(this.plan.source.services).includes(key);
  }

  volumeOn(nodeId: string, name: string): DockerVolume | undefined {
    return this.surveys.byNode.get(nodeId)?.volumes.find((each) => each.name === name);
  }

  /** Creel's id of a Swarm node. */
  nodeOfSwarm(id: string): string | undefined {
    return [...this.surveys.byNode].find(([, { swarmNodeId }]) => swarmNodeId === id)?.[0];
  }

  hostname(nodeId: string): string {
    return nodeName(this.view, nodeId);
  }
}

/** Rounded up. */
export const megabytes = (bytes: number): string => `${Math.ceil(bytes / 1e6)} MB`;

/** Docker's name for an object of the stack, which differs if the project and stack names differ. */
export function nameInDocker(name: string, stack: string, { project }: FromDocker): string {
  return name.startsWith(`${stack}_`) ? project + name.slice(stack.length) : name;
}
