// The loss `shared`: two database servers would write to the same files.
import { databaseServerOf, isDatabaseDirectory, programKey } from "@creel/shared/databases";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Loss } from "@creel/shared/gen/cluster/v1/stacks.ts";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { newLoss } from "@creel/shared/losses";
import { classifyMount } from "@creel/shared/mount-kinds";
import { isTemplate, mountText, policyOf } from "@creel/shared/policy";
import { replicasIn } from "../../../../state/feature-state/scaling-rule.ts";
import { placeOf } from "./data.ts";
import { type ComparedStack, shortName } from "./stack.ts";

/** The stack's services that would write to a database's files beside another task. */
export interface SharedDatabase {
  services: string[];
  loss: Loss;
}

interface Writer {
  spec: ServiceSpec;
  mount: Mount;
  /** An orphan has left the compose file. */
  origin: "file" | "orphan" | "outside";
}

/** One way in which two tasks get to write at once. One that the running stack already has does not excuse another. */
interface Overlap {
  id: string;
  writers: [Writer, ...Writer[]];
  tasks: string;
  advice: string;
}

const ADVICE: Record<Writer["origin"], string> = {
  file: "Give each service its own volume",
  orphan: "To replace the service that is no longer in the compose file, use creel up --prune",
  outside: "Give this stack its own volume, or remove the other service first",
};

/** A service that keeps running, once for each mount with data that it writes to. Each member has its own volumes. */
function writersOf(spec: ServiceSpec, origin: Writer["origin"]): Writer[] {
  const { data } = policyOf(spec);
  // With `restart: "no"`, a server is a job that never ends.
  const keepsRunning =
    spec.mode?.$case === "replicated"
      ? replicasIn(spec) > 0
      : spec.mode?.$case === "global" || databaseServerOf(spec.task.container) !== undefined;
  if (!keepsRunning || data.isCache || spec.task.members) return [];
  return data.written.map((mount) => ({ spec, mount, origin }));
}

/** Writers with the same key run the same program on the same files. */
function keyOf({ spec: { task }, mount }: Writer): string {
  // Each node has its own files at a path, while services that share a volume run on one node.
  const nodes = classifyMount(mount).storage === "path" ? task.placement?.constraints : [];
  return JSON.stringify([placeOf(mount), nodes ?? [], programKey(task.container)]);
}

function overlapOfPair(own: Writer, other: Writer): Overlap {
  const names = [own.spec.name, other.spec.name];
  return {
    id: [placeOf(own.mount), ...names.toSorted()].join(" "),
    writers: [own, other],
    tasks: names.join(" and "),
    advice: ADVICE[other.origin],
  };
}

function overlapsWithItself(own: Writer): Overlap[] {
  const { spec, mount } = own;
  const { copies } = policyOf(spec);
  const overlap = (tasks: string, advice: string): Overlap[] => [
    { id: `${placeOf(mount)} ${tasks}`, writers: [own], tasks, advice },
  ];
  return [
    ...(copies.shareNode && !isTemplate(mount.source)
      ? overlap(`the replicas of ${spec.name}`, "Run one replica of that service")
      : []),
    ...(copies.wantsStartFirst || copies.rollsBackStartFirst
      ? overlap(`the old and the new task of ${spec.name}`, "Remove order: start-first from that service")
      : []),
  ];
}

/** The overlaps that a service of the stack takes part in. */
function overlapsIn({ services, otherServices = [] }: ComparedStack): Overlap[] {
  const all = [
    ...services.flatMap(({ spec, isOrphan }) => writersOf(spec, isOrphan ? "orphan" : "file")),
    ...otherServices.flatMap((spec) => writersOf(spec, "outside")),
  ];
  return [...Map.groupBy(all, keyOf).values()]
    .filter((writers) =>
      writers.some(({ spec, mount }) => isDatabaseDirectory(spec.task.container, mount.target)),
    )
    .flatMap((writers) =>
      writers.flatMap((own, index) => {
        if (own.origin === "outside") return [];
        const others = writers.slice(index + 1).filter(({ spec }) => spec !== own.spec);
        return [...others.map((other) => overlapOfPair(own, other)), ...overlapsWithItself(own)];
      }),
    );
}

/** One name accepts all new overlaps on a database's files, so the loss of each describes them all. */
function lossOf(stack: ComparedStack, { spec, mount }: Writer, added: Overlap[]): Loss {
  const overlaps = added.filter(({ writers }) => placeOf(writers[0].mount) === placeOf(mount));
  const [first, ...others] = new Set(overlaps.map(({ tasks }) => tasks));
  const more = others.map((tasks) => `, and so would ${tasks}`).join("");
  return newLoss("shared", [shortName(stack, placeOf(mount))], {
    service: spec.name,
    text: `${first} would write to ${mountText(mount)} at the same time${more}, which corrupts a database`,
    advice: [...new Set(overlaps.map(({ advice }) => advice))].join(". "),
  });
}

/** The databases that get another writer. */
export function newlySharedDatabases(running: ComparedStack, wanted: ComparedStack): SharedDatabase[] {
  const known = new Set(overlapsIn(running).map(({ id }) => id));
  const added = overlapsIn(wanted).filter(({ id }) => !known.has(id));
  return added.map(({ writers }) => ({
    services: writers.filter(({ origin }) => origin !== "outside").map(({ spec }) => spec.name),
    loss: lossOf(wanted, writers[0], added),
  }));
}
