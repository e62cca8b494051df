import type { NodeProgress } from "@creel/shared/api/images";
import { invalid } from "@creel/shared/errors";
import type { Context } from "../../context.ts";
import { humanSize, plural } from "../../output/format.ts";

/** `creel image push --cluster`: copies an image to other nodes of the cluster, and prints a line for each. */
export async function pushToNodes(
  { client, print, warn }: Context,
  name: string,
  o: { allTags?: boolean; platform?: string; nodeLabel?: string[]; quiet?: boolean },
): Promise<void> {
  if (o.allTags || o.platform !== undefined)
    throw invalid("--cluster cannot be used with --all-tags or --platform");
  const body = { Name: name, NodeLabels: labelsOf(o.nodeLabel ?? []) };
  let failed = 0;
  for await (const progress of client.lines("POST /creel/images/push", { body })) {
    if ("error" in progress) throw invalid(progress.error);
    if (progress.State === "fetching") continue;
    if (progress.State === "failed") failed++;
    if (progress.Warning) warn(`${progress.Node.Hostname}: ${progress.Warning}`);
    if (!o.quiet || progress.State === "failed")
      print(`${progress.Node.Hostname}: ${progressText(progress)}`);
  }
  if (failed > 0) throw invalid(`${name} could not be copied to ${plural(failed, "node")}`);
}

function labelsOf(words: string[]): Record<string, string> {
  return Object.fromEntries(
    words.map((word) => {
      const [, key, value] = /^([^=]+)=(.*)$/s.exec(word) ?? [];
      if (key === undefined || value === undefined)
        throw invalid(`invalid --node-label ${word}: use KEY=VALUE`);
      return [key, value];
    }),
  );
}

function progressText(progress: NodeProgress): string {
  const { State, Current } = progress;
  if (State === "present") return "already present";
  return State === "fetched" ? `fetched, ${humanSize(Current)}` : `failed: ${progress.Error}`;
}
