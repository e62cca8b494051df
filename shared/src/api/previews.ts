import { maybe, Nanos, type Static, Type } from "./schema.ts";

/** A valid prefix for a project's preview stacks. The length limit leaves space for the preview and service names. */
export const PREVIEW_PREFIX = /^(?=.{1,30}$)[a-z0-9]+(?:[_-][a-z0-9]+)*$/;
/** {@link PREVIEW_PREFIX} in words. */
export const PREVIEW_PREFIX_RULE = "at most 30 lowercase letters and digits, with single dashes between them";
/** The longest name that a user can give a preview. */
export const MAX_PREVIEW_NAME = 1_000;

const Name = Type.String({ maxLength: 255 });

/** The body of POST /creel/previews/{name}; also part of a deployment request. */
export const OpenPreviewSchema = Type.Object({
  /** Any text, such as the name of a branch. */
  Name: Type.String({ maxLength: MAX_PREVIEW_NAME }),
  /** The stack's name starts with this prefix and a dash. */
  Prefix: Name,
  /** The preview's lifetime from this request; absent: 7 days. */
  Lifetime: Nanos,
  /** The repositories of the images built for the preview. They must start with `STACK_`, and are removed with it. */
  Repositories: maybe(Type.Array(Name)),
  /** The stack whose latest backups seed the preview's volumes on its first deployment. */
  CopyFrom: maybe(Name),
  /** Rejects the request if the preview does not exist, for example because it was removed during its builds. */
  MustExist: maybe(Type.Boolean()),
});
/** The request that registers a stack as a preview. */
export type OpenPreviewBody = Static<typeof OpenPreviewSchema>;

const CopySchema = Type.Object({ Prefix: Name, Stack: Name });

/** The body of POST /creel/preview-settings. Absent fields are unchanged. */
export const PreviewSettingsSchema = Type.Object({
  MaxPreviews: maybe(Type.Integer({ minimum: 0, maximum: 10_000 })),
  MaxTasks: maybe(Type.Integer({ minimum: 1, maximum: 10_000 })),
  MemoryBytes: maybe(Type.Integer({ minimum: 0, maximum: 2 ** 50 })),
  NanoCPUs: maybe(Type.Integer({ minimum: 0, maximum: 2 ** 50 })),
  MaxLifetime: Nanos,
  Reserve: maybe(Type.Array(Name)),
  Unreserve: maybe(Type.Array(Name)),
  AllowCopies: maybe(Type.Array(CopySchema)),
  DenyCopies: maybe(Type.Array(CopySchema)),
});

/** The cluster-wide settings for previews. */
export interface PreviewSettings {
  MaxPreviews: number;
  /** The limit per preview. */
  MaxTasks: number;
  /** The limit per task. */
  MemoryBytes: number;
  /** The limit per task. */
  NanoCPUs: number;
  /** Nanoseconds. */
  MaxLifetime: number;
  /** The prefixes under which deployers may create only previews. */
  Reserved: string[];
  /** The previews with the prefix may start from the backups of the stack. */
  Copies: { Prefix: string; Stack: string }[];
}

/** An environment or a preview of a project. Times are RFC 3339. */
export interface ProjectStack {
  Project: string;
  /** The name of the environment or preview. */
  Name: string;
  Stack: string;
  /** The URLs of its sites, the main one first. */
  Addresses: string[];
  /** The commit of the last completed deployment. */
  Commit?: { ID: string; Subject: string; Dirty: boolean };
  /** When the last deployment has completed. */
  DeployedAt?: string;
  CreatedAt: string;
  /** Set only for previews. */
  ExpiresAt?: string;
}

/** An item of GET /creel/previews. */
export interface Preview extends ProjectStack {
  Prefix: string;
  ExpiresAt: string;
  /** `empty`: the preview has no services. `failed`: its last deployment failed. */
  State: "empty" | "copying" | "deploying" | "deployed" | "asleep" | "failed" | "removing";
  /** During removal: the nodes that may still have its resources. */
  Remains: { Node: string; Down: boolean; Obstacle?: string }[];
}

/** The REST routes of previews. `:name` is the stack's name. */
export interface PreviewApi {
  /** Lists the previews of all projects. */
  "GET /creel/previews": { response: Preview[] };
  /** Registers a new stack as a preview, so that images can be built for it. The preview is kept for at least an hour. */
  "POST /creel/previews/:name": { body: OpenPreviewBody; status: 204 };
  /** Begins to remove a preview from all nodes, with its volumes and images. */
  "DELETE /creel/previews/:name": { status: 204 };
  /** Returns the limits of previews, and what they may copy. */
  "GET /creel/preview-settings": { response: PreviewSettings };
  /** Changes the preview settings. */
  "POST /creel/preview-settings": { body: Static<typeof PreviewSettingsSchema>; response: PreviewSettings };
  /** Lists the stacks that were deployed as environments or previews. With `stack`: only that one, even if only its data is left. */
  "GET /creel/projects": { query: { stack?: string }; response: ProjectStack[] };
}
