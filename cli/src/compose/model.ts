import type { OptionName, OptionRows } from "@creel/shared/api/service-options";

/**
 * A compose file after reading, with all values in their long form. Keys that do not apply to a cluster are kept, so
 * that `stack config` can show them.
 */
export interface Model {
  name?: string;
  /** Only until the files are merged. */
  include?: Include[];
  services: Record<string, Service>;
  networks: Record<string, Network>;
  volumes: Record<string, Volume>;
  secrets: Record<string, FileObject>;
  configs: Record<string, FileObject>;
  [extension: `x-${string}`]: unknown;
}

/** The compose keys that are derived from the container options table. */
type OptionKeys = {
  [N in OptionName as OptionRows[N]["composeKey"]]?: {
    flag: boolean;
    bytes: string;
    text: string;
    numbers: string;
    devices: string[];
  }[OptionRows[N]["type"]];
};

export interface Service extends OptionKeys {
  image?: string;
  command?: string[];
  entrypoint?: string[];
  environment?: Record<string, string | null>;
  env_file?: EnvFile[];
  /** Only while the files are merged: by key, the unset variables that it uses, separated by commas. See fallbacks.ts. */
  unset?: Record<string, string>;
  label_file?: string[];
  labels?: Record<string, string>;
  hostname?: string;
  user?: string;
  group_add?: string[];
  working_dir?: string;
  ports?: Port[];
  volumes?: Mount[];
  tmpfs?: string[];
  networks?: Record<string, NetworkUse>;
  secrets?: FileUse[];
  configs?: FileUse[];
  healthcheck?: Healthcheck;
  logging?: { driver?: string; options?: Record<string, string> };
  dns?: string[];
  dns_search?: string[];
  dns_opt?: string[];
  extra_hosts?: string[];
  cap_add?: string[];
  cap_drop?: string[];
  sysctls?: Record<string, string>;
  ulimits?: Record<string, Ulimit>;
  credential_spec?: { config?: string; file?: string; registry?: string };
  gpus?: DeviceRequest[];
  security_opt?: string[];
  init?: boolean;
  isolation?: string;
  oom_score_adj?: number;
  platform?: string;
  read_only?: boolean;
  restart?: string;
  scale?: number;
  stdin_open?: boolean;
  stop_grace_period?: string;
  stop_signal?: string;
  tty?: boolean;
  deploy?: Deploy;
  profiles?: string[];
  depends_on?: Record<string, Dependency>;
  build?: Build;
  pull_policy?: string;
  pull_refresh_after?: string;
  container_name?: string;
  links?: string[];
  external_links?: string[];
  pre_start?: PreStartHook[];
  post_start?: Hook[];
  pre_stop?: Hook[];
  expose?: string[];
  network_mode?: string;
  volumes_from?: string[];
  cpus?: string;
  cpu_quota?: number;
  cpu_period?: number;
  cpu_shares?: number;
  cpuset?: string;
  mem_limit?: string;
  mem_reservation?: string;
  memswap_limit?: string;
  mem_swappiness?: number;
  pids_limit?: number;
  oom_kill_disable?: boolean;
  blkio_config?: { weight?: number; weight_device?: { path: string; weight: number }[] } & {
    [Key in `device_${"read" | "write"}_${"bps" | "iops"}`]?: { path: string; rate: number }[];
  };
  mac_address?: string;
  use_api_socket?: boolean;
  cgroupns_mode?: string;
  device_cgroup_rules?: string[];
  domainname?: string;
  uts?: string;
  cgroup?: string;
  cgroup_parent?: string;
  userns_mode?: string;
  runtime?: string;
  [ignored: string]: unknown;
}

export interface Hook {
  command: string[];
  user?: string;
  privileged?: boolean;
  working_dir?: string;
  environment?: Record<string, string | null>;
}

export interface PreStartHook extends Partial<Hook> {
  image?: string;
  per_replica?: boolean;
}

export interface Include {
  path: string[];
  project_directory?: string;
  env_file?: string[];
}

export interface Dependency {
  condition?: "service_started" | "service_healthy" | "service_completed_successfully";
  restart?: boolean;
  required?: boolean;
}

