import { createHash } from "node:crypto";
import type { BuildContext } from "../../build/context.ts";

const FROM_STEP = /^Step \d+\/\d+ : FROM (?:--\S+ )*(\S+)/i;
const RESULT = /^ ---> ([0-9a-f]*)\n$/;

/**
 * A digest of all that goes into a build. By it a manager whose cache does not have the build, as another one has made it, knows
 * that the code is unchanged.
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

  /** Before the build: a further context with the digest of what it is made of. It counts as a stage, not as an image. */
  readonly addContext = (name: string, digest: string): void => {
    this.#stages.push(name.toLowerCase());
    this.#contexts.push(`${name}=${digest}`);
  };

  /** Takes the ids of the base images from the build's output. */
  readonly observe = (text: string): void => {
    const [base, id] = [FROM_STEP.exec(text)?.[1], RESULT.exec(text)?.[1]];
    if (base !== undefined) this.#awaitsBase = !this.#stages.includes(base.toLowerCase());
    if (id === undefined || !this.#awaitsBase) return;
    this.#bases.push(id);
    this.#awaitsBase = false;
  };

  /** After the build. Undefined if it may take anything from elsewhere: from a URL, or from an image that is not its base. */
  digest(options: object): string | undefined {
    const { source, digest } = this.#source;
    if (
      !source ||
      !digest ||
      this.#bases.length + this.#contexts.length === 0 ||
      /^[ \t]*ADD\b/im.test(source.text)
    )
      return undefined;
    const others = [...source.text.matchAll(/from=([^\s,]+)/gi)].map(([, name = ""]) => name.toLowerCase());
    if (others.some((name) => !this.#stages.includes(name) && !/^\d+$/.test(name))) return undefined;
    const all = [digest(), this.#source.dockerfile, [...this.#bases, ...this.#contexts].sort(), options];
    return createHash("sha256").update(JSON.stringify(all)).digest("hex");
  }
}
