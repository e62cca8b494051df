// The loss `data`: a service would run without the data that it has.
import { posix } from "node:path";
import { isWithin } from "@creel/shared/data-files";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Loss } from "@creel/shared/gen/cluster/v1/stacks.ts";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { withoutTag } from "@creel/shared/image-reference";
import { newLoss } from "@creel/shared/losses";
import { classifyMount, dataMounts } from "@creel/shared/mount-kinds";
import { mountText, policyOf } from "@creel/shared/policy";
import { EPHEMERAL_PATH } from "@creel/shared/volume-mounts";
import { type ComparedStack, serviceNamed, shortName } from "./stack.ts";

const mountsOf = ({ task }: ServiceSpec): Mount[] => task.container.mounts;
const targetOf = ({ target }: Mount): string => posix.resolve("/", target);
/** A volume for each replica is identified by the first one's. */
const placeOf = (mount: Mount): string =>
  posix
    .join(classifyMount(mount).place.replace("{{.Task.Slot}}", "1"), mount.subpath)
    .replace(/(?<=.)\/$/, "");

/** Whether `mount` reaches all files of `data`. */
const reaches = (mount: Mount, data: Mount): boolean =>
  (mount.source === data.source && mount.subpath === data.subpath) ||
  (classifyMount(mount).storage !== "task" && isWithin(placeOf(mount), placeOf(data)));

/** A mount with data, and the one that takes its place, if any. */
export interface LostMount {
  service: string;
  before: Mount;
  after: Mount | undefined;
}

export function lostMounts(running: ComparedStack, wanted: ComparedStack): LostMount[] {
  const dataOf = (spec: ServiceSpec): Mount[] =>
    dataMounts(mountsOf(spec)).filter(
      (mount) => !EPHEMERAL_PATH.test(mount.target) && !running.configurationPaths.includes(mount.source),
    );
  const isKept = (data: Mount): boolean =>
    wanted.services.some(({ spec }) => mountsOf(spec).some((mount) => reaches(mount, data)));
  const removed = running.services.filter(({ spec }) => !serviceNamed(wanted, spec.name));
  return wanted.services.flatMap(({ spec }) => {
    const same = serviceNamed(running, spec.name);
    // A new service with the image of a removed one may be that service under another name.
    const earlier = same ? [same] : removed.filter((each) => imageOf(each.spec) === imageOf(spec));
    return earlier
      .filter((each) => !isCache(each.spec) && !isCache(spec))
      .flatMap(({ spec: old }) =>
        dataOf(old).flatMap((before) => {
          const after = replacementOf(before, old, spec);
          const isLost = same ? after || !isKept(before) : after && !isKept(before);
          return isLost ? { service: spec.name, before, after } : [];
        }),
      );
  });
}

const imageOf = ({ task }: ServiceSpec): string => withoutTag(task.container.image);
const isCache = (spec: ServiceSpec): boolean => policyOf(spec).data.isCache;

/** The other storage that the service would find where it has `data` today. */
function replacementOf(data: Mount, old: ServiceSpec, next: ServiceSpec): Mount | undefined {
  const overlapping = mountsOf(next).filter(
    (mount) => isWithin(targetOf(mount), targetOf(data)) || isWithin(targetOf(data), targetOf(mount)),
  );
  const visible = overlapping
    .filter((mount) => isWithin(targetOf(mount), targetOf(data)))
    .sort((a, b) => targetOf(b).length - targetOf(a).length)[0];
  if (visible && reaches(visible, data)) return undefined;
  const isNew = (mount: Mount): boolean =>
    !mountsOf(old).some((each) => targetOf(each) === targetOf(mount) && placeOf(each) === placeOf(mount));
  return [visible ?? [], overlapping]
    .flat()
    .find((mount) => classifyMount(mount).storage !== "task" && isNew(mount) && !reaches(mount, data));
}

export function dataLoss(stack: ComparedStack, { service, before, after }: LostMount): Loss {
  const places = [before, after].map((mount) => (mount ? placeOf(mount) : "none"));
  const short = places.map((place) => shortName(stack, place));
  const describe = (mount: Mount): string => posix.join(mountText(mount), mount.subpath);
  return newLoss("data", short[0] === short[1] ? places : short, {
    service,
    text: after
      ? `${service} would get ${describe(after)} in place of its data in ${describe(before)}`
      : `${service} would run without its data in ${describe(before)}`,
    advice: `To keep using that data, mount it at ${before.target}. If your checkout is outdated, update it`,
  });
}
