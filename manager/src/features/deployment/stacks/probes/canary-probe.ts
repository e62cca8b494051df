import type { Millis } from "@creel/shared";
import { LATENCY_BOUNDS } from "@creel/shared/api/http-routes";
import type { Rollout, VersionCounts, VersionFigures } from "@creel/shared/gen/cluster/v1/probation.ts";
import { isDown } from "../../../../state/store/mod.ts";
import { judgeCanary } from "./canary-judge.ts";
import type { ProbeContext } from "./probe.ts";
import type { RolloutState } from "./task-check.ts";

const JUDGE_MS = 2_000;
/** Figures are only for people, and each is a write to the Raft log. */
const FIGURES_MS = 15_000;

/** Compares the visitors' requests to both versions of a service with a canary. */
export class CanaryProbe {
  readonly #context: ProbeContext;
  #judgeAt: Millis = 0;

  constructor(context: ProbeContext) {
    this.#context = context;
  }

  /** Returns what is to be stored. */
  async check({ view, rollout, fresh }: RolloutState): Promise<Partial<Rollout>> {
    const { clock, nodes } = this.#context;
    const { plan, figures: stored } = rollout;
    if (plan.canary?.percent === undefined || clock.now() < this.#judgeAt) return {};
    this.#judgeAt = clock.now() + JUDGE_MS;
    const traffic = await nodes.countCanary(
      view.nodes().filter((node) => !isDown(node)),
      plan.canary.id,
    );
    const counts = traffic.services.get(rollout.id);
    if (!counts) return {};
    const figures = { at: clock.now(), old: figuresOf(counts.old), fresh: figuresOf(counts.canary) };
    const text = judgeCanary(counts);
    if (text) return { figures, fault: { taskId: fresh[0]?.id ?? "", text } };
    const isSame = (["old", "fresh"] as const).every(
      (version) =>
        figures[version].requests === stored?.[version]?.requests &&
        figures[version].errors === stored[version].errors,
    );
    return isSame || figures.at < (stored?.at ?? -Infinity) + FIGURES_MS ? {} : { figures };
  }
}

function figuresOf({ requests, errors, latencies }: VersionCounts): VersionFigures {
  return { requests, errors, medianMs: quantileMs(latencies, 0.5), p95Ms: quantileMs(latencies, 0.95) };
}

/** Interpolates within the histogram's bucket, as Prometheus does. Undefined if it is empty. */
function quantileMs(buckets: number[], quantile: number): number | undefined {
  let rank = quantile * buckets.reduce((sum, count) => sum + count, 0);
  for (const [i, count] of buckets.entries()) {
    const lower = LATENCY_BOUNDS[i - 1] ?? 0;
    if (count > 0 && rank <= count)
      return 1000 * (lower + (((LATENCY_BOUNDS[i] ?? lower) - lower) * rank) / count);
    rank -= count;
  }
  return undefined;
}
