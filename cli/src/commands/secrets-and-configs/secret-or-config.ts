import { readFile } from "node:fs/promises";
import { readAll } from "@creel/shared/streams";

/** Secrets and configs have the same commands. */
export type SecretOrConfigKind = "secret" | "config";

/** Reads a value from a file, or from standard input for `-`, in base64 as the API expects it. */
export async function readValue(path: string): Promise<string> {
  return (await (path === "-" ? readAll(process.stdin) : readFile(path))).toString("base64");
}
