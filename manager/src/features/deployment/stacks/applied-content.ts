// A deployment's record describes the whole stack, so that a rollback to it restores all of that. The parts that the deployment
// does not apply itself are copied from those that did.

import { invalid } from "@creel/shared";
import type { NetworkSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type {
  Deployment,
  StackContent,
  StackFile,
  StackService,
} from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf, deploymentsOf, hasEnded } from "@creel/shared/kinds/deployment";
import { isJob, type StoreView } from "../../../state/store/mod.ts";

const CONDITIONS = ["started", "healthy", "completed"];

type Part = StackService | StackFile | NetworkSpec;
type RecordScope = Pick<Deployment, "stack" | "untouched" | "remove" | "partial">;

const nameOf = (part: Part): string => ("spec" in part ? part.spec.name : part.name);

/** The parts of `first`, and those of `second` with other names. */
function merged<T extends Part>(first: T[], second: T[]): T[] {
  const names = new Set(first.map(nameOf));
  return [...first, ...second.filter((part) => !names.has(nameOf(part)))];
}

/** The last completed deployment's content, with the changes that have outlasted the failure of later ones. */
export function appliedContent(view: StoreView, stack: string): StackContent {
  const ended = deploymentsOf(view, stack).filter((each) => hasEnded(each) && each.startedAt > 0);
  const completed = ended.findLast(({ state }) => state === "completed");
  let applied = contentOf(view, completed?.content ?? "");
  for (const failed of ended.filter(({ number }) => number > (completed?.number ?? 0)))
    applied = withLastingChanges(applied, failed, contentOf(view, failed.content));
  return applied;
}

/** Adds the services that have succeeded in a failed deployment and were not rolled back, with the objects that they use. */
function withLastingChanges(
  applied: StackContent,
  { steps, undone }: Deployment,
  failed: StackContent,
): StackContent {
  const services = failed.services.filter(
    ({ spec }) =>
      steps.some(({ service, state }) => service === spec.name && state === "done") &&
      !(undone && isJob({ spec })),
  );
  if (services.length === 0) return applied;
  const files = (kind: "secrets" | "configs"): StackFile[] =>
    undone ? merged(applied[kind], failed[kind]) : merged(failed[kind], applied[kind]);
  return {
    ...applied,
    networks: merged(failed.networks, applied.networks),
    secrets: files("secrets"),
    configs: files("configs"),
    services: merged(services, applied.services),
  };
}

/**
 * Fills in the parts that a deployment leaves alone, as they are applied now. This is done for the request, and again at the
 * start, when the deployments ahead have ended.
 */
export function completeRecord(
  view: StoreView,
  { stack, untouched, remove, partial }: RecordScope,
  content: StackContent,
): { content: StackContent; untouched: string[] } {
  const applied = appliedContent(view, stack);
  const left = new Set(untouched);
  const complete = <T extends Part>(prefix: string, given: T[], current: T[]): T[] => {
    const isLeft = (part: T): boolean => left.has(prefix + nameOf(part));
    const own = given.filter((part) => !isLeft(part));
    const all = merged(merged(own, partial ? current : current.filter(isLeft)), given);
    for (const part of all.slice(own.length)) left.add(prefix + nameOf(part));
    return all.sort((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1));
  };
  const stays = ({ spec: { name } }: StackService): boolean =>
    !remove.includes(name) && view.serviceByName(name) !== undefined;
  const given = content.services.filter((each) => !left.has(nameOf(each)) || stays(each));
  return {
    content: {
      ...content,
      networks: complete("network ", content.networks, applied.networks),
      secrets: complete("secret ", content.secrets, applied.secrets),
      configs: complete("config ", content.configs, applied.configs),
      services: sortByDependencies(complete("", given, applied.services.filter(stays))),
    },
    untouched: [...left],
  };
}

/** Sorts the services topologically, breaking ties by name. Throws on a cycle. */
export function sortByDependencies(services: StackService[]): StackService[] {
  const byName = new Map(services.map((each) => [nameOf(each), each]));
  if (byName.size < services.length) throw invalid("two services of the stack have the same name");
  const ordered = new Set<StackService>();
  const visit = (name: string, chain: string[]) => {
    const service = byName.get(name);
    if (!service || ordered.has(service)) return;
    if (chain.includes(name)) throw invalid(`services depend on each other: ${[...chain, name].join(" → ")}`);
    for (const { service: other, condition } of service.dependsOn) {
      if (!CONDITIONS.includes(condition))
        throw invalid(`unknown condition "${condition}": use ${CONDITIONS.join(", ")}`);
      visit(other, [...chain, name]);
    }
    ordered.add(service);
  };
  for (const name of [...byName.keys()].sort()) visit(name, []);
  return [...ordered];
}
