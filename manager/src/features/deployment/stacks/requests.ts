import { isDeepStrictEqual } from "node:util";
import { append, CreelError, conflict, invalid, messageOf, newId } from "@creel/shared";
import { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type Deploy,
  Deployment,
  type StackContent,
  type StackService,
  type StackValue,
} from "@creel/shared/gen/cluster/v1/stacks.ts";
import { ABSENT, write, writeIfAny } from "@creel/shared/kind";
import { openCanary } from "@creel/shared/kinds/canary";
import {
  contentOf,
  contentValue,
  DEPLOYMENTS,
  deploymentsOf,
  hasEnded,
  rollbackTarget,
  STACK_VALUES,
  stackValue,
} from "@creel/shared/kinds/deployment";
import { hasSchedule } from "@creel/shared/schedule";
import { factsIn } from "@creel/shared/service-facts";
import { credentialsFor, MAX_VALUE_BYTES, STACK_NAME } from "@creel/shared/stack";
import type { Proposal, RequestContext } from "../../../control/proposal.ts";
import { checkSpecLimits } from "../../../control/spec-limits.ts";
import { findPortClash, isJob, type StoreView, stackOf } from "../../../state/store/mod.ts";
import { checkDeploymentIsolation } from "../../base/environments/isolation.ts";
import { checkTarget } from "../../base/environments/target.ts";
import { checkObjectOwners } from "../../base/users/checks.ts";
import { checkStackCallees } from "../../network/sites/checks.ts";
import { checkNotBeingRemoved } from "../removals/requests.ts";
import { completeRecord } from "./applied-content.ts";
import { checkPercent, promoteCanary } from "./canary/promote.ts";
import { cancel, cancelDeployments } from "./cancel.ts";
import { diffDeployment, valuesOf } from "./changes.ts";
import { preemptsQueue, waitOf } from "./deployments/queue.ts";
import { unchangedLocked } from "./locked.ts";
import { checkRequestedLosses } from "./losses/check.ts";
import { isChangedManually } from "./manual-changes.ts";
import { checkNotMigrating, checkNotOutdated } from "./migrations.ts";
import { checkNetworks } from "./networks.ts";
import { avoidedLossWarnings, avoidLosses } from "./rollback/manual.ts";
import { releaseOf } from "./rollback/skipped-services.ts";
import { chooseValues } from "./rollback/values.ts";
import { leaveOutJobs } from "./running-jobs.ts";

const MAX_SERVICES = 500;
/** Deployments of one stack that have not ended. */
const MAX_OPEN = 5;

/** What a request asks for. `values` are the data of its secrets and configs that may not be stored yet. */
type Scope = { content: StackContent; values: StackValue[] } & Pick<
  Deployment,
  "untouched" | "remove" | "rollbackTo" | "partial" | "acceptLosses" | "changedValues" | "avoidedLosses"
>;

