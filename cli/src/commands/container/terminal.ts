import type { Socket } from "node:net";
import { invalid } from "@creel/shared/errors";
import { readConfig } from "../../config/files.ts";
import type { Context } from "../../context.ts";

/** Standard input while it is forwarded to a container. */
export interface ForwardedInput {
  /** Whether the user has typed the detach keys. */
  detached(): boolean;
  /** Stops forwarding and restores the terminal. */
  restore(): void;
}

/** Throws if standard input is not a terminal. */
export function requireTerminal(): void {
  if (!process.stdin.isTTY) throw invalid("the input device is not a TTY");
}

/** The detach keys of docker's configuration file, if it has any. */
export function configuredDetachKeys(): string | undefined {
  const { detachKeys } = readConfig();
  return typeof detachKeys === "string" && detachKeys !== "" ? detachKeys : undefined;
}

/** Forwards stdin to a container. EOF closes the container's input. */
export function forwardInput(socket: Socket, tty: boolean, detachKeys = "ctrl-p,ctrl-q"): ForwardedInput {
  const { stdin } = process;
  const raw = tty && stdin.isTTY;
  const keys = tty ? keyBytes(detachKeys) : Buffer.alloc(0);
  let last = Buffer.alloc(0);
  const remember = (chunk: Buffer) => {
    last = Buffer.concat([last, chunk]).subarray(-keys.length);
  };
  if (raw) stdin.setRawMode(true);
  if (keys.length > 0) stdin.on("data", remember);
  stdin.pipe(socket);
  return {
    detached: () => keys.length > 0 && last.equals(keys),
    restore() {
      stdin.unpipe(socket);
      stdin.off("data", remember);
      if (raw) stdin.setRawMode(false);
      stdin.unref?.();
      stdin.pause();
    },
  };
}

/** Converts detach keys, such as `ctrl-p,q`, to the bytes that a terminal sends. */
export function keyBytes(text: string): Buffer {
  const bytes = text.split(",").map((key) => {
    const control = /^ctrl-([a-z@[\\\]^_])$/i.exec(key)?.[1];
    if (control !== undefined) return control.toUpperCase().charCodeAt(0) & 0x1f;
    if ([...key].length === 1) return key.charCodeAt(0);
    throw invalid(`invalid detach keys (${text}): unknown key "${key}"`);
  });
  return Buffer.from(bytes);
}

/** Resizes the TTY of a container or exec session to match the local terminal. */
export async function resize(
  client: Context["client"],
  kind: "containers" | "exec",
  id: string,
): Promise<void> {
  const { rows, columns } = process.stdout;
  if (!rows || !columns) return;
  // Best effort: the process may have exited.
  await client
    .call(`POST /${kind}/:id/resize`, { params: { id }, query: { h: rows, w: columns } })
    .catch(() => {});
}

/** Forwards terminal resize events. Returns a function that stops forwarding. */
export function followSize(client: Context["client"], kind: "containers" | "exec", id: string): () => void {
  const listener = () => void resize(client, kind, id);
  process.stdout.on("resize", listener);
  return () => process.stdout.off("resize", listener);
}
