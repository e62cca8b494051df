import { maybe, type Static, Type } from "./schema.ts";

/** The user roles, least privileged first. */
export const ROLES = ["viewer", "deployer", "admin"] as const;
export type Role = (typeof ROLES)[number];

const names = () => maybe(Type.Array(Type.String({ maxLength: 4100 })));
const GRANTS = {
  Images: names(),
  Paths: names(),
  Capabilities: names(),
  Hostnames: names(),
  Volumes: names(),
};

export const GrantsChangeSchema = Type.Object({
  Add: maybe(Type.Object({ ...GRANTS, Stacks: names() })),
  Remove: maybe(Type.Object({ ...GRANTS, Stacks: names() })),
});

/** The permissions that an admin grants a deployer in addition to the role's. */
export interface Grants {
  /** Image names without a tag, which they may build, tag, load, pull, push and remove. A trailing `*` is a wildcard. */
  Images: string[];
  /** Host paths for bind mounts; read-only with a trailing `:ro`. */
  Paths: string[];
  Capabilities: string[];
  /** Host names reserved for their routes. A leading `*.` matches all subdomains. */
  Hostnames: string[];
  /** Volumes that they may mount, regardless of who created them. */
  Volumes: string[];
}

/** The stack that owns an object without a stack label. */
export interface Owner {
  Kind: "service" | "network" | "secret" | "config" | "volume" | "image" | "container-name";
  Name: string;
  /** Empty if no stack owns the object. */
  Stack: string;
}

export const UserCreateSchema = Type.Object({
  Name: Type.String(),
  Role: Type.String(),
  Stacks: maybe(Type.Array(Type.String())),
  /** Default: with `Replace`, the previous grants if the deployer's stacks are unchanged; otherwise none. */
  Grants: maybe(Type.Object(GRANTS)),
  /** The key of the user's certificate, PEM. The private key stays with the client. */
  PublicKey: Type.String({ maxLength: 4096 }),
  /** Default: a year. */
  LifetimeSeconds: maybe(Type.Integer()),
  /** HOST or HOST:PORT at which the user reaches managers. Default: the addresses that they advertise. */
  Addresses: maybe(Type.Array(Type.String({ maxLength: 300 }))),
  /** Replaces a user of that name, whose certificate is rejected from then on. */
  Replace: maybe(Type.Boolean()),
});

export interface User {
  Name: string;
  Role: Role;
  /** The stacks that a deployer may change. A trailing `*` matches letters, digits and `-`. */
  Stacks: string[];
  /** Set only for deployers. */
  Grants?: Grants;
  /** RFC 3339 */
  CreatedAt: string;
  /** RFC 3339 */
  ExpiresAt: string;
}

/** The connection details of a new user, except for the private key. */
export interface UserCredentials extends User {
  /** PEM */
  Certificate: string;
  /** PEM: the CA of the managers' API. */
  CACertificate: string;
  /** The managers, each as `tcp://HOST:PORT`. */
  Hosts: string[];
}

/** A request that changed something, or was rejected. */
export interface AuditEntry {
  /** RFC 3339 */
  Time: string;
  /** A user of the cluster, the common name of another certificate, or an account of the node. */
  User: string;
  /** `tls`, `dashboard`: a user of the cluster. `socket`, `ssh`: an account of the node. `tcp`: an address of creeld's `--host`. */
  Via: string;
  /** The client's address, where it has one. */
  From?: string;
  /** The host name of the node that received the request. */
  Node: string;
  /** For example `service update`. */
  Action: string;
  /** The name of the affected object; may be empty. */
  Object: string;
  /** The change, or the reason for the rejection. Never includes a secret or the value of a variable. */
  Detail?: string;
  /** `ok`, `refused`, or `failed`. A stream counts as `ok` once it has begun. */
  Result: "ok" | "refused" | "failed";
}

export interface Audit {
  /** Oldest first. */
  Entries: AuditEntry[];
  /** The nodes whose entries are missing, each with the cause. */
  Warnings: string[];
}

export interface UserApi {
  /** Lists the cluster's users. */
  "GET /creel/users": { response: User[] };
  /** Adds a user, and signs a certificate for their key. */
  "POST /creel/users": { body: Static<typeof UserCreateSchema>; response: UserCredentials; status: 201 };
  /** Returns a user and their permissions. Only admins can inspect other users. */
  "GET /creel/users/:name": { response: User };
  /** Grants or revokes a deployer's stacks and permissions. Their certificate stays valid. */
  "POST /creel/users/:name/grants": { body: Static<typeof GrantsChangeSchema>; response: User };
  /** Lists the stacks of volumes, images, container names, and objects without a stack's label. */
  "GET /creel/owners": { response: Owner[] };
  /** Removes a user. All managers close the user's connections. */
  "DELETE /creel/users/:name": { status: 204 };
  /** Returns the audit log: the newest entries of all nodes on a manager, otherwise of this node. */
  "GET /creel/audit": { query: { since?: string; user?: string; limit?: number }; response: Audit };
}
