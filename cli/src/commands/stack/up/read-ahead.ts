// Reading a large build context takes about as long as an SSH login, so `up` does both at the same time.
import { resolve } from "node:path";
import { setImmediate } from "node:timers/promises";
import type { Context } from "../../../context.ts";
import { type BuildContext, openContext } from "../../build/context.ts";
import { type FileOptions, loadFiles } from "../files.ts";

type Options = FileOptions & { build?: boolean; from?: string; fromDocker?: unknown };

/** Preloads the context of the build expected to run first. Later contexts could be stale by the time they are needed. */
export class ReadAhead {
  readonly #cancelled = new AbortController();
  #guess: { folder: string; file: string | undefined; opened: Promise<BuildContext | undefined> } | undefined;

  /** Starts reading, unless the daemon is local or no build is certain. */
  async start(context: Context, named: string[], o: Options): Promise<void> {
    if (o.build === false || o.from !== undefined || o.fromDocker) return;
    // Yield so that the SSH login starts first.
    await setImmediate();
    try {
      if (context.client.host.socketPath !== undefined) return;
      const { model, folder: project } = loadFiles(context, o, { namesOnly: true, services: named });
      const services =
        named.length > 0 ? named.map((key) => model.services[key]) : Object.values(model.services);
      const build = services.find(
        (each) => each?.build && (o.build || !each.image || each.pull_policy === "build"),
      )?.build;
      if (!build || build.dockerfile_inline !== undefined) return;
      const folder = build.context ?? project;
      const file = build.dockerfile ? resolve(folder, build.dockerfile) : undefined;
      const opened = openContext(folder, file, { maySync: true, signal: this.#cancelled.signal });
      // the build then opens the context itself, and reports the error
      this.#guess = { folder, file, opened: opened.catch(() => undefined) };
    } catch {
      // the load stage reports errors in the files
    }
  }

  /** Returns the preloaded context if this is the first build and the prediction was right. */
  async take(folder: string, file: string | undefined): Promise<BuildContext | undefined> {
    const guess = this.#guess;
    this.#guess = undefined;
    if (guess?.folder === folder && guess.file === file) return await guess.opened;
    this.cancel();
    return undefined;
  }

  cancel(): void {
    this.#cancelled.abort();
  }
}
