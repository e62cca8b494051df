// A release can break a site whose own service does not change, as php-fpm does behind nginx. So a deployment watches all sites of its
// stack. probes/site-probe.ts sends the requests.

import type { Rollout } from "@creel/shared/gen/cluster/v1/probation.ts";
import { type Check, type SiteError, SiteWatch } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { write } from "@creel/shared/kind";
import { isStepOver } from "@creel/shared/kinds/deployment";
import { SITE_WATCHES } from "@creel/shared/kinds/rollout";
import { policyOf } from "@creel/shared/policy";
import { servingTasks } from "../../../../state/feature-state/mod.ts";
import { canProbeTasks, isJob } from "../../../../state/store/mod.ts";
import { HTTP_PORT } from "../../../network/sites/claims.ts";
import { authPages } from "../probes/forward-auth.ts";
import { brokenBefore, isAffectedByOthers, pageKey } from "../probes/site-probe.ts";
import { dependenciesOf, isDue, type Round } from "../round.ts";

const MAX_PAGES = 32;
/** A site that hangs must not delay its fix for long. */
const BASELINE_TIMEOUT_MS = 8_000;

export function siteWatchOf({ view, deployment }: Round): SiteWatch | undefined {
  const watch = view.of(SITE_WATCHES).get(deployment.stack);
  return watch?.deployment === deployment.id ? watch : undefined;
}

/** Starts the watch before any service changes. Returns false while the deployment waits for the sites' baseline. */
export function watchSites(round: Round): boolean {
  const { deployment, now } = round;
  if (deployment.state !== "preparing" || deployment.immediate || round.isDryRun) return true;
  const stored = siteWatchOf(round);
  const watch = stored ?? newWatch(round);
  if (!stored && watch.pages.length > 0) round.actions.push(write([SITE_WATCHES.put(watch)]));
  // Not `createdAt`: the watch may have replaced that of a failed deployment.
  const until = (watch.meta?.updatedAt ?? now) + BASELINE_TIMEOUT_MS;
  return (
    watch.hasBaseline ||
    !watch.pages.some((page) => isAffectedByOthers(deployment, page)) ||
    isDue(round, until)
  );
}

function newWatch(round: Round): SiteWatch {
  const { view, deployment } = round;
  const hasUpdates = deployment.changes.some(({ kind, action }) => kind === "service" && action === "update");
  const pages = (hasUpdates ? view.servicesOfStack(deployment.stack) : [])
    .filter((service) => !isJob(service) && !deployment.remove.includes(service.spec.name))
    .filter((service) => servingTasks(view, service).some(({ nodeId }) => canProbeTasks(view.node(nodeId))))
    .flatMap((service) => {
      const { spec } = service;
      const next = round.content.services.find((each) => each.spec.name === spec.name)?.spec ?? spec;
      // a database on a published port would log each request as an attack
      const isSite = ({ isRoute, port }: Check): boolean =>
        isRoute || port === HTTP_PORT || dependenciesOf(round.content, spec.name).size > 1;
      const checks = policyOf(spec).checks.filter(isSite);
      const own = checks.map((check) => ({ service: spec.name, check: pageKey(check) }));
      return [...own, ...authPages(view, deployment, service, next)];
    });
  return SiteWatch.fromPartial({
    id: deployment.stack,
    deployment: deployment.id,
    pages: pages.slice(0, MAX_PAGES),
  });
}

/** A broken site is blamed on the updated services that it depends on or, if there are none, on all updated services. */
export function brokenSiteOf(round: Round, step: DeploymentStep): SiteError | undefined {
  const error = siteWatchOf(round)?.error;
  if (!error?.isFinal) return undefined;
  const needed = dependenciesOf(round.content, error.service);
  const open = round.deployment.steps.filter(
    ({ state, wasOnProbation }) => state === "running" && wasOnProbation,
  );
  const suspects = open.filter(({ service }) => needed.has(service));
  return suspects.length === 0 || suspects.includes(step) ? error : undefined;
}

/**
 * Whether the deployment fixed a site that a rollback would break again. False if the old tasks broke only because of a changed
 * dependency, which the rollback reverts.
 */
export function fixesSite(round: Round, step: DeploymentStep, rollout: Rollout | undefined): boolean {
  const watch = siteWatchOf(round);
  if (watch?.isFixed || !rollout?.releasesOld) return watch?.isFixed ?? false;
  const needed = dependenciesOf(round.content, step.service);
  const followsChange = round.deployment.steps.some(
    (other) => other !== step && other.wasOnProbation && needed.has(other.service),
  );
  return !followsChange || brokenBefore(watch).includes(step.service);
}

/** Whether the deployment may yet fix a broken site, although this step has failed. */
export function mayFixWithout(round: Round, step: DeploymentStep): boolean {
  const { steps, probationUntil } = round.deployment;
  const isChecked = probationUntil > 0 && (siteWatchOf(round)?.passedAt ?? 0) >= probationUntil;
  const isOpen = steps.some((each) => each.changes && !isStepOver(each));
  return (
    isOpen &&
    !isChecked &&
    brokenBefore(siteWatchOf(round)).some((site) => !dependenciesOf(round.content, site).has(step.service))
  );
}
