// npm run acceptance: see README.md.
import { randomInt } from "node:crypto";
import { parseArgs } from "node:util";
import "../../tools/src/servers.ts";
import { APPLICATIONS } from "./apps/all.ts";
import { drawSteps, eventsFor, parseSteps } from "./events/table.ts";
import { type RunOptions, runAcceptance } from "./run.ts";

const USAGE =
  "npm run acceptance -- [--seed N] [--minutes M] [--app NAME] [--nodes 1|3] [--debian 12|13] [--events A,B+C] [--probation TIME] [--keep-going]";

// The labs' fixture shortens the probation for other tests. This suite must see what users get.
delete process.env.CREEL_PROBATION;

function plan(): RunOptions[] {
  const text = { type: "string" } as const;
  const { values } = parseArgs({
    options: {
      seed: text,
      minutes: text,
      app: text,
      nodes: text,
      debian: text,
      events: text,
      probation: text,
      help: { type: "boolean" },
      "keep-going": { type: "boolean" },
    },
  });
  if (values.help) {
    console.log(`Usage: ${USAGE}`);
    process.exit(0);
  }
  if (!/^\d+(ms|s|m)$/.test(values.probation ?? "0s"))
    throw new Error("--probation must be a duration such as 5s");
  const seed = Number(values.seed ?? randomInt(1_000_000));
  const minutes = Number(values.minutes ?? 40);
  const apps = APPLICATIONS.filter(({ name }) => name === (values.app ?? name));
  const sizes = [1, 3].filter((nodes) => nodes === Number(values.nodes ?? nodes));
  if (!Number.isSafeInteger(seed)) throw new Error("--seed must be a whole number");
  if (!(minutes > 0)) throw new Error("--minutes must be a positive number");
  if (apps.length === 0)
    throw new Error(`--app must be one of ${APPLICATIONS.map(({ name }) => name).join(", ")}`);
  if (sizes.length === 0) throw new Error("--nodes must be 1 or 3");
  const debian = ([12, 13] as const).find((release) => String(release) === values.debian);
  if (values.debian !== undefined && !debian) throw new Error("--debian must be 12 or 13");
  if (values.events === undefined) console.log(`seed ${seed}`);
  return apps.flatMap((app) =>
    sizes.map((nodes) => {
      const events = eventsFor(app, nodes, debian !== undefined);
      const run = { app, nodes, debian, probation: values.probation, keepGoing: values["keep-going"] };
      if (values.events !== undefined) return { ...run, steps: parseSteps(events, values.events) };
      // Each combination has its own sequence, which --app and --nodes do not change.
      const steps = drawSteps(events, seed * 100 + APPLICATIONS.indexOf(app) * 4 + nodes);
      return { ...run, steps, minutes: minutes / apps.length / sizes.length };
    }),
  );
}

let runs: RunOptions[];
try {
  runs = plan();
} catch (error) {
  console.error(`${(error as Error).message}\nUsage: ${USAGE}`);
  process.exit(2);
}

const interrupt = new AbortController();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"])
  process.on(signal, () => {
    console.error("Stopping, and removing the lab…");
    interrupt.abort();
  });
const summary: string[] = [];
for (const run of runs) {
  const title = `${run.app.name}, --nodes ${run.nodes}`;
  try {
    const { failures, known, logs } = await runAcceptance({ ...run, signal: interrupt.signal });
    summary.push(failures.length > 0 ? `FAILED ${title}; logs in ${logs}` : `passed ${title}`);
    for (const { invariant, events, message } of failures)
      summary.push(`  ${invariant}, in ${events.join("+")}: ${message}`);
    for (const subject of known) summary.push(`  known failure: ${subject}`);
  } catch (error) {
    if (interrupt.signal.aborted) process.exit(130);
    console.error(error);
    summary.push(`FAILED ${title}: ${(error as Error).message}`);
  }
}
console.log(`\n${summary.join("\n")}`);
process.exit(summary.some((line) => line.startsWith("FAILED")) ? 1 : 0);
