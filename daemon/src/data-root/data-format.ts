import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CreelError } from "@creel/shared";

/** The format of the data root that this version writes. creel-engine also writes and checks the file. */
const FORMAT = 1;

/** Throws if the data root was written by a newer Creel. A data root without the file is new. */
export function checkDataFormat(dataRoot: string): void {
  const path = join(dataRoot, "format");
  let text: string;
  try {
    text = readFileSync(path, "utf8").trim();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return;
    throw error;
  }
  const found = Number(text);
  if (!/^\d+$/.test(text) || found < 1) {
    throw new CreelError("storage_damaged", {
      path,
      message: `expected a format number, found ${JSON.stringify(text.slice(0, 40))}`,
    });
  }
  if (found > FORMAT) throw new CreelError("data_format_newer", { path, found, known: FORMAT });
}
