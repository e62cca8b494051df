import { execFile } from "node:child_process";
import { readdir, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import type { Container, Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { pathExists } from "@creel/shared/local-files";
import { removeTree } from "@creel/shared/remove-tree";
import { SERVICE_LABEL, TASK_LABEL } from "@creel/shared/task-template";
import type { EngineClient } from "../engine/client.ts";

/** Marker file, next to a volume's content, that records a completed takeover. */
const TAKEN_OVER = "taken-over";
const LINK_TIMEOUT_MS = 30 * 60_000;

/**
 * Fills a still unused volume from the anonymous volume that the slot's previous task had at the same mount target. The files
 * are hard-linked, so this needs no disk space and can be repeated if interrupted.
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
    pathExists(mark) ||
    BigInt(to.createdNanos) < BigInt(from.createdNanos) ||
    started.some((each) => volumeOf(each) === to.name);
  if (mayHaveData || from.driver !== "local") return;
  // remove the files that were copied from the image
  for (const name of await readdir(to.mountpoint)) await removeTree(join(to.mountpoint, name));
  await promisify(execFile)("cp", ["-a", "-l", `${from.mountpoint}/.`, to.mountpoint], {
    timeout: LINK_TIMEOUT_MS,
  });
  await writeFile(mark, "");
}
