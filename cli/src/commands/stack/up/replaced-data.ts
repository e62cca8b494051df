// With `--strict`, refuses a deployment that would start a service on new storage in place of its data.
import { isWithin } from "@creel/shared/data-files";
import { invalid } from "@creel/shared/errors";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { classifyMount } from "@creel/shared/mount-kinds";
import { mountText } from "@creel/shared/policy";
import { factsIn } from "@creel/shared/service-facts";
import { isNamedVolume } from "@creel/shared/volume-mounts";
import type { StackServiceSpec } from "../../../compose/convert/specs.ts";
import type { Context } from "../../../context.ts";
import { policyOfSpec } from "../../../policy.ts";
import type { PreparedDeployment } from "../prepared.ts";

/** A mount that takes the place of one with data. */
export interface Replacement {
  service: string;
  before: Mount;
  after: Mount;
}

/** Compares each service's mounts with its deployed ones, and a new service's with those of the `removed` services. */
export function replacedMounts(
  current: StackServiceSpec[],
  desired: StackServiceSpec[],
  removed: string[],
): Replacement[] {
  const dataOf = (spec: StackServiceSpec): Mount[] => {
    const { isCache, written } = policyOfSpec(spec).data;
    return isCache ? [] : written.filter((mount) => mount.source && classifyMount(mount).kind === "data");
  };
  const sourcesOf = ({ TaskTemplate }: StackServiceSpec) =>
    (TaskTemplate.ContainerSpec.Mounts ?? []).map(({ Source }) => Source);
  const deployed = current.filter(({ Labels }) => factsIn(Labels).runOf === undefined);
  const inUse = deployed.flatMap(sourcesOf);
  return desired.flatMap((spec) => {
    const same = deployed.filter(({ Name }) => Name === spec.Name);
    const earlier = same.length > 0 ? same : deployed.filter(({ Name }) => removed.includes(Name));
    const stays = ({ source, target }: Mount): boolean =>
      (spec.TaskTemplate.ContainerSpec.Mounts ?? []).some(
        ({ Source, Target }) => Source === source && isWithin(target, Target ?? ""),
      );
    const lost = earlier.flatMap(dataOf).filter((mount) => !stays(mount));
    return dataOf(spec).flatMap((after) => {
      const before = lost.find(
        ({ target }) => isWithin(target, after.target) || isWithin(after.target, target),
      );
      return before && !inUse.includes(after.source) ? { service: spec.Name, before, after } : [];
    });
  });
}

/** Storage that exists already, such as a restored volume, is allowed. So are external volumes, and paths of `--reset-path`. */
export async function refuseReplacedData(
  { client }: Context,
  { services, objects, resolvedPaths }: PreparedDeployment,
  removed: string[],
  external: string[],
): Promise<void> {
  const found = replacedMounts(
    objects.services.map(({ Spec }) => Spec),
    services.map(({ Spec }) => Spec),
    removed,
  );
  if (found.length === 0) return;
  const volumes = [...external, ...(await client.call("GET /creel/volumes")).map(({ Name }) => Name)];
  const isEmpty = ({ after }: Replacement): boolean => {
    const path = resolvedPaths.find(({ record }) => (record.Volume ?? record.NodePath) === after.source);
    if (path?.isReset) return false;
    if (!isNamedVolume(after)) return Boolean(path?.isCreated);
    const [prefix = "", template] = after.source.split("{{");
    return !volumes.some((name) => (template ? name.startsWith(prefix) : name === prefix));
  };
  const lines = found
    .filter(isEmpty)
    .map(
      ({ service, before, after }) =>
        `\n  ${service}: the new ${mountText(after)} would replace ${mountText(before)} at ${after.target}`,
    );
  if (lines.length > 0)
    throw invalid(
      `nothing was deployed, because --strict found services that would start without their data:${lines.join("")}\nTo keep the data, restore the old name and target in the compose file. To start without it, run this command once with --yes`,
    );
}
