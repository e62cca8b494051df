// The `docker run` options that Creel's services support and Docker's do not. Each row defines the CLI flag, compose key, API
// field, validation, required role and minimum release.

/** The API value type of each kind of option. `numbers` is a list such as `0-1,3`. */
export interface OptionValues {
  flag: boolean;
  bytes: number;
  text: string;
  numbers: string;
  devices: { PathOnHost: string; PathInContainer?: string; CgroupPermissions?: string }[];
}

interface Row {
  type: keyof OptionValues;
  /** The allowed values of a `text` option. */
  choice?: { name: string; values: readonly string[] };
  /** The flag of `creel service create` and `update`. The name has no leading dashes. */
  flag: readonly [name: string, argument: string, help: string];
  composeKey: string;
  /** The minimum role that may set the option. Values that grant root always require an admin. */
  role: "deployer" | "admin";
  /** The option grants root on a node: with any value (`true`), or with the given value. */
  givesRoot?: true | string;
}

const HOST_ACCESS = "(requires swarm update --host-access)";

/** Keyed by the field name in the API's `ContainerSpec`. The stored name is the same with a lowercase first letter. */
const ROWS = {
  Privileged: {
    type: "flag",
    flag: ["privileged", "", `run with extended privileges ${HOST_ACCESS}`],
    composeKey: "privileged",
    role: "admin",
    givesRoot: true,
  },
  Devices: {
    type: "devices",
    flag: ["device", "<device>", `add a device of the node: HOST[:CONTAINER][:rwm] ${HOST_ACCESS}`],
    composeKey: "devices",
    role: "admin",
    givesRoot: true,
  },
  ShmSize: {
    type: "bytes",
    flag: ["shm-size", "<bytes>", "size of /dev/shm"],
    composeKey: "shm_size",
    role: "deployer",
  },
  PidMode: {
    type: "text",
    choice: { name: "PID mode", values: ["host"] },
    flag: ["pid", "<mode>", `PID namespace: host ${HOST_ACCESS}`],
    composeKey: "pid",
    role: "admin",
    givesRoot: "host",
  },
  IpcMode: {
    type: "text",
    choice: { name: "IPC mode", values: ["private", "shareable", "none", "host"] },
    flag: ["ipc", "<mode>", "IPC mode: private, shareable, none or host"],
    composeKey: "ipc",
    role: "deployer",
    givesRoot: "host",
  },
  CpusetMems: {
    type: "numbers",
    flag: ["cpuset-mems", "<nodes>", "memory nodes that tasks may use, such as 0-1,3"],
    composeKey: "cpuset_mems",
    role: "deployer",
  },
} as const satisfies Record<string, Row>;

/** The rows with their exact types. */
export type OptionRows = typeof ROWS;
/** An option's name in the API. */
export type OptionName = keyof OptionRows;
/** The options in the API's format. */
export type OptionFields = { [N in OptionName]?: OptionValues[OptionRows[N]["type"]] };

/** A row, with its names in the API and in the store. */
export interface ServiceOption extends Row {
  name: OptionName;
  composeKey: OptionRows[OptionName]["composeKey"];
  stored: Uncapitalize<OptionName>;
}

/** All options. */
export const SERVICE_OPTIONS = Object.entries<Row>(ROWS).map(([name, row]) => ({
  ...row,
  name,
  stored: name.charAt(0).toLowerCase() + name.slice(1),
})) as readonly ServiceOption[];

/** Builds an object from the entry that `entry` returns for each option, skipping undefined. */
export function byOption<T>(entry: (option: ServiceOption) => [string, T] | undefined): Record<string, T> {
  return Object.fromEntries(SERVICE_OPTIONS.map(entry).filter((each) => each !== undefined));
}

/** Whether a value differs from an option's empty default. */
export const isSet = (value: unknown): boolean => (Array.isArray(value) ? value.length > 0 : Boolean(value));
