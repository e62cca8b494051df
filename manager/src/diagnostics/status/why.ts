import type { Why, WhyCause } from "@creel/shared";
import type { Subject } from "@creel/shared/api/status";
import { newCause } from "../causes/format.ts";
import type { Health } from "./health.ts";
import { risksOf } from "./risks.ts";

/** Adds the problems and risks that `creel status` reports for the object and its routes, skipping duplicates. */
export function withStatus(why: Why, { view, now, sources, problems: detected }: Health): Why {
  const concerns = ({ Kind, ID }: Subject): boolean =>
    ID === why.id && (Kind === why.kind || Kind === "route");
  const problems = detected
    .filter(({ Subject, Severity }) => concerns(Subject) && Severity !== "pending")
    .flatMap(({ Summary, causes, since }) =>
      [Summary, ...causes()].map((text) => newCause("problem", since, text)),
    );
  const risks = risksOf(view, sources, now)
    .filter(({ Subject }) => concerns(Subject))
    .map(({ Summary }) => newCause("risk", 0, Summary));
  const causes: WhyCause[] = [...why.causes];
  for (const cause of [...problems, ...risks])
    if (cause.text !== why.summary && !causes.some(({ text }) => cause.text.endsWith(text)))
      causes.push(cause);
  return { ...why, causes };
}
