import { invalid } from "@creel/shared/errors";
import type { Model } from "./model.ts";
import { didYouMean } from "./problems.ts";

/** Applies `--scale SERVICE=NUMBER` options to the model. */
export function applyScale({ services }: Model, options: string[] = []): void {
  for (const option of options) {
    const [, key = "", count] = /^(.+)=(\d{1,9})$/.exec(option) ?? [];
    if (count === undefined) throw invalid(`--scale ${option}: write SERVICE=NUMBER`);
    const service = Object.hasOwn(services, key) ? services[key] : undefined;
    const known = Object.keys(services);
    if (!service)
      throw invalid(
        `--scale ${option}: the stack has no service ${key}; ${didYouMean(key, known) || `it has ${known.join(", ")}`}`,
      );
    if (service.deploy?.mode?.startsWith("global"))
      throw invalid(`--scale ${option}: ${key} has one task on each node`);
    service.deploy = { ...service.deploy, replicas: Number(count) };
  }
}
