import { type Static, Type } from "./schema.ts";

const Text = Type.Optional(Type.String());
const Flag = Type.Optional(Type.Boolean());
const integer = (minimum: number, maximum?: number) => Type.Optional(Type.Integer({ minimum, maximum }));

/** A command that the node runs in a task's container. */
const HookSchema = Type.Object({
  Command: Type.Array(Type.String()),
  Env: Type.Optional(Type.Array(Type.String())),
  User: Text,
  WorkingDir: Text,
  Privileged: Flag,
});
/** An item of `PostStart` or `PreStop`. */
export type Hook = Static<typeof HookSchema>;

const DiskRates = Type.Optional(
  Type.Array(Type.Object({ Path: Type.String(), Rate: Type.Integer({ minimum: 0 }) })),
);

/** Options of `docker run` that Docker's services lack. They have the names and meanings of Docker's HostConfig. */
export const RunOptionsSchema = Type.Object({
  CpuShares: integer(0),
  CpusetCpus: Text,
  MemoryReservation: integer(0),
  MemorySwap: integer(-1),
  MemorySwappiness: integer(0, 100),
  OomKillDisable: Flag,
  BlkioWeight: integer(0, 1000),
  /** This weight and the four rate limits apply only on nodes that have the device. */
  BlkioWeightDevice: Type.Optional(
    Type.Array(Type.Object({ Path: Type.String(), Weight: Type.Integer({ minimum: 0, maximum: 1000 }) })),
  ),
  BlkioDeviceReadBps: DiskRates,
  BlkioDeviceWriteBps: DiskRates,
  BlkioDeviceReadIOps: DiskRates,
  BlkioDeviceWriteIOps: DiskRates,
  DeviceCgroupRules: Type.Optional(Type.Array(Type.String())),
  Domainname: Text,
  UtsMode: Text,
  CgroupnsMode: Text,
  CgroupParent: Text,
  UsernsMode: Text,
  Runtime: Text,
  /** The image's entrypoint is not used. */
  ClearEntrypoint: Flag,
  NoNetwork: Flag,
  /** The socket of its node's API is mounted at /var/run/docker.sock. */
  ApiSocket: Flag,
  /** A service: the task runs alongside one of that service's tasks, shares its network, and exits with it. */
  NetworkOf: Text,
  PidOf: Text,
  IpcOf: Text,
  /** The node creates the container; a client attaches to it and starts it. */
  StartedByClient: Flag,
  /** `NAME:ALIAS`: aliases for names on the task's networks, visible only to this task. */
  Links: Type.Optional(Type.Array(Type.String())),
  /** The task counts as running once these hooks have succeeded. */
  PostStart: Type.Optional(Type.Array(HookSchema)),
  /** These run before the stop signal. */
  PreStop: Type.Optional(Type.Array(HookSchema)),
});
/** The field `RunOptions` of a service's container. */
export type RunOptions = Static<typeof RunOptionsSchema>;

/** A file or directory uploaded with a stack. If a volume is mounted at its target, it is stored there. */
export const SentFilesSchema = Type.Object({
  /** The path as written in the compose file. */
  Source: Type.String(),
  Target: Type.String(),
  /** The ids of the stack's values that make up its FileTree (proto/creel/cluster/v1/task_options.proto). */
  Parts: Type.Array(Type.String()),
  ReadOnly: Flag,
});
/** An item of the field `SentFiles` of a service's container. */
export type SentFiles = Static<typeof SentFilesSchema>;
