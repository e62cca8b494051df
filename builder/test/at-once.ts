import type { Steps } from "@creel/shared";
import { parseDockerfile as parseInSteps } from "../src/parse/dockerfile.ts";

/** Runs all steps without a pause. */
export function atOnce<T>(steps: Steps<T>): T {
  for (;;) {
    const result = steps.next();
    if (result.done) return result.value;
  }
}

export const parseDockerfile = (...args: Parameters<typeof parseInSteps>) => atOnce(parseInSteps(...args));
