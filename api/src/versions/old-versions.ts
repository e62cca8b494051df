import {
  CreateContainerSchema,
  type HostConfig,
  UpdateContainerSchema,
} from "@creel/shared/api/container-config";
import type { Container } from "@creel/shared/api/containers";
import type { Image, ImageEntry } from "@creel/shared/api/images";
import { SchemaViolation } from "@creel/shared/api/schema";
import type { DiskUsage } from "@creel/shared/api/system";
import type { FastifyRequest } from "fastify";
import type { Query } from "../http/query.ts";
import type { Change } from "../http/version.ts";

/** The defaults and fields of versions before the routes' own. */
export const OLD_VERSIONS: (Change & { before: string })[] = [
  {
    before: "1.40",
    route: "POST /containers/create",
    request: changeCreate((host) => {
      host.IpcMode ||= "shareable";
    }),
  },
  {
    before: "1.40",
    route: "POST /containers/:id/update",
    // these clients send 0, which now removes the limit, with every update
    request(request) {
      const body = UpdateContainerSchema.read(request.body ?? {});
      if (!(body instanceof SchemaViolation) && body.PidsLimit === 0)
        request.body = { ...body, PidsLimit: null };
    },
  },
  {
    before: "1.42",
    route: "POST /containers/create",
    request: changeCreate((host) => {
      for (const mount of host.Mounts ?? []) {
        delete mount.BindOptions?.CreateMountpoint;
        // later versions reject options for other mount types
        if (mount.Type !== "bind") delete mount.BindOptions;
        if (mount.Type !== "volume") delete mount.VolumeOptions;
        if (mount.Type !== "tmpfs") delete mount.TmpfsOptions;
      }
    }),
  },
  {
    before: "1.44",
    route: "POST /containers/create",
    request: changeCreate((host) => {
      for (const mount of host.Mounts ?? [])
        if (mount.Type === "bind" && mount.ReadOnly && !mount.BindOptions?.ReadOnlyForceRecursive)
          mount.BindOptions = { ...mount.BindOptions, ReadOnlyNonRecursive: true };
    }),
  },
  {
    before: "1.42",
    route: "POST /volumes/prune",
    // all unused volumes, not only anonymous ones
    request: ({ query }) => addFilter(query as Query, "all", "true"),
  },
  {
    before: "1.45",
    route: "GET /containers/:id/json",
    response({ Id, Config, NetworkSettings }: Container) {
      for (const [name, endpoint] of Object.entries(NetworkSettings.Networks)) {
        // docker-compose 1 connects a container with its links unless it has these aliases
        if (["bridge", "host", "none"].includes(name) || endpoint.EndpointID === "") continue;
        endpoint.Aliases = [...new Set([...(endpoint.Aliases ?? []), Id.slice(0, 12), Config.Hostname])];
      }
    },
  },
  {
    before: "1.45",
    route: "GET /images/*",
    response(image: Image) {
      // docker-compose 1.29 reads the volumes here
      if (image.Config) Object.assign(image, { Container: "", ContainerConfig: image.Config });
    },
  },
  {
    before: "1.44",
    route: "GET /images/*",
    response(image: Image) {
      if (image.Config) Object.assign(image, { VirtualSize: image.Size });
    },
  },
  {
    before: "1.44",
    route: "GET /images/json",
    response(images: ImageEntry[]) {
      for (const image of images) Object.assign(image, { VirtualSize: image.Size });
    },
  },
  {
    before: "1.44",
    route: "GET /system/df",
    response({ Images }: DiskUsage) {
      for (const image of Images ?? []) Object.assign(image, { VirtualSize: image.Size });
    },
  },
  {
    before: "1.43",
    route: "GET /images/json",
    response(images: ImageEntry[]) {
      for (const image of images)
        if (image.RepoTags.length + image.RepoDigests.length === 0)
          Object.assign(image, { RepoTags: ["<none>:<none>"], RepoDigests: ["<none>@<none>"] });
    },
  },
  {
    before: "1.42",
    route: "GET /system/df",
    response(usage: DiskUsage) {
      const BuilderSize = (usage.BuildCache ?? []).reduce((sum, { Size }) => sum + Size, 0);
      Object.assign(usage, { BuilderSize });
    },
  },
];

function changeCreate(change: (hostConfig: HostConfig) => void): (request: FastifyRequest) => void {
  return (request) => {
    const body = CreateContainerSchema.read(request.body ?? {});
    // the route reports the validation error
    if (body instanceof SchemaViolation) return;
    const HostConfig = { ...body.HostConfig };
    change(HostConfig);
    request.body = { ...body, HostConfig };
  };
}

function addFilter(query: Query, key: string, value: string): void {
  try {
    const filters = JSON.parse((query.filters as string) || "{}") as object;
    query.filters = JSON.stringify({ [key]: [value], ...filters });
  } catch {
    // the route reports the validation error
  }
}
