import type { PlannedAction, PlanResponse, ServicePlan } from "@creel/shared/api/plan";
import { count, plural } from "../format.ts";
import { Note } from "./basics.tsx";

const WORDS: Record<PlannedAction, [text: string, tone: string]> = {
  create: ["created", "good"],
  replace: ["replaced", "busy"],
  move: ["moved", "busy"],
  stop: ["stopped", "warn"],
  wait: ["unschedulable", "bad"],
  keep: ["kept", "idle"],
};
const MAX_SERVICES = 20;
const MAX_TASKS = 8;

/** Shows the output of `creel plan`. */
export function Plan({ plan: { Services, Fits, WithoutANode, Complete, Warnings } }: { plan: PlanResponse }) {
  const losses = WithoutANode.Losses.map(({ Node }) => Node.Hostname);
  return (
    <>
      {Services.length === 0 && <p>No task would change.</p>}
      {Services.slice(0, MAX_SERVICES).map((service) => (
        <ServiceChanges key={service.ID} service={service} />
      ))}
      {Services.length > MAX_SERVICES && (
        <p class="muted">and {plural(Services.length - MAX_SERVICES, "more service")}</p>
      )}
      <p class="verdicts">
        <span class={`state ${Fits ? "good" : "bad"}`}>{Fits ? "All tasks fit" : "Not all tasks fit"}</span>
        {Fits && losses.length === 0 && <span class="state good">even if any one node fails</span>}
      </p>
      <Note>
        {Fits &&
          losses.length > 0 &&
          `If ${losses.slice(0, 3).join(" or ")} fails, some tasks cannot run elsewhere.`}
      </Note>
      <Note>{!Complete && "The plan is incomplete: the change takes longer than it can simulate."}</Note>
      {Warnings.map((warning) => (
        <Note key={warning}>{warning}</Note>
      ))}
    </>
  );
}

/** What a service's rollback changes in its spec. */
export function Differences({ lines }: { lines: string[] }) {
  return (
    <div>
      <strong>Back to the version before the last change</strong>
      {lines.map((line) => (
        <p key={line}>{line}</p>
      ))}
      {lines.length === 0 && <p>Its settings are the same. The values of secrets and configs may differ.</p>}
    </div>
  );
}

function ServiceChanges({ service: { Name, Counts, Tasks } }: { service: ServicePlan }) {
  const counts = Object.entries(WORDS).flatMap(([action, [text]]) =>
    Counts[action] ? `${count(Counts[action])} ${text}` : [],
  );
  const changed = Tasks.filter(({ Action }) => Action !== "keep").sort(
    (a, b) => Number(b.Action === "wait") - Number(a.Action === "wait"),
  );
  return (
    <div>
      <p>
        <strong>{Name}</strong>: {counts.join(", ") || "no tasks"}
      </p>
      <ul>
        {changed.slice(0, MAX_TASKS).map(({ Action, Slot, Node, From, Reason }, i) => (
          <li key={i}>
            <span class={`state ${WORDS[Action][1]}`}>{WORDS[Action][0]}</span>
            <span>
              {Name}.{Slot ?? (Node ?? From)?.Hostname ?? 0}
            </span>
            <span class="muted">
              {Reason ?? [From?.Hostname, Node?.Hostname].filter(Boolean).join(" → ")}
            </span>
          </li>
        ))}
        {changed.length > MAX_TASKS && <li class="muted">…</li>}
      </ul>
    </div>
  );
}
