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

/** What the shared address needs from its manager. It can change nothing but logins by itself. */
export interface Cluster {
  clock: Clock;
  /** This manager's state, which it has also without a leader. */
  view(): View;
  /** Includes every change that was acknowledged before the call. */
  latestView(): Promise<View>;
  /** Fails with `out_of_sequence` if the stored login no longer has this one's version. */
  saveLogin(login: WithMeta<DashboardLogin>): Promise<void>;
  /** Opens a connection to the REST API, which treats its requests as those of the user. `from` is the client's address. */
  connect(user: User, from: string): Duplex;
  /** Adds an entry about a login to the audit log. */
  audit(action: "register" | "login" | "logout", login: DashboardLogin, from: string): void;
}
