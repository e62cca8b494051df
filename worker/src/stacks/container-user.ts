import { connect } from "node:net";
import { ContainerSpec } from "@creel/shared/gen/engine/v1/container.ts";
import type { EngineClient } from "../engine/client.ts";
import type { Owner } from "./folder.ts";

const MAX_BYTES = 1 << 20;
const TIMEOUT_MS = 30_000;

/** Resolves the uid and gid of a container's process. An empty `user` means the image's user. */
export async function containerUser(client: EngineClient, image: string, user: string): Promise<Owner> {
  const named = user || ((await client.images.inspect({ ref: image })).config?.user ?? "");
  const [name = "", group = ""] = named.split(":");
  // the group of root is not looked up: root can use any file, so `writeTree` ignores it
  if (name === "" || name === "root") return { uid: 0, gid: 0 };
  if (isNumber(name) && isNumber(group)) return { uid: Number(name), gid: Number(group) };
  // an image's files can be read only through a container
  const spec = ContainerSpec.fromPartial({ image, entrypoint: ["/"], networkMode: "none" });
  const { id } = await client.containers.create({ name: "", spec });
  try {
    const users = await linesOf(client, id, "/etc/passwd");
    const [, , uid = name, gid = "0"] = users.find((fields) => fields[isNumber(name) ? 2 : 0] === name) ?? [];
    const groups = group === "" || isNumber(group) ? [] : await linesOf(client, id, "/etc/group");
    // an unknown user falls back to root here; starting the container reports the error
    return {
      uid: Number(uid) || 0,
      gid: Number(groups.find((fields) => fields[0] === group)?.[2] ?? (group || gid)) || 0,
    };
  } finally {
    await client.containers.remove({ id, force: true, volumes: true });
  }
}

const isNumber = (text: string) => /^\d+$/.test(text);

/** Reads a colon-separated file from a container; empty if missing. Splitting at NULs too avoids parsing the tar headers. */
async function linesOf({ containers }: EngineClient, id: string, path: string): Promise<string[][]> {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  let text = "";
  try {
    for await (const { kind } of containers.readArchive({ id, path }, { signal })) {
      if (kind?.$case !== "socket") continue;
      for await (const chunk of connect({ path: kind.value, signal })) {
        text += chunk;
        if (text.length > MAX_BYTES) break;
      }
    }
  } catch (error) {
    if ((error as { status?: number }).status !== 404) throw error;
  }
  return text.split(/[\n\0]+/).map((line) => line.split(":"));
}
