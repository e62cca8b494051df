import type { PolicyFact } from "@creel/shared/api/services";
import { exactDuration } from "@creel/shared/duration";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackService } from "@creel/shared/gen/cluster/v1/stacks.ts";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { deployedServices } from "@creel/shared/kinds/deployment";
import { dataMounts } from "@creel/shared/mount-kinds";
import {
  areRelated,
  backupExclusion,
  contextIn,
  mountText,
  policyOf,
  type ServicePolicy,
  updateOrder,
} from "@creel/shared/policy";
import { STACK_LABEL } from "@creel/shared/stack";
import type { ClusterView } from "../backend/backend.ts";

const fact = (Name: string, Value: string, Reason: string, Guess = false): PolicyFact => ({
  Name,
  Value,
  Reason,
  Guess,
});

/** A service's policy in human-readable form. `stack` has the services that are deployed with it. */
export function toPolicyFacts(
  view: ClusterView,
  spec: ServiceSpec,
  stack: StackService[] = deployedServices(view, spec.labels[STACK_LABEL]),
): PolicyFact[] {
  const policy = policyOf(spec, contextIn(stack, spec.name, view));
  const { role, moves } = policy;
  const updates = updateOrder(policyOf(view.serviceByName(spec.name)?.spec ?? spec), policy);
  const orders = [fact("updates", updates.order, updates.reason), fact("moves", moves.order, moves.reason)];
  const dependencies = policy.dependencies().filter(({ service }) => {
    const other = stack.find((each) => each.spec.name === service) ?? view.serviceByName(service);
    return other && areRelated({ spec }, other);
  });
  return [
    fact("role", role.kind, role.reason, role.isGuess),
    ...(role.kind === "job" ? [] : [...orders, ...identityFacts(policy)]),
    ...checkFacts(policy),
    ...dependencies.map(({ service, reason, isGuess }) => fact("depends on", service, reason, isGuess)),
    ...dataFacts(policy),
  ];
}

function identityFacts({ identity: { container, hostname } }: ServicePolicy): PolicyFact[] {
  return [
    fact("after a crash", container.isKept ? "same container" : "new container", container.reason),
    fact("host name", hostname.isKept ? "permanent" : "as in Docker", hostname.reason),
  ];
}

function checkFacts({ checks, checkPath }: ServicePolicy): PolicyFact[] {
  return checks.map(({ name, port, path, isRoute }) => {
    const value = `${path ? `GET ${path}` : "a connection"} on ${port ? `port ${port}` : "the image's port"}`;
    if (checkPath !== undefined) return fact("check", value, "label creel.check");
    return fact("check", value, isRoute ? `route ${name}` : "published port", true);
  });
}

function dataFacts(policy: ServicePolicy): PolicyFact[] {
  const { data, standby, failover } = policy;
  if (data.isCache) return [fact("data", "only caches", "label creel.volumes")];
  const mounts = [...new Set([...data.volumes, ...dataMounts(data.written)])];
  if (mounts.length === 0) return [fact("data", "none", "writes to no volume or directory")];
  return [
    ...mounts.flatMap((mount) =>
      mount.readOnly
        ? fact("data", mountText(mount), "read-only, so owned by the stack that writes to it")
        : [
            fact("data", mountText(mount), `writable, so owned by ${data.owner ?? "the admins"}`),
            backupFact(policy, mount),
          ],
    ),
    standby
      ? fact("standby", `every ${exactDuration(standby.intervalMs)}`, "label creel.standby")
      : fact("standby", "off", "default"),
    failover
      ? fact("failover", `loses at most ${exactDuration(failover.maxLossMs)}`, "label creel.failover")
      : fact("failover", "off", "default"),
  ];
}

/** Describes only the method: whether backups are made depends on the cluster. */
function backupFact({ backup }: ServicePolicy, mount: Mount): PolicyFact {
  const name = `backup method for ${mount.target}`;
  const label = backupExclusion(backup, mount);
  if (label) return fact(name, "none", `label ${label}`);
  if (!backup.mounts.includes(mount)) return fact(name, "none", "a cache, or not on the node's own disk");
  if (backup.continuous?.mount === mount) return fact(name, "continuous", "label creel.backup.continuous");
  if (backup.dump?.mount === mount) return fact(name, "dump", "label creel.backup.dump");
  return fact(name, "files", "default; creel backup status shows what is covered");
}
