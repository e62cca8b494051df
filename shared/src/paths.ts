/** The way from one node to another. */
export interface PathCheck {
  /** The other node's id. */
  To: string;
  /** Whether its port accepts TCP connections. */
  Connects: boolean;
  /** The MTU of the ingress network, and the largest packet that came back (0: none). Undefined: the node does not know the other there. */
  Overlay?: { MTU: number; Passed: number };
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
  /** Why it could not be asked. Then it has no paths. */
  Error?: string;
  /** Whether it answers, but is of a release that cannot try paths. */
  Unsupported?: boolean;
  BehindNAT: boolean;
  /** How far its clock is ahead of that of the manager that answers. */
  ClockOffsetMs?: number;
  Paths: PathCheck[];
}
