import { connect } from "node:net";
import type { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { CreelError } from "@creel/shared";
import type { BuildReply, FileSource, FilesRef } from "@creel/shared/gen/engine/v1/build.ts";
import { throwIfCanceled } from "./canceled.ts";
import type { StepReport } from "./progress.ts";

/** Files in the engine, limited to those under `root`. */
export interface EngineFiles {
  source: FileSource;
  root: string;
  /** For URLs the digest of the content, for git the commit; else empty. */
  digest: string;
}

/** An empty directory. */
export const NO_FILES: EngineFiles = { source: imageSource(""), root: "/", digest: "" };

/** The files of an image of the engine. */
export function imageSource(id: string): FileSource {
  return { kind: { $case: "image", value: id } };
}

/** Waits for a transfer to finish. If the engine returns a socket, writes `body` to it. */
export async function receive(
  replies: AsyncIterable<BuildReply>,
  report: StepReport,
  label: string,
  signal: AbortSignal,
  body?: Readable,
): Promise<EngineFiles> {
  let files: FilesRef | undefined;
  let upload: Promise<void> | undefined;
  let failure: unknown;
  for await (const { kind } of replies) {
    if (kind?.$case === "socket" && body) {
      upload = send(body, kind.value, signal).catch((error) => {
        failure = error;
      });
    } else if (kind?.$case === "transfer") {
      report.transfer(label, kind.value.current, kind.value.total);
    } else if (kind?.$case === "files") files = kind.value;
  }
  await upload;
  throwIfCanceled(signal);
  if (!files) {
    throw new CreelError(
      "internal",
      { message: `creel-engine ended the transfer of ${label} without a result` },
      { cause: failure },
    );
  }
  report.endTransfer(label);
  return { source: { kind: { $case: "files", value: files.id } }, root: "/", digest: files.digest };
}

function send(body: Readable, path: string, signal: AbortSignal): Promise<void> {
  const socket = connect(path);
  // the engine closes the socket once it has read enough, which may be after everything was sent
  socket.on("error", () => {});
  socket.resume();
  return pipeline(body, socket, { signal });
}

/** Escapes `*`, `?`, `[` and `\` in a path for {@link Selection}. */
export function literal(path: string): string {
  return path.replace(/[*?[\]\\]/g, "\\$&");
}

/** Joins `path`, which may have wildcards, to the root of the files. */
export function below({ root }: EngineFiles, path: string): string {
  if (root === "/") return path;
  return path === "/" ? literal(root) : `${literal(root)}${path}`;
}
