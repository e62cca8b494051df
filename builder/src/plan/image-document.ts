import type { HistoryEntry, Image, ImageConfig } from "./image.ts";

/** Information about an image's layers that is available once its steps have run. */
export interface ImageLayers {
  /** The diff ids of all layers, lowest first. */
  diffIds: string[];
  /** The creation time of a step's layer, in RFC 3339 format. */
  createdBy(step: object): string | undefined;
  /** SOURCE_DATE_EPOCH in RFC 3339 format: the timestamp of everything that this build adds. */
  epoch: string | undefined;
}

type Json = Record<string, unknown>;

/**
 * The image's configuration as BuildKit writes it: the same fields in the same order, with the same times, so that a
 * build from the cache gives the same id.
 */
export function writeImage(image: Image, layers: ImageLayers): Json {
  const history = fillTimes(completeHistory(image.history, layers), layers);
  const { platform } = image;
  return {
    architecture: platform.architecture,
    ...(image.author !== "" && { author: image.author }),
    config: writeConfig(image.config),
    created: history.findLast((entry) => entry.created !== undefined)?.created ?? null,
    history: history.map(writeEntry),
    os: platform.os,
    ...(image.osFeatures.length > 0 && { "os.features": image.osFeatures }),
    ...(image.osVersion !== "" && { "os.version": image.osVersion }),
    rootfs: { type: "layers", diff_ids: layers.diffIds.length > 0 ? layers.diffIds : null },
    ...(platform.variant !== "" && { variant: platform.variant }),
  };
}

/** Converts a document to the bytes whose digest is the image's id: JSON with the escapes of Go's encoder. */
export function encodeImage(document: Json): Buffer {
  const escaped = (char: string) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return Buffer.from(JSON.stringify(document).replace(/[<>&\u2028\u2029]/g, escaped));
}

/** Fixes up a base image's history if it lists more or fewer layers than the image has. */
function completeHistory(history: HistoryEntry[], { diffIds }: ImageLayers): HistoryEntry[] {
  const missing = diffIds.length - history.filter((entry) => !entry.emptyLayer).length;
  if (missing === 0) return history;
  const firstOwn = history.findIndex((entry) => entry.step !== undefined);
  const base = firstOwn < 0 ? history : history.slice(0, firstOwn);
  const own = firstOwn < 0 ? [] : history.slice(firstOwn);
  if (missing > 0) {
    const unknown: HistoryEntry = {
      created: undefined,
      createdBy: "",
      author: "",
      comment: "buildkit.exporter.image.v0",
      emptyLayer: false,
      step: undefined,
    };
    return [...base, ...Array<HistoryEntry>(missing).fill(unknown), ...own];
  }
  let surplus = -missing;
  const trimmed = base.toReversed().map((entry) => {
    if (entry.emptyLayer || surplus === 0) return entry;
    surplus -= 1;
    return { ...entry, emptyLayer: true };
  });
  return [...trimmed.reverse(), ...own];
}

/**
 * Fills in missing timestamps. An entry without a layer gets the time of the preceding layer or, if there is
 * none, of this build's first layer.
 */
function fillTimes(history: HistoryEntry[], layers: ImageLayers): HistoryEntry[] {
  const known = history.map((entry) => {
    if (entry.created !== undefined) return entry;
    if (entry.step !== undefined && layers.epoch !== undefined) return { ...entry, created: layers.epoch };
    return { ...entry, created: entry.step && layers.createdBy(entry.step) };
  });
  const firstUnknown = known.findIndex((entry) => entry.created === undefined);
  if (firstUnknown < 0) return known;
  const next = known.slice(firstUnknown).find((entry) => entry.created !== undefined);
  let last = next?.created ?? known.findLast((entry) => entry.created !== undefined)?.created;
  if (layers.epoch !== undefined) last = layers.epoch;
  return known.map((entry, index) => {
    if (entry.created === undefined) return { ...entry, created: last };
    if (index > firstUnknown) last = entry.created;
    return entry;
  });
}

function writeEntry({ created, createdBy, author, comment, emptyLayer }: HistoryEntry): Json {
  return {
    ...(created !== undefined && { created }),
    ...(createdBy !== "" && { created_by: createdBy }),
    ...(author !== "" && { author }),
    ...(comment !== "" && { comment }),
    ...(emptyLayer && { empty_layer: true }),
  };
}

/** The object `config` of the document, without its empty fields. */
export function writeConfig(config: ImageConfig): Json {
  const written: Json = {};
  for (const [name, value] of Object.entries(config)) {
    if (name === "ExposedPorts" || name === "Volumes") {
      const names = [...new Set(value as string[])].sort();
      if (names.length > 0) written[name] = Object.fromEntries(names.map((each) => [each, {}]));
    } else if (name === "Labels") {
      const labels = Object.entries(value as Record<string, string>);
      if (labels.length > 0) written[name] = Object.fromEntries(labels.sort(([a], [b]) => (a < b ? -1 : 1)));
    } else if (name === "Healthcheck") {
      if (value !== undefined) written[name] = writeHealthcheck(config.Healthcheck!);
    } else if (Array.isArray(value) ? value.length > 0 : value) {
      written[name] = value;
    }
  }
  return written;
}

function writeHealthcheck(check: NonNullable<ImageConfig["Healthcheck"]>): Json {
  const { Test, Interval, Timeout, StartPeriod, StartInterval, Retries } = check;
  const fields = { Interval, Timeout, StartPeriod, StartInterval, Retries };
  return {
    ...(Test.length > 0 && { Test }),
    ...Object.fromEntries(Object.entries(fields).filter(([, value]) => value)),
  };
}

/** RFC 3339 with nanoseconds, as Go writes it: without trailing zeros. */
export function formatTime(nanos: bigint): string {
  const second = 1_000_000_000n;
  const fraction = nanos % second;
  const date = new Date(Number(nanos / second) * 1000).toISOString().slice(0, 19);
  const digits =
    fraction === 0n
      ? ""
      : `.${String(fraction)
          .padStart(9, "0")
          .replace(/(?<!0)0+$/, "")}`;
  return `${date}${digits}Z`;
}
