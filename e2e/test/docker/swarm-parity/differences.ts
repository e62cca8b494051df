// Rows of "Differences from Swarm" in docs/migrate/docker-swarm.md. All other facts must be equal.

/** By the row's topic: a fact, and its values under Swarm and Creel. */
export const DIFFERENCES: Record<string, [fact: string, swarm: string, creel: string][]> = {
  Readiness: [
    ["localhost: exit code", "0", "1"],
    ["localhost: kept", "true", "false"],
  ],
  Updates: [["outage: kept", "true", "false"]],
  Waiting: [["cannot start: exit code", "hangs", "1"]],
  Jobs: [
    ["job label: newly completed", "1", "0"],
    ["stack again: newly completed", "1", "0"],
    ["stack again: warns", "false", "true"],
  ],
  Names: [
    ["0 ready: client resolves vip", "nothing", "virtual"],
    ["0 ready: first resolves vip", "nothing", "first"],
    ["0 ready: second resolves vip", "nothing", "second"],
    ["0 ready: first resolves dnsrr", "nothing", "first"],
    ["0 ready: second resolves dnsrr", "nothing", "second"],
    ["1 ready: first resolves vip", "virtual", "first virtual"],
  ],
};
