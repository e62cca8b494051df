import { mkdir, readdir, stat } from "node:fs/promises";
import { join, posix } from "node:path";
import { CreelError, Semaphore } from "@creel/shared";
import type { SentFiles } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { removeTree } from "@creel/shared/remove-tree";
import { SENT_SUBPATH } from "@creel/shared/stack";
import { ANONYMOUS_LABEL } from "@creel/shared/volume-mounts";
import type { FileWriter, TaskWithFiles } from "../dependencies.ts";
import type { EngineClient } from "../engine/client.ts";
import { takeOverAnonymous } from "./anonymous-volumes.ts";
import { containerUser } from "./container-user.ts";
import { Folder } from "./folder.ts";
import { ROOT } from "./sent-record.ts";
import { decodeTree, makeMountPoint, writeTree } from "./tree.ts";

const MAX_NAMED = 3;

/** Writes the files that were sent with a stack: into a task's volumes, or into copies of its own below `dir`. */
export function sentFileWriter(client: EngineClient, dir: string): FileWriter {
  /** Serializes writes, since tasks may share a volume. */
  const semaphore = new Semaphore(1);

  async function writeTo(
    path: string,
    task: TaskWithFiles,
    files: SentFiles,
    dryRun: boolean,
  ): Promise<void> {
    const { spec } = task;
    const root = await Folder.open(path);
    try {
      const volume = volumeOf(task, files);
      // a volume's files are owned by the user of the tasks that write to it
      const user = async () =>
        volume && files.readOnly ? undefined : await containerUser(client, spec.image, spec.user);
      if (files.parts.length > 0) {
        const tree = decodeTree(task.dataOf(files));
        const conflicts = await writeTree(root, tree, (await user()) ?? ROOT, { dryRun });
        if (conflicts.length > 0) throw conflictError(files, conflicts);
      }
      if (dryRun) return;
      const subpath = volume?.subpath ?? SENT_SUBPATH;
      if (subpath !== "" && !(await root.at(subpath, (parent, name) => parent.read(name, 0))))
        await makeMountPoint(root, subpath, false, await user());
      // the runtime cannot create mount points inside a read-only mount
      for (const { target, isFile } of files.readOnly ? await mountsBelow(task, files) : [])
        await makeMountPoint(root, posix.join(subpath, posix.relative(files.target, target)), isFile);
    } finally {
      await root.close();
    }
  }

  return {
    async copy(task) {
      const mounts: Mount[] = [];
      for (const [i, files] of task.files.entries()) {
        if (volumeOf(task, files) || files.parts.length === 0) continue;
        const path = join(dir, task.id, `${i}`);
        await mkdir(dir, { recursive: true, mode: 0o711 });
        await mkdir(path, { recursive: true, mode: 0o711 });
        await writeTo(path, task, files, false);
        const { target, readOnly } = files;
        mounts.push(Mount.fromPartial({ type: "bind", source: join(path, SENT_SUBPATH), target, readOnly }));
      }
      return mounts;
    },
    async fillVolumes(task, { dryRun }) {
      for (const files of task.files) {
        const volume = volumeOf(task, files);
        if (!volume) continue;
        if (ANONYMOUS_LABEL in volume.volumeLabels) {
          if (!dryRun) await semaphore.run(() => takeOverAnonymous(client, task.id, volume));
          continue;
        }
        const { mountpoint, driver } = await client.volumes.inspect({ name: volume.source });
        // a plugin's volume is only there while a container has it mounted
        if (driver !== "local") throw notLocalError(files, volume.source, driver);
        await semaphore.run(() => writeTo(mountpoint, task, files, dryRun));
      }
    },
    remove: (taskId) => removeTree(join(dir, taskId)),
    // there is no folder before the first task with files
    tasks: () => readdir(dir).catch(() => []),
  };
}

function volumeOf({ spec }: TaskWithFiles, { target }: SentFiles): Mount | undefined {
  return spec.mounts.find((mount) => mount.type === "volume" && mount.target === target);
}

/** The mounts that are nested inside a sent directory. */
async function mountsBelow(
  task: TaskWithFiles,
  { target: parent }: SentFiles,
): Promise<{ target: string; isFile: boolean }[]> {
  const isBelow = ({ target }: { target: string }) =>
    posix.resolve(target).startsWith(`${posix.resolve(parent)}/`);
  // the engine reports a source that is missing
  const isFile = async ({ type, source }: Mount) =>
    type === "bind" && (await stat(source).catch(() => {}))?.isDirectory() === false;
  return [
    ...task.files
      .filter((files) => isBelow(files) && files.parts.length > 0)
      .map((files) => ({
        target: files.target,
        isFile: decodeTree(task.dataOf(files)).entries[0]!.type === "file",
      })),
    ...task.spec.files.filter(isBelow).map(({ target }) => ({ target, isFile: true })),
    ...(await Promise.all(
      task.spec.mounts
        .filter(isBelow)
        .map(async (mount) => ({ target: mount.target, isFile: await isFile(mount) })),
    )),
  ];
}

function conflictError({ source }: SentFiles, paths: string[]): CreelError {
  const names = paths.slice(0, MAX_NAMED).map((path) => source + path.slice(SENT_SUBPATH.length));
  const more = paths.length > MAX_NAMED ? ` and ${paths.length - MAX_NAMED} more` : "";
  const message = `${names.join(", ")}${more}: your local change conflicts with what a task has written; to keep the cluster's version, undo your change or give the mount x-creel-kind: data; to replace it with yours, use --overwrite ${source}`;
  return new CreelError("conflict", { message });
}

function notLocalError({ source }: SentFiles, volume: string, driver: string): CreelError {
  const message = `${source} cannot be written into the volume ${volume}: its driver is ${driver}, not local`;
  return new CreelError("conflict", { message });
}
