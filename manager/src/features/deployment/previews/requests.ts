// Creates and renews previews. No other code creates a preview record, which causes the stack's data to be deleted on expiry.
import { CreelError, conflict, invalid, type Millis } from "@creel/shared";
import { PREVIEW_PREFIX, PREVIEW_PREFIX_RULE } from "@creel/shared/api/previews";
import { humanDuration } from "@creel/shared/duration";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { type OpenPreview, Preview } from "@creel/shared/gen/cluster/v1/previews.ts";
import type { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { repositoryOf } from "@creel/shared/image-reference";
import { ABSENT, write } from "@creel/shared/kind";
import { deploymentsOf } from "@creel/shared/kinds/deployment";
import {
  DEFAULT_LIFETIME_MS,
  expiryOf,
  PREVIEW_SETTINGS,
  PREVIEWS,
  previewLimits,
  previewOf,
  previewSettings,
} from "@creel/shared/kinds/previews";
import { recordOf } from "@creel/shared/kinds/stack-record";
import { STACK_NAME } from "@creel/shared/stack";
import { type Proposal, type RequestContext, withWrites } from "../../../control/proposal.ts";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";
import { checkMayCopy, copyFor } from "./copy.ts";
import { beginRemoval } from "./expiry.ts";
import { beingRemoved } from "./isolation.ts";
import { applyPreviewLimits } from "./limits.ts";

/** Minimum remaining lifetime while a client builds the preview's images. */
const BUILD_MS = 3_600_000;
const MAX_REPOSITORIES = 1_000;
/** Beyond this limit, a prefix is reserved only while it has previews. */
const MAX_RESERVED = 500;

/** Makes a preview without services, or keeps one from expiring before its next deployment. */
export function openPreview(request: OpenPreview, { view, clock }: RequestContext): Proposal {
  const now = clock.now();
  const preview = resolvePreview(view, request);
  checkMayCopy(view, request);
  const isKept = expiryOf(view, preview) >= now + BUILD_MS;
  const next = isKept ? preview : { ...preview, renewedAt: now, lifetime: BUILD_MS };
  return { actions: [write(writesOf(view, next))], id: request.stack, warnings: [] };
}

/** Creates or renews a preview atomically with its deployment. Rejects an ordinary deployment to a preview. */
export function withPreview(proposal: Proposal, request: Deploy, { view, clock }: RequestContext): Proposal {
  const { stack, content, preview: requested } = request;
  const stored = previewOf(view, stack);
  if (!requested || !content) {
    if (stored?.state === "removing") throw beingRemoved(stored);
    if (!stored || !content) return proposal;
    throw conflict(
      `stack ${stack} is the preview ${stored.name}, and expires with its data: deploy it with --preview, or choose another stack`,
    );
  }
  if (requested.mustExist && !stored)
    throw conflict(`the preview ${requested.name} was removed while this deployment was being prepared`);
  const specs = content.services.map(({ spec }) => spec);
  const built = specs.map(({ task }) => repositoryOf(task.container.image)).filter(isRepositoryOf(stack));
  const wanted = { ...requested, stack, repositories: [...requested.repositories, ...built] };
  const preview = resolvePreview(view, wanted);
  const now = clock.now();
  const copy = copyFor(view, preview, wanted, specs, now);
  const next = { ...copy.preview, renewedAt: now, lifetime: requested.lifetime || DEFAULT_LIFETIME_MS };
  return {
    ...withWrites(proposal, [...copy.writes, ...writesOf(view, next)]),
    warnings: [
      ...proposal.warnings,
      ...lifetimeWarnings(view, requested.lifetime),
      ...specs.flatMap((spec) => applyPreviewLimits(spec, previewLimits(view)).warnings),
      ...copy.notes,
    ],
  };
}

/** Begins the removal of a preview. */
export function removePreview(stack: string, { view }: RequestContext): Proposal {
  const preview = previewOf(view, stack);
  if (!preview) throw new CreelError("no_such_preview", { stack });
  const actions = preview.state === "removing" ? [] : [beginRemoval(view, preview)];
  return { actions, id: stack, warnings: [] };
}

const isRepositoryOf = (stack: string) => (name: string) =>
  name.startsWith(`${stack}_`) && /^[\w.-]+$/.test(name);

/**
 * Returns the stored or a new preview record, with `repositories` added. Throws unless the stack is, or can become, this
 * preview.
 */
function resolvePreview(view: StoreView, { stack, name, prefix, repositories }: OpenPreview): Preview {
  checkPrefix(prefix);
  const suffix = stack.startsWith(`${prefix}-`) ? stack.slice(prefix.length + 1) : "";
  if (!STACK_NAME.test(stack) || !/^[a-z0-9][a-z0-9-]*$/.test(suffix))
    throw invalid(
      `the stack of a preview must be named ${prefix}-NAME, with lowercase letters, digits and dashes, not ${stack}`,
    );
  if (name === "" || /\p{Cc}/u.test(name)) throw invalid("the name of a preview must be one line of text");
  const foreign = repositories.find((each) => !isRepositoryOf(stack)(each));
  if (foreign !== undefined)
    throw invalid(`the images of the preview must begin with ${stack}_, and ${foreign} does not`);
  const stored = previewOf(view, stack);
  if (stored?.state === "removing") throw beingRemoved(stored);
  if (stored && (stored.name !== name || stored.prefix !== prefix))
    throw conflict(`stack ${stack} is the preview ${stored.name} of ${stored.prefix}: choose another name`);
  if (!stored) checkNew(view, stack);
  const preview = stored ?? Preview.fromPartial({ id: stack, name, prefix, state: "active" });
  const all = [...new Set([...preview.repositories, ...repositories])];
  if (all.length > MAX_REPOSITORIES)
    throw invalid(`a preview can have at most ${MAX_REPOSITORIES} image names`);
  return { ...preview, repositories: all };
}

export function checkPrefix(prefix: string): void {
  if (!PREVIEW_PREFIX.test(prefix))
    throw invalid(`the prefix "${prefix}" of previews must be ${PREVIEW_PREFIX_RULE}`);
}

function checkNew(view: StoreView, stack: string): void {
  const found = findExistingObject(view, stack);
  if (found)
    throw conflict(
      `stack ${stack} was not made as a preview, and cannot become one: it has ${found}. Choose another name`,
    );
  const { maxPreviews } = previewLimits(view);
  // Previews being removed do not count: they run nothing, and may be waiting for a down node.
  const active = view.list(PREVIEWS).filter(({ state }) => state === "active");
  if (active.length >= maxPreviews)
    throw new CreelError("preview_limit", {
      message: `the cluster allows ${maxPreviews} previews, and has ${active.length}: remove one`,
      option: "--max-previews",
    });
}

/** Describes an existing or leftover object of the stack, if there is any. */
function findExistingObject(view: StoreView, stack: string): string | undefined {
  const isNamed = (name: string) => name.startsWith(`${stack}_`);
  const service = view.services().find((each) => stackOf(each) === stack || isNamed(each.spec.name));
  if (service) return `the service ${service.spec.name}`;
  const volume = [
    ...view.volumes().map(({ id }) => id),
    ...view.nodes().flatMap(({ description }) => description?.volumes ?? []),
  ].find(isNamed);
  if (volume) return `the volume ${volume}`;
  for (const kind of ["network", "secret", "config"] as const) {
    const object = view[`${kind}s`]().find((each) => stackOf(each) === stack);
    if (object) return `the ${kind} ${object.spec.name}`;
  }
  return deploymentsOf(view, stack).length > 0 || recordOf(view, stack) ? "a history" : undefined;
}

/**
 * A new preview reserves its prefix. It always writes the settings, so that concurrent requests conflict and cannot exceed the
 * limit.
 */
function writesOf(view: StoreView, preview: Preview): ObjectWrite[] {
  if (preview.meta) return [PREVIEWS.put(preview, preview.meta.version)];
  const settings = previewSettings(view);
  const isCovered = settings.reserved.some((prefix) => preview.id.startsWith(`${prefix}-`));
  const reserved =
    isCovered || settings.reserved.length >= MAX_RESERVED
      ? settings.reserved
      : [...settings.reserved, preview.prefix];
  return [
    PREVIEWS.put(preview, ABSENT),
    PREVIEW_SETTINGS.put({ ...settings, reserved }, settings.meta?.version ?? ABSENT),
  ];
}

function lifetimeWarnings(view: StoreView, lifetime: Millis): string[] {
  const { maxLifetime } = previewLimits(view);
  const limit = humanDuration(maxLifetime).toLowerCase();
  return lifetime > maxLifetime ? [`the preview expires after ${limit}, the cluster's maximum lifetime`] : [];
}
