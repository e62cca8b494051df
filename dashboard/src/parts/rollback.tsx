import type { Action, PlannedChange } from "@creel/shared/api/dashboard";

export type RollbackAnswers = Pick<Action, "Values" | "AcceptLosses">;

interface RollbackQuestionsProps {
  plan: NonNullable<PlannedChange["Plan"]>;
  answers: RollbackAnswers;
  answer(answers: RollbackAnswers): void;
}

/** Asks what a stack's rollback does with changed values, and offers to accept each loss that it would avoid. */
export function RollbackQuestions({
  plan: { Rollback, Losses = [] },
  answers,
  answer,
}: RollbackQuestionsProps) {
  if (!Rollback) return null;
  const { Values, AcceptLosses = [] } = answers;
  const all = [...Rollback.Avoided, ...Losses.filter(({ Kind }) => Kind !== "value")];
  const losses = [...new Map(all.map(({ Name, Text }) => [Name, Text]))].sort();
  const toggle = (name: string): void => {
    const others = AcceptLosses.filter((each) => each !== name);
    answer({ ...answers, AcceptLosses: AcceptLosses.includes(name) ? others : [...others, name] });
  };
  return (
    <>
      {Rollback.ChangedValues.length > 0 && (
        <>
          <p>
            These values have changed since deployment {Rollback.To}: {Rollback.ChangedValues.join(", ")}
          </p>
          <label class="field">
            Values
            <select
              required
              value={Values ?? ""}
              onChange={(event) =>
                answer({ ...answers, Values: (event.currentTarget.value || undefined) as Action["Values"] })
              }
            >
              <option value="">Choose…</option>
              <option value="keep">Keep today's values</option>
              <option value="restore">Restore the old values</option>
            </select>
          </label>
        </>
      )}
      {losses.map(([name, text]) => (
        <p key={name}>
          <label>
            <input type="checkbox" checked={AcceptLosses.includes(name)} onChange={() => toggle(name)} />{" "}
            Accept that {text}
          </label>
        </p>
      ))}
    </>
  );
}