/** Validates and queues a deployment. Returns the last deployment instead if it is equivalent, or is a canary that is rolled back. */
export function deploy(request: Deploy, context: RequestContext): Proposal {
  const { view, checks, random } = context;
  const { stack, author, timeout, probation, immediate, canaryPercent: percent } = request;
  if (!STACK_NAME.test(stack)) throw invalid(`invalid stack name "${stack}"`);
  if (percent !== undefined) checkPercent(percent);
  if (percent !== undefined && (immediate || !request.content))
    throw invalid("a canary cannot be a rollback, or be deployed with --now");
  checkNotBeingRemoved(view, stack);
  checkNotMigrating(view, stack);
  checkNotOutdated(view, request);
  if (!request.resetEnvironment) checkTarget(view, stack, request.target);
  const history = deploymentsOf(view, stack);
  const open = history.filter((each) => !hasEnded(each) && !each.cancellation);
  const [first] = open;
  if (first && open.length === 1 && openCanary(first) && isPlainRollback(request)) {
    const cancellation = { stack, number: first.number, author, killJobs: false };
    return { ...cancelDeployments(cancellation, context), id: first.id };
  }
  const {
    content: wanted,
    values: given,
    ...asked
  } = request.content
    ? scopeOfFiles(request, request.content, history, view)
    : scopeOfRollback(request, history, view);
  const sent = new Map(given.map((value) => [validateValue(value).id, value]));
  const fitted = checks.reduce(
    (content, each) => each.fitDeployment?.(content, request, view) ?? content,
    wanted,
  );
  const safe = {
    ...asked,
    content: fitted,
    ...(!request.content && avoidLosses(view, { stack, ...asked }, fitted)),
  };
  const untouched = [...safe.untouched, ...unchangedLocked(request, safe.content, history, view)];
  const { content, ...scope } = {
    ...safe,
    ...completeRecord(view, { ...safe, stack, untouched }, safe.content),
  };
  checkObjectOwners(stack, content, view);
  checkDeploymentIsolation(view, request, content);
  const readValue = (id: string) => {
    const value = id.startsWith(`${stack}/`) ? (sent.get(id) ?? view.of(STACK_VALUES).get(id)) : undefined;
    if (!value) throw invalid(`the managers do not have the value ${id}: send it before the deployment`);
    return value.data;
  };
  const used = valuesOf(content);
  used.forEach(readValue);
  const deployed = content.services.filter((each) => !scope.untouched.includes(nameOf(each)));
  checkPorts(view, deployed, scope.remove);
  // A protection that a rollback keeps stays even if its service is missing.
  checkStackCallees(
    fitted.services.filter((each) => !scope.untouched.includes(nameOf(each))),
    view,
  );
  const losses = checkRequestedLosses(view, { ...request, acceptLosses: scope.acceptLosses }, scope, content);

  const last = history.at(-1);
  const number = (last?.number ?? 0) + 1;
  const stored = validateValue(contentValue(stack, content));
  const deployment = Deployment.fromPartial({
    id: `${stack}/${number}`,
    stack,
    number,
    author,
    timeout,
    probation,
    immediate,
    commit: request.commit,
    canary: percent === undefined ? undefined : { percent, secret: newId(random) },
    ...scope,
    ...losses,
    recreate: [...new Set(request.recreate).intersection(new Set(content.services.map(nameOf)))],
    content: stored.id,
    state: "queued",
  });
  const isFirst = preemptsQueue(deployment);
  if (isFirst) deployment.warnings = leaveOutJobs(view, deployment, content);
  Object.assign(deployment, releaseOf(view, deployment, content));
  const { changes, steps, warnings } = diffDeployment({ view, deployment, content }, readValue);
  append(warnings, avoidedLossWarnings(deployment));
  append(deployment.warnings, avoidedLossWarnings(deployment));
  append(warnings, checkNetworks(view, request.content?.networks ?? [], history));
  // An equivalent deployment from another repository is recorded too, with the loss that it accepts.
  // So is a planned rollback, with the choices that it offers, and a release that includes the services that were skipped.
  const isSame =
    last !== undefined &&
    !(request.onlyListsLosses && scope.changedValues.length + scope.avoidedLosses.length > 0) &&
    !losses.losses.some(({ kind }) => kind === "project") &&
    (openCanary(last) === undefined) === (percent === undefined) &&
    last.skippedServices.every((name) => deployment.skippedServices.includes(name)) &&
    areEquivalent(contentOf(view, last.content), content);
  if (isSame && open.includes(last) && request.recreate.length === 0) {
    const isAsUrgent = !isFirst || (preemptsQueue(last) && last.immediate === immediate);
    const hasSameScope = isDeepStrictEqual([last.untouched, last.remove], [scope.untouched, scope.remove]);
    const isOverridden = content.services.some((each) => isChangedManually(view, last, nameOf(each)));
    if (isAsUrgent && hasSameScope && !isOverridden) {
      if (openCanary(last)?.percent === percent) return { actions: [], id: last.id, warnings };
      warnings.push(
        `The canary of deployment ${last.number} has this release: changing its share to ${percent}%`,
      );
      return { ...promoteCanary({ stack, author, number: last.number, percent }, context), warnings };
    }
  }
  if (isSame && last.state === "completed" && changes.length === 0) {
    const renewed = [
      STACK_VALUES.put(stored),
      DEPLOYMENTS.put({ ...last, content: stored.id }, last.meta.version),
    ];
    const isCurrent = last.content === stored.id || !request.content;
    return { actions: isCurrent ? [] : [write(renewed)], id: last.id, warnings };
  }
  if (!isFirst && open.length >= MAX_OPEN)
    throw conflict(
      `${MAX_OPEN} deployments of stack ${stack} are running or queued: see creel stack history ${stack}, or cancel them with creel stack cancel ${stack}`,
    );
  const values = [stored, ...used.flatMap((id) => (view.of(STACK_VALUES).get(id) ? [] : sent.get(id)!))];
  const preempted = isFirst ? open : [];
  for (const each of preempted)
    warnings.push(`Cancelling deployment ${each.number}${each.author && ` by ${each.author}`}`);
  const reason = `it was cancelled for deployment ${number}${author && ` by ${author}`}, ${immediate ? "made with --now" : "a rollback"}`;
  const replaced = isFirst ? [] : open.filter(openCanary);
  for (const each of replaced)
    warnings.push(`Replacing the canary of deployment ${each.number}${each.author && ` by ${each.author}`}`);
  const wait = isFirst || replaced.length > 0 ? undefined : waitOf(view, deployment, changes);
  const writes = [
    ...preempted.map((each) => cancel(each, reason)),
    ...replaced.map((each) =>
      cancel(each, `its canary was replaced by deployment ${number}${author && ` by ${author}`}`),
    ),
    ...values.map((value) => STACK_VALUES.put(value)),
    DEPLOYMENTS.put({ ...deployment, changes, steps, wait }, ABSENT),
  ];
  return { actions: [write(writes)], id: deployment.id, warnings };
}

