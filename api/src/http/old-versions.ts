import {
  CreateContainerSchema,
  type HostConfig,
  UpdateContainerSchema,
} from "@creel/shared/api/container-config";
import type { Container } from "@creel/shared/api/containers";
import type { Image, ImageEntry } from "@creel/shared/api/images";
import { Wrong } from "@creel/shared/api/schema";
import type { DiskUsage } from "@creel/shared/api/system";
import type { FastifyInstance, FastifyRequest } from "fastify";
import type { Query } from "./query.ts";
import { isBefore, versionOf } from "./version.ts";

/** How requests and responses of one route differ in versions of Docker's API before `before`. */
interface Change {
  before: string;
  /** Method and pattern of the route. */
  route: string;
  request?(request: FastifyRequest): void;
  /** Changes the response in place. */
  response?(response: unknown): void;
}

/** The newest version with all fields that docker-compose 1 reads. */
const LAST_OF_COMPOSE_1 = "1.44";

const CHANGES: Change[] = [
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
      if (!(body instanceof Wrong) && body.PidsLimit === 0) request.body = { ...body, PidsLimit: null };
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

/**
 * Gives clients of older versions of Docker's API the defaults and fields of their version. The routes themselves know only
 * the newest one, and the format of output streams, which changed with version 1.42.
 */
export function adaptOldVersions(app: FastifyInstance): void {
  const changesFor = (request: FastifyRequest) => {
    const version = formatOf(request);
    const route = `${request.method} ${request.routeOptions.url}`;
    return CHANGES.filter((change) => change.route === route && isBefore(version, change.before));
  };
  app.addHook("preValidation", (request, _reply, done) => {
    for (const change of changesFor(request)) change.request?.(request);
    done();
  });
  app.addHook("preSerialization", (request, reply, payload, done) => {
    if (reply.statusCode < 300) for (const change of changesFor(request)) change.response?.(payload);
    done(null, payload);
  });
}

/** The version whose fields the client reads. docker-compose 1 asks for the newest one, but needs fields of older ones. */
function formatOf({ raw }: FastifyRequest): string {
  const version = versionOf(raw);
  const isCompose1 = raw.headers["user-agent"]?.startsWith("docker-compose/1.") ?? false;
  return isCompose1 && isBefore(LAST_OF_COMPOSE_1, version) ? LAST_OF_COMPOSE_1 : version;
}

function changeCreate(change: (hostConfig: HostConfig) => void): (request: FastifyRequest) => void {
  return (request) => {
    const body = CreateContainerSchema.read(request.body ?? {});
    // the route reports the validation error
    if (body instanceof Wrong) return;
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
