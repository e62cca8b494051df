import { SERVICE_OPTIONS } from "@creel/shared/api/service-options";
import { type Command, Option } from "commander";
import { type HealthcheckOptions, healthcheckOptions } from "../../options/healthcheck.ts";
import { collectPorts, type PublishedPort } from "../../options/ports.ts";
import { collectUlimits, type Ulimit } from "../../options/ulimits.ts";
import {
  collect,
  parseCpus,
  parseDuration,
  parseOomScore,
  parseRatio,
  parseSize,
  parseWholeNumber,
} from "../../options/values.ts";
import { flagOf } from "./option-flags.ts";

/** Options for a service's spec. */
export interface SpecOptions extends HealthcheckOptions {
  name?: string;
  mode?: string;
  replicas?: number;
  maxConcurrent?: number;
  publish?: PublishedPort[];
  publishAdd?: PublishedPort[];
  publishRm?: PublishedPort[];
  env?: string[];
  envFile?: string[];
  envAdd?: string[];
  envRm?: string[];
  label?: string[];
  labelAdd?: string[];
  labelRm?: string[];
  containerLabel?: string[];
  containerLabelAdd?: string[];
  containerLabelRm?: string[];
  constraint?: string[];
  constraintAdd?: string[];
  constraintRm?: string[];
  placementPref?: string[];
  network?: string[];
  networkAdd?: string[];
  networkRm?: string[];
  mount?: string[];
  mountAdd?: string[];
  mountRm?: string[];
  secret?: string[];
  secretAdd?: string[];
  secretRm?: string[];
  config?: string[];
  configAdd?: string[];
  configRm?: string[];
  host?: string[];
  hostAdd?: string[];
  hostRm?: string[];
  dns?: string[];
  dnsAdd?: string[];
  dnsRm?: string[];
  dnsOption?: string[];
  dnsOptionAdd?: string[];
  dnsOptionRm?: string[];
  dnsSearch?: string[];
  dnsSearchAdd?: string[];
  dnsSearchRm?: string[];
  group?: string[];
  groupAdd?: string[];
  groupRm?: string[];
  sysctl?: string[];
  sysctlAdd?: string[];
  sysctlRm?: string[];
  ulimit?: Ulimit[];
  ulimitAdd?: Ulimit[];
  ulimitRm?: string[];
  genericResource?: string[];
  genericResourceAdd?: string[];
  genericResourceRm?: string[];
  placementPrefAdd?: string[];
  placementPrefRm?: string[];
  isolation?: string;
  oomScoreAdj?: number;
  hostname?: string;
  workdir?: string;
  user?: string;
  entrypoint?: string;
  readOnly?: boolean;
  tty?: boolean;
  init?: boolean;
  capAdd?: string[];
  capDrop?: string[];
  securityOpt?: string[];
  limitCpu?: number;
  limitMemory?: number;
  limitPids?: number;
  reserveCpu?: number;
  reserveMemory?: number;
  replicasMaxPerNode?: number;
  restartCondition?: string;
  restartDelay?: number;
  restartMaxAttempts?: number;
  restartWindow?: number;
  endpointMode?: string;
  stopGracePeriod?: number;
  stopSignal?: string;
  healthcheck: boolean;
  updateParallelism?: number;
  updateDelay?: number;
  updateOrder?: string;
  updateFailureAction?: string;
  updateMonitor?: number;
  updateMaxFailureRatio?: number;
  rollbackParallelism?: number;
  rollbackDelay?: number;
  rollbackOrder?: string;
  rollbackFailureAction?: string;
  rollbackMonitor?: number;
  rollbackMaxFailureRatio?: number;
  logDriver?: string;
  logOpt?: string[];
  image?: string;
  args?: string;
  force?: boolean;
}

