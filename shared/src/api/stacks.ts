import { type Canary, type CanaryOutline, PercentSchema, type PromoteBody } from "./canaries.ts";
import type { Tar } from "./common.ts";
import { NetworkCreateSchema } from "./networks.ts";
import type { PlanResponse } from "./plan.ts";
import { OpenPreviewSchema } from "./previews.ts";
import { maybe, Nanos, type Static, Type } from "./schema.ts";
import { DataSpecSchema } from "./secrets.ts";
import { ServiceSpecSchema } from "./service-spec.ts";
import type { PolicyFact } from "./services.ts";
import { RecordSchema, type ScopedObject, type StackMemory, StackTargetSchema } from "./stack-records.ts";

/** Further exposed ports of a service are ignored. */
export const MAX_EXPOSED_PORTS = 256;
/** How many ignored settings of a service are stored, and the length of each. */
export const MAX_IGNORED = { count: 20, length: 500 };

const Text = maybe(Type.String({ maxLength: 4_096 }));
const Flag = maybe(Type.Boolean());
/** A secret or config, given inline as `Data` or by the id of one of the stack's values. */
const FileSchema = Type.Object({ ...DataSpecSchema.fields, Value: Text });

const DependencySchema = Type.Object({
  Service: Type.String(),
  Condition: Type.Union([Type.Literal("started"), Type.Literal("healthy"), Type.Literal("completed")]),
  /** The dependent's tasks are replaced when that service changes. */
  Restart: Flag,
  /** The dependent is deployed even if that service fails. */
  Optional: Flag,
});

const FallbackSchema = Type.Object({
  /** Such as `command`, `ports`, `env_file`, `environment.NAME`, `deploy.labels.NAME` or `configs.PATH`. */
  Key: Type.String({ maxLength: 4_096 }),
  /** The unset variable. For `env_file`, the source that may lack any variable: a missing file, or `creel env`. */
  Unset: Type.String({ maxLength: 4_096 }),
});
/** A key of the compose file that has a default, or nothing, in place of a variable's value. */
export type Fallback = Static<typeof FallbackSchema>;

const DroppedSettingSchema = Type.Object({
  /** The compose key, such as `runtime`. */
  Key: Type.String({ maxLength: MAX_IGNORED.length }),
  Warning: Type.String({ maxLength: MAX_IGNORED.length }),
});
/** A setting that the client has left out of a spec, and without which the containers have more access. */
export type DroppedSetting = Static<typeof DroppedSettingSchema>;

const StackServiceSchema = Type.Object({
  /** Refers to networks, secrets and configs by name. */
  Spec: ServiceSpecSchema,
  DependsOn: maybe(Type.Array(DependencySchema)),
  /** File and line, for errors. */
  Origin: Text,
  /** The image that this manager has just built for the service. */
  ImageID: Text,
  /** A digest of the build's inputs. If an earlier deployment has the same digest, its image is reused. */
  BuildInputs: Text,
  /**
   * The image is built from the project's source. On failure, the service is rolled back even if it has written to its volumes.
   */
  OwnImage: Flag,
  /** As in the header X-Registry-Auth. */
  RegistryAuth: maybe(Type.String()),
  /** A job that may turn out to be a server, so the deployment waits at most a minute for it. */
  MayKeepRunning: Flag,
  /** A task that exits with code 0 counts as done, although the service has no restart policy. */
  MayEnd: Flag,
  /** The TCP ports in `expose`. A replacement is not ready until it listens on those that its predecessor served. */
  ExposedPorts: maybe(Type.Array(Type.Integer({ minimum: 1, maximum: 65_535 }))),
  /** The settings that the client has left out of `Spec`, each with the cause. They become risks in the status. */
  Ignored: maybe(Type.Array(Type.String({ maxLength: MAX_IGNORED.length }))),
  /** The deployment is refused unless the service already runs without these. */
  DroppedIsolation: maybe(Type.Array(DroppedSettingSchema)),
  /** One that replaces a running value is a loss. */
  Fallbacks: maybe(Type.Array(FallbackSchema)),
  /** The container ports that are published on all addresses only because that is the default. Only these can be a loss. */
  UndeclaredPorts: maybe(Type.Array(Type.Integer({ minimum: 1, maximum: 65_535 }))),
});
/** A service in the body of a deployment. */
export type StackService = Static<typeof StackServiceSchema>;