export interface Build {
  /** A folder or a URL. */
  context?: string;
  /** By name: a folder, a URL, `docker-image://NAME` or `service:KEY`. */
  additional_contexts?: Record<string, string>;
  entitlements?: string[];
  privileged?: boolean;
  /** The parse error of this section. Present only until the files are merged. */
  error?: string;
  dockerfile?: string;
  dockerfile_inline?: string;
  args?: Record<string, string | null>;
  extra_hosts?: string[];
  labels?: Record<string, string>;
  network?: string;
  no_cache?: boolean;
  pull?: boolean;
  secrets?: FileUse[];
  shm_size?: number;
  /** SSH agent sockets by id. An empty value means the user's agent. */
  ssh?: Record<string, string>;
  tags?: string[];
  target?: string;
  [other: string]: unknown;
}

export interface EnvFile {
  path: string;
  required?: boolean;
  format?: string;
}

export interface Port {
  target: number;
  published?: number;
  protocol?: string;
  mode?: string;
  /** The only address of the nodes on which the port is published. */
  host_ip?: string;
}

export interface Mount {
  type: string;
  source?: string;
  target: string;
  read_only?: boolean;
  bind?: { propagation?: string; create_host_path?: boolean; recursive?: unknown };
  volume?: { nocopy?: boolean; subpath?: string };
  tmpfs?: { size?: number; mode?: number };
  image?: { subpath?: string };
}

export interface NetworkUse {
  ipv4_address?: string;
  ipv6_address?: string;
  link_local_ips?: string[];
  mac_address?: string;
  interface_name?: string;
  /** The network with the highest priority gets the service's `mac_address`. */
  priority?: number;
  aliases?: string[];
  driver_opts?: Record<string, string>;
}

export interface FileUse {
  source: string;
  target?: string;
  uid?: string;
  gid?: string;
  mode?: number;
}

export interface Healthcheck {
  test?: string[];
  interval?: string;
  timeout?: string;
  start_period?: string;
  start_interval?: string;
  retries?: number;
  disable?: boolean;
}

export interface Ulimit {
  soft: number;
  hard: number;
}

/** Devices to reserve. A count of -1, or none, means all. */
export interface DeviceRequest {
  driver?: string;
  count?: number;
  device_ids?: string[];
  capabilities?: string[];
}

export interface Deploy {
  mode?: string;
  replicas?: number;
  labels?: Record<string, string>;
  endpoint_mode?: string;
  update_config?: UpdateConfig;
  rollback_config?: UpdateConfig;
  restart_policy?: { condition?: string; delay?: string; max_attempts?: number; window?: string };
  placement?: { constraints?: string[]; preferences?: { spread: string }[]; max_replicas_per_node?: number };
  resources?: {
    limits?: { cpus?: string; memory?: string; pids?: number };
    reservations?: {
      cpus?: string;
      memory?: string;
      devices?: DeviceRequest[];
      generic_resources?: { discrete_resource_spec?: { kind: string; value: number } }[];
    };
  };
}

export interface UpdateConfig {
  parallelism?: number;
  delay?: string;
  failure_action?: string;
  monitor?: string;
  max_failure_ratio?: number;
  order?: string;
}

export interface Network {
  name?: string;
  external?: boolean;
  driver?: string;
  driver_opts?: Record<string, string>;
  ipam?: {
    driver?: string;
    config?: {
      subnet?: string;
      gateway?: string;
      ip_range?: string;
      aux_addresses?: Record<string, string>;
    }[];
  };
  internal?: boolean;
  attachable?: boolean;
  enable_ipv6?: boolean;
  labels?: Record<string, string>;
}

export interface Volume {
  name?: string;
  external?: boolean;
  driver?: string;
  driver_opts?: Record<string, string>;
  labels?: Record<string, string>;
}

/** A secret or config. Its data comes from a file, a variable or the compose file itself, or exists in the cluster. */
export interface FileObject {
  name?: string;
  external?: boolean;
  file?: string;
  environment?: string;
  content?: string;
  /** Only while the files are merged: the unset variables in `content`, separated by commas. See fallbacks.ts. */
  unset?: string;
  labels?: Record<string, string>;
  driver?: string;
  driver_opts?: Record<string, string>;
  template_driver?: string;
}
