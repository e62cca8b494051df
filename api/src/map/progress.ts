import { sizeText } from "@creel/shared/amounts";
import type * as Api from "@creel/shared/api/images";
import type { Progress, ProgressLine, PushedImage } from "@creel/shared/gen/engine/v1/engine.ts";

const BAR_WIDTH = 50;

/** Converts the engine's progress to the JSON messages that Docker's clients read. */
export async function* toProgressMessages(
  progress: AsyncIterable<Progress>,
): AsyncGenerator<Api.ProgressLine> {
  for await (const event of progress) {
    const message = toProgressMessage(event);
    if (message !== undefined) yield message;
  }
}

/** The messages of an import: clients take the image's id from the last `status`. */
export async function* toImportMessages(progress: AsyncIterable<Progress>): AsyncGenerator<Api.ProgressLine> {
  for await (const { kind } of progress) if (kind?.$case === "done") yield { status: kind.value.ids[0] };
}

/** Converts the engine's progress to Docker's JSON message; undefined if clients do not get one. */
export function toProgressMessage({ kind }: Progress): Api.ProgressLine | undefined {
  if (kind?.$case === "line") return toLine(kind.value);
  if (kind?.$case === "pushed") return { progressDetail: {}, aux: toAux(kind.value) };
  return undefined;
}

function toLine({ stream, id, status, current, total }: ProgressLine): Api.ProgressLine {
  if (stream !== "") return { stream };
  // Clients redraw lines that have an id and `progressDetail`, and print all others once.
  if (id === "" && current === 0) return { status };
  if (status.startsWith("Pulling from ")) return { status, id };
  if (current <= 0 && total <= 0) return { status, progressDetail: {}, id };
  return {
    status,
    progressDetail: { current, ...(total > 0 && { total }) },
    progress: progressBar(current, total),
    id: id || undefined,
  };
}

function toAux({ tag, digest, size }: PushedImage) {
  return { Tag: tag, Digest: digest, Size: size };
}

/** The progress bar that dockerd sends as text: `[=====>     ]  1.2MB/3.4MB`. */
export function progressBar(current: number, total: number): string {
  const done = sizeText(current, 1000, 4).padStart(8);
  if (total <= 0) return done;
  const filled = Math.min(BAR_WIDTH, Math.trunc((current / total) * 100) >> 1);
  const bar = `[${"=".repeat(filled)}>${" ".repeat(BAR_WIDTH - filled)}] `;
  return current > total ? `${bar}${done}` : `${bar}${done}/${sizeText(total, 1000, 4)}`;
}
