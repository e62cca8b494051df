// Earlier releases accepted invalid values for some compose keys, so such values are ignored instead of rejected. That is
// unsafe if a running service relies on the key: a typo would let new code run without its migration, or outside its VPN.

import type { RunOptions } from "@creel/shared/api/task-options";
import { invalid } from "@creel/shared/errors";
import { factsIn } from "@creel/shared/service-facts";
import { clusterName } from "../../../compose/convert/names.ts";
import { dependenciesOf } from "../../../compose/dependencies.ts";
import type { StackObjects } from "../../../compose/existing.ts";
import type { LoadedStack } from "../../../compose/load.ts";
import type { Context } from "../../../context.ts";

const RUN_OPTIONS_BY_KEY: Record<string, (keyof RunOptions)[]> = {
  post_start: ["PostStart"],
  pre_stop: ["PreStop"],
  network_mode: ["NetworkOf", "NoNetwork"],
  pid: ["PidOf"],
  ipc: ["IpcOf"],
};

/** Throws if ignoring a key would remove a dependency, hook or shared namespace from a deployed service. */
export async function checkIgnoredKeys(
  { client }: Context,
  stack: string,
  { model, ignored }: LoadedStack,
  keys: string[],
  { services }: StackObjects,
): Promise<void> {
  if (ignored.size === 0) return;
  const history = await client.call("GET /creel/deployments", { query: { stack } });
  const steps = history.filter(({ State }) => State !== "failed").flatMap(({ Steps }) => Steps);
  const keysInUse = (key: string): string[] => {
    const name = clusterName(stack, key);
    const options = services.find(({ Spec }) => Spec.Name === name)?.Spec.TaskTemplate.ContainerSpec
      .RunOptions;
    const deployedDependencies = steps.find(({ Service }) => Service === name)?.DependsOn ?? [];
    const service = model.services[key]!;
    const { depends_on = {}, pre_start } = service;
    const hooks = services
      .filter(({ Spec }) => factsIn(Spec.Labels).preStartOf === name)
      .map(({ Spec }) => Spec.Name);
    const declaredDependencies = [...dependenciesOf(service, model.services).keys()].map((other) =>
      clusterName(stack, other),
    );
    // stack files for Swarm have cycles, but no conditions
    const conditions = Object.keys(depends_on).filter(
      (other) =>
        (depends_on[other]?.condition ?? "service_started") !== "service_started" &&
        Object.hasOwn(model.services, other),
    );
    const losesDependency = deployedDependencies.some(
      (other) => !hooks.includes(other) && !declaredDependencies.includes(other),
    );
    return [
      ...Object.entries(RUN_OPTIONS_BY_KEY).flatMap(([each, all]) =>
        all.some((option) => options?.[option]) ? each : [],
      ),
      ...(hooks.length > 0 && !pre_start ? ["pre_start"] : []),
      ...(losesDependency ? ["depends_on"] : []),
      ...conditions
        .filter((other) => deployedDependencies.includes(clusterName(stack, other)))
        .map((other) => `depends_on.${other}`),
    ];
  };
  const lost = keys.flatMap((key) =>
    keysInUse(key).flatMap((each) => ignored.get(`services.${key}.${each}`) ?? []),
  );
  if (lost.length > 0)
    throw invalid(
      [
        ...lost,
        "Nothing was changed, because the running stack relies on this setting: correct or remove it",
      ].join("\n"),
    );
}
