import type {
  Cluster,
  Config,
  Network,
  Secret,
  Service,
  ServiceSpec,
  Task,
  TaskSpec,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Procedure } from "@creel/shared/gen/cluster/v1/procedures.ts";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import type { Hook } from "@creel/shared/gen/cluster/v1/task_options.ts";
import {
  Container,
  ContainerSpec,
  type Healthcheck,
  type Mount,
} from "@creel/shared/gen/engine/v1/container.ts";
import type { Kind, Objects, Stored, WithMeta } from "@creel/shared/kind";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { PROCEDURES } from "@creel/shared/kinds/procedures";
import { rowOf } from "@creel/shared/labels";
import type { ClusterView } from "../backend/backend.ts";
import type { Scope } from "./scope.ts";
import { HIDDEN, redactedError } from "./task-errors.ts";

const PLAIN_OPTION = /^(encrypted|com\.docker\.network\.driver\.mtu)$/;

const hideEnv = (env: string[]) => env.map((entry) => `${entry.split("=", 1)[0]}=${HIDDEN}`);
/** Compose files put passwords into commands as often as into variables. */
const hideWords = (words: string[]) => (words.length > 0 ? [HIDDEN] : []);
const hideCheck = (check: Healthcheck | undefined) => check && { ...check, test: hideWords(check.test) };
const hideHooks = (hooks: Hook[]) =>
  hooks.map((hook) => ({ ...hook, command: hideWords(hook.command), env: hideEnv(hook.env) }));
const hideMounts = (mounts: Mount[]) =>
  mounts.map((mount) => ({ ...mount, volumeOptions: hideValues(mount.volumeOptions) }));

const hideAttachments = <A extends { driverOptions: Record<string, string> }>(all: A[]) =>
  all.map((each) => ({ ...each, driverOptions: hideValues(each.driverOptions) }));

const hideLabels = (labels: Record<string, string>) =>
  Object.fromEntries(
    Object.entries(labels).map(([name, value]) => [name, rowOf(name, labels)?.sensitive ? HIDDEN : value]),
  );

/** The names of options, without their values. */
export function hideValues(options: Record<string, string>): Record<string, string> {
  return Object.fromEntries(Object.keys(options).map((name) => [name, HIDDEN]));
}

/** The cluster's objects as a user sees them: no tokens or credentials, and values only of their own stacks. */
export function redactedView(scope: Scope): ClusterView {
  const { view } = scope;
  // the tasks of a service share their spec
  const hidden = new Map<TaskSpec, TaskSpec>();
  const taskSpec = (spec: TaskSpec, isOwn: boolean) =>
    spec && hidden.getOrInsertComputed(spec, () => hideTaskSpec(spec, isOwn));
  const service = (each: Service): Service => {
    const isOwn = scope.owns(each.spec);
    const hide = (spec: ServiceSpec) =>
      spec && {
        ...spec,
        labels: isOwn ? spec.labels : hideLabels(spec.labels),
        task: taskSpec(spec.task, isOwn),
      };
    const { updateStatus: update } = each;
    const updateStatus = update && {
      ...update,
      message: /paused|rollback/.test(update.state)
        ? redactedError(scope, isOwn, update.message)
        : update.message,
      failure: update.failure && redactedError(scope, isOwn, update.failure),
    };
    return {
      ...each,
      spec: hide(each.spec),
      previousSpec: each.previousSpec && hide(each.previousSpec),
      rollbackTarget: each.rollbackTarget && {
        spec: each.rollbackTarget.spec && hide(each.rollbackTarget.spec),
      },
      updateStatus,
    };
  };
  const task = (each: Task): Task => {
    const isOwn = scope.owns(view.service(each.serviceId)?.spec);
    const { status, madeBy, stoppedBy } = each;
    return {
      ...each,
      serviceLabels: hideLabels(each.serviceLabels),
      spec: taskSpec(each.spec, isOwn),
      status: status && { ...status, err: redactedError(scope, isOwn, status.err) },
      madeBy: madeBy && { ...madeBy, detail: redactedError(scope, isOwn, madeBy.detail) },
      stoppedBy: stoppedBy && { ...stoppedBy, detail: redactedError(scope, isOwn, stoppedBy.detail) },
    };
  };
  const network = (each: Network): Network =>
    !each.spec || scope.owns(each.spec) ? each : { ...each, spec: hideNetwork(each.spec) };
  const of = <T extends Stored>(kind: Kind<T>): Objects<T> => {
    const all = view.of(kind);
    if (kind.name !== DEPLOYMENTS.name && kind.name !== PROCEDURES.name) return all;
    const hide = (each: Stored) =>
      (kind.name === PROCEDURES.name
        ? hideProcedure(scope, each as Procedure)
        : hideDeployment(scope, each as Deployment)) as Stored as WithMeta<T>;
    return { size: all.size, get: (id) => one(all.get(id), hide), list: () => all.list().map(hide) };
  };
  const config = (each: Config): Config =>
    scope.mayUse(each.spec)
      ? each
      : { ...each, revisions: each.revisions.map((revision) => ({ ...revision, data: Buffer.alloc(0) })) };
  const one = <T>(found: T | undefined, hide: (object: T) => T) => found && hide(found);
  // exposes none of the store's other methods
  return {
    nodes: () => view.nodes(),
    node: (id) => view.node(id),
    volume: (name) => view.volume(name),
    networks: () => view.networks().map(network),
    network: (id) => one(view.network(id), network),
    secrets: () => view.secrets().map(hideSecret),
    of,
    serviceByName: (name) => one(view.serviceByName(name), service),
    cluster: () => hideCluster(view.cluster()),
    services: () => view.services().map(service),
    service: (id) => one(view.service(id), service),
    tasks: () => view.tasks().map(task),
    task: (id) => one(view.task(id), task),
    tasksOfService: (id) => view.tasksOfService(id).map(task),
    configs: () => view.configs().map(config),
  };
}

