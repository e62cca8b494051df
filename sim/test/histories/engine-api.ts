import { CreelError, unary } from "@creel/shared";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { StackResourcesService, type WantedVolumes } from "@creel/shared/gen/cluster/v1/stack_resources.ts";
import { NodeStacksService, PathList } from "@creel/shared/gen/cluster/v1/stacks.ts";
import type { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import type { EngineBackend } from "../../../api/src/mod.ts";
import { unavailableEngine } from "../../../api/test/support.ts";
import type { Machine } from "../../src/machine.ts";
import type { SimulatedServer } from "../../src/rpc.ts";
import type { Programs } from "./programs.ts";
import type { Registry } from "./registry.ts";

type Calls = { [Service in keyof EngineBackend]?: Partial<EngineBackend[Service]> };

/** A simulated engine as the REST API sees it: its volumes, their containers, and the registry. */
export function engineApi(machine: Machine, registry: Registry, programs: Programs): EngineBackend {
  const { engine } = machine;
  const containers = (): Container[] =>
    [...engine.containers.values()].map((container) => ({
      ...container,
      mounts: container.mounts.map((mount) => ({ ...mount, volumeName: mount.source })),
    }));
  const volume = (name: string): Volume => {
    const found = engine.listVolumes().find((each) => each.name === name);
    if (!found) throw new CreelError("no_such_volume", { name });
    return found;
  };
  const calls: Calls = {
    images: { resolve: async ({ ref }) => registry.resolve(ref) },
    networks: { list: async () => ({ networks: [] }) },
    containers: {
      list: async () => ({ containers: containers() }),
      async remove({ id }) {
        engine.containers.delete(id);
        return {};
      },
    },
    volumes: {
      list: async () => ({ volumes: engine.listVolumes(), warnings: [] }),
      inspect: async ({ name }) => volume(name),
      async create({ name, labels }) {
        engine.createVolume(name, labels);
        programs.fill(machine, name);
        return Volume.fromPartial(volume(name));
      },
      async remove({ name }) {
        volume(name);
        if (containers().some(({ mounts }) => mounts.some(({ source }) => source === name)))
          throw new CreelError("volume_in_use", { message: `remove ${name}: volume is in use` });
        programs.removeVolume(machine, name);
        return {};
      },
    },
  };
  return new Proxy(unavailableEngine, {
    get: (unavailable, service: keyof EngineBackend) =>
      Object.setPrototypeOf(calls[service] ?? {}, unavailable[service]),
  });
}

/** Answers the leader's questions before a deployment. The node has no paths outside of `home`. */
export function serveStacks(server: SimulatedServer, { engine }: Machine, home: string): void {
  const roles = [NodeRole.NODE_ROLE_MANAGER];
  server.add(
    NodeStacksService,
    {
      findPaths: unary(async ({ paths }: PathList) =>
        PathList.fromPartial({ paths: paths.filter((path) => path.startsWith(`${home}/`)) }),
      ),
      keepImages: unary(async () => ({ missing: [] })),
    },
    { findPaths: roles, keepImages: roles },
  );
  server.add(
    StackResourcesService,
    {
      compareVolumes: unary(async ({ volumes }: WantedVolumes) => ({
        volumes: volumes
          .filter(({ name }) => engine.volumes.has(name))
          .map(({ name }) => ({ name, otherDriver: false, otherOptions: [] })),
      })),
      removeOldImages: unary(async () => ({})),
      removePreview: unary(async () => ({ removed: [] })),
    },
    { compareVolumes: roles, removeOldImages: roles, removePreview: roles },
  );
}
