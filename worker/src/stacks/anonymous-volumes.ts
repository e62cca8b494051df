import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { readdir, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import type { Container, Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { removeTree } from "@creel/shared/remove-tree";
import { SERVICE_LABEL, TASK_LABEL } from "@creel/shared/task-template";
import type { EngineClient } from "../engine/client.ts";

/** The file beside a volume's content which says that it is complete. */
const TAKEN_OVER = "taken-over";
const LINK_TIMEOUT_MS = 30 * 60_000;

/**
 * Gives a volume that no task has run with the content of the anonymous one that the previous task of its slot has at the same place.
 * The files are linked, so that takes no room, and can be repeated if it is cut off.
 */
export async function takeOverAnonymous(client: EngineClient, taskId: string, mount: Mount): Promise<void> {
  const withLabel = async (name: string, value: string) =>
    (await client.containers.list({ all: true, labels: { [name]: value } })).containers;
  const [own] = await withLabel(TASK_LABEL, taskId);
  if (!own) return;
  // SERVICE.SLOT.TASK
  const slotOf = ({ name }: Container) => name.slice(0, name.lastIndexOf("."));
  const startOf = ({ state }: Container) => BigInt(state?.startedNanos ?? 0);
  const volumeOf = ({ mounts }: Container) =>
    mounts.find(({ target }) => target === mount.target)?.volumeName ?? "";
  const started = (await withLabel(SERVICE_LABEL, own.spec?.labels[SERVICE_LABEL] ?? ""))
    .filter((each) => startOf(each) > 0n)
    .sort((a, b) => (startOf(a) < startOf(b) ? -1 : 1));
  const previous = started.findLast((each) => slotOf(each) === slotOf(own));
  if (!previous || !/^[0-9a-f]{64}$/.test(volumeOf(previous))) return;
  const from = await client.volumes.inspect({ name: volumeOf(previous) });
  const to = await client.volumes.inspect({ name: mount.source });
  const mark = join(dirname(to.mountpoint), TAKEN_OVER);
  const mayHaveData =
    existsSync(mark) ||
    BigInt(to.createdNanos) < BigInt(from.createdNanos) ||
    started.some((each) => volumeOf(each) === to.name);
  if (mayHaveData || from.driver !== "local") return;
  // what the image has put there
  for (const name of await readdir(to.mountpoint)) await removeTree(join(to.mountpoint, name));
  await promisify(execFile)("cp", ["-a", "-l", `${from.mountpoint}/.`, to.mountpoint], {
    timeout: LINK_TIMEOUT_MS,
  });
  await writeFile(mark, "");
}
