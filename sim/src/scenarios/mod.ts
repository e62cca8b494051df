import { backendsFollowTasks } from "./backends-follow-tasks.ts";
import { cheapMachines } from "./cheap-machines.ts";
import { demotedWhilePartitioned } from "./demoted-while-partitioned.ts";
import { eachTimeRunsOnce } from "./each-time-runs-once.ts";
import { endedTasksDoNotCount } from "./ended-tasks-do-not-count.ts";
import { firstManagerReturns } from "./first-manager-returns.ts";
import { followsItsLoad } from "./follows-its-load.ts";
import { followsLabels } from "./follows-labels.ts";
import { leadersRetire } from "./leaders-retire.ts";
import { messagesOutOfOrder } from "./messages-out-of-order.ts";
import { newLeadersEndpoints } from "./new-leaders-endpoints.ts";
import { partialFaults } from "./partial-faults.ts";
import { powerCutAtAStart } from "./power-cut-at-a-start.ts";
import { returnsToItsVolume } from "./returns-to-its-volume.ts";
import type { Scenario } from "./scenario.ts";
import { spreadsAfterReboot } from "./spreads-after-reboot.ts";

export const scenarios: Scenario[] = [
  firstManagerReturns,
  demotedWhilePartitioned,
  messagesOutOfOrder,
  endedTasksDoNotCount,
  followsLabels,
  returnsToItsVolume,
  eachTimeRunsOnce,
  powerCutAtAStart,
  leadersRetire,
  spreadsAfterReboot,
  followsItsLoad,
  backendsFollowTasks,
  ...newLeadersEndpoints,
  ...partialFaults,
  ...cheapMachines,
];
