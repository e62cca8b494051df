import type { Problem } from "@creel/shared/api/status";
import { useState } from "preact/hooks";
import { href, hrefOf } from "../address.ts";
import { cluster } from "../cluster.ts";
import { plural, sentence, withLocalTimes } from "../format.ts";
import { useRead } from "../use-read.ts";
import { Card, Note, Time } from "./basics.tsx";
import { Icon } from "./icon.tsx";

const SHOWN = 5;

/** The cluster's problems, excluding pending ones. */
export function problems(): Problem[] {
  return cluster.status!.Problems.filter(({ Severity }) => Severity !== "pending");
}

/** Lists problems with their causes. Consequences are nested under the problem that caused them. */
export function Problems({ all }: { all: Problem[] }) {
  const [isWhole, setWhole] = useState(false);
  const roots = all.filter(({ CausedBy }) => !all.some(({ ID }) => ID === CausedBy));
  if (roots.length === 0) return null;
  return (
    <section class="problems" aria-label="Problems">
      {roots.slice(0, isWhole ? undefined : SHOWN).map((problem) => (
        <ProblemCard
          key={problem.ID}
          problem={problem}
          consequences={all.filter(({ CausedBy }) => CausedBy === problem.ID)}
        />
      ))}
      {!isWhole && roots.length > SHOWN && (
        <button type="button" onClick={() => setWhole(true)}>
          Show {plural(roots.length - SHOWN, "more problem")}
        </button>
      )}
    </section>
  );
}

function ProblemCard({ problem, consequences }: { problem: Problem; consequences: Problem[] }) {
  const { Severity, Subject, Summary, Causes, Since } = problem;
  return (
    <article class={`problem ${Severity === "critical" ? "bad" : "warn"}`}>
      <Icon name="problem" />
      <div>
        <h2>
          <a href={hrefOf(Subject)}>{sentence(Summary)}</a>
        </h2>
        <ul>
          {Causes.map((cause) => (
            <li key={cause}>{withLocalTimes(cause)}</li>
          ))}
          {consequences.slice(0, SHOWN).map((each) => (
            <li key={each.ID}>
              affected: <a href={hrefOf(each.Subject)}>{withLocalTimes(each.Summary)}</a>
            </li>
          ))}
          {consequences.length > SHOWN && <li>affected: {consequences.length - SHOWN} more</li>}
        </ul>
      </div>
      <p class="aside">
        <span>
          {Severity} · <Time at={Since} />
        </span>
        {Subject.Kind === "service" && <a href={href("services", Subject.Name, "logs")}>Logs</a>}
        {problem.Kind === "deployment-failed" && <a href={href("deployments", Subject.Name)}>Deployment</a>}
      </p>
    </article>
  );
}

/** Shows the output of `creel why`. */
export function Why({ kind, id }: { kind: "service" | "task" | "node"; id: string }) {
  const { value, error } = useRead("GET /creel/why", { [kind]: id });
  return (
    <Card title="Why">
      <div class="why">
        <p>{value ? withLocalTimes(value.Summary) : error ? "" : "…"}</p>
        {value && value.Causes.length > 0 && (
          <ul class="timeline">
            {value.Causes.slice(0, 12).map(({ At, Text, Tasks = [], Count = 0 }, i) => (
              <li key={i}>
                <Time at={At} />
                <span>
                  {Tasks.length > 0 && (
                    <strong>{`${Tasks.join(", ")}${Count > Tasks.length ? ` and ${Count - Tasks.length} more` : ""}: `}</strong>
                  )}
                  {withLocalTimes(Text)}
                </span>
              </li>
            ))}
          </ul>
        )}
        <Note>{error}</Note>
      </div>
    </Card>
  );
}
