import type { Dockerfile } from "../parse/types.ts";
import { emptyImage, type Image, readImage } from "../plan/image.ts";
import { type Plan, pathsRead } from "../plan/plan.ts";
import type { ExternalSource, FileOrigin } from "../plan/types.ts";
import type { ContextSource } from "../types.ts";
import { withoutBuildFiles } from "./archive-context.ts";
import { type ContextFiles, isDirectory, subdirectory } from "./context-files.ts";
import { loadIgnoreFile } from "./definition.ts";
import { type EngineFiles, imageSource, NO_FILES } from "./engine-files.ts";
import { addLines } from "./failures.ts";
import type { ImageLoader, LoadedImage } from "./images.ts";
import type { SolveContext } from "./solve-context.ts";

/** Loads the sources that steps read from, each at most once per build. */
export class SourceLoader {
  readonly #context: SolveContext;
  readonly #files: ContextFiles;
  readonly #images: ImageLoader;
  /** Patterns of the Dockerfile's own ignore file. */
  #ignore: Promise<string[]> | undefined;
  readonly #loadedImages = new Map<string, Promise<LoadedImage | undefined>>();
  readonly #loadedFiles = new Map<string, Promise<EngineFiles>>();

  constructor(context: SolveContext, files: ContextFiles, images: ImageLoader, ignore: string[] | undefined) {
    this.#context = context;
    this.#files = files;
    this.#images = images;
    this.#ignore = ignore && Promise.resolve(ignore);
  }

  /**
   * The image configuration of an external source, for planning. A source that is not an image gets an empty
   * one.
   */
  async configuration(source: ExternalSource, dockerfile: Dockerfile): Promise<Image> {
    try {
      return (await this.image(source))?.image ?? emptyImage(source.platform);
    } catch (error) {
      throw addLines(error, dockerfile, source.lines);
    }
  }

  /** Loads a source as an image; undefined if it consists only of files. */
  image(source: ExternalSource): Promise<LoadedImage | undefined> {
    return once(this.#loadedImages, source.key, () => this.#loadImage(source));
  }

  /** Loads the files of any origin except a stage. `plan` determines which are needed. */
  files(origin: Exclude<FileOrigin, { kind: "stage" }>, plan: Plan): Promise<EngineFiles> {
    switch (origin.kind) {
      case "scratch":
        return Promise.resolve(NO_FILES);
      case "context":
        return once(this.#loadedFiles, "", () => this.#loadContext(plan));
      case "external":
        return once(this.#loadedFiles, origin.source.key, () => this.#loadExternal(origin.source, plan));
    }
  }

  /** The patterns of the context's ignore file. */
  ignorePatterns(): Promise<string[]> {
    this.#ignore ??= loadIgnoreFile(this.#context, this.#files, this.#context.request.context, "internal");
    return this.#ignore;
  }

  /** Starts to load the ignore file concurrently with image lookups. */
  preloadIgnoreFile(): void {
    // later callers of ignorePatterns get the error
    this.ignorePatterns().catch(() => {});
  }

  async #loadImage({ kind, name, original, platform }: ExternalSource): Promise<LoadedImage | undefined> {
    if (kind === "image")
      return this.#images.load(original, `[internal] load metadata for ${name}`, platform);
    const context = this.#named(name);
    if (context.kind === "result") {
      const { layers, config } = context.result;
      const { diff_ids } = config.rootfs as { diff_ids: string[] | null };
      return { id: layers, diffIds: diff_ids ?? [], image: readImage(config), pulledDigest: "" };
    }
    if (context.kind === "empty" || (context.kind === "image" && context.reference === "scratch"))
      return { id: "", diffIds: [], image: emptyImage(platform), pulledDigest: "" };
    if (context.kind !== "image") return undefined;
    const step = `[context ${name}] load metadata for ${context.reference}`;
    return this.#images.load(context.reference, step, platform);
  }

  async #loadContext(plan: Plan): Promise<EngineFiles> {
    const { request, progress } = this.#context;
    const exclude = await this.ignorePatterns();
    const follow = pathsRead(plan.stages, ({ kind }) => kind === "context");
    const report = progress.step("[internal] load build context");
    const files = await report.during(() =>
      this.#files.load(request.context, { exclude, follow, keepAs: "context" }, report),
    );
    const scoped = subdirectory(files, request.subdirectory);
    return request.context.kind === "archive" ? withoutBuildFiles(this.#context, scoped) : scoped;
  }

  async #loadExternal(source: ExternalSource, plan: Plan): Promise<EngineFiles> {
    const image = await this.image(source);
    if (image) return { ...NO_FILES, source: imageSource(image.id) };
    const context = this.#named(source.name);
    const isSource = (origin: FileOrigin) => origin.kind === "external" && origin.source.key === source.key;
    const label = `context ${source.name}`;
    const filter = {
      exclude: await loadIgnoreFile(this.#context, this.#files, context, label),
      follow: pathsRead(plan.stages, isSource),
      keepAs: `context:${source.name}`,
    };
    const what = isDirectory(context) ? "load from client" : context.kind === "url" ? context.url : "load";
    const report = this.#context.progress.step(`[${label}] ${what}`);
    return report.during(() => this.#files.load(context, filter, report));
  }

  #named(name: string): ContextSource {
    return this.#context.request.namedContexts.get(name) ?? { kind: "empty" };
  }
}

function once<T>(known: Map<string, Promise<T>>, key: string, load: () => Promise<T>): Promise<T> {
  const loading = known.get(key) ?? load();
  known.set(key, loading);
  return loading;
}
