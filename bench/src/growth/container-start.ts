import { join } from "node:path";
import { connectEngine } from "@creel/worker";
import { whoamiImage } from "../../../tools/src/image.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import type { Run } from "../bench.ts";
import type { Measure } from "../measure.ts";
import { startWithServices } from "../network/starts.ts";

const IMAGE = "whoami:latest";
const STARTS_A_ROUND = 15;

/** How the start of a container grows with the services on its network. */
export async function containerStart(lab: Lab, node: string, { rounds, log }: Run): Promise<Measure> {
  await lab.rest(node).post("/images/load", await whoamiImage(IMAGE));
  const engine = connectEngine(join(lab.execRoot(node), "engine.sock"));
  try {
    return await startWithServices(engine, { image: IMAGE, cmd: [] }, rounds * STARTS_A_ROUND, log);
  } finally {
    engine.close();
  }
}
