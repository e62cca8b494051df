import type { Duplex } from "node:stream";
import type { Clock } from "@creel/shared/clock";
import type { DashboardLogin } from "@creel/shared/gen/cluster/v1/dashboard.ts";
import type { User } from "@creel/shared/gen/cluster/v1/users.ts";
import type { Kind, Objects, Stored, WithMeta } from "@creel/shared/kind";

/** The cluster's state at one index of the Raft log. */
export interface View {
  readonly index: number;
  of<T extends Stored>(kind: Kind<T>): Objects<T>;
}

/**
 * The manager's interface for the shared address. On its own authority, the server can only change logins.
 */
export interface Cluster {
  clock: Clock;
  /** This manager's local state, which is available even without a leader. */
  view(): View;
  /** Whether no leader has confirmed `view` for a minute, so that it may lack revocations. */
  isOutOfDate(): boolean;
  /** Includes every change that was acknowledged before the call. */
  latestView(): Promise<View>;
  /** Fails with `out_of_sequence` if the stored login has changed since it was read. */
  saveLogin(login: WithMeta<DashboardLogin>): Promise<void>;
  /** Opens a connection to the REST API, which treats its requests as those of the user. `from` is the client's address. */
  connect(user: User, from: string): Duplex;
  /** Adds an entry about a login to the audit log. A refused attempt has its `refusal`, and may name no known login. */
  audit(
    action: "register" | "login" | "logout",
    login: DashboardLogin | undefined,
    from: string,
    refusal?: string,
  ): void;
}
