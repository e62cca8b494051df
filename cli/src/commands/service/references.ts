import type { SecretReference } from "@creel/shared/api/services";
import { invalid } from "@creel/shared/errors";

type File = NonNullable<SecretReference["File"]>;

const DEFAULT_MODE = 0o444;

/** A secret or config, and the file at which it is mounted. */
interface RequestedReference {
  source: string;
  file: File;
}

/** Adds and removes references by name; undefined if nothing is to change. */
export async function changedReferences<R extends { File?: File }>(
  before: R[] | undefined,
  added: string[] | undefined,
  removed: string[] | undefined,
  nameOf: (reference: R) => string,
  make: (request: RequestedReference) => Promise<R>,
): Promise<R[] | undefined> {
  if (added === undefined && removed === undefined) return undefined;
  const requested = (added ?? []).map(parseReference);
  const isKept = (each: R) =>
    !removed?.includes(nameOf(each)) && !requested.some(({ file }) => file.Name === each.File?.Name);
  return [...(before ?? []).filter(isKept), ...(await Promise.all(requested.map(make)))];
}

/** `NAME`, or `source=NAME,target=PATH,uid=N,gid=N,mode=0400`. */
function parseReference(text: string): RequestedReference {
  if (!text.includes("=")) return { source: text, file: fileOf(text, {}) };
  const fields: Record<string, string> = {};
  for (const field of text.split(",")) {
    const [key, value = ""] = field.split(/=(.*)/s) as [string, string?];
    const known = { src: "source", source: "source", target: "target", uid: "uid", gid: "gid", mode: "mode" }[
      key
    ];
    if (known === undefined)
      throw invalid(`invalid field ${key} in "${text}": use source, target, uid, gid or mode`);
    fields[known] = value;
  }
  const { source } = fields;
  if (!source) throw invalid(`source is required in "${text}"`);
  return { source, file: fileOf(fields.target || source, fields) };
}

function fileOf(name: string, { uid = "0", gid = "0", mode }: Record<string, string>): File {
  if (mode !== undefined && !/^0?[0-7]{1,4}$/.test(mode))
    throw invalid(`invalid mode specified: ${mode} is not octal, such as 0400`);
  return {
    Name: name,
    UID: uid,
    GID: gid,
    Mode: mode === undefined ? DEFAULT_MODE : Number.parseInt(mode, 8),
  };
}
