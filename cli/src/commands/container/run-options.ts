import { type Command, Option } from "commander";
import { type HealthcheckOptions, healthcheckOptions } from "../../options/healthcheck.ts";
import { collectExposedPorts, collectPorts, type PublishedPort } from "../../options/ports.ts";
import { collectUlimits, type Ulimit } from "../../options/ulimits.ts";
import { collect, parseInteger, parseSize } from "../../options/values.ts";
import { type LimitOptions, limitOptions } from "./limits.ts";

/** When `run` and `create` pull the image. */
const PULL_POLICIES = ["always", "missing", "never"] as const;
type PullPolicy = (typeof PULL_POLICIES)[number];

/** Options of `run` and `create`. */
export interface RunOptions extends HealthcheckOptions, LimitOptions {
  name?: string;
  detach?: boolean;
  attach?: string[];
  interactive?: boolean;
  tty?: boolean;
  rm?: boolean;
  init?: boolean;
  detachKeys?: string;
  sigProxy?: boolean;
  cidfile?: string;
  pull?: PullPolicy;
  quiet?: boolean;
  platform?: string;
  publish?: PublishedPort[];
  publishAll?: boolean;
  expose?: string[];
  env?: string[];
  envFile?: string[];
  label?: string[];
  labelFile?: string[];
  annotation?: string[];
  volume?: string[];
  volumesFrom?: string[];
  volumeDriver?: string;
  mount?: string[];
  tmpfs?: string[];
  storageOpt?: string[];
  entrypoint?: string;
  hostname?: string;
  domainname?: string;
  user?: string;
  groupAdd?: string[];
  workdir?: string;
  network?: string[];
  networkAlias?: string[];
  link?: string[];
  ip?: string;
  ip6?: string;
  linkLocalIp?: string[];
  macAddress?: string;
  readOnly?: boolean;
  privileged?: boolean;
  capAdd?: string[];
  capDrop?: string[];
  securityOpt?: string[];
  sysctl?: string[];
  ulimit?: Ulimit[];
  device?: string[];
  deviceCgroupRule?: string[];
  gpus?: string;
  pid?: string;
  ipc?: string;
  uts?: string;
  userns?: string;
  cgroupns?: string;
  cgroupParent?: string;
  isolation?: string;
  runtime?: string;
  kernelMemory?: number;
  memorySwappiness?: number;
  oomKillDisable?: boolean;
  oomScoreAdj?: number;
  shmSize?: number;
  blkioWeightDevice?: string[];
  deviceReadBps?: string[];
  deviceWriteBps?: string[];
  deviceReadIops?: string[];
  deviceWriteIops?: string[];
  restart?: string;
  stopSignal?: string;
  stopTimeout?: number;
  dns?: string[];
  dnsOption?: string[];
  dnsSearch?: string[];
  addHost?: string[];
  logDriver?: string;
  logOpt?: string[];
}

/** Adds the arguments and options of `docker run`. */
export function runOptions(command: Command): Command {
  command
    .argument("<image>")
    .argument("[command...]")
    .passThroughOptions()
    .option("--name <name>", "name of the container")
    .option("-a, --attach <stream>", "attach only to stdin, stdout or stderr", collect)
    .option("-i, --interactive", "keep stdin open")
    .option("-t, --tty", "allocate a TTY")
    .option("--detach-keys <keys>", "keys for detaching (default: ctrl-p,ctrl-q)")
    .option("--cidfile <file>", "write the container ID to a new file")
    .option("--rm", "remove the container when it exits")
    .option("--init", "run an init process that forwards signals and reaps processes")
    .addOption(
      new Option("--pull <when>", "when to pull the image (default: missing)").choices(PULL_POLICIES),
    )
    .option("-q, --quiet", "suppress pull progress")
    .option("--platform <platform>", "platform of the image: OS/ARCH[/VARIANT]");
  addEnvironmentAndStorageOptions(command);
  addNetworkOptions(command);
  addSecurityOptions(command);
  addResourceOptions(command);
  addLifecycleOptions(command);
  return command.helpOption("--help", "display help for command");
}

function addEnvironmentAndStorageOptions(command: Command): void {
  command
    .option("-e, --env <name=value>", "set an environment variable", collect)
    .option("--env-file <file>", "read environment variables from a file", collect)
    .option("-l, --label <key=value>", "label", collect)
    .option("--label-file <file>", "read labels from a file", collect)
    .option("--annotation <key=value>", "annotation for the OCI runtime", collect)
    .option("-v, --volume <source:target[:ro]>", "mount a volume or a host directory", collect)
    .option("--volumes-from <container[:ro]>", "mount the volumes of another container", collect)
    .option("--volume-driver <driver>", "driver for new volumes")
    .option("--mount <mount>", "type=bind|volume|tmpfs|image,source=…,target=…[,readonly]", collect)
    .option("--tmpfs <path[:options]>", "mount a tmpfs", collect)
    .option("--storage-opt <name=value>", "not supported", collect)
    .option("--read-only", "mount the root file system read-only")
    .option("--entrypoint <command>", "override the image's default")
    .option("-w, --workdir <dir>", "working directory");
}

