import type { Container } from "@creel/shared/api/containers";
import type { Image } from "@creel/shared/api/images";
import type { Service } from "@creel/shared/api/services";
import type { Task } from "@creel/shared/api/tasks";
import type { Change } from "../http/version.ts";
import { showSwap } from "../map/service-swap.ts";

/** The fields of `NetworkSettings` that repeat those of the default network, or were always empty. */
const DEFAULT_NETWORK = [
  ...["Bridge", "HairpinMode", "LinkLocalIPv6Address", "LinkLocalIPv6PrefixLen", "SecondaryIPAddresses"],
  ...["SecondaryIPv6Addresses", "EndpointID", "Gateway", "GlobalIPv6Address", "GlobalIPv6PrefixLen"],
  ...["IPAddress", "IPPrefixLen", "IPv6Gateway", "MacAddress"],
];

/** The fields of versions after the routes' own. */
export const NEW_VERSIONS: (Change & { since: string })[] = [
  { since: "1.52", route: "GET /containers/:id/json", response: changeContainer },
  { since: "1.52", route: "GET /containers/:id/:alias/json", response: changeContainer },
  {
    since: "1.52",
    route: "GET /images/*",
    response(image: Image) {
      // the route also serves an image's history
      if (!image.Config) return;
      removeEmpty(image, ["Parent", "Comment", "DockerVersion", "Author"]);
      removeEmpty(image.Config, Object.keys(image.Config));
    },
  },
  { since: "1.52", route: "GET /services", response: (all: Service[]) => all.forEach(changeService) },
  { since: "1.52", route: "GET /services/:id", response: changeService },
  { since: "1.52", route: "GET /tasks", response: (all: Task[]) => all.forEach(changeTask) },
  { since: "1.52", route: "GET /tasks/:id", response: changeTask },
];

function changeContainer({ Config, HostConfig, NetworkSettings }: Container): void {
  remove(NetworkSettings, DEFAULT_NETWORK);
  remove(HostConfig, ["KernelMemoryTCP"]);
  remove(Config, ["MacAddress"]);
  removeEmpty(Config, ["OnBuild"]);
}

function changeService({ Spec, PreviousSpec }: Service): void {
  showSwap(Spec.TaskTemplate);
  if (PreviousSpec) showSwap(PreviousSpec.TaskTemplate);
}

function changeTask({ Spec }: Task): void {
  showSwap(Spec);
}

function remove(object: object, names: string[]): void {
  for (const name of names) Reflect.deleteProperty(object, name);
}

function removeEmpty(object: object, names: string[]): void {
  const isEmpty = (value: unknown): boolean => !value || (Array.isArray(value) && value.length === 0);
  remove(
    object,
    names.filter((name) => isEmpty(Reflect.get(object, name))),
  );
}
