// Reads both sides of the check for losses from the store, and decides which losses are accepted.

import { isDeepStrictEqual } from "node:util";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { PathKind } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import type { Deploy, Deployment, Loss, StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { openCanary, takesShare } from "@creel/shared/kinds/canary";
import { contentOf, deploymentsOf, hasEnded } from "@creel/shared/kinds/deployment";
import { recordOf } from "@creel/shared/kinds/stack-record";
import { refuseLosses, repositoriesOf, toLoss, withAccepted } from "@creel/shared/losses";
import { acceptedRisksIn, policyOf } from "@creel/shared/policy";
import { factsIn } from "@creel/shared/service-facts";
import { STACK_LABEL } from "@creel/shared/stack";
import { PATH_LABEL } from "@creel/shared/volume-mounts";
import { removedServices } from "../../../../state/removed-services.ts";
import type { StoreView } from "../../../../state/store/mod.ts";
import { migrationOf } from "../migrations.ts";
import { dataLoss, lostMounts } from "./data.ts";
import { recordedFiles, runningFiles } from "./files.ts";
import { findLosses } from "./find.ts";
import { newcomersBeside } from "./predecessors.ts";
import type { ComparedService, ComparedStack } from "./stack.ts";
import { settingAt } from "./values.ts";

type Content = { services: ComparedService[] } & Partial<Pick<StackContent, "secrets" | "configs">>;

const withFiles = (content: Content): ComparedService[] =>
  content.services.map((each) => ({ ...each, files: recordedFiles(content, each.spec) }));

/** The specs of a stack as it runs, without what only its history tells. That is enough to compare protections. */
export function runningSpecs(view: StoreView, name: string): ComparedStack {
  const record = recordOf(view, name);
  return {
    name,
    services: view
      .servicesOfStack(name)
      .filter(({ spec }) => factsIn(spec.labels).runOf === undefined)
      .map(({ spec }) => ({ spec, undeclaredPorts: [], fallbacks: [] })),
    repositories: repositoriesOf(record),
    configurationPaths: (record?.paths ?? [])
      .filter(({ kind, nodePath }) => kind === PathKind.PATH_KIND_CONFIGURATION && nodePath !== "")
      .map(({ nodePath }) => nodePath),
    acceptsPublicDatabases: acceptedRisksIn(view.cluster().spec?.labels).includes("public-database"),
  };
}

/** The stack as it runs. A key has a fallback if a deployment that began has given it its current value that way. */
export function runningStack(view: StoreView, name: string, restored: ServiceSpec[] = []): ComparedStack {
  const begun = deploymentsOf(view, name).filter(({ startedAt }) => startedAt > 0);
  const recorded = Map.groupBy(
    begun.flatMap(({ content }) => withFiles(contentOf(view, content))),
    ({ spec }) => spec.name,
  );
  const stack = runningSpecs(view, name);
  const services = stack.services.map((running): ComparedService => {
    const spec = restored.find((each) => each.name === running.spec.name) ?? running.spec;
    const service = { ...running, spec, files: runningFiles(view, name, spec) };
    const fallbacks = (recorded.get(spec.name) ?? []).flatMap((each) =>
      each.fallbacks.filter(({ key }) => isDeepStrictEqual(settingAt(each, key), settingAt(service, key))),
    );
    return { ...service, fallbacks, newcomers: newcomersBeside(begun, spec.name) };
  });
  // A migration brings the data that Docker has.
  const removed = migrationOf(view, name) ? [] : removedServices(view, name);
  const otherServices = view
    .services()
    .map(({ spec }) => spec)
    .filter(({ labels }) => labels[STACK_LABEL] !== name && factsIn(labels).runOf === undefined);
  return { ...stack, services, removed, otherServices };
}

/** The stack that a deployment finds when it starts: it ends a canary, whose values and mounts are therefore not lost. */
function stackWithoutCanary(view: StoreView, name: string): ComparedStack {
  const canary = deploymentsOf(view, name).find(openCanary);
  const before = contentOf(view, canary?.before ?? "").services.map(({ spec }) => spec);
  return runningStack(
    view,
    name,
    before.filter((spec) => canary && takesShare(canary, spec.name)),
  );
}

/** The stack that a rollback finds when it starts: it cancels the running deployment, which restores that one's mounts. */
export function stackBeforeRollback(view: StoreView, name: string): ComparedStack {
  const running = runningStack(view, name);
  const restored = deploymentsOf(view, name)
    .filter((each) => !hasEnded(each) && !each.immediate)
    .flatMap(({ before }) => contentOf(view, before).services);
  const services = running.services.map((each) => {
    const { name, task } = each.spec;
    const { mounts } = (restored.find(({ spec }) => spec.name === name) ?? each).spec.task.container;
    return { ...each, spec: { ...each.spec, task: { ...task, container: { ...task.container, mounts } } } };
  });
  return { ...running, services };
}

/** The stack after a deployment has updated and removed its services. The others stay as they run. */
export function wantedStack(
  running: ComparedStack,
  { untouched, remove }: Pick<Deployment, "untouched" | "remove">,
  content: Content,
): ComparedStack {
  const applied = withFiles(content).filter(({ spec }) => !untouched.includes(spec.name));
  const gone = new Set([...remove, ...applied.map(({ spec }) => spec.name)]);
  const others = running.services
    .filter(({ spec }) => !gone.has(spec.name))
    .map((each) => ({
      ...each,
      isOrphan: !content.services.some(({ spec }) => spec.name === each.spec.name),
    }));
  return { ...running, services: [...applied, ...others], repositories: [] };
}

/**
 * Finds the losses, and accepts those in `names` and in the services' labels. Only a `data` loss has both sides of its change in
 * its name. The others can occur again, so a label that is already deployed does not accept them.
 */
export function judgeLosses(running: ComparedStack, wanted: ComparedStack, names: string[]): Loss[] {
  const labelled = ({ services }: ComparedStack): string[] =>
    services.flatMap(({ spec }) => policyOf(spec).acceptedLosses);
  const [deployed, given] = [labelled(running), labelled(wanted)];
  return withAccepted(findLosses(running, wanted), names).map((loss) => {
    if (loss.accepted || !given.includes(loss.name)) return loss;
    if (loss.kind === "data" || !deployed.includes(loss.name)) return { ...loss, accepted: true };
    const advice = `${loss.advice}. The label creel.accept-loss is left over from an earlier deployment: deploy without it before you use it again`;
    return { ...loss, advice };
  });
}

/**
 * The labels in an earlier record accept nothing, so these losses name no service to add one to. Values are not refused here:
 * a rollback has its own question about them.
 */
function rollbackLosses(running: ComparedStack, wanted: ComparedStack, names: string[]): Loss[] {
  return withAccepted(findLosses(running, wanted, "rollback"), names)
    .filter(({ kind, accepted }) => accepted || kind !== "value")
    .map((loss) => ({ ...loss, service: "" }));
}

/** Checks a new deployment. Returns the fields that record the result, or throws. */
export function checkRequestedLosses(
  view: StoreView,
  request: Deploy,
  scope: Pick<Deployment, "untouched" | "remove">,
  content: StackContent,
): Pick<Deployment, "losses" | "acceptLosses"> {
  const running = (request.content ? stackWithoutCanary : stackBeforeRollback)(view, request.stack);
  if (!request.content) {
    const losses = rollbackLosses(running, wantedStack(running, scope, content), request.acceptLosses);
    if (!request.onlyListsLosses) refuseLosses(losses.map(toLoss));
    return { losses, acceptLosses: request.acceptLosses };
  }
  const wanted = { ...wantedStack(running, scope, content), repositories: repositoriesOf(request.record) };
  const acceptLosses = [...request.acceptLosses, ...lossesOfReset(view, request, running, wanted)];
  // A loss that a deployment ahead has accepted is checked again when this one starts.
  const ahead = deploymentsOf(view, request.stack)
    .filter((each) => !request.immediate && !hasEnded(each) && !each.cancellation && !openCanary(each))
    .flatMap(({ losses }) => losses.map(({ name }) => name));
  const losses = judgeLosses(running, wanted, acceptLosses).filter(
    ({ name, accepted }) => accepted || !ahead.includes(name),
  );
  if (!request.onlyListsLosses) refuseLosses(losses.map(toLoss));
  return { losses, acceptLosses };
}

/** The losses of a deployment that is about to start. The stack may have changed since the request. */
export function lossesAtStart(view: StoreView, deployment: Deployment, content: StackContent): Loss[] {
  const running = runningStack(view, deployment.stack);
  const wanted = wantedStack(running, deployment, content);
  if (deployment.rollbackTo > 0) return rollbackLosses(running, wanted, deployment.acceptLosses);
  return [
    ...deployment.losses.filter(({ kind }) => kind === "project"),
    ...judgeLosses(running, wanted, deployment.acceptLosses),
  ];
}

/** The names of the losses that `--reset-path` asks for. */
function lossesOfReset(
  view: StoreView,
  { stack, record, resetPaths }: Deploy,
  running: ComparedStack,
  wanted: ComparedStack,
): string[] {
  const sources = [...(recordOf(view, stack)?.paths ?? []), ...(record?.paths ?? [])]
    .filter(({ path }) => resetPaths.includes(path))
    .map(({ volume, nodePath }) => volume || nodePath);
  return lostMounts(running, wanted)
    .filter(
      ({ before, after }) =>
        resetPaths.includes(before.volumeLabels[PATH_LABEL] ?? "") ||
        sources.includes(before.source) ||
        // Another path, or a named volume, that this one replaces is not part of its reset.
        (after && before.type === "bind" && sources.includes(after.source)),
    )
    .map((lost) => dataLoss(wanted, lost).name);
}
