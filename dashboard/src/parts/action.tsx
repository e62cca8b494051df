import type { Action, PlannedChange } from "@creel/shared/api/dashboard";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { type ApiError, apply, plan } from "../api.ts";
import { isLive } from "../cluster.ts";
import { Note } from "./basics.tsx";
import { Plan } from "./plan.tsx";

const TITLES: Record<Action["Kind"], string> = {
  scale: "Scale",
  restart: "Restart",
  rollback: "Roll back",
  "rollback-stack": "Roll back",
  cancel: "Cancel deployment",
  "kill-jobs": "Kill jobs",
  run: "Run",
  drain: "Drain",
  activate: "Activate",
  backup: "Back up",
  restore: "Restore",
};
const TYPING_MS = 200;

interface ActionProps {
  action: Action;
  /** Of the service, stack or node. */
  name: string;
}

/** A button that shows its action's plan and asks for confirmation. */
export function ActionButton(props: ActionProps) {
  const [isOpen, setOpen] = useState(false);
  const title = TITLES[props.action.Kind];
  return (
    <>
      <button
        type="button"
        aria-label={`${title} ${props.name}`}
        disabled={!isLive()}
        onClick={() => setOpen(true)}
      >
        {title}
      </button>
      {isOpen && <ActionDialog {...props} close={() => setOpen(false)} />}
    </>
  );
}

function ActionDialog({ action: first, name, close }: ActionProps & { close(): void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [replicas, setReplicas] = useState(String(first.Replicas ?? ""));
  const [attempt, setAttempt] = useState(0);
  const [planned, setPlanned] = useState<Partial<PlannedChange> & { error?: string; of?: string }>({});
  const [outcome, setOutcome] = useState<{ isBusy?: boolean; error?: string; warnings?: string[] }>({});
  const title = TITLES[first.Kind];
  const action: Action =
    first.Kind === "scale" ? { ...first, Replicas: replicas === "" ? -1 : Number(replicas) } : first;
  const wanted = `${replicas} ${attempt}`;
  useLayoutEffect(() => dialog.current!.showModal(), []);
  useEffect(() => {
    let isCurrent = true;
    const ask = async () => {
      const result = await plan(action).catch((error: Error) => ({ error: error.message }));
      if (isCurrent) setPlanned({ ...result, of: wanted });
    };
    const timer = setTimeout(ask, planned.of === undefined ? 0 : TYPING_MS);
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [wanted]);
  const isReady =
    isLive() &&
    planned.of === wanted &&
    planned.Version !== undefined &&
    !outcome.isBusy &&
    !outcome.warnings;

  async function submit(event: Event): Promise<void> {
    event.preventDefault();
    if (!isReady) return;
    setOutcome({ isBusy: true });
    try {
      const { Warnings } = await apply({ ...action, Version: planned.Version });
      const news = Warnings.filter((warning) => !planned.Plan?.Warnings.includes(warning));
      if (news.length === 0) dialog.current?.close();
      else setOutcome({ warnings: news });
    } catch (error) {
      const { message, status } = error as ApiError;
      const isStale = status === 412;
      setOutcome({
        error: isStale
          ? `${name} has changed in the meantime, so nothing was done. This is the new plan.`
          : message,
      });
      setAttempt(attempt + 1);
    }
  }

  return (
    <dialog ref={dialog} aria-labelledby="action-title" onClose={close}>
      <form onSubmit={submit}>
        <h2 id="action-title">
          {title} {name}
        </h2>
        {first.Kind === "scale" && (
          <label class="field">
            Replicas
            <input
              type="number"
              min="0"
              step="1"
              required
              value={replicas}
              onInput={(event) => setReplicas(event.currentTarget.value)}
            />
          </label>
        )}
        <div class="plan" aria-live="polite" aria-busy={planned.of !== wanted}>
          {planned.Plan ? (
            <Plan plan={planned.Plan} />
          ) : (
            <p class={planned.error ? "failure" : planned.Text ? "" : "muted"}>
              {planned.error ?? planned.Text ?? "Planning…"}
            </p>
          )}
          {outcome.error && <p class="failure">{outcome.error}</p>}
          <Note>{outcome.warnings && `Done. ${outcome.warnings.join(" ")}`}</Note>
        </div>
        <div class="buttons">
          <button type="button" onClick={() => dialog.current!.close()}>
            {outcome.warnings || first.Kind === "cancel" ? "Close" : "Cancel"}
          </button>
          <button type="submit" class="primary" disabled={!isReady}>
            {planned.Plan?.Fits === false ? `${title} anyway` : title}
          </button>
        </div>
      </form>
    </dialog>
  );
}
