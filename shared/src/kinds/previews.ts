import { Preview, PreviewSettings } from "../gen/creel/cluster/v1/previews.ts";
import type { Millis } from "../time/clock.ts";
import { defineKind, type Kind, type Objects, type Stored, type WithMeta } from "./kind.ts";

/** The stacks that were made as previews, by their names. */
export const PREVIEWS: Kind<Preview> = defineKind("preview", Preview);
/** The cluster-wide settings for previews. */
export const PREVIEW_SETTINGS: Kind<PreviewSettings> = defineKind("preview-settings", PreviewSettings);

const DAY_MS = 86_400_000;
/** How long a preview lasts unless its deployment says otherwise. */
export const DEFAULT_LIFETIME_MS = 7 * DAY_MS;

interface View {
  of<T extends Stored>(kind: Kind<T>): Objects<T>;
}

/** The resource limits of previews. See `PreviewSettings`. */
export type PreviewLimits = Record<
  "maxPreviews" | "maxTasks" | "memory" | "nanoCpus" | "maxLifetime",
  number
>;

/** The record of a stack that is a preview. */
export function previewOf(view: View, stack: string | undefined): WithMeta<Preview> | undefined {
  return stack === undefined ? undefined : view.of(PREVIEWS).get(stack);
}

/** The stored settings, or empty settings without `meta`. */
export function previewSettings(view: View): PreviewSettings {
  const id = "previews";
  return view.of(PREVIEW_SETTINGS).get(id) ?? PreviewSettings.fromPartial({ id });
}

/** The configured limits, with defaults applied. */
export function previewLimits(view: View): PreviewLimits {
  const {
    maxPreviews = 20,
    maxTasks = 20,
    memory = 1 << 30,
    nanoCpus = 1e9,
    maxLifetime = 30 * DAY_MS,
  } = previewSettings(view);
  return { maxPreviews, maxTasks, memory, nanoCpus, maxLifetime };
}

/** When a preview expires unless it is renewed. */
export function expiryOf(view: View, { renewedAt, lifetime }: Preview): Millis {
  return renewedAt + Math.min(lifetime, previewLimits(view).maxLifetime);
}

/** The prefix that reserves this stack name for previews, because an admin has configured it or previews already use it. */
export function reservingPrefix(view: View, stack: string): string | undefined {
  const { reserved, copies } = previewSettings(view);
  const inUse = [...copies, ...view.of(PREVIEWS).list()].map(({ prefix }) => prefix);
  return [...reserved, ...inUse].find((prefix) => stack.startsWith(`${prefix}-`));
}
