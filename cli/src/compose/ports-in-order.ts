import type { StackServiceSpec } from "./convert/specs.ts";

/** A service of the cluster. */
interface Current {
  ID: string;
  Spec: StackServiceSpec;
}
/** The creation of a service, or the update of an existing one. */
interface ServiceChange {
  spec: StackServiceSpec;
  current?: Current;
}
interface PortSpec {
  Protocol?: string;
  PublishedPort?: number;
  PublishMode?: string;
}

/**
 * Orders changes of services so that a published port is free when another service takes it. Services that exchange ports
 * get a first update without one of them.
 */
export function withPortsInOrder<C extends ServiceChange>(changes: C[], current: Current[]): C[] {
  const held = new Map(current.map(({ ID, Spec }) => [ID, new Set(portsOf(Spec).map(keyOf))]));
  const waiting = [...changes];
  const ordered: C[] = [];
  for (let [first] = waiting; first; [first] = waiting) {
    const change = waiting.find((each) => blockers(each, waiting, held).length === 0);
    if (change) {
      waiting.splice(waiting.indexOf(change), 1);
      ordered.push(change);
      if (change.current) held.set(change.current.ID, new Set(portsOf(change.spec).map(keyOf)));
      continue;
    }
    const blocker = blockers(first, waiting, held)[0]!;
    const wanted = new Set(portsOf(first.spec).map(keyOf));
    const { ID, Spec } = blocker.current;
    const spec = withoutPorts(Spec, wanted);
    ordered.push({ ...blocker, spec, fields: ["EndpointSpec.Ports"] });
    held.set(ID, new Set(portsOf(spec).map(keyOf)));
  }
  return ordered;
}

/** Services that still have a port that this change needs, and that will release it. */
function blockers<C extends ServiceChange>(
  change: C,
  waiting: C[],
  held: Map<string, Set<string>>,
): (C & { current: Current })[] {
  const wanted = portsOf(change.spec).map(keyOf);
  return waiting.filter((other): other is C & { current: Current } => {
    if (other === change || !other.current) return false;
    const [now, later] = [held.get(other.current.ID), new Set(portsOf(other.spec).map(keyOf))];
    return wanted.some((port) => now?.has(port) && !later.has(port));
  });
}

function portsOf(spec: StackServiceSpec): PortSpec[] {
  const { Ports } = (spec.EndpointSpec ?? {}) as { Ports?: PortSpec[] | null };
  return (Ports ?? []).filter(({ PublishedPort }) => PublishedPort);
}

const keyOf = ({ Protocol = "tcp", PublishedPort }: PortSpec) => `${PublishedPort}/${Protocol}`;

/** The ports are published with another number for a moment, so that the tasks stay on the ingress network. */
function withoutPorts(spec: StackServiceSpec, ports: Set<string>): StackServiceSpec {
  const endpoint = spec.EndpointSpec as { Ports: PortSpec[] };
  const Ports = endpoint.Ports.map((port) => {
    if (!ports.has(keyOf(port))) return port;
    const { PublishedPort: _, ...rest } = port;
    return rest;
  });
  return { ...spec, EndpointSpec: { ...endpoint, Ports } };
}
