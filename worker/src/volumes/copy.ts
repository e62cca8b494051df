// The side of a move that gets the data.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Copy } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { StepContext } from "./environment.ts";
import { flush, outputOf, requireProgram } from "./programs.ts";
import { requireRoom, withinRoom } from "./room.ts";
import { rsync } from "./rsync.ts";
import { scratchFor } from "./scratch.ts";
import { prefetch } from "./unpack.ts";
import { dataVolume, findVolume, requireUnused } from "./volume.ts";

/** One pass from another node's volume into the operation's scratch volume, which is on disk afterwards. */
export function copy(outer: StepContext, request: Copy): Promise<void> {
  return withinRoom(outer, async (context) => {
    const { bytes, changed, allChanged, labels } = request.offered;
    requireProgram("rsync");
    const { mountpoint } = await scratchFor(context, request.volume, { labels, empty: request.first });
    if (request.first) {
      if (await findVolume(context, request.volume))
        await requireUnused(context, await dataVolume(context, request.volume, 0));
      requireRoom(context.dir, bytes);
      await prefetch(context, request.prefetch);
    }
    const pass = async (options: string[]) => {
      // A change in place would also reach the other names of a file, which the source may have separated.
      const linked = await outputOf(context, [
        "find",
        mountpoint,
        "-type",
        "f",
        "-links",
        "+1",
        "-print",
        "-quit",
      ]);
      await rsync(context, request, [...options, ...(linked ? [] : ["--inplace"])], mountpoint);
    };
    // Size and time do not show every change: two may fall into one tick of the clock, and programs set times back.
    if (changed.length > 0) {
      const list = join(context.tempDir, "changed");
      writeFileSync(list, changed);
      await pass(["--ignore-times", "--from0", `--files-from=${list}`, "--ignore-missing-args"]);
    }
    await pass(["--delete", ...(allChanged ? ["--ignore-times"] : [])]);
    await flush(context, mountpoint);
  });
}
