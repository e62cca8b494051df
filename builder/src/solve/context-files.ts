import { invalid } from "@creel/shared";
import { parseGitSource } from "../plan/git-source.ts";
import { absolute } from "../plan/paths.ts";
import type { ContextSource } from "../types.ts";
import { type EngineFiles, imageSource, NO_FILES, receive } from "./engine-files.ts";
import { gitSource } from "./git-identifier.ts";
import type { ImageLoader } from "./images.ts";
import type { StepReport } from "./progress.ts";
import type { SolveContext } from "./solve-context.ts";

/** Which files of a directory the client has to send. */
export interface FileFilter {
  /** Patterns of .dockerignore. */
  exclude: string[];
  /** Paths; empty: all. */
  follow: string[];
  /**
   * The engine caches the files under this name, so that the next build transfers only changes; empty: no
   * caching.
   */
  keepAs: string;
}

/** Whether the client serves the directory, so that individual files can be requested. */
export function isDirectory(source: ContextSource): source is ContextSource & { kind: "session" } {
  return source.kind === "session";
}

/**
 * Loads the files of a context into the engine. Sources other than client directories are fetched only once.
 */
export class ContextFiles {
  readonly #context: SolveContext;
  readonly #images: ImageLoader;
  readonly #fetched = new Map<ContextSource, Promise<EngineFiles>>();

  constructor(context: SolveContext, images: ImageLoader) {
    this.#context = context;
    this.#images = images;
  }

  /** Loads the files of `source`. `filter` only applies to client directories. */
  load(source: ContextSource, filter: FileFilter, report: StepReport): Promise<EngineFiles> {
    if (isDirectory(source)) return this.#receive(source, filter, report);
    const known = this.#fetched.get(source);
    if (known) return known;
    const files = this.#fetch(source, report);
    this.#fetched.set(source, files);
    return files;
  }

  async #receive(
    { name, session = this.#context.request.session }: ContextSource & { kind: "session" },
    filter: FileFilter,
    report: StepReport,
  ): Promise<EngineFiles> {
    const { build, engine, signal } = this.#context;
    if (session === "") {
      throw invalid(`the build needs the directory "${name}" of the client, which has opened no session`);
    }
    await this.#context.request.checkSource?.({ identifier: `local://${name}` });
    const replies = engine.builds.receiveFiles({ build, session, name, include: [], ...filter }, { signal });
    return receive(replies, report, `transferring ${name}:`, signal);
  }

  async #fetch(
    source: Exclude<ContextSource, { kind: "session" }>,
    report: StepReport,
  ): Promise<EngineFiles> {
    const { build, request, engine, signal } = this.#context;
    switch (source.kind) {
      case "empty":
        return NO_FILES;
      case "archive": {
        const replies = engine.builds.receiveArchive({ build, session: "", upload: "" }, { signal });
        return receive(replies, report, "transferring context:", signal, source.body);
      }
      case "upload": {
        const { session } = request;
        await request.checkSource?.({ identifier: `http://buildkit-session/${source.id}` });
        const replies = engine.builds.receiveArchive({ build, session, upload: source.id }, { signal });
        return receive(replies, report, "transferring context:", signal);
      }
      case "url":
        return this.#fetchUrl(source.url, report);
      case "image": {
        const { id } = await this.#images.load(
          source.reference,
          `[internal] load metadata for ${source.reference}`,
        );
        return { ...NO_FILES, source: imageSource(id) };
      }
      case "result":
        return { ...NO_FILES, source: imageSource(source.result.layers) };
    }
  }

  async #fetchUrl(url: string, report: StepReport): Promise<EngineFiles> {
    const { build, request, engine, signal, registry } = this.#context;
    // github.com/OWNER/REPOSITORY without a scheme is a repository, too
    const git = parseGitSource(
      /^github\.com\//.test(url)
        ? url.replace(/^(github\.com\/[^#?]*?)(\.git)?(?=[#?]|$)/, "https://$1.git")
        : url,
    );
    await request.checkSource?.(git ? gitSource(git) : { identifier: url });
    if (git) {
      const keep = request.buildArgs.BUILDKIT_CONTEXT_KEEP_GIT_DIR;
      const keepGitDir = git.keepGitDir ?? (keep === "1" || keep === "true");
      const { session } = request;
      const replies = engine.builds.fetchGit(
        { ...git, build, session, keepGitDir, registry: registry() },
        { signal },
      );
      return receive(replies, report, "fetching the repository:", signal);
    }
    // a download that is not an archive is a Dockerfile
    const options = { checksum: "", fileName: "Dockerfile", unpack: true, registry: registry() };
    const replies = engine.builds.fetchUrl({ ...options, build, url }, { signal });
    return receive(replies, report, "downloading:", signal);
  }
}

/** The files of a directory of the context. */
export function subdirectory(files: EngineFiles, path: string): EngineFiles {
  return { ...files, root: absolute(files.root, path.replace(/^\/+/, "")) };
}
