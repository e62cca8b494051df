// The DNS names by which other services reach a deployer's service.

import { isCreelError } from "@creel/shared";
import { NodeDescription, type ServiceSpec, Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameTemplate } from "@creel/shared/members";
import { isInOtherDomain } from "@creel/shared/owners";
import { factsIn } from "@creel/shared/service-facts";
import { STACK_LABEL, stackDomain } from "@creel/shared/stack";
import { expandHostname } from "@creel/shared/task-template";
import type { Scope } from "./scope.ts";

type Name = [what: string, name: string];

/**
 * Lists the names that would capture requests meant for another stack. Those already in `existing` are
 * allowed.
 */
export function unlistedNames(scope: Scope, spec: ServiceSpec, existing: ServiceSpec | undefined): string[] {
  const known = new Set((existing ? namesOf(existing) : []).map(String));
  const added = namesOf(spec).filter((each) => !known.has(String(each)));
  if (added.length === 0) return [];
  const { view } = scope;
  const stack = spec.labels[STACK_LABEL];
  const foreign = <T extends { name: string; labels: Record<string, string> }>(
    all: { spec?: T | undefined }[],
  ) => all.flatMap((each) => (each.spec && !scope.owns(each.spec) ? each.spec : []));
  const services = foreign(view.services());
  const ofStacks = services.filter(({ labels }) => STACK_LABEL in labels);
  const taken = new Set(ofStacks.map(({ name }) => name.toLowerCase()));
  const withMembers = new Set(
    ofStacks.filter(({ task }) => task.members).map(({ name }) => name.toLowerCase()),
  );
  const isOfService = (name: string) => taken.has(name) || withMembers.has(name.replace(/-\d{1,7}$/, ""));
  // `db.NETWORK` is `db` on that network, and an alias `db.eu` of `shop` would be `db` of the stack `eu.shop`
  const networks = foreign(view.networks()).filter(({ labels }) => STACK_LABEL in labels);
  const domains = ofStacks.map(({ labels }) => `.${stackDomain(labels[STACK_LABEL] ?? "")}`.toLowerCase());
  const isTaken = ([what, given]: Name): boolean => {
    const name = given.toLowerCase().replace(/(?<!\.)\.+$/, "");
    const plain = name.replace(/^tasks\./, "");
    const inStack = what === "alias" && stack ? `${name}.${stackDomain(stack)}`.toLowerCase() : "";
    const ownDomain = `.${stackDomain(stack ?? "")}`;
    return (
      isInOtherDomain(name, stack) ||
      [...plain.matchAll(/\.|$/g)].some(({ index }) => isOfService(plain.slice(0, index))) ||
      networks.some((network) => name.endsWith(`.${network.name.toLowerCase()}`)) ||
      domains.some((end) => end.length > ownDomain.length && (name.endsWith(end) || inStack.endsWith(end)))
    );
  };
  return added.filter(isTaken).map(([what, name]) => `the ${what} ${name}, which is a name of another stack`);
}

function namesOf(spec: ServiceSpec): Name[] {
  const names: Name[] = [
    ["name", spec.name],
    ["host name", hostnameOf(spec)],
    ["container name", factsIn(spec.labels).containerName ?? ""],
    ...(spec.task?.networks ?? []).flatMap(({ aliases }) => aliases.map((alias): Name => ["alias", alias])),
  ];
  // longer names are not valid in DNS
  return names.filter(([, name]) => name !== "" && name.length < 256);
}

/** The host name of the first task. Nodes check the domain of each task's host name. */
function hostnameOf({ name, labels, task: spec }: ServiceSpec): string {
  const task = Task.fromPartial({ serviceName: name, serviceLabels: labels, slot: 1 });
  const node = NodeDescription.fromPartial({});
  try {
    return expandHostname(hostnameTemplate(name, labels, spec), { task, nodeId: "", node });
  } catch (error) {
    // such a task is rejected by its node
    if (isCreelError(error)) return "";
    throw error;
  }
}
