import { apparmorChecks } from "./apparmor.ts";
import { bfqChecks, defaultSchedulerChecks, withBfq } from "./block-io.ts";
import { bootOrderChecks } from "./boot-order.ts";
import { containerChecks } from "./containers.ts";
import { dataRootChecks } from "./data-root.ts";
import { deviceMapperChecks, storageSuiteCheck } from "./devicemapper.ts";
import { failedInstallChecks, installedCheck, machineCheck, removalCheck } from "./install.ts";
import { liveLimitChecks } from "./live-limits.ts";
import { ociChecks } from "./oci.ts";
import { oldKernelChecks } from "./old-kernel.ts";
import { ensureInstalled, ensurePurged } from "./package.ts";
import { powerChecks } from "./power.ts";
import { leaveCheck, serviceChecks, withService } from "./service.ts";
import { type Item, type Machine, type Selection, select } from "./suite.ts";
import { priorityCheck, rebootChecks, restartChecks } from "./systemd.ts";
import { userChecks } from "./users.ts";
import { validationChecks } from "./validation.ts";

/** Any order works. This one is the fastest, because it sets up each fixture only once. */
const all: Item[] = [
  machineCheck,
  {
    name: "without the package",
    beforeEach: ensurePurged,
    items: [...dataRootChecks, ...failedInstallChecks],
  },
  {
    name: "with the package",
    beforeEach: ensureInstalled,
    items: [
      installedCheck,
      containerChecks,
      apparmorChecks,
      defaultSchedulerChecks,
      withBfq([bfqChecks, ociChecks]),
      ...validationChecks,
      priorityCheck,
      userChecks,
      deviceMapperChecks,
      withService([...serviceChecks, ...restartChecks, rebootChecks, leaveCheck]),
      liveLimitChecks,
      bootOrderChecks,
      powerChecks,
      // After the clusters, whose heartbeats time out if the machine is still busy with its writes.
      storageSuiteCheck,
      removalCheck,
    ],
  },
];

/** The groups and checks that a machine runs, in order. */
export const suiteOf = (machine: Machine, selection: Selection): Item[] =>
  select(machine === "old-kernel" ? [oldKernelChecks] : all, machine, selection);