/** Adds the options specific to `service create`. */
export function createOptions(command: Command): Command {
  return command
    .option("--name <name>", "name of the service")
    .addOption(
      new Option("--mode <mode>", "service mode")
        .choices(["replicated", "global", "replicated-job", "global-job"])
        .default("replicated"),
    )
    .option(
      "-p, --publish <port>",
      "publish a port on all nodes: [PUBLISHED:]TARGET[/PROTOCOL]",
      collectPorts,
    )
    .option("-e, --env <name=value>", "set an environment variable", collect)
    .option("--env-file <file>", "read environment variables from a file", collect)
    .option("-l, --label <key=value>", "set a service label", collect)
    .option("--container-label <key=value>", "set a container label", collect)
    .option(
      "--constraint <expression>",
      "run tasks only on matching nodes, such as node.role==worker",
      collect,
    )
    .option("--placement-pref <preference>", "spread=node.labels.KEY", collect)
    .option("--network <network>", "overlay network: NAME or name=NETWORK[,alias=NAME]", collect)
    .option("--mount <mount>", "type=bind|volume|tmpfs,source=…,target=…[,readonly]", collect)
    .option(
      "--secret <secret>",
      "secret for the tasks: NAME or source=…[,target=…,uid=…,gid=…,mode=…]",
      collect,
    )
    .option(
      "--config <config>",
      "config for the tasks: NAME or source=…[,target=…,uid=…,gid=…,mode=…]",
      collect,
    )
    .option("--host <name:address>", "add an /etc/hosts entry", collect)
    .option("--dns <address>", "DNS server", collect)
    .option("--dns-option <option>", "DNS option", collect)
    .option("--dns-search <domain>", "DNS search domain", collect)
    .option("--group <group>", "additional group", collect)
    .option("--sysctl <name=value>", "kernel parameter", collect)
    .option("--ulimit <name=soft[:hard]>", "ulimit", collectUlimits)
    .option(
      "--generic-resource <kind=n>",
      "generic resources or CDI devices to reserve, such as nvidia.com/gpu=1",
      collect,
    );
}

/** Adds the options specific to `service update`. Call it after {@link specOptions}, because it negates some of those. */
export function changeOptions(command: Command): Command {
  command
    .option("--image <image>", "new image")
    .option("--args <words>", "new command arguments")
    .option("--force", "replace all tasks, even if nothing changed")
    .option("--rollback", "roll back to the service's previous configuration")
    .option("--no-read-only", "mount the root file system writable")
    .option("--no-tty", "do not allocate a TTY")
    .option("--no-init", "do not run an init process")
    .option("--no-privileged", "run without extended privileges")
    .option("--publish-add <port>", "publish an additional port", collectPorts)
    .option("--publish-rm <port>", "stop publishing a target port", collectPorts);
  const pairs: [string, string, string][] = [
    ["env", "name=value", "environment variable"],
    ["label", "key=value", "service label"],
    ["container-label", "key=value", "container label"],
    ["constraint", "expression", "constraint"],
    ["network", "network", "network"],
    ["mount", "mount", "mount"],
    ["secret", "secret", "secret, as NAME or source=…,target=…"],
    ["config", "config", "config, as NAME or source=…,target=…"],
    ["host", "name:address", "/etc/hosts entry"],
    ["dns", "address", "DNS server"],
    ["dns-option", "option", "DNS option"],
    ["dns-search", "domain", "DNS search domain"],
    ["group", "group", "supplementary group"],
    ["sysctl", "name=value", "kernel parameter"],
    ["generic-resource", "kind=n", "generic resource"],
    ["placement-pref", "preference", "placement preference"],
  ];
  for (const [name, value, what] of pairs) {
    command.option(`--${name}-add <${value}>`, `add or change: ${what}`, collect);
    command.option(`--${name}-rm <${name === "mount" ? "target" : "key"}>`, `remove: ${what}`, collect);
  }
  return command
    .option("--ulimit-add <name=soft[:hard]>", "add or change: ulimit", collectUlimits)
    .option("--ulimit-rm <name>", "remove: ulimit", collect);
}