const CommitSchema = Type.Object({
  ID: Type.String({ maxLength: 64 }),
  Subject: Type.String({ maxLength: 200 }),
  /** The working tree had uncommitted changes. */
  Dirty: Type.Boolean(),
});
/** The git commit of a project's folder. */
export type Commit = Static<typeof CommitSchema>;

const common = {
  /** The author, used if the connection does not identify a user. */
  Author: maybe(Type.String({ maxLength: 200 })),
  /** How long a service may make no progress; 0 means no limit. */
  Timeout: Nanos,
  /** How long new versions are monitored, unless a service sets `Monitor`; absent: 20 s. */
  Probation: Nanos,
};

/** The body of POST /creel/stacks/{name}/deploy and /plan. Each object has the stack's label. */
export const DeploySchema = Type.Object({
  Networks: maybe(Type.Array(NetworkCreateSchema)),
  Secrets: maybe(Type.Array(FileSchema)),
  Configs: maybe(Type.Array(FileSchema)),
  Services: Type.Array(StackServiceSchema),
  /** Base 64. The id of each is STACK/SHA256 of its data. */
  Values: maybe(Type.Array(Type.String())),
  /** The stacks whose `creel env` values replace the placeholders in `Services` and `Data`. Earlier stacks take precedence. */
  ValuesFrom: maybe(Type.Array(Type.String({ maxLength: 63 }))),
  /** Removes the stack's other services. */
  Prune: Flag,
  /** Cancels earlier deployments, skips the probation, and does not roll back on failure. */
  Now: Flag,
  /** Gives the new version this share of the visitors, in percent, until it is promoted. */
  Canary: maybe(PercentSchema),
  /** Rejects the deployment if a setting cannot take effect. */
  Strict: Flag,
  /** Allows deploying onto Creel's outdated volumes after the stack was migrated back to Docker. */
  AcceptOutdated: Flag,
  /** The names of the losses that the deployment may cause. Any other loss rejects it. */
  AcceptLosses: maybe(Type.Array(Type.String({ maxLength: 4_096 }))),
  /** `Services` is only a subset of the stack's services. */
  Partial: Flag,
  /** Other services of the stack that are removed, also with `Partial`. */
  Remove: maybe(Type.Array(Type.String())),
  /** Services whose tasks are replaced even if nothing has changed. */
  Recreate: maybe(Type.Array(Type.String())),
  /** Volumes that a node must have already. */
  ExternalVolumes: maybe(Type.Array(Type.String())),
  Record: maybe(RecordSchema),
  Target: maybe(StackTargetSchema),
  Commit: maybe(CommitSchema),
  /** Creates the stack as a preview, or renews an existing preview. */
  Preview: maybe(OpenPreviewSchema),
  ...common,
});
/** A complete deployment request. */
export type DeployBody = Static<typeof DeploySchema>;

/** The body of POST /creel/stacks/{name}/rollback. */
export const RollbackSchema = Type.Object({
  /** The number of the deployment to restore; absent: the one before the current one. */
  To: maybe(Type.Integer({ minimum: 1 })),
  /** Leaves the jobs without a schedule as they are. */
  SkipJobs: Flag,
  /** The names of the losses that the rollback may cause. It avoids the others by keeping that part of the stack. */
  AcceptLosses: maybe(Type.Array(Type.String({ maxLength: 4_096 }))),
  /** Whether to keep today's secrets and variables, or to restore the old ones. Required if the plan has `ChangedValues`. */
  Values: maybe(Type.Union([Type.Literal("keep"), Type.Literal("restore")])),
  ...common,
});

/** A request to roll back. */
export type RollbackBody = Static<typeof RollbackSchema>;

/** The body of POST /creel/stacks/{name}/cancel. */
export const CancelSchema = Type.Object({
  /** The deployment to cancel; absent: all that have not ended. */
  Number: maybe(Type.Integer({ minimum: 1, maximum: Number.MAX_SAFE_INTEGER })),
  /** Stops and removes their running jobs, even if the deployment has ended. */
  KillJobs: Flag,
  Author: common.Author,
});

/** The body of POST /creel/stacks/{name}/values. */
export const StackValueSchema = Type.Object({ Data: Type.String() });

/** The body of POST /creel/stacks/{name}/paths. */
export const PathsSchema = Type.Object({ Paths: Type.Array(Type.String({ maxLength: 4_096 })) });

