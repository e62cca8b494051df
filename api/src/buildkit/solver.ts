import { type ContextSource, gitSource } from "@creel/builder";
import { CreelError, invalid, newId, systemRandom } from "@creel/shared";
import type { Definition } from "@creel/shared/gen/moby/buildkit/v1/definition.ts";
import { repositoryOf } from "@creel/shared/image-reference";
import { type DefinitionTarget, readDefinition } from "./definition.ts";
import { cacheImages } from "./frontend/cache.ts";
import { type Inputs, sharedSessions } from "./frontend/contexts.ts";
import { toBuildRequest } from "./frontend/request.ts";
import type { Options } from "./frontend/values.ts";
import type { Job, Reference } from "./job.ts";
import type { Sessions } from "./sessions.ts";
import { answerRequest } from "./subrequests/mod.ts";

/** A solve request: a frontend with options, or an LLB definition. */
export interface SolveInput {
  frontend: string;
  options: Record<string, string>;
  inputs: Record<string, Definition>;
  definition: Definition | undefined;
}

/** The result of a solve request: a reference and metadata. */
export interface SolveResult {
  reference: Reference | undefined;
  metadata: Record<string, Buffer>;
}

/** Runs solve requests, and retains their references for the duration of the build. */
export class Solver {
  readonly #sessions: Sessions;
  readonly #references = new Map<string, Reference>();

  constructor(sessions: Sessions) {
    this.#sessions = sessions;
  }

  async solve(job: Job, { frontend, options, inputs, definition }: SolveInput): Promise<SolveResult> {
    if (frontend !== "") {
      const given = new Map(Object.entries(options));
      checkFrontend(frontend, given);
      return this.#solveDockerfile(job, given, this.#readInputs(inputs));
    }
    const target: DefinitionTarget = definition ? readDefinition(definition) : { kind: "empty" };
    return { reference: await this.#solveTarget(job, target), metadata: {} };
  }

  /** Looks up a reference by its id. */
  reference(id: string): Reference {
    const found = this.#references.get(id);
    if (found) return found;
    throw invalid(`no such reference: ${id}. Its build has ended`);
  }

  async #solveDockerfile(job: Job, options: Options, inputs: Inputs): Promise<SolveResult> {
    const request = toBuildRequest(options, inputs, {
      session: job.session,
      allowInsecure: job.allowInsecure,
      credentials: (host) => this.#sessions.credentials(job.session, host),
    });
    request.checkSource = (source) => job.checkSource(source);
    request.inlineCache = job.inlineCache;
    request.cacheImages = await cacheImages(job, options);
    await this.#waitForSession(job, sharedSessions(options));
    const build = await job.build();
    const question = options.get("requestid") ?? "";
    if (question !== "") {
      const metadata = await answerRequest(question, request, () => build.inspect(request));
      return { reference: undefined, metadata };
    }
    const result = await build.solve(request);
    const files =
      result.layers === "" ? undefined : { kind: { $case: "image" as const, value: result.layers } };
    const config = Buffer.from(JSON.stringify(result.config));
    return {
      reference: this.#add(job, { result, files }),
      metadata: { "containerimage.config": config },
    };
  }

  async #solveTarget(job: Job, target: DefinitionTarget): Promise<Reference | undefined> {
    if (target.kind === "empty") return undefined;
    if (target.kind === "result") return this.reference(target.id);
    if (target.kind === "git" || job.policySession !== "") await this.#waitForSession(job);
    await job.checkSource(target.kind === "git" ? gitSource(target) : { identifier: target.url });
    const files = await job.step(target.description || `load ${target.url}`, async (step) => {
      let received = { current: 0, total: 0 };
      const fetched = await job.files.fetch(target, job.session, (current, total) => {
        received = { current, total };
        step.part(target.url, { ...received, completed: false });
      });
      step.part(target.url, received);
      return fetched;
    });
    return this.#add(job, { target, files });
  }

  #add(job: Job, about: Pick<Reference, "result" | "target" | "files">): Reference {
    const reference = { id: newId(systemRandom), job, ...about };
    this.#references.set(reference.id, reference);
    const remove = () => this.#references.delete(reference.id);
    job.signal.addEventListener("abort", remove, { once: true });
    if (job.signal.aborted) remove();
    return reference;
  }

  #readInputs(inputs: Record<string, Definition>): Inputs {
    return new Map(
      Object.entries(inputs).map(([name, value]) => [name, this.#toContext(readDefinition(value))]),
    );
  }

  #toContext(target: DefinitionTarget): ContextSource {
    switch (target.kind) {
      case "empty":
        return { kind: "empty" };
      case "result": {
        const { result, target: from } = this.reference(target.id);
        if (result) return { kind: "result", result };
        return from ? this.#toContext(from) : { kind: "empty" };
      }
      case "http":
        return { kind: "url", url: target.url };
      case "git": {
        const { url, ref, subdirectory } = target;
        const fragment = subdirectory === "" ? ref : `${ref}:${subdirectory}`;
        return { kind: "url", url: fragment === "" ? url : `${url}#${fragment}` };
      }
    }
  }

  async #waitForSession({ session, policySession, signal }: Job, others: string[] = []): Promise<void> {
    const ids = [session, policySession, ...others].filter((id) => id !== "");
    await Promise.all(ids.map((id) => this.#sessions.wait(id, signal)));
  }
}

const DOCKERFILE = "dockerfile.v0";

/**
 * `gateway.v0` runs an image as the frontend. Images of BuildKit's Dockerfile frontend are replaced by the
 * built-in parser.
 */
function checkFrontend(frontend: string, options: Options): void {
  if (frontend === DOCKERFILE) return;
  const source = options.get("source") ?? "";
  const known = ["docker/dockerfile", "docker/dockerfile-upstream"];
  if (frontend === "gateway.v0" && (source === DOCKERFILE || known.includes(repositoryOf(source)))) return;
  const name = source === "" ? frontend : `${frontend} with ${source}`;
  throw new CreelError("unsupported", {
    message: `the frontend ${name} cannot be used: Creel builds from Dockerfiles`,
  });
}
