import { isAbsolute, posix, sep } from "node:path";
import { invalid } from "@creel/shared/errors";
import { ignoreStatus } from "../../../error.ts";
import type { Client } from "../../../rest/client.ts";

/** A path in a container, which is absolute, or a local path. */
export interface CopyPath {
  container?: string;
  path: string;
}

/**
 * Parses `CONTAINER:PATH` or a local path (absolute, starting with a dot, or without a colon). Local paths are converted to
 * forward slashes.
 */
export function parseCopyPath(text: string): CopyPath {
  const colon = text.indexOf(":");
  if (text === "-" || colon < 0 || text.startsWith(".") || isAbsolute(text)) {
    if (text === "") throw invalid("a path must not be empty");
    return { path: text.replaceAll(sep, "/") };
  }
  const [container, path] = [text.slice(0, colon), text.slice(colon + 1)];
  if (container === "" || path === "")
    throw invalid(`invalid path ${text}: neither part of CONTAINER:PATH can be empty`);
  return { container, path: absolutePath(path) };
}

/** Whether a path stands for a folder's content instead of the folder: `dir/.` or `dir/./` */
export function isContent(path: string): boolean {
  return /(^|\/)\.\/?$/.test(path);
}

export interface PathStat {
  folder: boolean;
  /** The absolute target of a symbolic link. */
  link?: string;
}

const MODE_DIR = 2 ** 31;
const MODE_SYMLINK = 2 ** 27;

export async function statInContainer(
  client: Client,
  { container, path }: Required<CopyPath>,
): Promise<PathStat> {
  const response = await client
    .open("HEAD /containers/:id/archive", { params: { id: container }, query: { path } })
    .catch((error) => {
      // a response to HEAD has no body with an error message
      if (error.status === 404) error.message = `Could not find the file ${path} in container ${container}`;
      throw error;
    });
  response.resume();
  const header = String(response.headers["x-docker-container-path-stat"] ?? "");
  const { mode, linkTarget } = JSON.parse(Buffer.from(header, "base64").toString()) as {
    mode: number;
    linkTarget: string;
  };
  const has = (bit: number) => Math.floor(mode / bit) % 2 === 1;
  return {
    folder: has(MODE_DIR),
    ...(has(MODE_SYMLINK) && { link: absolutePath(posix.resolve(posix.dirname(path), linkTarget)) }),
  };
}

/** The target of a path if it is a symbolic link, else the path. */
export async function resolveLink(client: Client, from: Required<CopyPath>): Promise<string> {
  const stat = await statInContainer(client, from).catch(ignoreStatus(404));
  return stat?.link ?? from.path;
}

/** Makes a container's path absolute, keeping a slash or dot at its end. */
function absolutePath(path: string): string {
  const end = isContent(path) ? "/." : path.endsWith("/") ? "/" : "";
  const plain = posix.resolve("/", path);
  return plain === "/" ? `/${end.slice(1)}` : plain + end;
}
