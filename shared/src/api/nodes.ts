import type { FilterQuery, Labels, Stored, VersionQuery } from "./common.ts";
import { maybe, type Static, StringMap, Type } from "./schema.ts";
import type { GenericResource } from "./services.ts";
import type { TlsInfo } from "./swarm.ts";

/** The body of POST /nodes/{id}/update. */
export const NodeSpecSchema = Type.Object({
  Name: maybe(Type.String()),
  Labels: maybe(StringMap),
  Role: maybe(Type.String()),
  Availability: maybe(Type.String()),
});

/** What users set of a node. */
export interface NodeSpec {
  Name?: string;
  Labels: Labels;
  Role: string;
  Availability: string;
}

/** A machine of the cluster. */
export interface Node extends Stored {
  Spec: NodeSpec;
  Description: {
    Hostname: string;
    Platform: { Architecture: string; OS: string };
    Resources: { NanoCPUs: number; MemoryBytes: number; GenericResources?: GenericResource[] };
    Engine: { EngineVersion: string; Labels: Labels; Plugins: { Type: string; Name: string }[] };
    TLSInfo?: TlsInfo;
  };
  Status: { State: string; Message?: string; Addr: string };
  ManagerStatus?: { Leader?: boolean; Reachability: "reachable" | "unreachable"; Addr: string };
}

/** Network connectivity from one node to another. */
export interface PathCheck {
  /** The other node's id. */
  To: string;
  /** Whether its port accepts TCP connections. */
  Connects: boolean;
  /** The address of its proxy, if a firewall is in front of that. */
  BlockedProxy?: string;
  /** The MTU of the ingress network, and the largest packet that came back (0: none). Undefined: the node does not know the other there. */
  Overlay?: {
    MTU: number;
    Passed: number;
    /** Nothing came back, but packets pass in both directions: a firewall drops pings. */
    PingsDropped?: boolean;
  };
  /** The address of its end of encrypted networks, if it shares one with the node and nothing comes back there. */
  BlockedTunnel?: string;
}

/** What `POST /creel/paths` reports of a node. */
export interface NodeCheck {
  ID: string;
  Hostname: string;
  Version: string;
  /** host:port at which it serves other nodes. */
  Addr: string;
  /** host:port for the packets of overlay networks. */
  DataPath: string;
  /** The address from which the leader sees it connect. */
  SeenFrom: string;
  /** Why it could not be queried. Then it has no paths. */
  Error?: string;
  /** The node responds, but its release cannot test connectivity. */
  Unsupported?: boolean;
  BehindNAT: boolean;
  /** The IPv4 addresses of its machine. Empty for nodes up to 0.4.0. */
  Addresses?: string[];
  /** How far its clock is ahead of that of the manager that responds. */
  ClockOffsetMs?: number;
  Paths: PathCheck[];
}

/** The REST routes of nodes. */
export interface NodeApi {
  "GET /nodes": { query: FilterQuery; response: Node[] };
  "GET /nodes/:id": { response: Node };
  "POST /nodes/:id/update": { query: VersionQuery; body: Static<typeof NodeSpecSchema> };
  "DELETE /nodes/:id": { query: { force?: boolean } };
  /**
   * Tells the leader that the daemon's machine is about to shut down, and responds once its replicas run elsewhere, or after a minute.
   * If no shutdown follows within two minutes, the node returns to normal.
   */
  "POST /creel/node/shutdown": { status: 204 };
  /** Tests network connectivity between all nodes. */
  "POST /creel/paths": { response: { Nodes: NodeCheck[] } };
}
