import type { Canary } from "@creel/shared/api/canaries";
import type { HttpRoute } from "@creel/shared/api/http-routes";
import type { Service } from "@creel/shared/api/services";
import type { Deployment, DeploymentStep } from "@creel/shared/api/stacks";
import type { ServiceVerdict } from "@creel/shared/api/verdicts";
import type { StackState } from "../../src/commands/stack/report/sites.ts";

export const time = (seconds: number): string => new Date(seconds * 1000).toISOString();

export function step(State: DeploymentStep["State"], more: Partial<DeploymentStep> = {}): DeploymentStep {
  return { Service: "web", State, Changes: true, DependsOn: [], ...more };
}

/** Deployment 2 of the stack s, created at 100 s. */
export function deployment(Steps: DeploymentStep[], more: Partial<Deployment> = {}): Deployment {
  return {
    Stack: "s",
    Number: 2,
    Author: "",
    State: "running",
    CreatedAt: time(100),
    Changes: [],
    Warnings: [],
    Steps,
    ...more,
  };
}

/** The service web has 10% of the visitors, and the service worker waits. */
export function canary(more: Partial<Canary> = {}): Canary {
  return {
    State: "holding",
    Percent: 10,
    ServedPercent: 10,
    Services: [{ Name: "web", Replicas: 1 }],
    Waiting: [{ Name: "worker", Reason: "has no route" }],
    ...more,
  };
}

export function verdict(more: Partial<ServiceVerdict> = {}): ServiceVerdict {
  return {
    ID: "web",
    Name: "web",
    Kind: "service",
    State: "converging",
    Desired: 1,
    Ready: 1,
    Completed: 0,
    ...more,
  };
}

/** The service web with the route s.internal. */
export function site(route: Partial<HttpRoute> = {}, more: object = {}): StackState {
  const Labels = { "creel.http.hosts": "s.internal", "creel.http.port": "80" };
  return {
    services: [
      {
        ID: "web",
        Spec: { Name: "web", Labels, TaskTemplate: { ContainerSpec: {} } },
        ...more,
      } as unknown as Service,
    ],
    routes: [
      {
        Host: "s.internal",
        Path: "/",
        ServiceID: "web",
        Tasks: { Serving: 1, Desired: 1 },
        ...route,
      } as HttpRoute,
    ],
  };
}
