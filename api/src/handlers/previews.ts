import { CreelError, invalid, retryOutOfSequence } from "@creel/shared";
import { OpenPreviewSchema, PreviewSettingsSchema } from "@creel/shared/api/previews";
import type { PreviewCopy, PreviewSettings } from "@creel/shared/gen/cluster/v1/previews.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { PREVIEW_SETTINGS, previewOf, previewSettings } from "@creel/shared/kinds/previews";
import type { ApiContext } from "../context.ts";
import { text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { fromOpenPreview, toPreviewSettings, toPreviews, toProjectStacks } from "../map/preview.ts";
import { bodyOf } from "../schema/body.ts";

const readOpen = bodyOf(OpenPreviewSchema);
const readSettings = bodyOf(PreviewSettingsSchema);

/** Previews, their limits, and the projects that they belong to. */
export function previewHandlers(rest: RestTable, { cluster }: ApiContext): void {
  const currentView = () => cluster.view({ linearizable: true });

  rest.add("GET /creel/previews", "read:stack", async () => toPreviews(await currentView()));

  rest.add("GET /creel/projects", "read:stack", async ({ query }) =>
    toProjectStacks(await currentView(), text(query, "stack") || undefined),
  );

  rest.add("POST /creel/previews/:name", "deploy:stack", async ({ params: { name }, body }, reply) => {
    const value = fromOpenPreview(name, readOpen(body));
    // CI jobs may create several previews concurrently
    await retryOutOfSequence(() => cluster.control({ kind: { $case: "openPreview", value } }));
    return reply.code(204).send();
  });

  rest.add("DELETE /creel/previews/:name", "deploy:stack", async ({ params: { name } }, reply) => {
    if (!previewOf(await currentView(), name)) throw new CreelError("no_such_preview", { stack: name });
    await cluster.control({ kind: { $case: "removePreview", value: name } });
    return reply.code(204).send();
  });

  rest.add("GET /creel/preview-settings", "read:cluster", async () => toPreviewSettings(await currentView()));

  rest.add("POST /creel/preview-settings", "admin:cluster", async ({ body }) => {
    const change = readSettings(body);
    await retryOutOfSequence(async () => {
      const stored = previewSettings(await currentView());
      await cluster.control(
        write([PREVIEW_SETTINGS.put(changed(stored, change), stored.meta?.version ?? ABSENT)]),
      );
    });
    return toPreviewSettings(await cluster.view());
  });
}

function changed(stored: PreviewSettings, change: ReturnType<typeof readSettings>): PreviewSettings {
  const copiesIn = (given: typeof change.AllowCopies): PreviewCopy[] =>
    (given ?? []).map(({ Prefix, Stack }) => ({ prefix: Prefix, stack: Stack }));
  return {
    ...stored,
    maxPreviews: change.MaxPreviews ?? stored.maxPreviews,
    maxTasks: change.MaxTasks ?? stored.maxTasks,
    memory: change.MemoryBytes ?? stored.memory,
    nanoCpus: change.NanoCPUs ?? stored.nanoCpus,
    maxLifetime:
      typeof change.MaxLifetime === "number" ? Math.ceil(change.MaxLifetime / 1e6) : stored.maxLifetime,
    reserved: edited(
      stored.reserved,
      change.Reserve ?? [],
      change.Unreserve ?? [],
      (prefix) => `the reserved prefix ${prefix}`,
    ),
    copies: edited(
      stored.copies,
      copiesIn(change.AllowCopies),
      copiesIn(change.DenyCopies),
      ({ prefix, stack }) => `a copy of ${stack} for ${prefix}`,
    ),
  };
}

/** Rejects the removal of a missing entry: after a typo, the intended entry would stay allowed. */
function edited<T>(list: T[], added: T[], removed: T[], textOf: (entry: T) => string): T[] {
  const entries = new Map([...list, ...added].map((entry) => [textOf(entry), entry]));
  for (const text of removed.map(textOf))
    if (!entries.delete(text)) throw invalid(`the settings do not have ${text}: see creel preview settings`);
  return [...entries.values()];
}
