// The options of `docker run` that Creel's services have and Docker's lack. A row makes the flag, the key of compose files, the
// field of the API, its check, the role that it needs, and the releases that know it.

/** The types of options, as the API has their values. `numbers` is a list such as `0-1,3`. */
export interface OptionValues {
  flag: boolean;
  bytes: number;
  text: string;
  numbers: string;
  devices: { PathOnHost: string; PathInContainer?: string; CgroupPermissions?: string }[];
}

interface Row {
  type: keyof OptionValues;
  /** A text must be one of these. */
  choice?: { name: string; values: readonly string[] };
  /** Of `creel service create` and `update`: without dashes, its argument, and its help. */
  flag: readonly [name: string, argument: string, help: string];
  composeKey: string;
  /** The least role that may set it. What gives root is always for admins. */
  role: "deployer" | "admin";
  /** It gives root on a node: with any value, or with this one. */
  givesRoot?: true | string;
  /** For an option that a supported older release lacks. See `Feature`. */
  feature?: { what: string; level: number };
}

const HOST_ACCESS = "(requires swarm update --host-access)";

/** By their names in the API's `ContainerSpec`. They are stored under the same names with a small first letter. */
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

/** An object with an entry for each option of which `entry` makes one. */
export function byOption<T>(entry: (option: ServiceOption) => [string, T] | undefined): Record<string, T> {
  return Object.fromEntries(SERVICE_OPTIONS.map(entry).filter((each) => each !== undefined));
}

/** Whether a value is more than an option's default. */
export const isSet = (value: unknown): boolean => (Array.isArray(value) ? value.length > 0 : Boolean(value));
