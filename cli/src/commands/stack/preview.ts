// What `creel up` and `creel down` do for a preview.
import type { OpenPreviewBody, Preview } from "@creel/shared/api/previews";
import { invalid } from "@creel/shared/errors";
import { imageName } from "../../compose/convert/names.ts";
import type { LoadedStack } from "../../compose/load.ts";
import type { Context } from "../../context.ts";
import { isAliasOf } from "../../environments/preview-names.ts";
import { DaemonError, errorText } from "../../error.ts";
import { follow, OUTAGE_MS, polled } from "../../live/follow.ts";

/** How long the nodes may take to remove a preview, before the command stops waiting. */
const REMOVAL_MS = 10 * 60_000;

/** What makes a deployment that of a preview; undefined if the command names none. `expires`: in place of the file's. `isOpen`: after {@link openPreview}. */
export function previewBody(
  { environment }: Context,
  { expires, isOpen }: { expires?: number; isOpen?: boolean } = {},
): OpenPreviewBody | undefined {
  if (!environment?.preview) return undefined;
  const { prefix, lifetime, copyFrom } = environment.preview;
  return {
    Name: environment.name,
    Prefix: prefix,
    Lifetime: expires ?? lifetime,
    CopyFrom: copyFrom,
    MustExist: isOpen,
  };
}

/** Has the cluster record the preview before its images are built, so that they go with it whatever happens next. */
export async function openPreview(context: Context, name: string, { model }: LoadedStack): Promise<void> {
  const preview = previewBody(context);
  if (!preview) return;
  if ((await findPreview(context, name))?.State === "removing") await awaitRemoval(context, name);
  const built = Object.keys(model.services).filter((key) => model.services[key]?.build);
  const body = { ...preview, Repositories: built.map((key) => imageName(name, key, undefined)) };
  await context.client.call("POST /creel/previews/:name", { params: { name }, body });
}

/** The preview that has this stack. */
export async function findPreview({ client }: Context, stack: string): Promise<Preview | undefined> {
  const all = await client.call("GET /creel/previews");
  return all.find(({ Stack }) => Stack === stack);
}

/** `pending`: the nodes have yet to remove something. */
export type Removal = "removed" | "pending" | "absent";

/** Removes a preview with its volumes and images. */
export async function removePreview(
  context: Context,
  name: string,
  { detach }: { detach?: boolean },
): Promise<Removal> {
  const isThere = await context.client.call("DELETE /creel/previews/:name", { params: { name } }).then(
    () => true,
    (error: unknown) =>
      error instanceof DaemonError && error.status === 404 ? false : Promise.reject(error),
  );
  if (!isThere) return "absent";
  return detach || !(await awaitRemoval(context, name)) ? "pending" : "removed";
}

/** Returns false, with a warning, if nodes that are down may still have something of it. */
async function awaitRemoval(context: Context, name: string): Promise<boolean> {
  const end = Date.now() + REMOVAL_MS;
  const isStuck = ({ Remains }: Preview) => Remains.length > 0 && Remains.every(({ Down }) => Down);
  const left = await follow<Preview | undefined>(context, {
    afterwards: "the removal continues: see creel preview ls",
    states: (signal) => polled(() => findPreview(context, name), { signal, outageMs: OUTAGE_MS }),
    show: (preview) => preview?.State !== "removing" || isStuck(preview) || Date.now() > end,
  });
  if (left?.State !== "removing") return true;
  for (const { Node, Down, Obstacle = "it has not finished" } of left.Remains)
    context.warn(
      Down ? `${Node} is down, and removes its part of ${name} when it is back` : `${Node}: ${Obstacle}`,
    );
  if (isStuck(left)) return false;
  throw invalid(
    `timed out waiting for the removal of ${name}; it continues on the cluster: see creel preview ls`,
  );
}

/** `creel down --preview` */
export async function previewDown(
  context: Context,
  stack: string,
  o: { detach?: boolean; json?: boolean },
): Promise<void> {
  const Name = context.environment?.name;
  const remove = async (): Promise<Removal> => {
    const removal = await removePreview(context, stack, o);
    if (removal === "absent") await refuseAlias(context);
    return removal;
  };
  const Result = await remove().catch((error: unknown) => {
    if (o.json)
      context.print(JSON.stringify({ Name, Stack: stack, Result: "failed", Error: errorText(error) }));
    throw error;
  });
  if (Result === "absent") await warnOfValues(context, stack);
  const texts = { removed: "is removed", pending: "is being removed", absent: "does not exist" };
  context.print(o.json ? JSON.stringify({ Name, Stack: stack, Result }) : `Preview ${Name} ${texts[Result]}`);
}

/** For a preview that does not exist: throws if its name is from the URL of one that does. That may be another branch's, so it stays. */
export async function refuseAlias({ client, environment }: Context): Promise<void> {
  if (!environment?.preview) return;
  const { name, preview } = environment;
  const meant = (await client.call("GET /creel/previews")).find(
    (each) => each.Prefix === preview.prefix && isAliasOf(name, each, preview.hostTemplate),
  );
  if (meant)
    throw invalid(
      `${name} refers to the preview named "${meant.Name}": use that name, or run creel preview rm ${meant.Stack}`,
    );
}

/** Values may have been set for a preview that was never deployed. Nothing records that they are a preview's, so they stay. */
async function warnOfValues({ client, warn }: Context, stack: string): Promise<void> {
  const values = await client.call("GET /creel/env", { query: { stack } });
  const names = values.map(({ Name }) => Name).join(" ");
  if (names) warn(`the cluster has values for it: remove them with creel env rm --project ${stack} ${names}`);
}