/** A rollback without a target or a choice. During a canary, the old release still runs, so nothing has to be deployed. */
function isPlainRollback({ content, rollbackTo, rollbackValues, acceptLosses }: Deploy): boolean {
  return !content && rollbackTo === 0 && !rollbackValues && acceptLosses.length === 0;
}

/** Uploads a value ahead of the deployment that uses it. */
export function storeStackValue(value: StackValue): Proposal {
  return { actions: [write([STACK_VALUES.put(validateValue(value))])], id: value.id, warnings: [] };
}

/** Removes a stack's deployments, also those under way. */
export function forgetStack(stack: string, { view }: RequestContext): Proposal {
  const writes = deploymentsOf(view, stack).map(({ id }) => DEPLOYMENTS.remove(id));
  return { actions: writeIfAny(writes), id: stack, warnings: [] };
}

/** Compares contents, ignoring compose line numbers, ignored keys, fallbacks, placeholders and build inputs that changed no image. */
function areEquivalent(a: StackContent, b: StackContent): boolean {
  const meaning = (content: StackContent) =>
    contentValue("", {
      ...content,
      secrets: content.secrets.map((each) => ({ ...each, template: "", variables: [] })),
      configs: content.configs.map((each) => ({ ...each, template: "", variables: [] })),
      services: content.services.map((each) => ({
        ...each,
        origin: "",
        buildInputs: "",
        ignored: [],
        droppedIsolation: undefined,
        fallbacks: [],
        placeholders: [],
        variables: [],
        undeclaredPorts: [],
        ownImage: undefined,
        hasRun: undefined,
      })),
    }).id;
  return meaning(a) === meaning(b);
}

function validateValue(value: StackValue): StackValue {
  if (value.data.length > MAX_VALUE_BYTES)
    throw invalid(`an uploaded value has ${value.data.length} bytes, but the limit is ${MAX_VALUE_BYTES}`);
  if (value.id !== stackValue(value.id.split("/")[0], value.data).id)
    throw invalid(`the value ${value.id} does not match its digest`);
  return value;
}

const nameOf = ({ spec }: { spec?: { name: string } | undefined }) => spec?.name ?? "";