/** Options that `service create` and `service update` share. */
export function specOptions(command: Command): Command {
  command
    .option("--replicas <n>", "number of replicas", parseWholeNumber)
    .option("--replicas-max-per-node <n>", "maximum replicas per node; 0 for unlimited", parseWholeNumber)
    .option("--max-concurrent <n>", "maximum number of concurrent job tasks", parseWholeNumber)
    .option("--hostname <name>", "container hostname")
    .option("-w, --workdir <dir>", "working directory")
    .option("-u, --user <user>", "user and optional group, by name or ID")
    .option("--entrypoint <command>", "override the image's default")
    .option("--read-only", "mount the root file system read-only")
    .option("-t, --tty", "allocate a TTY")
    .option("--init", "run an init process that forwards signals and reaps processes")
    .option("--cap-add <capability>", "add a capability", collect)
    .option("--cap-drop <capability>", "drop a capability", collect)
    .option("--security-opt <option>", "security option, such as no-new-privileges", collect);
  for (const option of SERVICE_OPTIONS) command.addOption(flagOf(option));
  command
    .option("--limit-cpu <cores>", "CPU limit, such as 1.5", parseCpus)
    .option("--limit-memory <bytes>", "memory limit", parseSize)
    .option("--limit-pids <n>", "maximum number of processes", parseWholeNumber)
    .option("--reserve-cpu <cores>", "CPUs to reserve on the node", parseCpus)
    .option("--reserve-memory <bytes>", "memory to reserve on the node", parseSize)
    .addOption(
      new Option("--restart-condition <when>", "when to restart tasks that exit").choices([
        "none",
        "on-failure",
        "any",
      ]),
    )
    .option("--restart-delay <duration>", "delay before a task is restarted", parseDuration)
    .option("--restart-max-attempts <n>", "maximum number of restarts", parseWholeNumber)
    .option("--restart-window <duration>", "time window for counting restart attempts", parseDuration)
    .addOption(
      new Option("--endpoint-mode <mode>", "service discovery mode: virtual IP or DNS round robin").choices([
        "vip",
        "dnsrr",
      ]),
    )
    .option(
      "--stop-grace-period <duration>",
      "grace period between the stop signal and SIGKILL",
      parseDuration,
    )
    .option("--stop-signal <signal>", "override the image's default");
  healthcheckOptions(command)
    .option("--no-resolve-image", "do not resolve the image's tag to a digest")
    .option("--with-registry-auth", "send your registry credentials to the nodes that run the service")
    .option("--isolation <isolation>", "isolation technology; Linux supports only default")
    .option("--oom-score-adj <n>", "OOM score adjustment, -1000 to 1000", parseOomScore)
    .option("--log-driver <driver>", "log driver")
    .option("--log-opt <name=value>", "log driver option", collect);
  for (const [kind, what, actions] of [
    ["update", "changed", ["pause", "continue", "rollback"]],
    ["rollback", "rolled back", ["pause", "continue"]],
  ] as const) {
    command
      .option(
        `--${kind}-parallelism <n>`,
        `maximum number of tasks ${what} at once (default: 1; 0 for all)`,
        parseWholeNumber,
      )
      .option(`--${kind}-delay <duration>`, "delay between batches of tasks", parseDuration)
      .addOption(
        new Option(
          `--${kind}-order <order>`,
          "whether to stop the old task or start the new one first",
        ).choices(["stop-first", "start-first"]),
      )
      .addOption(
        new Option(`--${kind}-failure-action <action>`, "action to take if too many tasks fail").choices(
          actions,
        ),
      )
      .option(`--${kind}-monitor <duration>`, "how long to monitor each new task for failure", parseDuration)
      .option(`--${kind}-max-failure-ratio <ratio>`, "tolerated failure ratio, 0 to 1", parseRatio);
  }
  return command;
}
