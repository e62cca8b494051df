import type * as Api from "@creel/shared/api/images";
import type { Image, ImageConfig } from "@creel/shared/gen/engine/v1/engine.ts";
import { EPOCH, fromNanos, nanosToSeconds } from "../http/time.ts";
import type { AtLeast } from "./at-least.ts";
import { asKeys } from "./empty.ts";
import { toGraphDriver } from "./graph-driver.ts";
import { fromHealthcheck } from "./resources.ts";

const listOrNull = (list: string[]) => (list.length > 0 ? list : null);

/** The response to GET /images/{name}/json. */
export function toImageInspect(image: Image, driver: string): AtLeast<Api.Image> {
  return {
    Id: image.id,
    RepoTags: image.repoTags,
    RepoDigests: image.repoDigests,
    Parent: image.parent,
    Comment: image.comment,
    Created: fromNanos(image.createdNanos, EPOCH),
    DockerVersion: "",
    Author: image.author,
    Config: toImageConfig(image.config),
    Architecture: image.architecture,
    Variant: image.variant || undefined,
    Os: image.os,
    Size: image.size,
    GraphDriver: toGraphDriver(driver, image.graphDriverData),
    RootFS: { Type: "layers", Layers: image.diffIds },
    Metadata: { LastTagTime: "0001-01-01T00:00:00Z" },
  };
}

/** One entry of GET /images/json. */
export function toImageListEntry(image: Image): Api.ImageEntry {
  return {
    Id: image.id,
    ParentId: image.parent,
    RepoTags: image.repoTags,
    RepoDigests: image.repoDigests,
    Created: nanosToSeconds(image.createdNanos),
    Size: image.size,
    SharedSize: -1,
    Labels: Object.keys(image.labels).length > 0 ? image.labels : null,
    Containers: image.containers,
  };
}

/** The response to GET /images/{name}/history, newest first. */
export function toHistory(image: Image): Api.HistoryEntry[] {
  const entries = image.history.map((entry) => ({
    Id: "<missing>",
    Created: nanosToSeconds(entry.createdNanos),
    CreatedBy: entry.createdBy,
    Tags: null as string[] | null,
    Size: entry.size,
    Comment: entry.comment,
  }));
  const newest = entries.at(-1);
  if (newest) Object.assign(newest, { Id: image.id, Tags: listOrNull(image.repoTags) });
  return entries.reverse();
}

function toImageConfig(config: ImageConfig | undefined): Api.Image["Config"] {
  return {
    Hostname: "",
    Domainname: "",
    User: config?.user ?? "",
    AttachStdin: false,
    AttachStdout: false,
    AttachStderr: false,
    ExposedPorts: asKeys(config?.exposedPorts ?? []),
    Tty: false,
    OpenStdin: false,
    StdinOnce: false,
    Env: listOrNull(config?.env ?? []),
    Cmd: listOrNull(config?.cmd ?? []),
    Healthcheck: fromHealthcheck(config?.healthcheck),
    Image: "",
    Volumes: asKeys(config?.volumes ?? []) ?? null,
    WorkingDir: config?.workingDir ?? "",
    Entrypoint: listOrNull(config?.entrypoint ?? []),
    OnBuild: listOrNull(config?.onBuild ?? []),
    Labels: Object.keys(config?.labels ?? {}).length > 0 ? config?.labels : null,
    StopSignal: config?.stopSignal || undefined,
    Shell: config?.shell.length ? config.shell : undefined,
  };
}