/** The objects in the request, and the services that it removes. */
function scopeOfFiles(
  { stack, partial, prune, remove, immediate, values, acceptLosses }: Deploy,
  given: StackContent,
  history: Deployment[],
  view: StoreView,
): Scope {
  if (given.services.length > MAX_SERVICES)
    throw invalid(`a stack can have at most ${MAX_SERVICES} services`);
  const givenNetworks = given.networks.map((spec) => ({ spec }));
  for (const object of [...given.services, ...given.secrets, ...given.configs, ...givenNetworks])
    if (stackOf(object) !== stack)
      throw invalid(`"${nameOf(object)}" does not have the label of stack ${stack}`);
  for (const { spec } of given.services) {
    if (!spec?.task?.container) throw invalid(`service ${spec?.name} has no container`);
    checkSpecLimits(spec);
    const existing = view.serviceByName(spec.name);
    if (existing && stackOf(existing) !== stack)
      throw new CreelError("service_name_taken", { name: spec.name });
  }
  const names = given.services.map(nameOf);
  const ahead = immediate
    ? []
    : history.filter((each) => !hasEnded(each) && !each.cancellation && !openCanary(each));
  // the deployments ahead may yet create services
  const expected = [...view.services(), ...ahead.flatMap((each) => contentOf(view, each.content).services)];
  const isHookOfGiven = ({ spec }: Service | StackService) =>
    names.includes(factsIn(spec.labels).preStartOf ?? "");
  const isGiven = (each: Service | StackService) => names.includes(nameOf(each));
  const isDropped = (each: Service | StackService) => remove.includes(nameOf(each)) || isHookOfGiven(each);
  const isObsolete = (service: Service | StackService) => {
    const isOfStack = stackOf(service) === stack && factsIn(service.spec.labels).runOf === undefined;
    return isOfStack && !isGiven(service) && ((prune && !partial) || isDropped(service));
  };
  const scope = {
    remove: [...new Set(expected.filter(isObsolete).map(nameOf))],
    partial: partial || undefined,
  };
  return {
    ...scope,
    ...completeRecord(view, { ...scope, stack, untouched: [] }, given),
    values,
    acceptLosses,
    rollbackTo: 0,
    changedValues: [],
    avoidedLosses: [],
  };
}

/** The objects of an earlier deployment, without the services that later ones have added. */
function scopeOfRollback(request: Deploy, history: Deployment[], view: StoreView): Scope {
  const { stack, rollbackTo, skipJobs } = request;
  const earlier = rollbackTarget(view, stack, rollbackTo);
  const { content, ...chosen } = chooseValues(
    view,
    request,
    earlier.number,
    contentOf(view, earlier.content),
  );
  const names = content.services.map(nameOf);
  const added = history
    .filter(({ number }) => number > earlier.number)
    .flatMap((each) => contentOf(view, each.content).services.map(nameOf));
  const jobs = content.services.filter((each) => isJob(each) && !hasSchedule(each.spec));
  return {
    content: { ...content, services: content.services.map((each) => withCurrentCredentials(each, view)) },
    untouched: skipJobs ? jobs.map(nameOf) : [],
    remove: [...new Set(added)].filter(
      (name) => !names.includes(name) && stackOf(view.serviceByName(name)) === stack,
    ),
    rollbackTo: earlier.number,
    ...chosen,
    acceptLosses: [...request.acceptLosses, ...chosen.acceptLosses],
    avoidedLosses: [],
  };
}

/** The registry credentials of an earlier deployment may have expired. */
function withCurrentCredentials(service: StackService, view: StoreView): StackService {
  const { spec } = service;
  const registryAuth = credentialsFor(spec.task.container.image, view.serviceByName(spec.name)?.spec);
  if (!registryAuth) return service;
  return {
    ...service,
    spec: { ...spec, task: { ...spec.task, container: { ...spec.task.container, registryAuth } } },
  };
}

/** Refuses a port that two services would publish after the deployment. */
function checkPorts(view: StoreView, deployed: StackService[], remove: string[]): void {
  const replaced = new Set([...deployed.map(nameOf), ...remove]);
  const after = view.services().filter((service) => !replaced.has(nameOf(service)));
  for (const { spec, origin } of deployed) {
    const clash = findPortClash(after, "", spec, { ingressOnly: false, view });
    const text = clash && messageOf(new CreelError("published_port_taken", clash));
    if (text)
      throw CreelError.withText(
        "published_port_taken",
        `${origin && `${origin}: `}service ${spec.name}: ${text}`,
      );
    after.push(Service.fromPartial({ id: spec.name, spec }));
  }
}
