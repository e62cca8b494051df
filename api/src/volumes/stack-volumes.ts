// A node creates a volume when a task first mounts it, and later changes only its labels. A deployment must
// therefore check existing volumes before it starts.
import { isDeepStrictEqual } from "node:util";
import { invalid } from "@creel/shared";
import type { Node, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { VolumeComparison, WantedVolume } from "@creel/shared/gen/cluster/v1/stack_resources.ts";
import type { StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { nearest } from "@creel/shared/text";
import { isNamedVolume, isUsersLabel, MAX_REPORTED_VOLUMES } from "@creel/shared/volume-mounts";
import type { ClusterBackend } from "../backend/backend.ts";

/** Refuses external volumes that no node has, and volumes that exist with another driver or other options. Returns warnings. */
export async function checkStackVolumes(
  cluster: Pick<ClusterBackend, "view" | "requireManager">,
  content: StackContent,
  external: string[],
): Promise<string[]> {
  const view = await cluster.view();
  const specs = view.services().map(({ spec }) => spec);
  const deployed = volumesOf(content.services.map(({ spec }) => view.serviceByName(spec?.name ?? "")?.spec));
  const asked = [...volumesOf(content.services.map(({ spec }) => spec)).values()].filter((wanted) => {
    const before = deployed.get(wanted.name);
    if (external.includes(wanted.name)) return !before;
    return isDefined(wanted) || (before && (isDefined(before) || !areSame(before.labels, wanted.labels)));
  });
  if (asked.length === 0) return [];
  const answers = await (await cluster.requireManager()).features.stacks.compareVolumes(asked);
  const reported = (node: Node) => node.description?.volumes ?? [];

  return asked.flatMap((wanted) => {
    const { name } = wanted;
    const before = deployed.get(name);
    const copies = view.nodes().flatMap((node) => {
      const assumed = reported(node).includes(name) ? assumedComparison(wanted, before) : undefined;
      const found = answers.has(node.id) ? answers.get(node.id)?.find((each) => each.name === name) : assumed;
      return found ? [{ node: hostnameOf(node), ...found }] : [];
    });
    if (external.includes(name)) {
      const mayBeHidden = (node: Node) =>
        !answers.has(node.id) && reported(node).length >= MAX_REPORTED_VOLUMES;
      if (copies.length > 0 || wanted.driver !== "" || view.nodes().some(mayBeHidden)) return [];
      const similar = nearest(name, view.nodes().flatMap(reported));
      throw invalid(
        `volume "${name}" is declared as external, but no node has it: ${similar ? `did you mean ${similar}? Otherwise ` : ""}create it with creel volume create ${name}`,
      );
    }
    const others = copies.filter(({ otherDriver, otherOptions }) => otherDriver || otherOptions.length > 0);
    if (others.length === 0 || !(isDefined(wanted) || (before && isDefined(before))))
      return before ? labelWarnings(before, wanted, copies) : [];
    const keys = others.flatMap(({ otherDriver, otherOptions }) => (otherDriver ? "driver" : otherOptions));
    const users = specs.filter((spec) => volumesOf([spec]).has(name)).map((spec) => spec?.name);
    const commands = [
      ...(users.length > 0 ? [`creel service rm ${users.join(" ")}`] : []),
      ...others.map(({ node }) => `creel volume rm --node ${node} ${name}`),
      "creel up",
    ];
    const message = `volume ${name} exists with another ${[...new Set(keys)].join(", ")}, which cannot be changed: give it another name in the file (name: ${name}-2), or remove it, with any data that the node keeps in it:\n  ${commands.join("\n  ")}`;
    // the deployed services already have this mismatch
    if (before && haveSameDefinition(before, wanted)) return message;
    throw invalid(message);
  });
}

/**
 * Warns about label changes that nodes do not apply when a task mounts the volume. For Creel's own labels,
 * the services' values apply.
 */
function labelWarnings(
  before: WantedVolume,
  { name, labels }: WantedVolume,
  copies: { node: string }[],
): string[] {
  const changed = Object.keys({ ...before.labels, ...labels }).filter(
    (key) => before.labels[key] !== labels[key] && !key.startsWith("creel."),
  );
  if (changed.length === 0 || copies.length === 0) return [];
  const kept = changed.filter((key) => !Object.hasOwn(labels, key) || !isUsersLabel(key));
  return kept.map((key) => `volume ${name} exists, and keeps its label ${key} as it is`);
}

/** The volumes that these services mount, by name; not those whose names have placeholders. */
function volumesOf(specs: (ServiceSpec | undefined)[]): Map<string, WantedVolume> {
  const mounts = specs.flatMap((spec) => spec?.task?.container?.mounts.filter(isNamedVolume) ?? []);
  return new Map(
    mounts
      .filter(({ source }) => !source.includes("{{"))
      .map(({ source: name, volumeDriver, volumeOptions: options, volumeLabels: labels }) => [
        name,
        { name, driver: volumeDriver === "local" ? "" : volumeDriver, options, labels },
      ]),
  );
}

const isDefined = ({ driver, options }: WantedVolume): boolean =>
  driver !== "" || Object.keys(options).length > 0;
const areSame = (a: object, b: object): boolean => isDeepStrictEqual({ ...a }, { ...b });
const haveSameDefinition = (a: WantedVolume, b: WantedVolume): boolean =>
  a.driver === b.driver && areSame(a.options, b.options);

/**
 * For a node that cannot compare volumes: assumes that its volume matches the deployed services' definition.
 */
function assumedComparison(wanted: WantedVolume, before = wanted): VolumeComparison {
  const { name, driver, options } = wanted;
  const otherOptions = Object.keys({ ...options, ...before.options }).filter(
    (key) => options[key] !== before.options[key],
  );
  return { name, otherDriver: driver !== before.driver, otherOptions };
}
