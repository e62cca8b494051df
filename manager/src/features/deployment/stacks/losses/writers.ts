// The loss `data:VOLUME:shared`: two database servers would write to the same files.
import { isDatabaseDirectory } from "@creel/shared/databases";
import type { Loss } from "@creel/shared/gen/cluster/v1/stacks.ts";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { withoutTag } from "@creel/shared/image-reference";
import { newLoss } from "@creel/shared/losses";
import { classifyMount } from "@creel/shared/mount-kinds";
import { isTemplate, mountText, policyOf } from "@creel/shared/policy";
import { replicasIn } from "../../../../state/feature-state/scaling-rule.ts";
import { placeOf } from "./data.ts";
import { type ComparedService, type ComparedStack, shortName } from "./stack.ts";

/** The services that would write to a database's files at the same time. */
export interface SharedDatabase {
  services: string[];
  loss: Loss;
}

interface Writer extends ComparedService {
  mount: Mount;
}

/** A service that keeps running, once for each mount with data that it writes to. Each member has its own volumes. */
function writersOf(service: ComparedService): Writer[] {
  const { spec } = service;
  const { data } = policyOf(spec);
  const keepsRunning = spec.mode?.$case === "global" || replicasIn(spec) > 0;
  if (!keepsRunning || data.isCache || spec.task.members) return [];
  return data.written.map((mount) => ({ ...service, mount }));
}

/** Writers with the same key run the same program on the same files. A backup tool has another image or command. */
function keyOf({ spec: { task }, mount }: Writer): string {
  const { image, command, args } = task.container;
  // Each node has its own files at a path, while services that share a volume run on one node.
  const nodes = classifyMount(mount).storage === "path" ? task.placement?.constraints : [];
  return JSON.stringify([placeOf(mount), nodes ?? [], withoutTag(image), command, args]);
}

/** Which tasks would run at the same time, and how to prevent that. */
function overlapOf({ spec, mount }: Writer, others: Writer[]): { tasks: string; advice: string } | undefined {
  if (others.length > 0)
    return {
      tasks: [spec.name, ...others.map((other) => other.spec.name)].join(" and "),
      advice: others.some(({ isOrphan }) => isOrphan)
        ? "To replace the service that is no longer in the compose file, use creel up --prune"
        : "Give each service its own volume",
    };
  const { copies } = policyOf(spec);
  if (copies.shareNode && !isTemplate(mount.source))
    return {
      tasks: `the replicas of ${spec.name}`,
      advice: "Run one replica, or give each its own volume, with {{.Task.Slot}} in the volume's name",
    };
  if (!copies.wantsStartFirst && !copies.rollsBackStartFirst) return undefined;
  return {
    tasks: `the old and the new task of ${spec.name}`,
    advice: "Remove order: start-first from that service",
  };
}

function sharedDatabases(stack: ComparedStack): SharedDatabase[] {
  return [...Map.groupBy(stack.services.flatMap(writersOf), keyOf).values()].flatMap((writers) => {
    const database = writers.find(({ spec, mount }) =>
      isDatabaseDirectory(spec.task.container, mount.target),
    );
    if (!database) return [];
    const { spec, mount } = database;
    const others = writers.filter((other) => other.spec !== spec);
    const overlap = overlapOf(database, others);
    if (!overlap) return [];
    const loss = newLoss("data", [shortName(stack, placeOf(mount)), "shared"], {
      service: spec.name,
      text: `${overlap.tasks} would write to ${mountText(mount)} at the same time, which corrupts a database`,
      advice: overlap.advice,
    });
    return { services: writers.map((each) => each.spec.name), loss };
  });
}

/** The databases that get a second writer. */
export function newlySharedDatabases(running: ComparedStack, wanted: ComparedStack): SharedDatabase[] {
  const known = sharedDatabases(running).map(({ loss }) => loss.name);
  return sharedDatabases(wanted).filter(({ loss }) => !known.includes(loss.name));
}