/** The information about the nodes that a client needs before deploying. */
export interface StackPaths {
  /** `Paths`: the requested paths that exist on the node; absent if unknown. A deployer sees only granted paths. */
  Nodes: {
    ID: string;
    Hostname: string;
    Paths?: string[];
    /** It is drained or paused. */
    Unavailable?: boolean;
    /** A fingerprint for each path: empty if the path has no content, and equal on nodes that share it. */
    Contents?: Record<string, string>;
  }[];
  /** The volumes of any node whose names begin with the stack's. */
  Volumes: string[];
  /** The other stacks, except previews, and the directories that were created for their data. Only for admins. */
  Others?: {
    Project?: string;
    /** The project's directory (HOST:PATH) in its last deployment, and in those that created a directory. */
    Folders?: string[];
    Created: string[];
  }[];
  /** The caller is a deployer. */
  Limited?: boolean;
  /** Always true: the manager honours `Strict` in a deployment. */
  SupportsStrict: boolean;
  /** Always true: the manager checks deployments for losses, and honours `AcceptLosses`. Clients of 0.8.0 read it. */
  ChecksLosses?: boolean;
  /** Always true: the manager honours `Canary`. Clients of 0.8.0 read it. */
  SupportsCanaries?: boolean;
  /** The build nodes, in order of preference. `Problem`: why one cannot build now. */
  BuildNodes: { ID: string; Hostname: string; Problem?: string }[];
  /** Always empty: every manager can run deployments. */
  OutdatedManagers: string[];
  Memory: StackMemory;
}

/** One change that a deployment makes. */
export interface StackChange {
  Kind: "network" | "secret" | "config" | "service";
  Name: string;
  /** The id of an updated service. */
  ID?: string;
  /** `replace`: a service is removed and created again, since it becomes a job or stops being one. */
  Action: "create" | "update" | "replace" | "remove";
  /** The differences: fields, image, files, secrets and configs. */
  Details: string[];
  /** The differences as compose keys, such as `environment.DEBUG`. Absent if none were recorded. */
  Keys?: string[];
}

/** Something that a change to a stack would lose or expose. */
export interface Loss {
  Kind: "data" | "shared" | "value" | "open" | "project";
  /** Identifies the change in `AcceptLosses`, and in the label `creel.accept-loss`. */
  Name: string;
  Service?: string;
  Text: string;
  /** How to avoid it. */
  Advice: string;
  Accepted: boolean;
}

/** The progress of one service in a deployment. */
export interface DeploymentStep {
  Service: string;
  /** `waiting`: for its dependencies. `due`: its spec is about to be applied. `undone`: it was rolled back. */
  State: "waiting" | "due" | "running" | "done" | "failed" | "skipped" | "undone";
  /** Whether the deployment changes the service. */
  Changes: boolean;
  /** All its new tasks have become ready, so its probation has begun. */
  Ready?: boolean;
  /** It is ready, but its page has not passed a check yet. A version that cannot run beside the old one gets traffic before that. */
  Unchecked?: boolean;
  /** The services that it depends on. */
  DependsOn: string[];
  Error?: string;
  /** The task that has failed. */
  TaskID?: string;
  Note?: string;
  /** It was rolled back, and returns to the new version if the old one cannot start. */
  MayReturn?: boolean;
}

/** A deployment of a stack. Times are RFC 3339. */
export interface Deployment {
  Stack: string;
  Number: number;
  Author: string;
  Commit?: Commit;
  /** The number of the deployment that this one restores. */
  RollbackTo?: number;
  /** The services that a rollback, this or an earlier one, has left at another release. Absent if there are none. */
  Skipped?: string[];
  State: "queued" | "running" | "completed" | "failed";
  /** The number of the earlier deployment that this one waits for. */
  Behind?: number;
  /** Why the deployment is waiting, and how to unblock it. */
  Waiting?: string;
  /** The deployment was cancelled. Its final state is then `failed`. */
  Cancelled?: boolean;
  /** It was requested with `Now`. */
  Now?: boolean;
  /** Only if it was requested with `Canary`. */
  Canary?: Canary;
  CreatedAt: string;
  EndedAt?: string;
  /** When the probation ends; absent until all services are ready, and after the deployment. */
  ProbationUntil?: string;
  /** After a rollback: whether the stack's sites work. Absent if they were not watched. */
  SitesAfterRollback?: "checking" | "restored" | "failing";
  Changes: StackChange[];
  /** Absent if there are none. One that is not accepted has made it fail at its start. */
  Losses?: Loss[];
  Steps: DeploymentStep[];
  /** Why it has failed, with file and line. */
  Error?: string;
  Warnings: string[];
}

