import { isDeepStrictEqual } from "node:util";
import { CreelError, invalid, type Millis } from "@creel/shared";
import { type Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_CONFIGS, BACKUP_RECORDS, OPERATIONS } from "@creel/shared/kinds/backups";
import { checkRepository } from "@creel/shared/repository";
import { isFolder } from "@creel/shared/volume-mounts";
import { type WriteCheck, writable } from "../control/writes.ts";
import { isActive, Locations, replacesData } from "../locations/mod.ts";
import { isReady, type StoreView } from "../store/mod.ts";
import { holdingsNamed } from "./inventory.ts";
import { requireMoments } from "./moments.ts";
import { requireWriting } from "./recovery.ts";
import { requireIdle } from "./requests.ts";
import { checkRestoredName } from "./restore.ts";
import { checkSchedules, requireConfig } from "./settings.ts";
import { requireSteps, requireTarget } from "./targets.ts";

/** What `VolumeAdmin` may store, which runs on any manager. */
export const BACKUP_WRITES: WriteCheck[] = [
  writable(BACKUP_CONFIGS, (next, stored, { clock }) => {
    if (next.repository && !isDeepStrictEqual(next.repository, stored?.repository))
      checkRepository(next.repository);
    checkSchedules(next, clock.now());
  }),
  writable(BACKUP_RECORDS, () => {
    throw invalid("only a backup writes its record");
  }),
  writable(OPERATIONS, (next, stored, { view, clock }) => {
    const isNew = next.phase === Phase.PHASE_WAITING;
    // another request has taken the number
    if (isNew && stored) throw new CreelError("out_of_sequence");
    if (!isNew && !(stored && isActive(stored) && next.phase === Phase.PHASE_FAILED))
      throw invalid("a request can only start or cancel an operation");
    if (!isNew) return;
    if (replacesData(next)) return checkReplacement(view, next, clock.now());
    requireConfig(view);
    if (next.kind !== "verify") requireWriting(view);
  }),
];

/** Throws unless the node of a move or a restore can get its volumes. */
function checkReplacement(view: StoreView, operation: Operation, now: Millis): void {
  const { kind, volumes, fromNodeId, toNodeId, snapshot } = operation;
  const node = view.node(toNodeId);
  if (!node) throw new CreelError("no_such_node", { id: toNodeId });
  for (const { name } of volumes) requireIdle(view, name);
  const [first, ...others] = volumes.map(
    ({ name }) =>
      holdingsNamed(view, name).find(({ nodeId }) => nodeId === fromNodeId) ?? {
        name,
        services: Locations.of(view).servicesOf(name),
        nodeId: "",
      },
  );
  if (!first) throw invalid(`a ${kind} needs a volume`);
  if (kind === "move") requireTarget(view, toNodeId, [first, ...others], now);
  // an undo takes what is on the node already
  if (kind === "move" || !snapshot) return;
  checkRestoredName(first.name);
  if (toNodeId !== first.nodeId || !isReady(node)) requireTarget(view, toNodeId, [first], now);
  requireSteps(node);
  if (others.length > 0 || [first.name, snapshot.volume].some(isFolder)) requireMoments(view, toNodeId);
}
