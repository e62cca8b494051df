/** Long work is a list of these: a deployment, a backup, a restore, a move. */
export interface Step<Subject, Work extends unknown[], Result, Line = string> {
  /** What it does. This changes nothing in the cluster. */
  describe(subject: Subject): Line[];
  /** It may be run again, as by a new leader or a repeated command, and then does what is left. */
  run(...work: Work): Result;
}

/** The plan of long work: what its steps describe. */
export function planOf<Subject, Line>(
  steps: readonly Step<Subject, never, unknown, Line>[],
  subject: Subject,
): Line[] {
  return steps.flatMap((step) => step.describe(subject));
}
