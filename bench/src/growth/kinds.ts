import { joinCluster } from "@creel/manager";
import { Availability } from "@creel/shared/gen/cluster/v1/objects.ts";
import { buildImage } from "../../../tools/src/image.ts";
import type { Rest } from "../../../tools/src/rest.ts";

/** A kind of object, and how the REST API creates, lists and removes it. */
export interface Kind {
  name: string;
  /** How many a usual node or cluster has. */
  usual: number;
  list: string;
  /** Creates one with this name, and returns the path that removes it. */
  create(rest: Rest, name: string): Promise<string>;
}

/** The image of containers and services, which never run. */
export const BASE = "growth-base:latest";

/** An image with one small layer of its own. */
export function imageNamed(tag: string): Promise<Buffer> {
  return buildImage({ tag, files: [{ path: "name", content: Buffer.from(tag) }], cmd: ["/none"] });
}

/** A kind whose objects are created from JSON at `/NAME/create`. */
function plain(name: string, usual: number, body: (name: string) => object, list = `/${name}`): Kind {
  const create = async (rest: Rest, own: string) => {
    await rest.post(`/${name}/create${name === "containers" ? `?name=${own}` : ""}`, body(own));
    return `/${name}/${own}`;
  };
  return { name, usual, list, create };
}

export const IMAGES: Kind = {
  name: "images",
  usual: 100,
  list: "/images/json",
  async create(rest, name) {
    await rest.post("/images/load", await imageNamed(`${name}:1`));
    return `/images/${name}:1`;
  },
};

/** Nodes that have joined and never connect: fifty creelds would measure this machine. */
const NODES: Kind = {
  name: "nodes",
  usual: 10,
  list: "/nodes",
  async create(rest) {
    const { JoinTokens } = await rest.get<{ JoinTokens: { Worker: string } }>("/swarm");
    const self = await rest.get<{ ManagerStatus: { Addr: string } }>("/nodes/self");
    const { identity } = await joinCluster({
      remoteAddrs: [self.ManagerStatus.Addr],
      token: JoinTokens.Worker,
      availability: Availability.AVAILABILITY_ACTIVE,
    });
    return `/nodes/${identity.nodeId}?force=1`;
  },
};

const data = (Name: string) => ({ Name, Data: Buffer.from(Name).toString("base64") });

export const KINDS: Kind[] = [
  IMAGES,
  plain("containers", 100, () => ({ Image: BASE }), "/containers/json?all=1"),
  plain("volumes", 100, (Name) => ({ Name })),
  plain("networks", 20, (Name) => ({ Name, Driver: "overlay" })),
  plain("services", 100, (Name) => ({
    Name,
    TaskTemplate: { ContainerSpec: { Image: BASE } },
    Mode: { Replicated: { Replicas: 0 } },
  })),
  plain("secrets", 100, data),
  plain("configs", 100, data),
  NODES,
];
