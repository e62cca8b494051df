// The operations that change no volume: backup, verify, prune.
import { CreelError, messageOf } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { BackupRecord, RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import { hostnameOf } from "@creel/shared/node-name";
import { isReady } from "../../store/mod.ts";
import { ended } from "../../volumes/mod.ts";
import { type Holding, holdingsNamed } from "../inventory.ts";
import { dumpOf } from "../labels.ts";
import { PRUNE_RECORD, requireConfig, STATE_SERIES } from "../settings.ts";
import type { Work } from "./work.ts";

/** What an attempt that has succeeded adds to the record, and says. */
type Success = { record: Partial<BackupRecord>; message: string };

const METHODS: Record<string, string> = {
  snapshot: "from a snapshot of its file system",
  dump: "by its dump command",
  pause: "with a pause of its tasks",
  idle: "while nothing wrote to it",
  state: "with the images that no registry has",
};

/** Carries out a backup, a verification or a prune, and records the result with the end of the operation. */
export async function runAndRecord(work: Work): Promise<void> {
  const { kind, volumes } = work.operation;
  const holding = holdingOf(work);
  const id = kind === "prune" ? PRUNE_RECORD : (holding?.series ?? volumes[0]?.name ?? STATE_SERIES);
  const attempt = () => {
    if (volumes[0] && !holding) throw failure(`volume ${volumes[0].name} is gone`);
    if (kind === "prune") return prune(work);
    if (kind === "verify") return verify(work, id, holding);
    return holding ? backUpVolume(work, holding) : backUpState(work);
  };
  const { clock } = work.context;
  const field = kind === "verify" ? "verifyFailure" : "failure";
  const { record, message, succeeded } = await work.persist(attempt).then(
    (success) => ({ ...success, record: { ...success.record, [field]: undefined }, succeeded: true }),
    (error: unknown) => {
      const text = messageOf(error);
      return { record: { [field]: { at: clock.now(), message: text } }, message: text, succeeded: false };
    },
  );
  const writes = (): ObjectWrite[] => {
    const before = work.view.of(BACKUP_RECORDS).get(id) ?? BackupRecord.fromPartial({ id });
    return [BACKUP_RECORDS.put({ ...before, ...record })];
  };
  await work.update((operation) => ended(operation, succeeded, message, clock.now()), writes);
}

/** The operation's volume, which may have moved while the operation waited. */
function holdingOf({ operation, view }: Work): Holding | undefined {
  const holdings = operation.volumes.flatMap(({ name }) => holdingsNamed(view, name));
  return holdings.find(({ nodeId }) => holdings.length === 1 || nodeId === operation.fromNodeId);
}

async function backUpVolume(
  work: Work,
  { name, nodeId, hostname, series, createdAt, services }: Holding,
): Promise<Success> {
  const as = RepositorySnapshot.fromPartial({
    series,
    volume: name,
    hostname,
    clusterId: work.view.cluster().id,
  });
  const value = { as, createdAt, maxPause: requireConfig(work.view).maxPause, dump: dumpOf(services, name) };
  return backedUp(await work.step(nodeId, { $case: "backUpVolume", value }));
}

async function backUpState(work: Work): Promise<Success> {
  const { view } = work;
  const node = aManager(work);
  const as = RepositorySnapshot.fromPartial({
    series: STATE_SERIES,
    hostname: hostnameOf(node),
    clusterId: view.cluster().id,
  });
  const images = [
    ...new Set(view.services().flatMap(({ spec }) => spec?.task?.container?.image ?? [])),
  ].sort();
  return backedUp(await work.step(node.id, { $case: "backUpState", value: { as, images } }));
}

function backedUp({ snapshots: [last] }: { snapshots: RepositorySnapshot[] }): Success {
  return { record: { last }, message: `backed up as ${last!.id.slice(0, 8)}, ${METHODS[last!.method]}` };
}

async function verify(work: Work, series: string, holding: Holding | undefined): Promise<Success> {
  const snapshot = work.view.of(BACKUP_RECORDS).get(series)?.last;
  if (!snapshot) throw failure("it has no backup");
  const isUp = (id: string | undefined) => id && isReady(work.view.node(id)) && id;
  // stored first, for the node to tidy up after a failure
  const toNodeId = work.operation.toNodeId || isUp(holding?.nodeId) || aManager(work).id;
  await work.update((operation) => ({ ...operation, toNodeId }));
  const dump = holding && dumpOf(holding.services, holding.name);
  await work.step(toNodeId, {
    $case: "unpack",
    value: { snapshot, volume: series, dump, trial: true, prefetch: [] },
  });
  await work.step(toNodeId, { $case: "tidy", value: { uninstall: [] } });
  return {
    record: { verifiedAt: work.context.clock.now() },
    message: `backup ${snapshot.id.slice(0, 8)} restores`,
  };
}

async function prune(work: Work): Promise<Success> {
  const value = { clusterId: work.view.cluster().id, keep: requireConfig(work.view).keep };
  await work.step(aManager(work).id, { $case: "prune", value });
  return { record: {}, message: "removed those that are not kept" };
}

/** The same one each time, if possible: it has restic's cache, and the images. */
function aManager({ view }: Work) {
  const managers = view.nodes().filter((node) => node.manager && isReady(node));
  const [first] = managers.sort((a, b) => (a.meta?.createdAt ?? 0) - (b.meta?.createdAt ?? 0));
  if (!first) throw new CreelError("no_leader");
  return first;
}

function failure(message: string): CreelError {
  return new CreelError("operation_failed", { message });
}
