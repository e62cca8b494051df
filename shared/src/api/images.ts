import type { ErrorLine, FilterQuery, Labels, NodeName, Tar } from "./common.ts";
import type { CreateContainer } from "./container-config.ts";
import { maybe, type Static, StringMap, Type } from "./schema.ts";

/** The body of POST /creel/images/verify. */
export const VerifySchema = Type.Object({
  Names: maybe(Type.Array(Type.String())),
  Repair: maybe(Type.Boolean()),
});
/** The body of POST /creel/images/push. */
export const PushToNodesSchema = Type.Object({ Name: Type.String(), NodeLabels: maybe(StringMap) });

/** An image in a list. */
export interface ImageEntry {
  Id: string;
  ParentId: string;
  RepoTags: string[];
  RepoDigests: string[];
  /** In seconds since 1970. */
  Created: number;
  Size: number;
  /** -1 unless requested with `shared-size`. */
  SharedSize: number;
  Labels: Labels | null;
  Containers: number;
}

/** An image, without the fields that only Docker's clients read. */
export interface Image {
  Id: string;
  RepoTags: string[];
  RepoDigests: string[];
  Created: string;
  Config: CreateContainer;
  Architecture: string;
  Os: string;
  Size: number;
}

/** A step of an image's history. */
export interface HistoryEntry {
  Id: string;
  Created: number;
  CreatedBy: string;
  Tags: string[] | null;
  Size: number;
  Comment: string;
}

/** A name or an image that was removed. */
export interface RemovedImage {
  Untagged?: string;
  Deleted?: string;
}

/** A result of a registry search. */
export interface SearchResult {
  name: string;
  description: string;
  star_count: number;
  is_official: boolean;
  is_automated: boolean;
}

/** The image that a name currently resolves to. */
export interface ResolvedImage {
  Descriptor: { mediaType: string; digest: string; size: number };
  Platforms: { architecture: string; os: string; "os.version"?: string; variant?: string }[];
  /** With `details`: where the image is from. */
  Source?: string;
  Warnings?: string[];
  /** With `details`: the paths of its VOLUME instructions. */
  Volumes?: string[];
  /** With `details`: when the image was tagged on a node, in seconds since the epoch. */
  TaggedAt?: number;
  /** With `details`: when it was last built, in seconds since the epoch. */
  BuiltAt?: number;
  /** With `details`: `creel up` has given the image this tag on this manager, or has built it for `stack`. */
  FromUp?: boolean;
  /** With `details`: why a node's copy was taken without checking its registry. */
  Unchecked?: string;
  /** With `details`, if the tag is unchecked or services run another image with it: the image is private. */
  NeedsLogin?: boolean;
  /** With `details`: other digests under which services run the same image with this tag. */
  Identical?: string[];
}

/** A line of the progress of a pull, push, load, import or build. */
export interface ProgressLine extends Partial<ErrorLine> {
  stream?: string;
  status?: string;
  id?: string;
  /** A progress bar with sizes. */
  progress?: string;
  progressDetail?: { current?: number; total?: number };
  aux?: unknown;
}

/** One node's progress in fetching an image. */
export interface NodeProgress {
  Node: NodeName;
  State: "fetching" | "present" | "fetched" | "failed";
  /** Bytes received. */
  Current: number;
  /** Bytes of the layers whose download has begun. */
  Total: number;
  Error?: string;
  /** Set if the node's architecture differs from the image's. */
  Warning?: string;
}

/** A record of the build cache. */
export interface BuildCacheEntry {
  ID: string;
  Parents?: string[];
  Type: string;
  Description: string;
  InUse: boolean;
  Shared: boolean;
  Size: number;
  CreatedAt: string;
  LastUsedAt: string | null;
  UsageCount: number;
}

type Platform = { platform?: string };
type NewImage = { repo?: string; tag?: string; changes?: string[] };

/** The REST routes of images, registries and builds. */
export interface ImageApi {
  "GET /images/json": {
    query: FilterQuery & { all?: boolean; filter?: string; "shared-size"?: boolean };
    response: ImageEntry[];
  };
  "GET /images/*name/json": { query: Platform; response: Image };
  "GET /images/*name/history": { query: Platform; response: HistoryEntry[] };
  "GET /images/*name/get": { query: Platform; media: Tar };
  "GET /images/get": { query: Platform & { names: string[] }; media: Tar };
  "POST /images/load": { query: Platform & { quiet?: boolean }; upload: Tar; lines: ProgressLine };
  "POST /images/create": {
    query: Platform & NewImage & { fromImage?: string; fromSrc?: string; message?: string };
    upload: Tar;
    lines: ProgressLine;
  };
  "POST /images/*name/push": { query: Platform & { tag?: string }; lines: ProgressLine };
  /** With `stack`, the tag is removed once it has left that stack's history. */
  "POST /images/*name/tag": { query: { repo: string; tag?: string; stack?: string }; status: 201 };
  "DELETE /images/*name": {
    query: { force?: boolean; noprune?: boolean; platforms?: string[] };
    response: RemovedImage[];
  };
  "POST /images/prune": {
    query: FilterQuery;
    response: { ImagesDeleted: RemovedImage[]; SpaceReclaimed: number };
  };
  "POST /commit": {
    query: NewImage & { container: string; author?: string; comment?: string; pause?: boolean };
    body: CreateContainer;
    response: { Id: string };
    status: 201;
  };
  "POST /auth": {
    body: { username?: string; password?: string; identitytoken?: string; serveraddress: string };
    response: { Status: string; IdentityToken: string };
  };
  "GET /images/search": { query: FilterQuery & { term: string; limit?: number }; response: SearchResult[] };
  "GET /distribution/*name/json": {
    /** `stack`: without credentials in the request, use those that are stored with this stack's services. */
    query: { details?: boolean; pull?: "registry" | "missing" | "never" | undefined; stack?: string };
    response: ResolvedImage;
  };
  "POST /build": {
    query: Record<string, string | string[] | number | boolean | undefined>;
    upload: Tar;
    lines: ProgressLine;
  };
  "POST /build/cancel": { query: { id: string } };
  "POST /build/prune": {
    query: FilterQuery & { all?: boolean } & Partial<
        Record<"keep-storage" | "reserved-space" | "max-used-space" | "min-free-space", number>
      >;
    response: { CachesDeleted: string[]; SpaceReclaimed: number };
  };
  "POST /grpc": { status: 101 };
  "POST /session": { status: 101 };
  /** Verifies this node's images, by default all, against their digests. `Repair` deletes corrupt content. */
  "POST /creel/images/verify": {
    body: Static<typeof VerifySchema>;
    response: { Images: number; Bytes: number; Faults: { Image: string; Digest: string; Text: string }[] };
  };
  /** Copies an image of this node to all other nodes, or to those with the labels. */
  "POST /creel/images/push": { body: Static<typeof PushToNodesSchema>; lines: NodeProgress | ErrorLine };
}
