// What the labels of services say about the backups of their volumes.
import { CreelError } from "@creel/shared";
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Dump } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { dataMounts, isTemplate } from "../volumes/mod.ts";

const LABEL = "creel.backup";
const [DUMP, RESTORE, PATH] = [`${LABEL}.dump`, `${LABEL}.restore`, `${LABEL}.path`];

/** The service's mounts that mean this volume. */
export function mountsOf({ spec }: Service, name: string): Mount[] {
  return dataMounts(spec).filter(
    ({ source }) => source === name || (isTemplate(source) && fits(source, name)),
  );
}

/** Whether a label of one of these services, or of the volume as they mount it, leaves it out of the regular backups. */
export function isExcluded(services: Service[], name: string): boolean {
  return services.some(
    (service) =>
      labelsOf(service.spec!)[LABEL] === "false" ||
      mountsOf(service, name).some(({ volumeLabels }) => volumeLabels[LABEL] === "false"),
  );
}

/** The commands with which one of these services dumps and restores the volume. */
export function dumpOf(services: Service[], name: string): Dump | undefined {
  for (const service of services) {
    const { [DUMP]: dumpCommand, [RESTORE]: restoreCommand } = labelsOf(service.spec!);
    const mount = dumpedMount(service.spec!);
    if (!dumpCommand || !restoreCommand || !mount || !mountsOf(service, name).includes(mount)) continue;
    const container = service.spec!.task!.container;
    return { serviceId: service.id, dumpCommand, restoreCommand, container, target: mount.target };
  }
  return undefined;
}

/** Refuses wrong labels, unless the service has had the same ones. */
export function checkBackupLabels(spec: ServiceSpec, existing: ServiceSpec | undefined): void {
  const message = problemOf(spec);
  if (message && message !== (existing && problemOf(existing)))
    throw new CreelError("invalid_parameter", { message });
}

function problemOf(spec: ServiceSpec): string | undefined {
  const labels = labelsOf(spec);
  const known = [DUMP, RESTORE, PATH];
  const unknown = Object.keys(labels).find((key) => key.startsWith(`${LABEL}.`) && !known.includes(key));
  if (unknown) return `there is no label ${unknown}: there are ${known.join(", ")}`;
  const values = [labels[LABEL], ...dataMounts(spec).map(({ volumeLabels }) => volumeLabels[LABEL])];
  if (values.some((value) => ![undefined, "true", "false"].includes(value)))
    return `${LABEL} must be true or false`;
  if (known.every((key) => labels[key] === undefined)) return undefined;
  if (!labels[DUMP] || !labels[RESTORE])
    return `a dump needs both labels: ${DUMP}, a command that prints it, and ${RESTORE}, one that fills an empty volume from it`;
  return dumpedMount(spec)
    ? undefined
    : `${DUMP} needs one named volume; of several, the label ${PATH} names the one by where it is mounted`;
}

function dumpedMount(spec: ServiceSpec): Mount | undefined {
  const path = labelsOf(spec)[PATH];
  const mounts = dataMounts(spec).filter(({ target, readOnly }) =>
    path === undefined ? !readOnly : target === path,
  );
  return mounts.length === 1 ? mounts[0] : undefined;
}

function labelsOf(spec: ServiceSpec): Record<string, string> {
  return { ...spec.task?.container?.labels, ...spec.labels };
}

/** Whether a name can come from a template, by the text around its placeholders. */
function fits(template: string, name: string): boolean {
  return (
    name.startsWith(template.slice(0, template.indexOf("{{"))) &&
    name.endsWith(template.slice(template.lastIndexOf("}}") + 2))
  );
}
