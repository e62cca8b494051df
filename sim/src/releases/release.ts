import type { StoreView } from "@creel/manager";
import { Deploy, type Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf } from "@creel/shared/kinds/deployment";
import type { World } from "../world.ts";

export const STACK = "shop";
export const WEB = `${STACK}_web`;
export const WORKER = `${STACK}_worker`;
/** A container of this image exits `ms` after it starts. */
export const LATE = { name: "late", ms: 8_000 };
/** How long a service may go without progress. */
const TIMEOUT_MS = 60_000;

const GOOD = "web";
/** The faulty images for each service; see engine.ts and proxy.ts. */
const BAD = {
  web: ["absent", "broken", LATE.name, "deaf", "faulty", "flaky"],
  worker: ["absent", "broken", LATE.name],
};

/** One version of the stack: the images of a site, and of a worker that depends on it. */
export interface Release {
  web: string;
  worker: string;
}

export const goodRelease = (number: number): Release => ({
  web: `${GOOD}:${number}`,
  worker: `${GOOD}:${number}`,
});

export function badRelease(world: World, number: number): Release {
  const service = world.chance(0.75) ? "web" : "worker";
  return { ...goodRelease(number), [service]: `${world.pick(BAD[service])}:${number}` };
}

export const isGood = ({ web, worker }: Release): boolean => web.startsWith(GOOD) && worker.startsWith(GOOD);

export const releaseText = ({ web, worker }: Release): string => `${web} with the worker ${worker}`;

/** The release that a deployment deploys. */
export function releaseOf(view: StoreView, { content }: Deployment): Release {
  const imageOf = (name: string) =>
    contentOf(view, content).services.find(({ spec }) => spec?.name === name)?.spec?.task?.container?.image ??
    "";
  return { web: imageOf(WEB), worker: imageOf(WORKER) };
}

/** The request that `creel up` would send. */
export function deployOf({ web, worker }: Release): Deploy {
  const labels = { "com.docker.stack.namespace": STACK };
  const route = { "creel.http.hosts": "shop.internal", "creel.http.port": "80", "creel.http.https": "off" };
  const spec = (name: string, image: string, replicas: number, more = {}) => ({
    name,
    labels: { ...labels, ...more },
    mode: { $case: "replicated", value: { replicas } } as const,
    task: { container: { image, stopGracePeriod: 5_000 } },
  });
  const services = [
    { spec: spec(WEB, web, 2, route) },
    { spec: spec(WORKER, worker, 1), dependsOn: [{ service: WEB, condition: "started" as const }] },
  ];
  return Deploy.fromPartial({ stack: STACK, timeout: TIMEOUT_MS, content: { services } });
}
