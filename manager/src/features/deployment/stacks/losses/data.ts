// The loss `data`: a service would run without the data that it has.
import { posix } from "node:path";
import { isWithin } from "@creel/shared/data-files";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Loss } from "@creel/shared/gen/cluster/v1/stacks.ts";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { newLoss } from "@creel/shared/losses";
import { classifyMount, dataMounts } from "@creel/shared/mount-kinds";
import { mountText, policyOf } from "@creel/shared/policy";
import { EPHEMERAL_PATH } from "@creel/shared/volume-mounts";
import { predecessorsOf } from "./predecessors.ts";
import { type ComparedService, type ComparedStack, serviceNamed, shortName } from "./stack.ts";

const mountsOf = ({ task }: ServiceSpec): Mount[] => task.container.mounts;
const targetOf = ({ target }: Mount): string => posix.resolve("/", target);
/** A volume for each replica is identified by the first one's. */
export const placeOf = (mount: Mount): string =>
  posix
    .join(classifyMount(mount).place.replace("{{.Task.Slot}}", "1"), mount.subpath)
    .replace(/(?<=.)\/$/, "");

/** Whether `mount` reaches all files of `data`. */
const reaches = (mount: Mount, data: Mount): boolean =>
  (mount.source === data.source && mount.subpath === data.subpath) ||
  (classifyMount(mount).storage !== "task" && isWithin(placeOf(mount), placeOf(data)));

/** A mount with data, and the one that takes its place or has it at another path, if any. */
export interface LostMount {
  service: string;
  /** The service that has the data today. It differs after a renaming. */
  owner: string;
  before: Mount;
  after: Mount | undefined;
}

export function lostMounts(running: ComparedStack, wanted: ComparedStack): LostMount[] {
  const dataOf = (spec: ServiceSpec): Mount[] =>
    dataMounts(mountsOf(spec)).filter(
      (mount) => !EPHEMERAL_PATH.test(mount.target) && !running.configurationPaths.includes(mount.source),
    );
  const isKept = (data: Mount): boolean =>
    wanted.services.some(
      ({ spec, isOrphan }) => !isOrphan && mountsOf(spec).some((mount) => reaches(mount, data)),
    );
  return wanted.services.flatMap((next) => {
    const service = next.spec.name;
    return predecessorsOf(running, wanted, next)
      .filter((old) => !isCache(old.spec) && !isCache(next.spec))
      .flatMap((old) =>
        dataOf(old.spec).flatMap((before) => {
          const owner = old.spec.name;
          const replacement = replacementOf(before, old.spec, next.spec);
          const isDropped = !isKept(before);
          // It takes more evidence if it is only a guess that the service continues this one.
          const isSame = old === serviceNamed(running, service);
          const isLost = isSame ? replacement || isDropped : replacement && isDropped;
          const after = isLost ? replacement : misplacedMount(before, old, next);
          return isLost || after ? { service, owner, before, after } : [];
        }),
      );
  });
}

/** The mount that has `data` at another path, although nothing suggests that the program looks for it there. */
function misplacedMount(data: Mount, old: ComparedService, next: ComparedService): Mount | undefined {
  const reaching = mountsOf(next.spec).filter((mount) => reaches(mount, data));
  const isInPlace = (mount: Mount): boolean =>
    posix.join(targetOf(mount), posix.relative(placeOf(mount), placeOf(data))) === targetOf(data) ||
    mountsOf(old.spec).some((each) => targetOf(each) === targetOf(mount) && reaches(each, data));
  const [moved] = reaching;
  if (!moved || reaching.some(isInPlace)) return undefined;
  return followsMove(old.spec, next.spec, targetOf(data), targetOf(moved)) ? undefined : moved;
}

/**
 * Whether the specs show that the program looks at `to` in place of `from`. Another image or config is no such evidence: its
 * paths are unknown.
 */
function followsMove(old: ServiceSpec, next: ServiceSpec, from: string, to: string): boolean {
  const [oldDir, nextDir] = [old.task.container.dir, next.task.container.dir];
  if (oldDir && nextDir && isWithin(oldDir, from) && posix.join(nextDir, posix.relative(oldDir, from)) === to)
    return true;
  // If one target contains the other, a path belongs to the inner one.
  const pointsTo = (paths: string[], target: string, other: string): boolean =>
    paths.some((path) => isWithin(target, path) && !(isWithin(target, other) && isWithin(other, path)));
  const [added, removed] = [ownWords(next, old), ownWords(old, next)];
  if (pointsTo(pathsIn(added, nextDir), to, from)) return true;
  // The reverse of such a change returns to the program's default.
  return !added.some(posix.isAbsolute) && pointsTo(pathsIn(removed, oldDir), from, to);
}

/** The words in the variables and arguments of `spec` that `other` lacks. Of `sqlite:///PATH`, the path is a word. */
function ownWords(spec: ServiceSpec, other: ServiceSpec): string[] {
  const settingsOf = ({ task: { container } }: ServiceSpec): string[] =>
    [container.env, container.command, container.args].flat();
  return [...new Set(settingsOf(spec)).difference(new Set(settingsOf(other)))]
    .flatMap((text) => text.split(/:\/\/|[\s=:,;?&|<>()"']/))
    .filter((word) => word !== "");
}

/** A relative path is known only if the spec sets the working directory. */
const pathsIn = (words: string[], dir: string): string[] =>
  words.filter((word) => dir !== "" || posix.isAbsolute(word)).map((word) => posix.resolve("/", dir, word));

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
  const isMoved = after !== undefined && reaches(after, before);
  const places = [before, after].map((mount) =>
    mount ? placeOf(mount) + (isMoved ? `@${targetOf(mount)}` : "") : "none",
  );
  const short = places.map((place) => shortName(stack, place));
  const describe = (mount: Mount): string => posix.join(mountText(mount), mount.subpath);
  const data = `its data in ${describe(before)}`;
  let outcome = after ? `get ${describe(after)} in place of ${data}` : `run without ${data}`;
  if (isMoved)
    outcome = `have ${data} at ${after.target}, but nothing tells it to stop using ${before.target}`;
  return newLoss("data", short[0] === short[1] ? places : short, {
    service,
    text: `${service} would ${outcome}`,
    advice: `To keep using that data, mount it at ${before.target}. If your checkout is outdated, update it`,
  });
}
