import type { NodeCheck, PathCheck } from "@creel/shared";
import { PING_ADVICE } from "@creel/shared/firewall";
import { plural } from "../../output/format.ts";
import { checkResult, type Finding } from "./check-result.ts";
import { TOLERANCE_MS } from "./clock.ts";

/** Clock skew above this makes logs and events from different nodes hard to correlate. */
const SKEW_WARNING_MS = 2000;

/** Converts the nodes' reports into check results. Failed connectivity checks are listed, and successful ones only counted. */
export function checkCluster(checked: NodeCheck[]): Finding[] {
  const duplicateHostnames = [...Map.groupBy(checked, ({ Hostname }) => Hostname)].filter(
    ([, all]) => all.length > 1,
  );
  const withUniqueName = (node: NodeCheck): NodeCheck =>
    duplicateHostnames.some(([name]) => name === node.Hostname)
      ? { ...node, Hostname: `${node.Hostname} (${node.ID.slice(0, 12)})` }
      : node;
  const nodes = checked.map(withUniqueName).sort((a, b) => a.Hostname.localeCompare(b.Hostname));
  const byId = new Map(nodes.map((node) => [node.ID, node]));
  const connectivity = nodes.flatMap((from) =>
    from.Paths.map((path) => checkConnectivity(from, byId.get(path.To)!, path)),
  );
  const good = connectivity.filter((problems) => problems.length === 0).length;
  const versions = Map.groupBy(nodes, ({ Version }) => Version || "unknown");
  const listed = [...versions].map(([version, all]) =>
    versions.size === 1 ? version : `${version} on ${all.map(({ Hostname }) => Hostname).join(", ")}`,
  );
  return [
    ...nodes.map(checkNode),
    ...duplicateHostnames.map(([name, all]) =>
      checkResult(
        "nodes",
        name,
        false,
        `${all.length} nodes have this hostname`,
        "poor",
        "rename a machine with hostnamectl and restart its creeld, or remove a former node: creel node rm ID",
      ),
    ),
    ...connectivity.flat(),
    ...(good > 0
      ? [checkResult("paths", plural(good, "path"), true, "connectivity and MTU checks passed", "poor", "")]
      : []),
    ...checkClocks(nodes),
    checkResult(
      "versions",
      "nodes",
      versions.size === 1,
      listed.join("; "),
      "poor",
      "upgrade the remaining nodes",
    ),
  ];
}

function checkNode({ Hostname: name, Addr, DataPath, BehindNAT, Error: error }: NodeCheck): Finding {
  const found = error ?? `at ${Addr}/tcp and ${DataPath}/udp${BehindNAT ? ", behind NAT" : ""}`;
  const means = `its outgoing connections were not tested: check that creeld and creel-engine respond there, and that ${Addr}/tcp is open to the nodes`;
  return checkResult("nodes", name, error === undefined, found, "missing", means);
}

function checkConnectivity(
  from: NodeCheck,
  to: NodeCheck,
  { Connects, BlockedProxy, BlockedTunnel, Overlay }: PathCheck,
): Finding[] {
  const problems: Finding[] = [];
  const add = (status: Finding["status"], found: string, means: string) =>
    problems.push({ area: "paths", name: `${from.Hostname} → ${to.Hostname}`, status, found, means });
  if (!Connects) add("missing", `no connection to ${to.Addr}/tcp`, "open this port to all nodes");
  if (BlockedProxy)
    add("poor", `no connection to ${BlockedProxy}/tcp`, "required for routes: open this port to all nodes");
  if (BlockedTunnel && BlockedTunnel !== to.DataPath)
    add(
      "missing",
      `no response from ${BlockedTunnel}/udp`,
      "required for encrypted networks: open this UDP port on both nodes",
    );
  if (Overlay === undefined)
    add(
      "unknown",
      "overlay networks were not tested",
      "both nodes need the ingress network, and different data-path addresses",
    );
  else if (Overlay.PingsDropped)
    add(
      "poor",
      "overlay traffic passes, but a firewall drops pings",
      `without pings, failed nodes are detected later and the MTU is not tested: ${PING_ADVICE}`,
    );
  else if (Overlay.Passed === 0)
    add(
      "missing",
      `no response from ${to.DataPath}/udp`,
      natAdvice(to) ??
        natAdvice(from) ??
        "containers on these nodes cannot reach each other: open this UDP port on both nodes",
    );
  else if (Overlay.Passed < Overlay.MTU)
    add(
      "missing",
      `packets of ${Overlay.MTU} bytes are dropped; ${Overlay.Passed} bytes get through`,
      `large transfers hang: lower the MTU of the nodes' interfaces, or create overlay networks and the ingress network with --opt com.docker.network.driver.mtu=${Overlay.Passed}`,
    );
  return problems;
}

function natAdvice({ Hostname, DataPath, SeenFrom, BehindNAT }: NodeCheck): string | undefined {
  const address = DataPath.replace(/:\d+$/, "");
  if (!BehindNAT && SeenFrom !== "" && SeenFrom !== address && !SeenFrom.startsWith("127."))
    return `open this UDP port on both nodes. ${Hostname} connects from ${SeenFrom}: if NAT hides ${address}, join it again with --advertise-addr ${SeenFrom}`;
  if (BehindNAT)
    return `open this UDP port on both nodes. No interface of ${Hostname} has ${address}: NAT must translate it in both directions`;
  return undefined;
}

function checkClocks(nodes: NodeCheck[]): Finding[] {
  const skewed = nodes.filter(({ ClockOffsetMs = 0 }) => Math.abs(ClockOffsetMs) >= SKEW_WARNING_MS);
  if (skewed.length === 0) return [checkResult("clock", "nodes", true, "agree", "poor", "")];
  return skewed.map(({ Hostname, ClockOffsetMs: ms = 0 }) =>
    checkResult(
      "clock",
      Hostname,
      false,
      `${Math.round(Math.abs(ms) / 1000)} s ${ms > 0 ? "ahead of" : "behind"} this manager`,
      Math.abs(ms) < TOLERANCE_MS ? "poor" : "missing",
      "run chrony or systemd-timesyncd: with an hour of clock skew, nodes reject each other's certificates",
    ),
  );
}
