import type { RiskKind } from "@creel/shared/api/status";
import type { SwarmSpec } from "@creel/shared/api/swarm";
import { invalid } from "@creel/shared/errors";
import { acceptedRisksIn, RISK_KINDS, withAcceptedRisks } from "@creel/shared/policy";
import { type Command, InvalidArgumentError } from "commander";
import { type Bind, examples } from "../../command.ts";
import { didYouMean } from "../../compose/problems.ts";
import type { Context } from "../../context.ts";
import { parseSubnet } from "../../machines/addresses.ts";
import { collect, parseDuration, parseWholeNumber } from "../../options/values.ts";
import { requireSupportedRelease } from "../../rest/release.ts";
import {
  changeRouteSettings,
  type RouteSettings,
  routeSettingOptions,
  withoutRouteSettings,
} from "../route/settings.ts";
import { merge } from "../service/changes.ts";
import { autolockText } from "./lock.ts";

/** The settings of the cluster's networks on the command line. */
export interface NetworkSettings {
  defaultAddrPool?: string[];
  defaultAddrPoolMaskLength?: number;
  encryptTraffic?: boolean;
}

/** The cluster's settings on the command line. */
export interface ClusterSettings extends NetworkSettings {
  name?: string;
  taskHistoryLimit?: number;
  spreadAfter?: number;
  dispatcherHeartbeat?: number;
  certExpiry?: number;
  snapshotInterval?: number;
  maxSnapshots?: number;
  externalCa?: string[];
  autolock?: boolean;
  hostAccess?: boolean;
  acceptRisk?: RiskKind[];
  acceptRiskRm?: RiskKind[];
}

function parseBoolean(text: string): boolean {
  if (text === "true" || text === "false") return text === "true";
  throw new InvalidArgumentError("expected true or false");
}

function parseName(text: string): string {
  if (/^\P{Cc}{1,64}$/u.test(text) && text.trim() !== "") return text;
  throw new InvalidArgumentError("expected a single-line name of up to 64 characters");
}

function collectRisks(text: string, before: RiskKind[] = []): RiskKind[] {
  const kinds = text.split(",").map((word) => {
    const kind = RISK_KINDS.find((each) => each === word);
    if (kind) return kind;
    throw new InvalidArgumentError(
      didYouMean(word, [...RISK_KINDS]) || "expected a kind that creel status shows, such as one-manager",
    );
  });
  return [...before, ...kinds];
}

function collectPool(text: string, before: string[] = []): string[] {
  const subnets = text.split(",");
  for (const subnet of subnets) parseSubnet(subnet);
  return [...before, ...subnets];
}

/** Adds the options for the cluster's networks. */
export function networkOptions(command: Command): Command {
  return command
    .option("--default-addr-pool <cidr>", "address pool for the subnets of new networks", collectPool)
    .option("--default-addr-pool-mask-length <bits>", "prefix length of these subnets", parseWholeNumber)
    .option(
      "--encrypt-traffic [true|false]",
      "encrypt all overlay networks (default: true for a new cluster on public addresses)",
      parseBoolean,
    );
}

/** Adds the options for the cluster's settings. */
export function settingOptions(command: Command): Command {
  return networkOptions(command)
    .option("--autolock [true|false]", "require a key to unlock managers after a restart", parseBoolean)
    .option("--cert-expiry <duration>", "validity period of node certificates", parseDuration)
    .option("--dispatcher-heartbeat <duration>", "node heartbeat interval", parseDuration)
    .option("--external-ca <spec>", "not supported", collect)
    .option(
      "--host-access [true|false]",
      "allow service options that grant root access to nodes, such as --privileged",
      parseBoolean,
    )
    .option("--max-snapshots <n>", "number of old Raft snapshots to keep", parseWholeNumber)
    .option("--name <name>", "cluster name shown in alerts and the dashboard", parseName)
    .option("--snapshot-interval <n>", "number of log entries between Raft snapshots", parseWholeNumber)
    .option(
      "--spread-after <duration|never>",
      "how long nodes must be stable after an outage before replicas are rebalanced (default: 5m)",
      (text: string) => (text === "never" ? 0 : parseDuration(text)),
    )
    .option("--task-history-limit <n>", "number of exited tasks to keep per replica", parseWholeNumber);
}

