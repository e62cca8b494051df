import { CreelError, invalid } from "@creel/shared";
import type { ServiceBody, TaskTemplate, UpdateBody } from "@creel/shared/api/service-spec";
import type {
  EndpointSpec,
  ServiceSpec,
  TaskSpec,
  UpdateConfig,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { withMembers } from "@creel/shared/members";
import { canonicalAddress } from "@creel/shared/public-address";
import { unlessEmpty } from "./empty.ts";
import { fromReservedGeneric } from "./generic-resources.ts";
import { restOfMillis, toMillis } from "./nanoseconds.ts";
import { toResources } from "./resources.ts";
import { fromServiceContainer } from "./service-container.ts";

type Port = NonNullable<NonNullable<ServiceBody["EndpointSpec"]>["Ports"]>[number];
/** The name of each node's own network. */
const HOST = "host";
const unsupported = (message: string) => new CreelError("unsupported", { message });

/**
 * Converts Docker's service spec. Checks only its form; the managers validate its values. `hostNetwork` is
 * the id of this node's network `host`, which clients use to refer to the host network of every node.
 */
export function fromServiceBody(body: ServiceBody, hostNetwork = HOST): ServiceSpec {
  return withMembers({
    name: body.Name ?? "",
    labels: body.Labels ?? {},
    task: withHostNetwork(fromTemplate(body.TaskTemplate ?? {}, body.Networks), body, hostNetwork),
    mode: modeOf(body.Mode),
    update: fromUpdateConfig(body.UpdateConfig),
    rollback: fromUpdateConfig(body.RollbackConfig),
    endpoint: endpointOf(body.EndpointSpec),
    imageByTag: false,
    absentSections: absentSections(body),
    emptySections: emptySections(body),
  });
}

function absentSections({ TaskTemplate }: ServiceBody): string[] {
  const { Resources, Placement } = TaskTemplate ?? {};
  const sections = { Resources, Placement, Limits: Resources?.Limits, Reservations: Resources?.Reservations };
  return Object.entries(sections).flatMap(([name, section]) => (section ? [] : [name]));
}

function emptySections({ TaskTemplate }: ServiceBody): string[] {
  const { DNSConfig, Privileges } = TaskTemplate?.ContainerSpec ?? {};
  const sent = {
    Window: TaskTemplate?.RestartPolicy?.Window === 0,
    DNSConfig,
    Privileges,
    SELinuxDisable: Privileges?.SELinuxContext?.Disable,
    Seccomp: Privileges?.Seccomp?.Mode === "default",
  };
  return Object.entries(sent).flatMap(([name, isSent]) => (isSent ? [name] : []));
}

/** Replaces an attachment to the network `host`, which is not a cluster network. */
function withHostNetwork(task: TaskSpec, { EndpointSpec }: ServiceBody, hostNetwork: string): TaskSpec {
  const others = task.networks.filter(({ target }) => target !== HOST && target !== hostNetwork);
  if (others.length === task.networks.length) return task;
  if (others.length > 0) throw invalid("the network host cannot be combined with other networks");
  const isOpen = ({ PublishMode, PublishedPort, TargetPort }: Port) =>
    PublishMode === "host" && (!PublishedPort || PublishedPort === TargetPort);
  if (!(EndpointSpec?.Ports ?? []).every(isOpen)) {
    throw invalid(
      "ports cannot be published on the network host: the containers' ports are open on their nodes already",
    );
  }
  return { ...task, networks: [], hostNetwork: true };
}

function modeOf(mode: ServiceBody["Mode"]): ServiceSpec["mode"] {
  const modes = [mode?.Replicated, mode?.Global, mode?.ReplicatedJob, mode?.GlobalJob].filter(Boolean);
  if (modes.length > 1) throw invalid("must specify only one service mode");
  if (mode?.Global) return { $case: "global", value: {} };
  if (mode?.GlobalJob) return { $case: "globalJob", value: {} };
  if (mode?.ReplicatedJob) {
    const total = mode.ReplicatedJob.TotalCompletions ?? mode.ReplicatedJob.MaxConcurrent ?? 1;
    return {
      $case: "replicatedJob",
      value: { maxConcurrent: mode.ReplicatedJob.MaxConcurrent ?? 1, totalCompletions: total },
    };
  }
  return { $case: "replicated", value: { replicas: mode?.Replicated?.Replicas ?? 1 } };
}

function endpointOf(spec: ServiceBody["EndpointSpec"]): EndpointSpec | undefined {
  if (!spec) return undefined;
  return {
    mode: spec.Mode ?? "",
    ports: (spec.Ports ?? []).map((port) => ({
      name: port.Name ?? "",
      protocol: port.Protocol || "tcp",
      targetPort: port.TargetPort ?? 0,
      publishedPort: port.PublishedPort ?? 0,
      publishMode: port.PublishMode || "ingress",
      hostIp: canonicalAddress(port.HostIP ?? "") ?? port.HostIP ?? "",
      ipv6: port.IPv6 ?? undefined,
    })),
  };
}

function fromUpdateConfig(config: UpdateBody | null | undefined): UpdateConfig | undefined {
  if (!config) return undefined;
  return {
    parallelism: config.Parallelism ?? 0,
    delay: toMillis(config.Delay),
    delayNanos: restOfMillis(config.Delay),
    failureAction: config.FailureAction ?? "",
    monitor: toMillis(config.Monitor),
    monitorNanos: restOfMillis(config.Monitor),
    maxFailureRatio: config.MaxFailureRatio ?? 0,
    order: config.Order ?? "",
  };
}

function fromTemplate(template: TaskTemplate, legacy: ServiceBody["Networks"]): TaskSpec {
  const runtimes = [template.ContainerSpec, template.PluginSpec, template.NetworkAttachmentSpec].filter(
    Boolean,
  );
  if (runtimes.length > 1)
    throw invalid("TaskSpec: only one of ContainerSpec, PluginSpec and NetworkAttachmentSpec may be set");
  if (template.Runtime && template.Runtime !== "container") {
    throw unsupported(`the runtime ${template.Runtime} is not supported: services run containers`);
  }
  if (!template.ContainerSpec)
    throw invalid("TaskSpec: missing runtime: TaskTemplate.ContainerSpec must be set");
  const limits = template.Resources?.Limits;
  const reservations = template.Resources?.Reservations;
  const restart = template.RestartPolicy;
  const placement = template.Placement;
  return {
    container: fromServiceContainer(template.ContainerSpec),
    limits: unlessEmpty({
      ...toResources({}),
      nanoCpus: limits?.NanoCPUs ?? 0,
      memory: limits?.MemoryBytes ?? 0,
      pidsLimit: limits?.Pids ?? 0,
    }),
    reservations: unlessEmpty({
      nanoCpus: reservations?.NanoCPUs ?? 0,
      memoryBytes: reservations?.MemoryBytes ?? 0,
      ...fromReservedGeneric(reservations?.GenericResources ?? []),
    }),
    restart: restart
      ? {
          condition: restart.Condition ?? "",
          delay: toMillis(restart.Delay),
          delayNanos: restOfMillis(restart.Delay),
          delaySet: restart.Delay !== null && restart.Delay !== undefined,
          maxAttempts: restart.MaxAttempts ?? 0,
          window: toMillis(restart.Window),
          windowNanos: restOfMillis(restart.Window),
        }
      : undefined,
    placement: unlessEmpty({
      constraints: placement?.Constraints ?? [],
      spread: (placement?.Preferences ?? []).flatMap(({ Spread }) =>
        Spread ? [Spread.SpreadDescriptor] : [],
      ),
      maxReplicas: placement?.MaxReplicas ?? 0,
      imagePlatforms: [],
      platforms: (placement?.Platforms ?? []).map(({ Architecture, OS }) => ({
        architecture: Architecture ?? "",
        os: OS ?? "",
      })),
    }),
    networks: (template.Networks ?? legacy ?? []).map((network) => ({
      target: network.Target ?? "",
      aliases: network.Aliases ?? [],
      driverOptions: network.DriverOpts ?? {},
    })),
    logDriver: template.LogDriver
      ? { name: template.LogDriver.Name ?? "", options: template.LogDriver.Options ?? {} }
      : undefined,
    forceUpdate: template.ForceUpdate ?? 0,
    runtime: template.Runtime === "container" ? "" : (template.Runtime ?? ""),
  };
}
