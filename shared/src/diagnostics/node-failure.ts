// Formats the predicted impact of a node failure, for the CLI and the dashboard.
import type { DataImpact, NodeFailure } from "../api/failover.ts";
import { humanDuration } from "../time/duration.ts";

/** One line of the plan. */
export interface FailureRow {
  subject: string;
  outcome: string;
  detail: string;
  fix: string | undefined;
}

const SOURCES: Record<DataImpact["Source"], string> = {
  wal: "restored from its WAL",
  standby: "restored from its standby copy",
  backup: "restored from its last backup",
  none: "it has no copy elsewhere",
};

/** The outcome in a few words. */
export function failureSummary({ KeepsQuorum, HasCapacity, Services, Sites, Data }: NodeFailure): string {
  const down = Services.filter(({ Outcome }) => Outcome === "down").length;
  const parts = [
    !KeepsQuorum && "the managers lose their quorum",
    down > 0 && `${down} ${down === 1 ? "service is" : "services are"} down until you act`,
    !HasCapacity && "the other nodes lack capacity",
    Data.some(({ Source }) => Source === "none") && "data is permanently lost",
  ].filter(Boolean);
  if (parts.length === 0)
    parts.push(
      Services.every(({ Outcome }) => Outcome === "stays up")
        ? "all services stay up"
        : "all services recover automatically",
    );
  if (Sites.some(({ DnsTtlSeconds }) => DnsTtlSeconds === undefined)) parts.push("DNS is not updated");
  return parts.join("; ");
}

/** Sites, then services, then data. */
export function failureRows({ Sites, Services, Data }: NodeFailure): FailureRow[] {
  return [
    ...Sites.map(({ Name, Outcome, Reason, Fix, DnsTtlSeconds }) => ({
      subject: `site ${Name}`,
      outcome: Outcome,
      detail: [Reason, DnsTtlSeconds && `DNS follows, with a TTL of ${DnsTtlSeconds} s`]
        .filter(Boolean)
        .join("; "),
      fix: Fix,
    })),
    ...Services.map(({ Name, Outcome, Reason, Fix }) => ({
      subject: `service ${Name}`,
      outcome: Outcome,
      detail: Reason,
      fix: Fix,
    })),
    ...Data.map(({ Name, Source, LossSeconds, PartitionLossSeconds, Fix }) => ({
      subject: `data ${Name}`,
      outcome: lossText(LossSeconds),
      detail: PartitionLossSeconds
        ? `${SOURCES[Source]}; ${lossText(PartitionLossSeconds)} in a network partition`
        : SOURCES[Source],
      fix: Fix,
    })),
  ];
}

function lossText(seconds: number | undefined): string {
  if (seconds === undefined) return "is lost";
  if (seconds === 0) return "loses nothing";
  return seconds < 600 ? `loses up to ${seconds} s` : `loses ${humanDuration(seconds * 1000).toLowerCase()}`;
}