/** The cluster's spec with the options applied. */
export function withSettings<Spec extends SwarmSpec>(before: Spec, o: ClusterSettings): Spec {
  const spec: SwarmSpec = { ...before, ...(o.name && { Name: o.name }) };
  if (o.acceptRisk ?? o.acceptRiskRm) {
    const kinds = [...acceptedRisksIn(spec.Labels), ...(o.acceptRisk ?? [])];
    spec.Labels = withAcceptedRisks(
      spec.Labels,
      kinds.filter((kind) => !o.acceptRiskRm?.includes(kind)),
    );
  }
  merge(spec, "Orchestration", { TaskHistoryRetentionLimit: o.taskHistoryLimit, SpreadAfter: o.spreadAfter });
  merge(spec, "Dispatcher", { HeartbeatPeriod: o.dispatcherHeartbeat });
  // Passed on so that the daemon rejects external CAs with an explanation.
  const external: object = { ExternalCAs: o.externalCa?.map((URL) => ({ URL })) };
  merge(spec, "CAConfig", { NodeCertExpiry: o.certExpiry, ...external });
  merge(spec, "Raft", { SnapshotInterval: o.snapshotInterval, KeepOldSnapshots: o.maxSnapshots });
  merge(spec, "EncryptionConfig", { AutoLockManagers: o.autolock });
  merge(spec, "ServiceConfig", { AllowHostAccess: o.hostAccess });
  merge(spec, "NetworkConfig", {
    EncryptTraffic: o.encryptTraffic,
    DefaultAddrPool: o.defaultAddrPool,
    SubnetSize: o.defaultAddrPoolMaskLength,
  });
  return spec as Spec;
}

/** Warns if a node's address is in the pool. A pool larger than a /16 has enough subnets outside the nodes' network. */
async function warnOfNodesIn({ client, warn }: Context, pool: string): Promise<void> {
  const node = (await client.call("GET /nodes")).find(({ Status }) => parseSubnet(pool).check(Status.Addr));
  if (node && Number(pool.split("/")[1]) >= 16)
    warn(
      `WARNING: ${node.Description.Hostname} (${node.Status.Addr}) is in ${pool}, so new networks may overlap its subnet and make hosts unreachable from containers: choose another pool`,
    );
}

/** `creel swarm update` */
export function update(command: Command, bind: Bind): void {
  routeSettingOptions(settingOptions(command), parseBoolean)
    .option("--accept-risk <kind>", "hide a risk that is deliberate from creel status", collectRisks)
    .option("--accept-risk-rm <kind>", "show an accepted risk again", collectRisks)
    .action(
      bind(async (context: Context, o: ClusterSettings & RouteSettings) => {
        const { client, print } = context;
        if (Object.keys(o).length === 0) throw invalid("specify at least one setting to change: see --help");
        await requireSupportedRelease(client);
        await changeRouteSettings(context, o);
        if (withoutRouteSettings(o).length === 0) return print("Swarm updated.");
        if (o.encryptTraffic === false) context.warn("Existing encrypted networks remain encrypted.");
        const { Version, Spec } = await client.call("GET /swarm");
        const before = Spec.EncryptionConfig;
        await client.call("POST /swarm/update", {
          query: { version: Version.Index },
          body: withSettings(Spec, o),
        });
        for (const pool of o.defaultAddrPool ?? []) await warnOfNodesIn(context, pool);
        if (o.defaultAddrPool) context.warn("Existing networks keep their subnets until you recreate them.");
        print("Swarm updated.");
        if (!o.autolock || before?.AutoLockManagers) return;
        const { UnlockKey } = await client.call("GET /swarm/unlockkey");
        print(autolockText(UnlockKey));
      }),
    );
  examples(
    command,
    "creel swarm update --task-history-limit 10",
    "creel swarm update --autolock=true",
    "creel swarm update --acme-email admin@shop.example",
    "creel swarm update --dispatcher-heartbeat 10s --cert-expiry 720h",
  );
}
