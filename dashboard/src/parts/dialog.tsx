// An action's dialog shows its plan, applies that plan, and then follows the work that this has started.
import type { Action, AppliedChange, PlannedChange } from "@creel/shared/api/dashboard";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { href } from "../address.ts";
import { type ApiError, apply, plan } from "../api.ts";
import { isLive } from "../cluster.ts";
import { withLocalTimes } from "../format.ts";
import { Note } from "./basics.tsx";
import { Differences, Plan } from "./plan.tsx";
import { DrainProgress, OperationProgress } from "./progress.tsx";
import { BackupChoice, RestoreSources } from "./restore.tsx";
import { type RollbackAnswers, RollbackQuestions } from "./rollback.tsx";

export const TITLES: Record<Action["Kind"], string> = {
  scale: "Scale",
  restart: "Restart",
  rollback: "Roll back",
  "rollback-stack": "Roll back",
  promote: "Promote",
  "change-share": "Change share",
  "rollback-canary": "Roll back",
  cancel: "Cancel deployment",
  "kill-jobs": "Kill jobs",
  run: "Run",
  drain: "Drain",
  "cancel-drain": "Cancel",
  activate: "Activate",
  backup: "Back up",
  restore: "Restore",
};
/** The number that an action asks for. */
const NUMBER_FIELDS: Partial<
  Record<Action["Kind"], { key: "Replicas" | "Percent"; label: string; step: number; max?: number }>
> = {
  scale: { key: "Replicas", label: "Replicas", step: 1 },
  "change-share": { key: "Percent", label: "Percent of the visitors", step: 0.01, max: 100 },
};
const TYPING_MS = 200;

export interface ActionProps {
  action: Action;
  /** Of the service, stack or node. */
  name: string;
}

type Planned = Partial<PlannedChange> & { error?: string };

/** The action's plan. It is requested again when the action or `attempt` changes. */
function usePlan(action: Action, attempt: number): Planned & { isCurrent: boolean } {
  const wanted = JSON.stringify([action, attempt]);
  const [planned, setPlanned] = useState<Planned & { of?: string }>({});
  useEffect(() => {
    let isWanted = true;
    const ask = async () => {
      const result = await plan(action).catch((error: Error) => ({ error: error.message }));
      if (isWanted) setPlanned({ ...result, of: wanted });
    };
    const timer = setTimeout(ask, planned.of === undefined ? 0 : TYPING_MS);
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [wanted]);
  return { ...planned, isCurrent: planned.of === wanted };
}

export function ActionDialog({ action: first, name, close }: ActionProps & { close(): void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const field = NUMBER_FIELDS[first.Kind];
  const [typed, setTyped] = useState(String((field && first[field.key]) ?? ""));
  const [Snapshot, setSnapshot] = useState<string>();
  const [answers, setAnswers] = useState<RollbackAnswers>({});
  const [attempt, setAttempt] = useState(0);
  /** Set once the action has been sent, after which it cannot be withdrawn. */
  const [outcome, setOutcome] = useState<{ isBusy?: boolean; error?: string; applied?: AppliedChange }>();
  const { Kind, ID } = first;
  const action = {
    ...first,
    ...answers,
    Snapshot,
    ...(field && { [field.key]: Number(typed || -1) }),
  };
  const planned = usePlan(action, attempt);
  const applied = outcome?.applied;
  const isReady =
    isLive() && planned.isCurrent && planned.Version !== undefined && !outcome?.isBusy && !applied;
  useLayoutEffect(() => dialog.current!.showModal(), []);

  async function submit(event: Event): Promise<void> {
    event.preventDefault();
    if (!isReady) return;
    setOutcome({ isBusy: true });
    try {
      const result = await apply({ ...action, Version: planned.Version });
      const Warnings = result.Warnings.filter((warning) => !planned.Plan?.Warnings.includes(warning));
      if (Warnings.length > 0 || result.Procedure || result.Operations)
        setOutcome({ applied: { ...result, Warnings } });
      else if (dialog.current) {
        if (result.Deployment) location.hash = href("deployments", ID, String(result.Deployment));
        dialog.current.close();
      }
    } catch (error) {
      const { message, status } = error as ApiError;
      // Only an outdated plan is replaced. After another error the action may have been applied, and its plan works once.
      if (status !== 412) return setOutcome({ error: message });
      setOutcome({
        error: "The plan was out of date, so nothing was done. Check the new plan above.",
      });
      setAttempt(attempt + 1);
    }
  }

  return (
    <dialog ref={dialog} aria-labelledby="action-title" onClose={close}>
      <form onSubmit={submit}>
        <h2 id="action-title">
          {TITLES[Kind]} {name}
        </h2>
        {field && (
          <label class="field">
            {field.label}
            <input
              type="number"
              min="0"
              max={field.max}
              step={field.step}
              required
              disabled={outcome?.isBusy || applied !== undefined}
              value={typed}
              onInput={(event) => setTyped(event.currentTarget.value)}
            />
          </label>
        )}
        {Kind === "restore" && !outcome?.isBusy && !applied && (
          <BackupChoice action={action} choose={setSnapshot} />
        )}
        {planned.Plan && !outcome?.isBusy && !applied && (
          <RollbackQuestions plan={planned.Plan} answers={answers} answer={setAnswers} />
        )}
        <div class="plan" aria-live="polite" aria-busy={!planned.isCurrent}>
          {applied ? <Result action={action} applied={applied} /> : <Preview planned={planned} />}
          {outcome?.error && <p class="failure">{withLocalTimes(outcome.error)}</p>}
        </div>
        <div class="buttons">
          <button type="button" onClick={() => dialog.current!.close()}>
            {outcome || Kind === "cancel" ? "Close" : "Cancel"}
          </button>
          {!applied && (
            <button type="submit" class="primary" disabled={!isReady}>
              {TITLES[Kind]}
              {planned.Plan?.Fits === false && " anyway"}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}

function Preview({ planned }: { planned: Planned }) {
  if (planned.error) return <p class="failure">{withLocalTimes(planned.error)}</p>;
  if (planned.Version === undefined) return <p class="muted">Planning…</p>;
  return (
    <>
      {planned.Text && <p>{planned.Text}</p>}
      {planned.Differences && <Differences lines={planned.Differences} />}
      {planned.Restore && <RestoreSources plan={planned.Restore} />}
      {planned.Plan && <Plan plan={planned.Plan} />}
    </>
  );
}

function Result({ action: { ID }, applied }: { action: Action; applied: AppliedChange }) {
  const { Procedure, Operations, Deployment, Warnings } = applied;
  if (Procedure) return <DrainProgress id={Procedure} nodeId={ID} />;
  if (Operations) return <OperationProgress ids={Operations} volume={ID} />;
  return (
    <>
      <Note>{`${Deployment ? "Started" : "Done"}. ${Warnings.join(" ")}`}</Note>
      {Deployment && <a href={href("deployments", ID, String(Deployment))}>Show the deployment</a>}
    </>
  );
}
