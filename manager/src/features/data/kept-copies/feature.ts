import { CreelError, conflict, invalid } from "@creel/shared";
import type { KeptCopy } from "@creel/shared/api/cluster-volumes";
import { write } from "@creel/shared/kind";
import { KEPT_COPIES } from "@creel/shared/kinds/standby";
import { writable } from "../../../control/writes.ts";
import type { ManagerContext, ManagerFeature } from "../../../feature.ts";
import { isReady } from "../../../state/store/mod.ts";
import { nodeName } from "../../../state/task-texts.ts";
import { requireIdle } from "../../volume-inventory/operations.ts";
import { KeptCopyController } from "./controller.ts";
import { formerVolumes, keptCopyRecords } from "./record.ts";
import { describeKeptCopy, keptCopiesIn, keptCopyRisks, laterVolumeProblems } from "./report.ts";
import { whyNeeded } from "./rules.ts";
import { removeData } from "./steps.ts";

async function list({ replica }: ManagerContext): Promise<KeptCopy[]> {
  const view = await replica.linearizableView();
  return keptCopiesIn(view).map((copy) => describeKeptCopy(view, copy));
}

async function remove(
  { replica, peers, control }: ManagerContext,
  id: string,
  force: boolean,
): Promise<void> {
  const view = await replica.linearizableView();
  const copy = keptCopiesIn(view).find((each) => each.id === id);
  if (!copy) throw new CreelError("no_such_backup", { message: `there is no kept copy ${id.slice(0, 64)}` });
  for (const name of copy.originals) requireIdle(view, name);
  const need = force ? undefined : whyNeeded(view, copy);
  if (need) throw conflict(`${need}, so this may be its newest copy: to remove it anyway, add --force`);
  if (!isReady(view.node(copy.nodeId))) throw conflict(`${nodeName(view, copy.nodeId)} is down`);
  // first, so that no restore reads a partly deleted copy
  if (copy.standby) await control(write([KEPT_COPIES.put({ ...copy, isObsolete: true })]));
  await removeData({ peers }, view, copy);
  // until its node reports that the volume is gone, it would be recorded again
  const isReported = formerVolumes(await replica.linearizableView(), 0).some((each) => each.id === id);
  if (!isReported) return void (await control(write([KEPT_COPIES.remove(id)])));
  // the leader may have forgotten it meanwhile
  await control(write([KEPT_COPIES.put({ ...copy, isObsolete: true })])).catch(async (error: unknown) => {
    if ((await replica.linearizableView()).of(KEPT_COPIES).get(id)) throw error;
  });
}

/** Former states of data that stay on the nodes. */
export const keptCopies = {
  writes: [
    writable(KEPT_COPIES, (_, stored) => {
      if (!stored) throw invalid("only the leader records a kept copy");
    }),
  ],
  loops: ({ isDryRun }) => (isDryRun ? [] : [{ name: "kept copies", run: keptCopyRecords }]),
  controllers: () => ({ "kept copies": new KeptCopyController() }),
  problems: ({ view }) => laterVolumeProblems(view),
  risks: keptCopyRisks,
  serve: (manager) => ({
    list: (): Promise<KeptCopy[]> => list(manager),
    remove: (id: string, force: boolean): Promise<void> => remove(manager, id, force),
  }),
} satisfies ManagerFeature;
