import { appendFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** Prints what happens, and logs it with the commands' output. */
export class Timeline {
  /** The folder for the run's logs. */
  readonly dir = mkdtempSync(join(tmpdir(), "creel-acceptance-"));
  readonly #began = Date.now();

  print(line: string): void {
    console.log(`${new Date(Date.now() - this.#began).toISOString().slice(11, 19)}  ${line}`);
    this.log(line);
  }

  remove(): void {
    rmSync(this.dir, { recursive: true });
  }

  log(text: string): void {
    appendFileSync(join(this.dir, "timeline.log"), `${new Date().toISOString()}  ${text.trimEnd()}\n`);
  }
}
