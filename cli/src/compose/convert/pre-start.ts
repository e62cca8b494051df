// The hooks of `pre_start` become jobs that their service waits for.

import { labelsFor } from "@creel/shared/service-facts";
import { STACK_LABEL } from "@creel/shared/stack";
import { policyOfSpec } from "../../policy.ts";
import type { Model, PreStartHook } from "../model.ts";
import type { DeployedService } from "./deployment.ts";
import { clusterName } from "./names.ts";
import { IMAGE, type StackServiceSpec } from "./specs.ts";
import { escapeUnlessTemplate } from "./text.ts";

/** `ownImage` is set if the hook overrides the service's image. */
export type PreStartJob = DeployedService & { ownImage: string | undefined };

/** The jobs of a service's hooks, in their order. The service is changed to wait for them, and to restart when one changes. */
export function takePreStartJobs(service: DeployedService, model: Model, stack: string): PreStartJob[] {
  return (model.services[service.key]!.pre_start ?? []).map((hook, i) => {
    const Spec = jobSpec(clusterName(stack, `${service.key}-pre-start-${i + 1}`), service.Spec, hook);
    const job = {
      ...service,
      Spec,
      MayKeepRunning: false,
      MayEnd: false,
      ExposedPorts: undefined,
      Ignored: [],
      DroppedIsolation: [],
      ownImage: hook.image,
    };
    service.DependsOn = [
      ...(service.DependsOn ?? []),
      { Service: Spec.Name, Condition: "completed", Restart: true },
    ];
    return job;
  });
}

/** As with docker compose, a hook has the service's variables, files and networks, but neither its limits nor its entrypoint. */
function jobSpec(Name: string, service: StackServiceSpec, hook: PreStartHook): StackServiceSpec {
  const { ContainerSpec: container, Networks, Placement, LogDriver } = service.TaskTemplate;
  const { Image, Mounts, SentFiles, Secrets, Configs, Hosts, DNSConfig } = structuredClone(container);
  const { NoNetwork, NetworkOf, Links, ApiSocket } = container.RunOptions ?? {};
  const stackLabels = Object.entries(service.Labels).filter(([name]) => [STACK_LABEL, IMAGE].includes(name));
  const hookVariables = Object.entries(hook.environment ?? {}).filter(([, value]) => value !== null);
  const inherited = container.Env?.filter(
    (line) => !hookVariables.some(([name]) => line.split("=")[0] === name),
  );
  const isPerNode = "Global" in service.Mode || "GlobalJob" in service.Mode;
  return {
    Name,
    Labels: {
      ...Object.fromEntries(stackLabels),
      ...(hook.image && { [IMAGE]: hook.image }),
      ...(policyOfSpec(service).data.isCache && { "creel.volumes": "anywhere" }),
      ...labelsFor({ isImpliedJob: true, preStartOf: service.Name }),
    },
    Mode: isPerNode ? { GlobalJob: {} } : { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } },
    TaskTemplate: {
      ContainerSpec: {
        ...{ Image, Mounts, SentFiles, Secrets, Configs, Hosts, DNSConfig },
        Labels: { [STACK_LABEL]: service.Labels[STACK_LABEL] ?? "" },
        Args: hook.command,
        Env: [...(inherited ?? []), ...hookVariables.map((pair) => escapeUnlessTemplate(pair.join("=")))],
        User: hook.user ?? (hook.image ? undefined : container.User),
        Dir: hook.working_dir ?? container.Dir,
        Privileged: hook.privileged,
        Healthcheck: { Test: ["NONE"] },
        RunOptions: { NoNetwork, NetworkOf, Links, ApiSocket },
      },
      RestartPolicy: { Condition: "none" },
      Networks: Networks.map(({ Target }) => ({ Target })),
      Placement,
      LogDriver,
    },
  };
}
