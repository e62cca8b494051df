import type { ManagerFeature } from "../../../feature.ts";
import { adopt } from "./adoption.ts";
import { volumeRecords } from "./loop.ts";
import { adoptVolume, forgetLostVolume, volumeWarnings } from "./requests.ts";

/** Tracks which nodes hold each volume's data. */
export const volumes = {
  requests: {
    adoptVolume: { propose: adoptVolume },
    forgetLostVolume: { propose: forgetLostVolume },
  },
  checkService: (spec, existing, { view }) => volumeWarnings(spec, existing?.spec, view),
  loops: () => [{ name: "volumes", run: volumeRecords }],
  serve: (manager) => ({
    adopt: (name: string, nodeId: string): Promise<void> => adopt(manager, name, nodeId),
  }),
} satisfies ManagerFeature;