function addNetworkOptions(command: Command): void {
  command
    .option(
      "--net, --network <network>",
      "network to connect to: NAME or name=…[,alias=…][,ip=…][,ip6=…][,mac-address=…]",
      collect,
    )
    .option("--network-alias <name>", "add a network alias for the container", collect)
    .option("--link <container[:alias]>", "add a link to another container", collect)
    .option("--ip <address>", "IPv4 address on the network")
    .option("--ip6 <address>", "IPv6 address on the network")
    .option("--link-local-ip <address>", "link-local address on the network", collect)
    .option("--mac-address <address>", "MAC address on the network")
    .option("-p, --publish <port>", "[HOST_IP:][PORT[-PORT]:]TARGET[/PROTOCOL]", collectPorts)
    .option("-P, --publish-all", "publish all exposed ports")
    .option("--expose <port>", "mark a port as exposed without publishing it", collectExposedPorts)
    .option("-h, --hostname <name>", "container hostname")
    .option("--domainname <name>", "NIS domain name")
    .option("--dns <address>", "DNS server", collect)
    .option("--dns-opt, --dns-option <option>", "DNS option", collect)
    .option("--dns-search <domain>", "DNS search domain", collect)
    .option("--add-host <name:address>", "add an /etc/hosts entry", collect);
}

function addSecurityOptions(command: Command): void {
  command
    .option("-u, --user <user>", "user and optional group, by name or ID")
    .option("--group-add <group>", "additional group", collect)
    .option("--privileged", "give the container all capabilities and devices")
    .option("--cap-add <capability>", "add a capability", collect)
    .option("--cap-drop <capability>", "drop a capability", collect)
    .option("--security-opt <option>", "seccomp=…, apparmor=…, no-new-privileges", collect)
    .option("--sysctl <name=value>", "kernel parameter", collect)
    .option("--ulimit <name=soft[:hard]>", "ulimit", collectUlimits)
    .option(
      "--device <host[:container][:rwm]>",
      "add a host device, or a CDI device: VENDOR/CLASS=NAME",
      collect,
    )
    .option("--device-cgroup-rule <rule>", "additional cgroup device rule, such as 'c 10:229 rwm'", collect)
    .option("--gpus <gpus>", "GPUs to add: all, a number, or device=ID[,ID]")
    .option("--pid <mode>", "PID namespace: host or container:NAME")
    .option("--ipc <mode>", "IPC namespace: none, private, shareable, host or container:NAME")
    .option("--uts <mode>", "UTS namespace: host")
    .option("--userns <mode>", "user namespace: host")
    .option("--cgroupns <mode>", "cgroup namespace: host or private")
    .option("--cgroup-parent <cgroup>", "parent cgroup of the container")
    .option("--isolation <kind>", "isolation technology; Linux supports only default")
    .option("--runtime <name>", "OCI runtime");
}

function addResourceOptions(command: Command): void {
  limitOptions(command)
    .option("--kernel-memory <bytes>", "kernel memory limit (ignored by current kernels)", parseSize)
    .option("--memory-swappiness <n>", "memory swappiness, 0 to 100", parseInteger)
    .option("--oom-kill-disable", "disable the OOM killer")
    .option("--oom-score-adj <n>", "OOM score adjustment, -1000 to 1000", parseInteger)
    .option("--shm-size <bytes>", "size of /dev/shm", parseSize)
    .option("--blkio-weight-device <device:weight>", "block I/O weight for one device", collect)
    .option("--device-read-bps <device:bytes>", "limit a device's read rate (bytes per second)", collect)
    .option("--device-write-bps <device:bytes>", "limit a device's write rate (bytes per second)", collect)
    .option("--device-read-iops <device:n>", "limit a device's read rate (IOPS)", collect)
    .option("--device-write-iops <device:n>", "limit a device's write rate (IOPS)", collect);
}

function addLifecycleOptions(command: Command): void {
  command
    .option("--restart <policy>", "restart policy: no, on-failure[:N], always or unless-stopped")
    .option("--stop-signal <signal>", "override the image's default")
    .option("--stop-timeout <seconds>", "grace period between the stop signal and SIGKILL", parseInteger);
  healthcheckOptions(command)
    .option("--log-driver <driver>", "log driver")
    .option("--log-opt <name=value>", "log driver option", collect);
}
