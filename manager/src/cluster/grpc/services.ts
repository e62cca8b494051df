import {
  type CaServer,
  CaService,
  type MembershipServer,
  MembershipService,
} from "@creel/shared/gen/cluster/v1/ca.ts";
import { type ControlServer, ControlService } from "@creel/shared/gen/cluster/v1/control.ts";
import { type DispatcherServer, DispatcherService } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { type ImageNodesServer, ImageNodesService } from "@creel/shared/gen/cluster/v1/images.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type RaftServer, RaftService } from "@creel/shared/gen/cluster/v1/raft.ts";
import type { NodeServer } from "@creel/shared/tls";

/** The gRPC services of a manager, on its node's TLS port. */
export interface ManagerServices {
  raft: RaftServer;
  ca: CaServer;
  membership: MembershipServer;
  control: ControlServer;
  dispatcher: DispatcherServer;
  imageNodes: ImageNodesServer;
}

const MANAGERS = [NodeRole.NODE_ROLE_MANAGER];
const MEMBERS = [NodeRole.NODE_ROLE_MANAGER, NodeRole.NODE_ROLE_WORKER];

/** Adds a manager's services with the roles that may call each method; returns a function that removes them. */
export function addServices(server: NodeServer, services: ManagerServices): () => void {
  server.add(RaftService, services.raft, { exchange: MANAGERS });
  server.add(CaService, services.ca, { getRoot: "anyone", issue: "anyone", recertify: "anyone" });
  // `standing` is open to workers: a manager that was removed from the Raft group is one.
  const membership = { join: MANAGERS, leave: MANAGERS, standing: MEMBERS };
  server.add(MembershipService, services.membership, membership);
  server.add(ControlService, services.control, { do: MANAGERS });
  server.add(DispatcherService, services.dispatcher, { session: MEMBERS, announceShutdown: MEMBERS });
  server.add(ImageNodesService, services.imageNodes, { list: MEMBERS });
  const added = [
    RaftService,
    CaService,
    MembershipService,
    ControlService,
    DispatcherService,
    ImageNodesService,
  ];
  return () => {
    for (const service of added) server.remove(service);
  };
}