/** The response to a deployment or rollback. */
export interface DeployResponse {
  Deployment: Deployment;
  /** False if the request matched the latest deployment or has rolled back its canary. That one is returned instead of a new one. */
  New: boolean;
  /** The number of the deployment whose canary this one replaces. The changes are then complete only once it has started. */
  Replaces?: number;
  /** Only for a rollback that changes something or has a choice. */
  Rollback?: RollbackChoices;
  /** The settings that cannot take effect. */
  Ineffective: string[];
  Warnings: string[];
}

/** What the user can decide about a rollback. */
export interface RollbackChoices {
  /** The number of the deployment that it restores. */
  To: number;
  /** The variables and secrets that later releases have changed. */
  ChangedValues: string[];
  /** The losses that it avoids unless they are accepted. `Advice` says what it keeps instead. */
  Avoided: Loss[];
  /** The services that it leaves at another release. */
  Skipped: string[];
}

/** The predicted effect of a deployment. */
export interface StackPlan extends PlanResponse {
  /** The warnings about data that exists in Docker and that the stack would lack. */
  DockerData?: string[];
  /** The settings that cannot take effect. */
  Ineffective: string[];
  /** The resolved policies, by service name. */
  Policies: Record<string, PolicyFact[]>;
  Changes: StackChange[];
  /** Absent if there are none. The deployment is rejected unless all are accepted. */
  Losses?: Loss[];
  /** Only for a rollback that changes something or has a choice. */
  Rollback?: RollbackChoices;
  /** Only with `Canary`. The rest of the plan shows the stack after the promotion. */
  Canary?: CanaryOutline;
}

/** The REST routes of stacks. */
export interface StackApi {
  /** Starts a deployment, which the managers run to completion. */
  "POST /creel/stacks/:name/deploy": { body: DeployBody; response: DeployResponse };
  /** Shows what a deployment would do (dry run). */
  "POST /creel/stacks/:name/plan": { body: DeployBody; response: StackPlan };
  /** Starts a rollback to an earlier deployment. */
  "POST /creel/stacks/:name/rollback": { body: RollbackBody; response: DeployResponse };
  /** Shows what a rollback would do (dry run). */
  "POST /creel/stacks/:name/rollback/plan": { body: RollbackBody; response: StackPlan };
  /** Changes the share of the stack's canary, or completes its deployment. It returns that deployment without waiting. */
  "POST /creel/stacks/:name/promote": { body: PromoteBody; response: Deployment };
  /** Cancels deployments, rolls back their changes, and returns them, oldest first. */
  "POST /creel/stacks/:name/cancel": {
    body: Static<typeof CancelSchema>;
    response: { Deployments: Deployment[]; Warnings: string[] };
  };
  /** Uploads a value that is too large for a deployment request. It is kept for ten minutes. */
  "POST /creel/stacks/:name/values": {
    body: Static<typeof StackValueSchema>;
    response: { ID: string };
    status: 201;
  };
  /** Reports which nodes have these paths. */
  "POST /creel/stacks/:name/paths": { body: Static<typeof PathsSchema>; response: StackPaths };
  /** Returns an image that a service of the stack runs, as `docker save` does. `image`: as in the service's spec. */
  "GET /creel/stacks/:name/image": { query: { image: string }; media: Tar };
  /** Lists the cluster's objects with their relation to the stack. */
  "GET /creel/stacks/:name/scope": { response: ScopedObject[] };
  /** Returns one deployment. */
  "GET /creel/stacks/:name/deployments/:number": { response: Deployment };
  /** Ends a stack's deployments, and removes its history. Its objects stay. */
  "DELETE /creel/stacks/:name": { status: 204 };
  /** Lists the deployments of all stacks, or of one; the newest first. */
  "GET /creel/deployments": { query: { stack?: string }; response: Deployment[] };
  /** Upgrades the connection to a tunnel to a TCP port in a running container. */
  "POST /creel/containers/:id/forward": { query: { port: number }; status: 101 };
}
