import { busyboxImage } from "../../src/images/images.ts";
import { hungryDockerfile, limitMemory, usedMemory } from "../../src/lab/confine.ts";
import type { World } from "../world.ts";

const FREE_BYTES = 500 << 20;

/** A build on the database's node needs more memory than is free. Only the build may fail. */
export async function hungryBuild(world: World): Promise<void> {
  const { lab } = world;
  const { node } = world.database();
  const cgroup = `${lab.cgroup}/${node}`;
  await world.load(node, [await busyboxImage()]);
  limitMemory(cgroup, usedMemory(cgroup) + FREE_BYTES);
  const { code, stderr } = await world
    .creel(["-H", `unix://${lab.socket(node)}`, "build", "-"], { input: hungryDockerfile(4) })
    .finally(() => limitMemory(cgroup, undefined));
  if (code === 0 || !stderr.includes("out of memory"))
    world.report("exit codes", [`the build did not fail with "out of memory": ${stderr}`]);
}
