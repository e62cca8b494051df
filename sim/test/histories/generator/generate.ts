import { parseHistory, type Step } from "../history.ts";
import { fillNodes } from "./capacity.ts";
import { Draft, type Weighted } from "./draft.ts";
import { REQUEST_STEPS } from "./requests.ts";
import { createService, labelZones, NODE_STEPS, SERVICE_STEPS } from "./services.ts";
import { createStack, DATA_STEPS, STACK_STEPS, tryCanary } from "./stack.ts";

const DRAWS = 6;

const from = (weight: number, steps: Weighted[]): Weighted => [weight, (d) => d.draw(steps)];

/** Each history favours one subject, so that its few steps meet each other. */
const SUBJECTS: { managers: number; begin(d: Draft): void; steps: Weighted[]; end?(d: Draft): void }[] = [
  {
    managers: 1,
    begin: createService,
    steps: [from(4, SERVICE_STEPS), from(1, NODE_STEPS)],
    end: fillNodes,
  },
  {
    managers: 1,
    begin: (d) => createStack(d, false),
    steps: [from(2, STACK_STEPS), from(3, SERVICE_STEPS), from(2, NODE_STEPS)],
  },
  {
    managers: 1,
    begin: (d) => createStack(d, false),
    steps: [from(8, STACK_STEPS), from(1, NODE_STEPS)],
  },
  {
    managers: 1,
    begin: (d) => createStack(d, true),
    steps: [from(4, DATA_STEPS), from(1, STACK_STEPS), from(2, NODE_STEPS)],
  },
  {
    managers: 3,
    begin: createService,
    steps: [from(7, REQUEST_STEPS), from(1, SERVICE_STEPS)],
  },
];

/** The history of a seed. Any five seeds in a row cover all subjects. */
export function generateHistory(seed: number): Step[] {
  const { managers, begin, steps, end } = SUBJECTS[seed % SUBJECTS.length]!;
  const draft = new Draft(seed, managers);
  if (draft.chance(0.6)) labelZones(draft);
  begin(draft);
  for (let i = 0; i < DRAWS; i++) draft.draw(steps);
  if (draft.keys.has("web") && draft.chance(0.4)) tryCanary(draft, [...steps, from(5, NODE_STEPS)]);
  end?.(draft);
  return parseHistory(draft.lines.join("\n"));
}
