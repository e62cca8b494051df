import { type FailureRow, failureRows, failureSummary } from "@creel/shared/node-failure";
import type { JSX } from "preact";
import { useRead } from "../use-read.ts";
import { Card, Facts, Note } from "./basics.tsx";

/** Each request runs a simulation on a manager. */
const REFRESH_MS = 30_000;

/** The same as `creel plan failure NODE`. */
export function NodeFailureCard({ id }: { id: string }): JSX.Element {
  const { value, error } = useRead("GET /creel/plan/failures", { node: id }, REFRESH_MS);
  const [failure] = value ?? [];
  return (
    <Card title="If this node dies">
      {failure && !error ? (
        <Facts
          of={[["Outcome", <strong>{failureSummary(failure)}</strong>], ...failureRows(failure).map(factOf)]}
        />
      ) : (
        <Note>{error}</Note>
      )}
    </Card>
  );
}

function factOf({ subject, outcome, detail, fix }: FailureRow): [string, JSX.Element] {
  const [kind = "", ...name] = subject.split(" ");
  return [
    kind,
    <>
      {name.join(" ")}: <strong>{outcome}</strong>
      {detail && ` (${detail})`}
      {fix && <br />}
      {fix && `Fix: ${fix}`}
    </>,
  ];
}
