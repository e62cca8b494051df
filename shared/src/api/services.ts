import type { FilterQuery, ItemOf, LogQuery, Output, Shown, Stored, VersionQuery, With } from "./common.ts";
import type { ServiceBody, ServiceContainer, TaskTemplate } from "./service-spec.ts";

type Container = Shown<ServiceContainer>;
type Template = Shown<TaskTemplate>;
type Spec = Shown<ServiceBody>;

/** A secret of a service, and its file. */
export type SecretReference = With<ItemOf<Container["Secrets"]>, "SecretID" | "SecretName">;
/** A config of a service, and its file. */
export type ConfigReference = With<ItemOf<Container["Configs"]>, "ConfigID" | "ConfigName">;
/** A network of a service's tasks. */
export type Attachment = With<ItemOf<Template["Networks"]>, "Target">;
/** A published port of a service. */
export type PortConfig = With<ItemOf<NonNullable<Spec["EndpointSpec"]>["Ports"]>, "Protocol" | "TargetPort">;
/** A resource that a node offers or a task reserves, such as a GPU. */
export type GenericResource = ItemOf<
  NonNullable<NonNullable<Template["Resources"]>["Reservations"]>["GenericResources"]
>;

/** The container of a service's tasks. */
export interface ContainerSpec extends Container {
  Image: string;
  Secrets?: SecretReference[];
  Configs?: ConfigReference[];
}

/** What a task runs, and where it may run. */
export interface TaskSpec extends Template {
  ContainerSpec: ContainerSpec;
  Networks?: Attachment[];
}

/** A service spec as it appears in responses. It can be sent back in an update. */
export interface ServiceSpec extends Spec {
  Name: string;
  TaskTemplate: TaskSpec;
  Mode: NonNullable<Spec["Mode"]>;
  EndpointSpec?: { Mode?: string; Ports?: PortConfig[] };
}

/** A service. */
export interface Service extends Stored {
  Spec: ServiceSpec;
  PreviousSpec?: ServiceSpec;
  Endpoint: {
    Spec: NonNullable<ServiceSpec["EndpointSpec"]>;
    Ports?: PortConfig[];
    VirtualIPs?: { NetworkID: string; Addr: string }[];
  };
  UpdateStatus?: { State: string; Message: string; StartedAt?: string; CompletedAt?: string };
  JobStatus?: { JobIteration: { Index: number }; LastExecution: string };
  /** Only in a list with `status`. */
  ServiceStatus?: {
    RunningTasks: number;
    DesiredTasks: number;
    CompletedTasks: number;
    /** Creel extension: the service is scaled to zero, and no tasks are desired until it wakes. */
    Asleep?: boolean;
    /** Creel extension: no tasks are desired until the service is started. */
    Stopped?: boolean;
  };
}

/** Warnings and details about a change to a service. */
export interface ServiceNotes {
  Warnings: string[] | null;
  /** With `details`: where the image is from. */
  ImageSource?: string;
}

/** Creel's additional query parameters for creating or updating a service. */
export type ImageQuery = {
  /** When the image's tag is looked up; by default if the image has changed. */
  resolveImage?: "always" | "changed" | "never";
  details?: boolean;
};

/** One human-readable item of a service's resolved policy. */
export interface PolicyFact {
  /** Such as `updates`. It repeats for each volume, check and dependency. */
  Name: string;
  Value: string;
  Reason: string;
  /** A guess can be overridden with a label. */
  Guess: boolean;
}

type RollbackQuery = {
  /**
   * Creel extension: the previous spec is the one from before the last change that did more than scale, with the current replica
   * count. There is none after a rollback.
   */
  skipScaling?: boolean;
};

/** The REST routes of services. */
export interface ServiceApi {
  "GET /services": {
    query: FilterQuery & { status?: boolean; insertDefaults?: boolean };
    response: Service[];
  };
  "POST /services/create": {
    /** `valuesFrom`: as `ValuesFrom` of a deployment, separated by commas. */
    query: ImageQuery & { valuesFrom?: string };
    body: ServiceBody;
    response: ServiceNotes & { ID: string };
    status: 201;
  };
  "GET /services/:id": { query: RollbackQuery & { insertDefaults?: boolean }; response: Service };
  "POST /services/:id/update": {
    query: VersionQuery &
      ImageQuery &
      RollbackQuery & { rollback?: "previous"; registryAuthFrom?: "spec" | "previous-spec" };
    body: ServiceBody;
    response: ServiceNotes;
  };
  /** Returns a service's resolved policy, with the reason for each item. */
  "GET /creel/services/:id/policy": { response: PolicyFact[] };
  /** Replaces the service's tasks, and changes nothing else. */
  "POST /creel/services/:id/restart": {
    query: {
      /** Restarts the containers of a service of `creel up` one after another, with their files. */
      keepContainers?: boolean;
    };
    status: 204;
  };
  /** Stops one replica's task, and then starts another. A service of `creel up` keeps the container. */
  "POST /creel/services/:id/replicas/:slot/restart": { status: 204 };
  /** Sends a signal to each running task of the service, or to that of one replica. `Error` is set for a task that failed. */
  "POST /creel/services/:id/kill": {
    query: { signal: string; slot?: number | undefined };
    response: { Tasks: { ID: string; Name: string; Error?: string | undefined }[] };
  };
  /** Stops the service's tasks. It keeps its number of replicas, and a service of `creel up` also its containers. */
  "POST /creel/services/:id/stop": { status: 204 };
  /** Starts a stopped service, and replicas that have exited. */
  "POST /creel/services/:id/start": { status: 204 };
  /** Wakes a service that sleeps, and keeps it awake for at least a minute. Repeat it to wait for the service, or to keep it longer. */
  "POST /creel/services/:id/wake": { response: { State: "awake" | "waking" | "failed" } };
  "DELETE /services/:id": { status: 200 };
  "GET /services/:id/logs": { query: LogQuery; media: Output };
  /**
   * Returns the logs of a service, task or stack in time order, including the retained logs of removed tasks. `service` may end
   * with a slot, as in `web.2`. `grep` is a regular expression that lines must match. The output is always multiplexed, and
   * `details` includes the task's name. A line without a task reports missing logs.
   */
  "GET /creel/logs": {
    query: LogQuery & { service?: string[]; stack?: string; grep?: string };
    media: Output;
  };
}
