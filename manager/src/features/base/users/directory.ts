// Validates users and computes updates of the user directory, which also holds the CA of their certificates.

import { createHash, X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { type Clock, CreelError, invalid, type Random } from "@creel/shared";
import { ROLES } from "@creel/shared/api/users";
import type { Cluster } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type User, UserDirectory } from "@creel/shared/gen/cluster/v1/users.ts";
import { DIRECTORY_ID } from "@creel/shared/kinds/users";
import { newRoot } from "../../../cluster/ca/certificates.ts";
import { userCertificate } from "./certificates.ts";
import { changedGrants } from "./grants.ts";

const DAY_MS = 24 * 60 * 60 * 1000;
const MAX_LIFETIME_MS = 10 * 365 * DAY_MS;
const MAX_STACKS = 100;
const MAX_HOSTS = 10;
const USER_NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.@-]{0,62}$/;
const STACK_NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,62}\*?$/;
const HOST_NAME = /^[a-zA-Z0-9][a-zA-Z0-9.-]{0,252}$/;

export interface NewUser extends Pick<User, "name" | "role" | "stacks" | "hosts" | "grants"> {
  /** PEM */
  publicKey: string;
  lifetimeMs: number;
  replace: boolean;
}

/** Adds or replaces a user, and issues their certificate. Creates the directory and its CA if needed. */
export async function withUser(
  existing: UserDirectory | undefined,
  cluster: Cluster,
  request: NewUser,
  { clock, random }: { clock: Clock; random: Random },
): Promise<{ directory: UserDirectory; user: User; certificate: string }> {
  checkUser(request);
  if (!(request.lifetimeMs >= 1000 && request.lifetimeMs <= MAX_LIFETIME_MS))
    throw invalid("a user's certificate must last between a second and ten years");
  const { name, role, hosts, publicKey } = request;
  const others = (existing?.users ?? []).filter((user) => user.name !== name);
  if (others.length !== (existing?.users.length ?? 0) && !request.replace)
    throw new CreelError("user_name_taken", { name });
  const now = clock.now();
  const rootDigest = createHash("sha256").update(cluster.rootCa.certificate).digest("hex");
  let directory = existing;
  if (!directory || (directory.users.length === 0 && directory.rootDigest !== rootDigest)) {
    const { certificate: caCertificate, key: caKey } = await newRoot(cluster.id, now, random);
    directory = UserDirectory.fromPartial({
      id: DIRECTORY_ID,
      caCertificate,
      caKey,
      rootDigest,
      ownersSince: now,
      hasInherited: true,
    });
  }
  // Certificate validity has a resolution of seconds.
  const expiresAt = Math.ceil((now + request.lifetimeMs) / 1000) * 1000;
  const ca = { certificate: directory.caCertificate, key: directory.caKey };
  const certificate = await userCertificate(ca, name, publicKey, expiresAt, now, random);
  const fingerprint = new X509Certificate(certificate).fingerprint256;
  const stacks = [...new Set(request.stacks)].sort();
  // Renewing a certificate preserves the user's grants, unless it drops a stack.
  const before = existing?.users.find(
    (user) =>
      user.name === name && user.stacks.length > 0 && user.stacks.every((stack) => stacks.includes(stack)),
  );
  const grants = changedGrants(undefined, request.grants ?? before?.grants);
  const user = { name, role, stacks, grants, hosts, fingerprint, createdAt: now, expiresAt };
  return { directory: { ...directory, users: [...others, user] }, user, certificate };
}

/** Adds and removes a deployer's stacks and grants. */
export function withGrants(
  directory: UserDirectory | undefined,
  name: string,
  add: Pick<User, "stacks" | "grants">,
  remove: Pick<User, "stacks" | "grants">,
): { directory: UserDirectory; user: User } {
  const before = directory?.users.find((user) => user.name === name);
  if (!directory || !before) throw new CreelError("no_such_user", { name });
  if (before.role !== "deployer") throw onlyDeployers(before.role);
  const stacks = new Set([...before.stacks, ...add.stacks]);
  for (const stack of remove.stacks)
    if (!stacks.delete(stack)) throw invalid(`the user has no stack ${stack}: see creel user inspect`);
  const user = {
    ...before,
    stacks: [...stacks].sort(),
    grants: changedGrants(before.grants, add.grants, remove.grants),
  };
  checkStacks(user);
  return {
    directory: { ...directory, users: directory.users.map((each) => (each === before ? user : each)) },
    user,
  };
}

/** The error for giving grants to a user who is not a deployer. */
export const onlyDeployers = (role: string) =>
  invalid(`only a deployer gets grants, and this user's role is ${role}`);

export function withoutUser(directory: UserDirectory | undefined, name: string, now: number): UserDirectory {
  const users = directory?.users.filter((user) => user.name !== name) ?? [];
  if (!directory || users.length === directory.users.length) throw new CreelError("no_such_user", { name });
  return { ...directory, users, lastRemoval: now };
}

function checkStacks({ role, stacks }: Pick<User, "role" | "stacks">): void {
  if (role === "deployer" && stacks.length === 0)
    throw invalid("a deployer needs a stack to deploy: name it with --stack");
  if (role !== "deployer" && stacks.length > 0)
    throw invalid(`only a deployer is limited to stacks: the role ${role} is for the whole cluster`);
  if (stacks.length > MAX_STACKS) throw invalid(`a deployer can have at most ${MAX_STACKS} stacks`);
  for (const stack of stacks)
    if (!STACK_NAME.test(stack))
      throw invalid(
        `invalid stack name "${stack}": use at most 63 letters, digits and the characters _ . -, and * only at the end`,
      );
}

/** Validates a user's fields, independently of other users. */
export function checkUser({ name, role, stacks, hosts }: User | NewUser): void {
  if (!USER_NAME.test(name))
    throw invalid(`invalid user name "${name}": use at most 63 letters, digits and the characters _ . @ -`);
  if (!ROLES.some((known) => known === role))
    throw invalid(`unknown role "${role}": use viewer, deployer or admin`);
  checkStacks({ role, stacks });
  if (hosts.length > MAX_HOSTS) throw invalid(`a user can have at most ${MAX_HOSTS} addresses of managers`);
  for (const host of hosts)
    if (!isIP(host) && !HOST_NAME.test(host))
      throw invalid(`invalid address "${host}": use a host name or an IP address, with or without a port`);
}
