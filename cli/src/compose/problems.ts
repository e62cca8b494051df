import { CreelError } from "@creel/shared/errors";
import { nearest } from "@creel/shared/text";

/** A position in a file; lines and columns count from 1. */
export interface SourcePosition {
  file: string;
  line: number;
  column: number;
}

const MAX_SHOWN = 20;

/** Collects all errors in a stack's files, so that they are reported together. */
export class Problems {
  readonly #found: { position: SourcePosition | undefined; text: string }[] = [];
  /** Warnings, such as ignored keys and unset variables. */
  readonly warnings = new Set<string>();
  /** Warnings, by key path, for invalid keys that are ignored because earlier releases accepted them. */
  readonly ignored = new Map<string, string>();
  /** The variables that are required, and have no value. */
  readonly missing = new Set<string>();

  ignore(path: string, warning: string): void {
    this.ignored.set(path, warning);
    this.warnings.add(warning);
  }

  /** `path`: the key, such as services.web.ports[0]. */
  add(position: SourcePosition | undefined, path: string, message: string, hint = ""): undefined {
    const text = [path, message].filter((part) => part !== "").join(": ") + (hint === "" ? "" : `; ${hint}`);
    this.#found.push({ position, text });
  }

  get any(): boolean {
    return this.#found.length > 0;
  }

  /** The problems, sorted by position. */
  get lines(): string[] {
    const lines = this.#found
      .toSorted((a, b) => comparePositions(a.position, b.position))
      .map(({ position, text }) =>
        position ? `${position.file}:${position.line}:${position.column}: ${text}` : text,
      );
    return [...new Set(lines)];
  }

  /** Throws one error with all problems, if there are any. */
  throwIfAny(): void {
    if (!this.any) return;
    const shown = this.lines;
    const more = shown.length - MAX_SHOWN;
    throw new CreelError("invalid_stack_file", {
      problems: [...shown.slice(0, MAX_SHOWN), ...(more > 0 ? [`and ${more} more`] : [])].join("\n"),
    });
  }
}

function comparePositions(a: SourcePosition | undefined, b: SourcePosition | undefined): number {
  if (!a || !b) return Number(Boolean(b)) - Number(Boolean(a));
  return a.file.localeCompare(b.file) || a.line - b.line || a.column - b.column;
}

/** Suggests the known word that is most similar to `word`. */
export function didYouMean(word: string, known: Iterable<string>): string {
  const match = nearest(word, known);
  return match === undefined ? "" : `did you mean ${match}?`;
}

/** The position of a key, or of its nearest parent that has one. */
export function positionOf(
  path: string,
  positions: ReadonlyMap<string, SourcePosition>,
): SourcePosition | undefined {
  for (let key = path; key !== ""; key = key.replace(/(\.[^.[\]]+|\[\d+\]|^[^.[\]]+)$/, "")) {
    const position = positions.get(key);
    if (position !== undefined) return position;
    if (!/[.[]/.test(key)) break;
  }
  return undefined;
}

/** The file and line of a key, for messages. */
export function originOf(path: string, positions: ReadonlyMap<string, SourcePosition>): string {
  const position = positionOf(path, positions);
  return position ? `${position.file}:${position.line}` : "";
}
