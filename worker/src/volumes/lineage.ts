// Stores a place's lineage in an extended attribute of its directory, where `initdb` does not see it and `rm -rf *` leaves it.
// rsync and restic copy it with the data. A single file has it on its parent, since a change of the file would count as a write.
// Data gets this mark at its first mount. Data without it, as after `rsync -X` from elsewhere, has an unknown origin.
import { createHash } from "node:crypto";
import { statSync } from "node:fs";
import { basename, dirname } from "node:path";
import { dropOldest, messageOf, Semaphore } from "@creel/shared";
import { type Generation, Lineage, type LineageStep } from "@creel/shared/gen/cluster/v1/lineage.ts";
import { advanced, headOf, newLineage, withGeneration } from "@creel/shared/lineage";
import type { StepContext } from "./environment.ts";
import { resolveDataPlace } from "./folders.ts";
import { outputOf } from "./programs.ts";

/** Containers cannot read or change attributes in this namespace. */
const ATTRIBUTE = "trusted.creel.lineage";
/** No copy with a generation has this origin. */
const UNKNOWN_ORIGIN = 0;
const MAX_REMEMBERED = 2_000;
const MAX_QUEUED = 1_000;

type MarkContext = Pick<StepContext, "engineBinary" | "clock" | "logger" | "signal">;

/** By path: the generation that this process last wrote. */
const written = new Map<string, Generation>();
const changes = new Semaphore(1, MAX_QUEUED);

function attributeOf(path: string): [directory: string, name: string] {
  if (statSync(path).isDirectory()) return [path, ATTRIBUTE];
  return [
    dirname(path),
    `${ATTRIBUTE}.${createHash("sha256").update(basename(path)).digest("hex").slice(0, 12)}`,
  ];
}

export async function readLineage(context: MarkContext, path: string): Promise<Lineage> {
  const text = await outputOf(context, [context.engineBinary, "xattr", ...attributeOf(path)]);
  return text ? Lineage.decode(Buffer.from(text, "base64")) : newLineage(UNKNOWN_ORIGIN);
}

/** Returns the stored lineage. It stays as it is on a disk that is full, read-only or without extended attributes. */
function changeLineage(
  context: MarkContext,
  path: string,
  change: (old: Lineage) => Lineage,
): Promise<Lineage> {
  return changes.run(async () => {
    const old = await readLineage(context, path);
    const next = change({ ...old, origin: old.origin || Math.floor(context.clock.now()) });
    const value = Buffer.from(Lineage.encode(next).finish()).toString("base64");
    try {
      await outputOf(context, [context.engineBinary, "xattr", ...attributeOf(path), value]);
      return next;
    } catch (error) {
      context.signal.throwIfAborted();
      context.logger.debug({ path, error: messageOf(error) }, "cannot store the lineage");
      return old;
    }
  }, context.signal);
}

/** The lineage of each place, by name. */
export async function doLineageStep(
  context: StepContext,
  { places, advance, isFinal }: LineageStep,
): Promise<Record<string, Lineage>> {
  const lineages: [string, Lineage][] = [];
  for (const { name, createdAt, known } of places) {
    const { mountpoint: path } = await resolveDataPlace(context, name, createdAt);
    const next = (old: Lineage): Lineage => {
      const branch = Buffer.from(context.random.bytes(5)).toString("hex");
      const now = Math.floor(context.clock.now());
      const lineage = advanced(old, { now, written: written.get(path), known, branch });
      written.set(path, headOf(lineage));
      dropOldest(written, MAX_REMEMBERED);
      return { ...lineage, isFinal };
    };
    lineages.push([name, await (advance ? changeLineage(context, path, next) : readLineage(context, path))]);
  }
  return Object.fromEntries(lineages);
}

/** Gives unmarked data an origin, so that a snapshot from before its first copy is recognized as older. */
export async function markIfUnknown(context: MarkContext, path: string): Promise<void> {
  const { origin } = await readLineage(context, path);
  if (origin === UNKNOWN_ORIGIN) await changeLineage(context, path, (lineage) => lineage);
}

/** Records that an operator wants this data, whatever its copies have. */
export async function markAsChosen(context: StepContext, path: string, lineage?: Lineage): Promise<void> {
  await changeLineage(context, path, (old) => ({
    ...(lineage ?? old),
    chosenAt: Math.ceil(context.clock.now()),
  }));
}

/** Gives data from a standby copy that copy's generation, which began only after the files were captured. */
export async function markAsCopyOf(
  context: StepContext,
  path: string,
  generation: Generation,
): Promise<void> {
  await changeLineage(context, path, (old) => withGeneration(old, generation));
}
