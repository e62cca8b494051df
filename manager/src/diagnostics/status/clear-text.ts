import { maxOf } from "@creel/shared";
import { tunnelPort } from "@creel/shared/kinds/node-problems";
import { encryptionSupportProblem } from "@creel/shared/network-encryption";
import { hostnameOf } from "@creel/shared/node-name";
import { isPublic } from "@creel/shared/public-address";
import { hasLeft, type StoreView } from "../../state/store/mod.ts";
import { shortList } from "../causes/placement.ts";
import type { DetectedProblem } from "../causes/problem.ts";
import { clusterSubject } from "./nodes.ts";

const ALERT_DELAY_MS = 5 * 60_000;

/** Overlay networks that are not encrypted although nodes use public addresses, unless the user has chosen that. */
export function clearTextProblems(view: StoreView): DetectedProblem[] {
  const setting = view.cluster().spec?.encryptTraffic;
  const nodes = view.nodes().filter((node) => !hasLeft(node));
  const exposed = nodes.filter(({ dataPathAddr }) => isPublic(dataPathAddr));
  if (setting === false || nodes.length < 2 || exposed.length === 0) return [];
  if (view.networks().every(({ encrypted, vni }) => encrypted || vni === 0)) return [];
  const addresses = shortList(exposed.map((node) => `${hostnameOf(node)} at ${node.dataPathAddr}`).sort());
  const port = tunnelPort(view.cluster().dataPathPort || 4789);
  return [
    {
      ID: "unencrypted-traffic",
      Kind: "unencrypted-traffic",
      Severity: "warning",
      Subject: clusterSubject(view),
      Summary: `traffic between containers is not encrypted, and uses public addresses (${addresses})`,
      since: maxOf(nodes.map(({ meta }) => meta?.createdAt ?? 0)),
      alertDelay: ALERT_DELAY_MS,
      causes: () => [
        encryptionSupportProblem(view.nodes()) ??
          `open ${port}/udp between the nodes, and run: creel swarm update --encrypt-traffic`,
        "if you trust that network, run: creel swarm update --encrypt-traffic=false",
      ],
    },
  ];
}