/** Creel's own options of networks have no secrets; those for a plugin may. */
export function hideNetwork<N extends { options: Record<string, string> }>(network: N): N {
  const options = Object.entries(network.options).map(([name, value]) => [
    name,
    PLAIN_OPTION.test(name) ? value : HIDDEN,
  ]);
  return { ...network, options: Object.fromEntries(options) };
}

function hideDeployment(scope: Scope, deployment: Deployment): Deployment {
  const shown = (text: string) => redactedError(scope, scope.hasStack(deployment.stack), text);
  const mayDeploy = scope.user.role === "deployer" && scope.hasStack(deployment.stack);
  return {
    ...deployment,
    canary: deployment.canary && {
      ...deployment.canary,
      secret: mayDeploy ? deployment.canary.secret : "",
      shareError: deployment.canary.shareError && shown(deployment.canary.shareError),
    },
    error: shown(deployment.error),
    warnings: deployment.warnings.map(shown),
    steps: deployment.steps.map((step) => ({ ...step, error: shown(step.error), note: shown(step.note) })),
  };
}

/** Its warnings may contain a hook's output. */
function hideProcedure(scope: Scope, procedure: Procedure): Procedure {
  const isOwn = procedure.kind === "removal" && scope.hasStack(procedure.subject);
  return isOwn
    ? procedure
    : { ...procedure, message: redactedError(scope, false, procedure.message), notes: [] };
}

function hideSecret(secret: Secret): Secret {
  const spec = secret.spec;
  return spec.driver
    ? { ...secret, spec: { ...spec, driver: { ...spec.driver, options: hideValues(spec.driver.options) } } }
    : secret;
}

function hideCluster(cluster: Cluster): Cluster {
  const { rootCa, spec } = cluster;
  return {
    ...cluster,
    unlockKey: "",
    networkKeys: [],
    spec: spec?.logDriver
      ? { ...spec, logDriver: { ...spec.logDriver, options: hideValues(spec.logDriver.options) } }
      : spec,
    rootCa: rootCa && {
      ...rootCa,
      key: Buffer.alloc(0),
      workerToken: HIDDEN,
      managerToken: HIDDEN,
      rotation: rootCa.rotation && {
        ...rootCa.rotation,
        key: Buffer.alloc(0),
        workerToken: "",
        managerToken: "",
      },
    },
  };
}

function hideTaskSpec(spec: TaskSpec, isOwn: boolean): TaskSpec {
  const container = { ...spec.container, registryAuth: undefined };
  if (isOwn) return { ...spec, container };
  const { runOptions } = container;
  return {
    ...spec,
    members: spec.members && { ...spec.members, check: hideWords(spec.members.check) },
    networks: hideAttachments(spec.networks),
    logDriver: spec.logDriver && { ...spec.logDriver, options: hideValues(spec.logDriver.options) },
    container: {
      ...container,
      labels: hideLabels(container.labels),
      env: hideEnv(container.env),
      command: hideWords(container.command),
      args: hideWords(container.args),
      healthcheck: hideCheck(container.healthcheck),
      mounts: hideMounts(container.mounts),
      runOptions: runOptions && {
        ...runOptions,
        postStart: hideHooks(runOptions.postStart),
        preStop: hideHooks(runOptions.preStop),
      },
    },
  };
}

/** A container as a user sees it, built only from fields that are known to contain no secrets. */
export function redactedContainer(container: Container): Container {
  const { id, name, createdNanos, imageId, image, state, endpoints, ports, restartCount, networks } =
    container;
  const spec = container.spec;
  const labels = hideLabels(spec.labels);
  const { tty, resources, restart, networkMode, readOnly, exposedPorts, security } = spec;
  return Container.fromPartial({
    ...{ id, name, createdNanos, imageId, image, endpoints, ports, restartCount },
    networks: hideAttachments(networks),
    state: { ...state, healthLog: [], error: state?.error && HIDDEN },
    path: HIDDEN,
    hostname: container.hostname,
    mounts: hideMounts(container.mounts),
    mergedEnv: hideEnv(container.mergedEnv),
    mergedLabels: hideLabels(container.mergedLabels),
    mergedExposedPorts: container.mergedExposedPorts,
    mergedHealthcheck: hideCheck(container.mergedHealthcheck),
    spec: ContainerSpec.fromPartial({
      ...{ tty, labels, resources, restart, networkMode, readOnly, exposedPorts, security },
      image: spec.image,
      ports: spec.ports,
      networks: hideAttachments(spec.networks),
      mounts: hideMounts(spec.mounts),
      log: { driver: spec.log?.driver ?? "" },
    }),
  });
}
