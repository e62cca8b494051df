import type { ManagerStatus } from "@creel/manager";
import { invalid } from "@creel/shared";
import type * as Api from "@creel/shared/api/nodes";
import type { Static } from "@creel/shared/api/schema";
import {
  Availability,
  type Node,
  NodeRole,
  type NodeSpec,
  NodeState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { fromMillis } from "../http/time.ts";
import { toNodeGeneric } from "./generic-resources.ts";
import { nodeTls } from "./tls-info.ts";

const AVAILABILITY = ["active", "pause", "drain"];
const STATE = ["unknown", "down", "ready", "disconnected"];

/** Docker's name for an availability. */
export const availabilityName = (value: number) => AVAILABILITY[value] ?? "active";

/** The availability of this name. */
export const availabilityOf = (name: string): Availability | undefined =>
  Object.values(Availability).find((value) => AVAILABILITY[value] === name);
/** Docker's name for a role. */
export const roleName = (role: number) => (role === NodeRole.NODE_ROLE_MANAGER ? "manager" : "worker");

/** A node in Docker's format. */
export function toNode(node: Node, manager: ManagerStatus | undefined): Api.Node {
  const { spec, description, status } = node;
  return {
    ID: node.id,
    Version: { Index: node.meta?.version ?? 0 },
    CreatedAt: fromMillis(node.meta?.createdAt ?? 0),
    UpdatedAt: fromMillis(node.meta?.updatedAt ?? 0),
    Spec: {
      Name: spec?.name || undefined,
      Labels: spec?.labels ?? {},
      Role: roleName(spec?.role ?? 0),
      Availability: availabilityName(spec?.availability ?? 0),
    },
    Description: {
      Hostname: description?.hostname ?? "",
      Platform: {
        Architecture: description?.platform?.architecture ?? "",
        OS: description?.platform?.os ?? "",
      },
      Resources: {
        NanoCPUs: description?.resources?.nanoCpus ?? 0,
        MemoryBytes: description?.resources?.memoryBytes ?? 0,
        GenericResources: description?.resources && toNodeGeneric(description.resources),
      },
      Engine: {
        EngineVersion: description?.engineVersion ?? "",
        Labels: description?.engineLabels ?? {},
        Plugins: (description?.plugins ?? []).map((plugin) => {
          const [Type = "", Name = ""] = plugin.split(/\/(.*)/);
          return { Type, Name };
        }),
      },
      TLSInfo: nodeTls(node),
    },
    Status: {
      State: STATE[status?.state ?? NodeState.NODE_STATE_UNKNOWN] ?? "unknown",
      Message: status?.message || undefined,
      Addr: status?.addr ?? "",
    },
    ManagerStatus: manager && {
      Leader: manager.leader || undefined,
      Reachability: manager.reachable ? "reachable" : "unreachable",
      Addr: manager.addr,
    },
  };
}

/** Converts Docker's node spec. */
export function fromNodeSpec(body: Static<typeof Api.NodeSpecSchema>): NodeSpec {
  const role = body.Role ?? "";
  if (role !== "worker" && role !== "manager") {
    throw invalid(`invalid Role: "${role}"`);
  }
  const availability = availabilityOf((body.Availability ?? "").toLowerCase());
  if (availability === undefined) {
    throw invalid(`invalid Availability: "${body.Availability ?? ""}"`);
  }
  return {
    name: body.Name ?? "",
    labels: body.Labels ?? {},
    role: role === "manager" ? NodeRole.NODE_ROLE_MANAGER : NodeRole.NODE_ROLE_WORKER,
    availability,
  };
}
