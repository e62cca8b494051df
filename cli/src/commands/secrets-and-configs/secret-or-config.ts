import { readFile } from "node:fs/promises";

/** Secrets and configs have the same commands. */
export type SecretOrConfigKind = "secret" | "config";

/** Reads a value from a file, or from standard input for `-`, in base64 as the API expects it. */
export async function readValue(path: string): Promise<string> {
  if (path !== "-") return (await readFile(path)).toString("base64");
  const parts: Buffer[] = [];
  for await (const part of process.stdin) parts.push(part as Buffer);
  return Buffer.concat(parts).toString("base64");
}
