import { createHash } from "node:crypto";
import type { BuildContext } from "../../build/context.ts";

const FROM_STEP = /^Step \d+\/\d+ : FROM (?:--\S+ )*(\S+)/i;
const RESULT = /^ ---> ([0-9a-f]*)\n$/;

/**
 * Computes a digest of all inputs of a build. It lets a manager recognize unchanged code even without a cache hit, as when
 * another manager ran the previous build.
 */
export class BuildInputs {
  readonly #source: BuildContext;
  readonly #stages: string[];
  readonly #bases: string[] = [];
  readonly #contexts: string[] = [];
  #awaitsBase = false;

  constructor(source: BuildContext) {
    this.#source = source;
    this.#stages = [...(source.source?.text ?? "").matchAll(/^[ \t]*FROM[ \t].*[ \t]AS[ \t]+(\S+)/gim)].map(
      ([, name = ""]) => name.toLowerCase(),
    );
  }

  /** Registers a named context and its content digest, before the build. Its name is treated as a stage, not as an image. */
  readonly addContext = (name: string, digest: string): void => {
    this.#stages.push(name.toLowerCase());
    this.#contexts.push(`${name}=${digest}`);
  };

  /** Extracts the IDs of the base images from the build output. */
  readonly observe = (text: string): void => {
    const [base, id] = [FROM_STEP.exec(text)?.[1], RESULT.exec(text)?.[1]];
    if (base !== undefined) this.#awaitsBase = !this.#stages.includes(base.toLowerCase());
    if (id === undefined || !this.#awaitsBase) return;
    this.#bases.push(id);
    this.#awaitsBase = false;
  };

  /** Call after the build. Returns undefined if the build may have untracked inputs: a URL, or an image other than its bases. */
  digest(options: object): string | undefined {
    const { source, digest } = this.#source;
    if (!source || !digest) return undefined;
    const hasKnownBase = this.#bases.length + this.#contexts.length > 0;
    const mayDownload = /^[ \t]*ADD\b/im.test(source.text);
    if (!hasKnownBase || mayDownload) return undefined;
    const others = [...source.text.matchAll(/from=([^\s,]+)/gi)].map(([, name = ""]) => name.toLowerCase());
    if (others.some((name) => !this.#stages.includes(name) && !/^\d+$/.test(name))) return undefined;
    const all = [digest(), this.#source.dockerfile, [...this.#bases, ...this.#contexts].sort(), options];
    return createHash("sha256").update(JSON.stringify(all)).digest("hex");
  }
}
