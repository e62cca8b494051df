import { maybe, type Static, Type } from "./schema.ts";

/** A host name whose A and AAAA records follow the healthy nodes. */
export interface PublishedHost {
  Name: string;
  /** In seconds. */
  TTL: number;
  Private: boolean;
  State: "synced" | "updating" | "failed";
  /** Creel's records, as last seen at the provider. */
  Addresses: string[];
  /** The nodes that are not in the records. */
  Omitted: { Node: string; Reason: string }[];
  /** With the state `failed`. */
  Error?: string;
}

/** Whether DNS still sends visitors to a node that is paused or drained. */
export interface DnsWithdrawal {
  /** The reason to keep waiting, if any. */
  Waiting?: string;
  /** Why the node will keep receiving visitors regardless. */
  Warning?: string;
  /** The default timeout for the wait; 0 if Creel's records cannot point to the node. */
  LimitSeconds: number;
}

/** The body of POST /creel/routes/records. */
export const PublishHostSchema = Type.Object({
  Name: Type.String({ maxLength: 300 }),
  /** In seconds. Default: the current TTL, or 60. */
  TTL: maybe(Type.Integer({ minimum: 0, maximum: 2 ** 31 })),
  /** Publishes the nodes' cluster addresses instead of their public ones. Default: unchanged. */
  Private: maybe(Type.Boolean()),
  /** Addresses of existing records that belong to no node and may be removed. */
  Replace: maybe(Type.Array(Type.String({ maxLength: 100 }))),
});

/** The REST routes about DNS records. */
export interface DnsApi {
  /** The host names whose records follow the healthy nodes. */
  "GET /creel/routes/records": { response: PublishedHost[] };
  /** Publishes DNS records for a name. Rejected if the name has a CNAME, or an address that is neither a node's nor in `Replace`. */
  "POST /creel/routes/records": {
    body: Static<typeof PublishHostSchema>;
    response: { Name: string; Warnings: string[] };
  };
  /** Stops updating a name. Its records stay. */
  "DELETE /creel/routes/records/:name": { status: 204 };
  /** Reports whether the published DNS records still send visitors to a node. */
  "GET /creel/nodes/:id/dns": { response: DnsWithdrawal };
}
