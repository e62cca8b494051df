import type { Builder } from "@creel/builder";
import type { Clock, Logger } from "@creel/shared";
import type { Finding } from "@creel/shared/api/doctor";
import type { OwnFiles } from "@creel/shared/api/system";
import type { NodeResources, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { RegistryOptions } from "@creel/shared/gen/engine/v1/engine.ts";
import type { Guard } from "./access/access.ts";
import type {
  AuditBackend,
  ClusterBackend,
  EngineBackend,
  MembershipBackend,
  MetricsBackend,
} from "./backend/backend.ts";
import type { EventHub } from "./backend/events.ts";

/** What GET /info and GET /version report besides the engine's own information. */
export interface NodeFacts {
  /** Creel's version. */
  version: string;
  commit: string;
  /** Id of this engine, generated at its first start. */
  id: string;
  /** Engine labels, `name=value`. */
  labels: string[];
  genericResources: Pick<NodeResources, "generic" | "named">;
  debug: boolean;
}

/** The dependencies of all routes. */
export interface ApiContext {
  engine: EngineBackend;
  builder: Builder;
  /** Whether clients may grant builds `security.insecure`. */
  allowInsecureBuilds?: boolean;
  cluster: ClusterBackend;
  membership: MembershipBackend;
  audit: AuditBackend;
  events: EventHub;
  facts: NodeFacts;
  metrics: MetricsBackend;
  clock: Clock;
  logger: Logger;
  /** The guards that check each call in addition to the caller's role, in order. */
  guards?: readonly Guard[];
  /** The names of the authorization plugins among the guards. */
  authorizationPlugins?(): string[];
  /** Measures the files in the data root that are not the engine's objects. */
  measureOwnFiles?(): Promise<OwnFiles>;
  /** Records which tags are removed with a stack's history. */
  stackTags?: {
    add(tag: string, stack: string): Promise<void>;
    forget(tag: string): Promise<void>;
    has(tag: string, digest: string): Promise<boolean>;
  };
  /** For a limited user, whose view hides registry credentials: the services whose credentials their lookups may use. */
  ownServices?(): Promise<Service[]>;
  /** Checks the machine, as `creel doctor` does there. */
  examineMachine?(): Promise<Finding[]>;
  /** Tells the leader that this machine is about to shut down; resolves after the handover. */
  expectShutdown?(): Promise<void>;
  /** Resolves when this manager's user-facing port reflects the latest change to the users. */
  userPortSettled?(): Promise<void>;
  /** The current host name. */
  hostname(): string;
  /** Problems of the daemon that GET /info reports with the engine's. */
  warnings(): string[];
  /** The current registry settings, which each request to the engine includes. */
  registry(): RegistryOptions;
}
