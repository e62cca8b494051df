import { maybe, type Static, Type } from "./schema.ts";
import { DeploySchema } from "./stacks.ts";

const common = {
  /** The Compose project or Swarm stack; absent: the stack's name. */
  Project: maybe(Type.String({ maxLength: 255 })),
  /** The node to use, if several nodes have a Compose project of that name. */
  Node: maybe(Type.String({ maxLength: 255 })),
  /** Only returns the plan. */
  DryRun: maybe(Type.Boolean()),
  /** Starts although the plan has `Risks`. */
  AcceptRisks: maybe(Type.Boolean()),
  /** Skips probing the sites before and after the migration. */
  SkipSiteCheck: maybe(Type.Boolean()),
};

const deployed = {
  Deployment: DeploySchema,
  /** For each service: its key in Docker, and whether to import the image that Docker runs. */
  Services: Type.Array(Type.Object({ Name: Type.String(), Key: Type.String(), ImportImage: Type.Boolean() })),
};

const MigratedStackSchema = Type.Object({ Stack: Type.String({ maxLength: 255 }), ...deployed });
/** A stack that takes over the Compose project of its name. */
export type MigratedStackBody = Static<typeof MigratedStackSchema>;

/** The body of POST /creel/stacks/{name}/from-docker. */
export const FromDockerSchema = Type.Object({
  ...common,
  ...deployed,
  /** Further projects, which stop, start and roll back together with this one. */
  Connected: maybe(Type.Array(MigratedStackSchema)),
});

/** The body of POST /creel/stacks/{name}/to-docker. */
export const ToDockerSchema = Type.Object({
  ...common,
  /** Includes the stacks that were migrated together with this one. */
  WithConnected: maybe(Type.Boolean()),
});

/** The body of POST /creel/stacks/{name}/docker/files. */
export const DockerFilesSchema = Type.Object({
  Project: common.Project,
  Node: common.Node,
  /** A file of the project to read from its node. */
  Path: maybe(Type.String({ maxLength: 4_096 })),
});

/** The files that Compose started a project with. Paths refer to the project's node. */
export interface DockerFiles {
  Folder: string;
  ComposeFiles: string[];
  EnvFiles: string[];
  /** The services that have a running container. */
  Running: string[];
  /** The content of `Path` in base64; absent unless it is a regular file of at most 4 MiB. */
  Content?: string;
}

/** A container of a project in Docker. */
export interface DockerReplica {
  Service: string;
  NodeID: string;
  Running: boolean;
  /** Empty if Docker no longer has the image. */
  Image: string;
  ImageVolumes: string[];
  /** Bind mounts. `Digest` is the content hash of a small source that is not a writable directory. */
  Binds: { Source: string; Target: string; Digest: string }[];
}

/** The state of a stack's project in Docker. */
export interface DockerProject {
  Replicas: DockerReplica[];
  /** The id of the running migration procedure. */
  Procedure?: string;
  /** The stack is running and was migrated from Docker. */
  Migrated: boolean;
}

/** The plan of a migration. */
export interface MigrationResponse {
  /** One line for each image, volume and so on. */
  Plan: string[];
  /** Conditions that may break the application. */
  Risks: string[];
  /** Conditions that prevent the migration. */
  Blockers: string[];
  /** The projects or stacks that should migrate with this one, whether or not they do. */
  Connected: { Name: string; Reason: string }[];
  /** The id of its procedure, if it has started. */
  Procedure?: string;
}

/** The REST routes for migrations from and to a dockerd on the nodes. */
export interface DockerApi {
  /** Returns a project's containers in Docker. */
  "GET /creel/stacks/:name/docker": { query: { project?: string; node?: string }; response: DockerProject };
  /** Returns the files that Compose started a project with. */
  "POST /creel/stacks/:name/docker/files": { body: Static<typeof DockerFilesSchema>; response: DockerFiles };
  /** Copies a project's images and data, stops its containers, and deploys the stack. */
  "POST /creel/stacks/:name/from-docker": {
    body: Static<typeof FromDockerSchema>;
    response: MigrationResponse;
  };
  /** Copies a stack's data to Docker's volumes, removes the stack, and starts Docker's containers. */
  "POST /creel/stacks/:name/to-docker": { body: Static<typeof ToDockerSchema>; response: MigrationResponse };
}
