import type { Canary } from "@creel/shared/api/canaries";
import { isOpen, shareText, type VersionRow, versionRows, waitingLines } from "@creel/shared/canary-texts";
import { href } from "../address.ts";
import { cluster, mayChange } from "../cluster.ts";
import { ActionButton } from "./action.tsx";
import { Card, ReadOnly, Time } from "./basics.tsx";
import { type Column, Table } from "./table.tsx";

const figure = (title: string, key: keyof VersionRow): Column<VersionRow> => ({
  title,
  class: "number titled",
  cell: (row) => row[key],
});

const COLUMNS: Column<VersionRow>[] = [
  {
    title: "Version",
    class: "text",
    cell: ({ service, version }) => (
      <>
        {service} <strong>{version}</strong>
      </>
    ),
  },
  figure("Requests", "requests"),
  figure("Errors", "errors"),
  figure("Median latency", "median"),
  figure("95th percentile", "p95"),
];

interface CanaryProps {
  stack: string;
  /** Of its deployment. */
  number: number;
  canary: Canary;
}

function CanaryActions({ stack: ID, number: To, canary: { Percent } }: CanaryProps) {
  if (!mayChange({ Stack: ID })) return <ReadOnly />;
  const name = `the canary of ${ID}`;
  return (
    <div class="tools">
      <ActionButton action={{ Kind: "change-share", ID, To, Percent }} name={`of ${name}`} />
      <ActionButton action={{ Kind: "promote", ID, To }} name={name} />
      <ActionButton action={{ Kind: "rollback-canary", ID, To }} name={name} />
    </div>
  );
}

/** Both versions' figures side by side and, until the canary is promoted or has ended, its actions. */
export function CanaryCard(props: CanaryProps) {
  const { stack, number, canary } = props;
  const { Services, ServedPercent, Since, Links = [] } = canary;
  const hasFigures = ServedPercent !== undefined;
  return (
    <Card title={`Canary of ${stack}`} tools={isOpen(canary) && <CanaryActions {...props} />}>
      <div class="why canary">
        <p>
          <a href={href("deployments", stack, String(number))}>Deployment {number}</a> {shareText(canary)}.
        </p>
        {isOpen(canary) && canary.ShareError && <p>Warning: {canary.ShareError}</p>}
        {isOpen(canary) && waitingLines(canary).map((line) => <p key={line}>{line}.</p>)}
        {Links.map((link) => (
          <p key={link}>
            Link to the new version:{" "}
            <a href={link} target="_blank" rel="noreferrer">
              {link}
            </a>
          </p>
        ))}
        {hasFigures && (
          <p class="muted">
            Started <Time at={Since} />. The figures cover {isOpen(canary) ? "the" : "its"} last ten minutes.
          </p>
        )}
      </div>
      {hasFigures && (
        <Table
          label={`versions of ${stack}`}
          items={versionRows(Services)}
          columns={COLUMNS}
          keyOf={({ service, version }) => `${service} ${version}`}
          empty={null}
        />
      )}
    </Card>
  );
}

/** The canaries that wait for their promotion, of one stack or of all. */
export function OpenCanaries({ stack }: { stack?: string }) {
  const all = cluster.status?.Canaries ?? [];
  return (
    <>
      {all
        .filter(({ Stack }) => stack === undefined || Stack === stack)
        .map((each) => (
          <CanaryCard key={each.Stack} stack={each.Stack} number={each.Number} canary={each} />
        ))}
    </>
  );
}
