import { type Service, Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { BackupRecord, RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import { classifyMount } from "@creel/shared/mount-kinds";
import { policyOf } from "@creel/shared/policy";
import { joinedServices, sentParts } from "@creel/shared/stack";
import { assignedData } from "../../../dispatcher/secrets.ts";
import { specWithHostname } from "../../../orchestration/loops/identity/host-names.ts";
import { isJob, isReady, type StoreView } from "../../../state/store/mod.ts";
import { STATE_SERIES } from "../../volume-inventory/backup-settings.ts";
import { restorerOf, writersOf } from "../../volume-inventory/labels.ts";
import { pickBackupManager } from "../../volume-inventory/steps.ts";
import { formatToSecond } from "../../volume-inventory/times.ts";
import { formatVolumeName, type VolumeInstance } from "../../volume-inventory/volume-instance.ts";
import { requireNewest } from "../backups/plan/planner.ts";
import { type OperationContext, type OperationOutcome, permanentError } from "./context.ts";
import { checkPassword } from "./repository.ts";
import { planNewest, unpack } from "./unpack.ts";

/**
 * Test-restores backups into scratch volumes and, if safe, starts the service on them. With no instances, verifies the cluster
 * state. `given` overrides the last recorded snapshots.
 */
export async function verify(
  work: OperationContext,
  instances: VolumeInstance[],
  given?: RepositorySnapshot[],
): Promise<OperationOutcome> {
  const ids = instances.length > 0 ? instances.map(({ series }) => series) : [STATE_SERIES];
  const records = ids.map((id) => work.view.of(BACKUP_RECORDS).get(id));
  const snapshots = given ?? records.flatMap((record) => record?.last ?? []);
  if (snapshots.length < ids.length) throw permanentError("it has no backup");
  const home = instances[0]?.nodeId ?? "";
  // Record the node first, so that it is cleaned up after a failure.
  const toNodeId =
    work.operation.toNodeId || (isReady(work.view.node(home)) ? home : pickBackupManager(work.view).id);
  await work.update((operation) => ({ ...operation, toNodeId }));
  const planned = instances.length > 0 ? await planNewest(work, toNodeId, snapshots) : undefined;
  requireNewest(planned ?? []);
  const plans = planned ?? snapshots.map((snapshot) => ({ snapshot, replay: undefined }));
  let recovered = "";
  for (const [i, { snapshot, replay }] of plans.entries()) {
    if (replay) recovered = `, and recovers to ${formatToSecond(replay.until)}`;
    const instance = instances[i];
    const dump = instance && restorerOf(instance.services, instance.name);
    const value = {
      snapshot,
      volume: instance?.name ?? STATE_SERIES,
      dump,
      replay,
      trial: true,
      prefetch: [],
    };
    await unpack(work, toNodeId, value);
  }
  const hadStarted = records.some((record) => record?.hasStarted);
  const trial =
    instances.length > 0
      ? await testServiceStartup(work, toNodeId, instances, hadStarted)
      : await verifyState(work);
  await work.step(toNodeId, { $case: "tidy", value: { uninstall: [] } });
  const record: Partial<BackupRecord> = {
    verifiedAt: work.context.clock.now(),
    hasStarted: trial.hasStarted,
  };
  return {
    records: new Map(ids.map((id) => [id, record])),
    message: `backup ${plans.map(({ snapshot }) => snapshot.id.slice(0, 8)).join(", ")} restores${recovered}; ${trial.text}`,
  };
}

interface StartupTestResult {
  hasStarted: boolean;
  text: string;
}

const onlyFiles = (cause: string): StartupTestResult => ({
  hasStarted: false,
  text: `only its files were compared, as ${cause}`,
});

async function verifyState(work: OperationContext): Promise<StartupTestResult> {
  await checkPassword(work);
  return { hasStarted: false, text: "the cluster state can be decrypted with the repository's password" };
}

/**
 * Starts the service on the restored data. If that fails, a control run uses empty volumes. If both fail, the service
 * presumably needs something else, such as the network, and the backup passes, unless the unchanged service started in the last
 * verification.
 */
async function testServiceStartup(
  work: OperationContext,
  nodeId: string,
  instances: VolumeInstance[],
  hadStarted: boolean,
): Promise<StartupTestResult> {
  const { view } = work;
  const [service, other] = new Set(instances.flatMap(({ name, services }) => writersOf(services, name)));
  if (!service) return onlyFiles("no service writes to it");
  if (other) return onlyFiles("several services write to it");
  const name = service.spec.name;
  const skipReason = startupTestSkipReason(service);
  if (skipReason) return onlyFiles(`${name} ${skipReason}`);
  const container = service.spec.task.container;
  const keys = [
    ...container.secrets,
    ...container.configs,
    ...sentParts(container).map((id) => ({ id, revision: 0 })),
  ];
  const values = keys.flatMap(({ id, revision }) => assignedData({ id, revision }, view) ?? []);
  const request = {
    task: taskOf(view, service, instances, nodeId),
    volumes: instances.map((each) => each.name),
    values,
  };
  const start = (empty: boolean) => work.step(nodeId, { $case: "tryService", value: { ...request, empty } });
  const restored = await start(false);
  if (restored.ready) return { hasStarted: true, text: `${name} ${restored.message} on the copy` };
  const control = await start(true);
  const isUnchanged = hadStarted && (service.meta?.updatedAt ?? 0) < lastVerified(view, instances);
  if (!control.ready && !isUnchanged)
    return onlyFiles(
      `${name} does not become ready without a network, even with empty volumes; it ${restored.message}`,
    );
  const subject = instances.map((each) => formatVolumeName(each.name)).join(" and ");
  throw permanentError(`${name} does not start on the restored copy of ${subject}: it ${restored.message}`);
}

function lastVerified(view: StoreView, [first]: VolumeInstance[]): number {
  return view.of(BACKUP_RECORDS).get(first?.series ?? "")?.verifiedAt ?? 0;
}

/** Why a test container cannot safely run next to the real one, or "" if it can. */
function startupTestSkipReason(service: Service): string {
  const { container, reservations } = service.spec.task;
  const { privileged, devices, pidMode, ipcMode, mounts, secrets } = container;
  if (policyOf(service.spec).backup.verify === "files") return "has the label creel.backup.verify=files";
  if (isJob(service)) return "is a job";
  const hasInterface = mounts
    .map((mount) => classifyMount(mount))
    .some(({ kind, place }) => kind === "system" && !place.startsWith("/etc/"));
  const hasDevices = devices.length + Object.keys(reservations?.generic ?? {}).length > 0;
  if (privileged || hasDevices || hasInterface || [pidMode, ipcMode].includes("host"))
    return "has access to its node";
  if (joinedServices(container).length > 0) return "shares namespaces with other services";
  return secrets.some(({ fromDriver }) => fromDriver) ? "uses a secret from a plugin" : "";
}

/** Builds the test task with the slot of the data's owner, so that templates expand to the same names. */
function taskOf(view: StoreView, { id, spec }: Service, instances: VolumeInstance[], nodeId: string): Task {
  const users = instances.flatMap(({ copy }) => Object.keys(copy?.users ?? {}));
  const slots = users.flatMap(
    (user) => (user.startsWith(`${spec.name}.`) && Number(user.split(".").at(-1))) || [],
  );
  const slot = slots[0] ?? view.recordsOfService(id)[0]?.slot ?? 1;
  const identity = {
    id: "trial",
    serviceId: id,
    serviceName: spec.name,
    serviceLabels: spec.labels,
    slot,
    nodeId,
    nodeLabels: view.node(nodeId)?.spec.labels ?? {},
  };
  return { ...Task.fromPartial(identity), spec: specWithHostname(view, { ...identity, spec: spec.task }) };
}
