import { maybe, type Static, Type } from "./schema.ts";

const list = () => maybe(Type.Array(Type.String({ maxLength: 300 })));

export const PublishDashboardSchema = Type.Object({
  Host: Type.String({ maxLength: 300 }),
  /** The client addresses and subnets that have access; empty: all. Default: as before. */
  Allow: list(),
  /** The secrets that hold the certificate, its chain and its key; empty: an automatic certificate. Default: as before. */
  Certificate: list(),
});

export interface PublishedDashboard {
  URL: string;
  Allow: string[];
  Certificate: string[];
  /** Why passkeys would not work yet. */
  Warnings: string[];
}

export const InvitationSchema = Type.Object({
  /** The user's name. */
  Name: Type.String(),
});

export interface Invitation {
  /** Of the login. */
  ID: string;
  /** Registers one passkey. It cannot be retrieved again. */
  URL: string;
  /** RFC 3339 */
  ExpiresAt: string;
  /** Why passkeys would not work yet. */
  Warnings: string[];
}

/** A passkey with its sessions, or a link that has not been used yet. */
export interface Login {
  ID: string;
  User: string;
  State: "invited" | "registered";
  /** The number of browsers that are logged in. */
  Sessions: number;
  /** RFC 3339 */
  CreatedAt: string;
  /** RFC 3339 */
  LastLoginAt?: string;
  /** The client's address. */
  LastLoginFrom?: string;
}

export interface SharedDashboardApi {
  /** Publishes the dashboard on a host name, or changes its allow list or certificate. */
  "POST /creel/dashboard": { body: Static<typeof PublishDashboardSchema>; response: PublishedDashboard };
  /** Removes the dashboard's address, and all logins. */
  "DELETE /creel/dashboard": { status: 204 };
  /** Lists the logins to the published dashboard. */
  "GET /creel/dashboard/logins": { response: Login[] };
  /** Creates a short-lived link with which a user registers a passkey. */
  "POST /creel/dashboard/logins": {
    body: Static<typeof InvitationSchema>;
    response: Invitation;
    status: 201;
  };
  /** Revokes a passkey or link. All managers end its sessions and open streams. */
  "DELETE /creel/dashboard/logins/:id": { status: 204 };
}
