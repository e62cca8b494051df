import type { RunOptions as RunOptionsJson, SentFiles } from "@creel/shared/api/task-options";
import { RunOptions, type SentFileList } from "@creel/shared/gen/cluster/v1/task_options.ts";

/** Keeps the fields that have a value, and changes the first letter of each name, also within lists. */
function renamed(fields: object, change: (letter: string) => string): Record<string, unknown> {
  const given = Object.entries(fields).filter(([, value]) =>
    Array.isArray(value) ? value.length > 0 : value || value === 0,
  );
  const inList = (item: unknown) => (item && typeof item === "object" ? renamed(item, change) : item);
  return Object.fromEntries(
    given.map(([name, value]) => [
      change(name.charAt(0)) + name.slice(1),
      Array.isArray(value) ? value.map(inList) : value,
    ]),
  );
}

/** Undefined if no option is set. */
export function fromRunOptions(options: RunOptionsJson | null | undefined): RunOptions | undefined {
  const fields = renamed(options ?? {}, (letter) => letter.toLowerCase());
  return Object.keys(fields).length > 0 ? RunOptions.fromPartial(fields) : undefined;
}

/** The options in the API's format. */
export function toRunOptions(options: RunOptions | undefined): RunOptionsJson | undefined {
  return options && renamed(options, (letter) => letter.toUpperCase());
}

/** Undefined if there are none. */
export function fromSentFiles(list: SentFiles[] | null | undefined): SentFileList | undefined {
  const files = list?.map(({ Source, Target, Parts, ReadOnly }) => ({
    source: Source,
    target: Target,
    parts: Parts,
    readOnly: ReadOnly ?? false,
  }));
  return files?.length ? { files } : undefined;
}

/** The files in the API's format. */
export function toSentFiles(sent: SentFileList | undefined): SentFiles[] | undefined {
  return sent?.files.map(({ source, target, parts, readOnly }) => ({
    Source: source,
    Target: target,
    Parts: parts,
    ReadOnly: readOnly,
  }));
}
