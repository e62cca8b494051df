import type { ManagedPlugins, NodeFacts } from "@creel/api";
import type { Manager } from "@creel/manager";
import type { Clock, CreelError, Logger, Random } from "@creel/shared";
import type { BusProblem } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { RegistryOptions } from "@creel/shared/gen/engine/v1/engine.ts";
import type { EngineClient, HostPaths, Places, StackTags } from "@creel/worker";
import type { AuditLog } from "../audit/audit-log.ts";
import type { EngineSupervisor } from "../engine/engine-supervisor.ts";
import type { ProxySupervisor } from "../proxy/supervisor.ts";
import type { NodeAddresses } from "./addresses.ts";
import type { TaskApi } from "./task-api.ts";

/** Dependencies of a node's cluster membership. */
export interface NodeDependencies {
  /** Random; tells this creeld from that of a clone. */
  processId: string;
  engine: EngineClient;
  engineSupervisor: EngineSupervisor;
  taskApi: TaskApi;
  proxy: ProxySupervisor;
  plugins: ManagedPlugins;
  auditLog: AuditLog;
  stackTags: StackTags;
  facts: NodeFacts;
  hostname(): string;
  /** The current settings for registries, which are part of each request to the engine. */
  registry(): RegistryOptions;
  allowInsecureBuilds: boolean;
  dataRoot: string;
  places: Places;
  hostPaths: HostPaths;
  dockerSocket: string;
  busProblem(): BusProblem | undefined;
  /** Directory for the sockets on which the engine finds other nodes' images. */
  imageSocketDir: string;
  /** For the process that renews failover leases without creeld. */
  renewer: { pidfile: string; launcher: string[] };
  /** Directories for backups, restores and moves. `recovered` resolves once a previous creeld's leftovers are cleaned up. */
  volumes: { dir: string; runDir: string; engineBinary: string; recovered(): Promise<void> };
  clock: Clock;
  random: Random;
  logger: Logger;
  /** Called when this node's manager has started, and with undefined when it stops. */
  onManager(member: { manager: Manager; addresses: NodeAddresses } | undefined): void;
  /** Called after each Raft proposal of this node's manager, with its duration. */
  onProposed(ms: number): void;
  /** Called with an error after which the daemon has to exit, such as data of a newer version. */
  onFatal(error: CreelError): void;
}
