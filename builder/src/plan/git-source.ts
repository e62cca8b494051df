import { parseBoolean } from "../values/boolean.ts";

/** A git repository as a source of `ADD` or as the build's context. */
export interface GitSource {
  url: string;
  ref: string;
  subdirectory: string;
  /** The commit hash or a prefix of it; empty: any. */
  checksum: string;
  /** Undefined if the URL does not specify it. */
  keepGitDir: boolean | undefined;
  submodules: boolean;
}

/**
 * Parses `https://HOST/REPOSITORY.git#REF:DIRECTORY`, `git://…`, `ssh://…` and `git@HOST:PATH`, also with a query such as
 * `?ref=main&subdir=app`. Undefined if it is something else, such as a file's path or any other URL. Throws an `Error` for
 * a git URL with an invalid query.
 */
export function parseGitSource(text: string): GitSource | undefined {
  const [beforeFragment = "", fragment = ""] = cut(text, "#");
  const [remote = "", query = ""] = cut(beforeFragment, "?");
  if (!isRepository(remote)) return undefined;
  const [ref = "", subdirectory = ""] = cut(fragment, ":");
  const source: GitSource = {
    url: remote,
    ref,
    subdirectory: cleanDirectory(subdirectory),
    checksum: "",
    keepGitDir: undefined,
    submodules: true,
  };
  applyQuery(source, new URLSearchParams(query));
  return source;
}

function cut(text: string, separator: string): [string, string] {
  const at = text.indexOf(separator);
  return at < 0 ? [text, ""] : [text.slice(0, at), text.slice(at + 1)];
}

function isRepository(remote: string): boolean {
  const scheme = /^([a-zA-Z0-9]+):\/\//.exec(remote)?.[1]?.toLowerCase();
  if (scheme === "http" || scheme === "https") return remote.endsWith(".git");
  if (scheme !== undefined) return scheme === "git" || scheme === "ssh";
  return /^[a-zA-Z0-9-]+@[a-zA-Z0-9.-]+:(?!\/\/)./.test(remote);
}

function cleanDirectory(path: string): string {
  const parts: string[] = [];
  for (const part of path.split("/")) {
    if (part === "..") parts.pop();
    else if (part !== "" && part !== ".") parts.push(part);
  }
  return parts.join("/");
}

function applyQuery(source: GitSource, query: URLSearchParams): void {
  const setRef = (ref: string) => {
    if (source.ref !== "" && source.ref !== ref)
      throw new Error(`ref conflicts: "${source.ref}" vs "${ref}"`);
    source.ref = ref;
  };
  const prefixed = (prefix: string, name: string) => (name.startsWith(prefix) ? name : prefix + name);
  for (const key of new Set(query.keys())) {
    const [value = "", ...more] = query.getAll(key);
    if (more.length > 0) throw new Error(`query "${key}" has multiple values`);
    const flag = () => {
      const parsed = value === "" ? true : parseBoolean(value);
      if (parsed === undefined) throw new Error(`invalid ${key} value: "${value}"`);
      return parsed;
    };
    if (key === "keep-git-dir") source.keepGitDir = flag();
    else if (key === "submodules") source.submodules = flag();
    else if (value === "") throw new Error(`query "${key}" has no value`);
    else if (key === "ref") setRef(value);
    else if (key === "tag") setRef(prefixed("refs/tags/", value));
    else if (key === "branch") setRef(prefixed("refs/heads/", value));
    else if (key === "subdir") source.subdirectory = cleanDirectory(value);
    else if (key === "checksum" || key === "commit") source.checksum = value;
    else throw new Error(`unexpected query "${key}"`);
  }
}
