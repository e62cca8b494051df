// Which services a service needs at run time, as far as its configuration says.
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { contentOf, currentDeployment, deploymentsOf } from "@creel/shared/kinds/deployment";
import { nameCandidates } from "@creel/shared/route-labels";
import { type StoreView, stackOf } from "../store/mod.ts";

/** `postgres://user@db/name`, `db:5432` and `DB_HOST=db` */
const HOSTS =
  /(?:\/\/(?:[^\s/@]*@)?)([\w.-]+)|(?<![\w.-])([\w.-]+):\d|(?:host|hostname|addr|server)=([\w.-]+)/gi;

/** The related services that it needs, directly or through others. */
export function requiredServices(view: StoreView, service: Service): Service[] {
  const found = new Map([[service.id, service]]);
  for (const each of found.values())
    for (const other of directlyRequired(view, each)) found.set(other.id, other);
  return [...found.values()].filter((other) => other.id !== service.id && areRelated(service, other));
}

/** Whether the two are in one stack, or on a common network. */
export function areRelated(a: Service, b: Service): boolean {
  if (a.id === b.id || (stackOf(a) !== undefined && stackOf(a) === stackOf(b))) return true;
  return a.spec.task.networks.some(({ target }) =>
    b.spec.task.networks.some((other) => other.target === target),
  );
}

/** Those in `depends_on`, and those that its environment or arguments name as hosts. `required: false` overrides both. */
function directlyRequired(view: StoreView, service: Service): Service[] {
  const stack = stackOf(service);
  const deployment =
    currentDeployment(view, stack) ??
    deploymentsOf(view, stack).findLast(({ state }) => state === "completed");
  const { services } = contentOf(view, deployment?.content ?? "");
  const declared = services.find(({ spec }) => spec.name === service.spec.name)?.dependsOn ?? [];
  return [...declared.map((each) => each.service), ...namedHosts(service.spec)]
    .filter((name) => !declared.some((each) => each.service === name && each.optional))
    .flatMap((name) => view.serviceByName(name) ?? [])
    .filter((other) => areRelated(service, other));
}

function namedHosts(spec: ServiceSpec): string[] {
  const { env, command, args } = spec.task.container;
  return [...env, ...command, ...args]
    .flatMap((text) => [...text.matchAll(HOSTS)])
    .flatMap(([, ofUrl, withPort, ofVariable]) =>
      nameCandidates(spec, ofUrl ?? withPort ?? ofVariable ?? ""),
    );
}
