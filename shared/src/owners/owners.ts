import { isNamedVolume } from "../data/volume-mounts.ts";
import type { Service } from "../gen/creel/cluster/v1/objects.ts";
import type { Ownership } from "../gen/creel/cluster/v1/users.ts";
import type { Mount } from "../gen/creel/engine/v1/container.ts";
import { isLasting, OWNERSHIPS, SERVICE_LIMITS } from "../kinds/owners.ts";
import { factsIn } from "../policy/facts.ts";
import { repositoryOf } from "../services/image-reference.ts";
import { STACK_LABEL } from "../stacks/stack.ts";
import { driverDigest, hasDriver } from "./resources.ts";
import { type OwnersView, StackNames } from "./stack-names.ts";

const OBJECT_KINDS = ["service", "network", "secret", "config"] as const;

/** What has a record of its owner. */
export type OwnedKind = (typeof OBJECT_KINDS)[number] | "volume" | "image" | "container-name";

/** To which stack something belongs; empty: to none. */
export interface Owner extends Pick<Ownership, "id" | "stack" | "presumed"> {
  kind: OwnedKind;
  name: string;
}

type Verdict = Pick<Owner, "stack" | "presumed">;

/** The id of a record. `key` is the id of a service, network, secret or config, and the name of anything else. */
export function ownershipId(kind: OwnedKind, key: string): string {
  return `${kind}/${key}`;
}

const firm = (stack: string): Verdict => ({ stack, presumed: false });

/**
 * Who owns what in one view of the cluster. A record counts first. What has none gets its owner from labels and from the services
 * that use it, here and in the loop that writes the records, so that no answer depends on whether the loop has run.
 */
export class Owners {
  readonly names: StackNames;
  readonly #view: OwnersView;
  /** Oldest first. */
  readonly #services: Service[];
  readonly #all = new Map<string, Owner>();
  /** The stacks of the objects that have this name and no stack's label. */
  readonly #unlabelled = new Map<string, string[]>();
  readonly #withDriver = new Set<string>();

  /** `more`: stacks that may have nothing yet. */
  constructor(view: OwnersView, more: readonly string[] = []) {
    this.#view = view;
    this.names = new StackNames(view, more);
    this.#services = view.services().toSorted((a, b) => (a.meta?.createdAt ?? 0) - (b.meta?.createdAt ?? 0));
    for (const kind of OBJECT_KINDS) this.#addObjects(kind);
    this.#addVolumes();
    this.#addImages();
    this.#addContainerNames();
  }

  /** The owners of all that exists or is in use. */
  list(): Owner[] {
    return [...this.#all.values()];
  }

  /** The same, with the images and container names that only their records know. */
  listWithLasting(): Owner[] {
    const lasting = this.#view
      .of(OWNERSHIPS)
      .list()
      .filter(({ id }) => isLasting(id) && !this.#all.has(id));
    const named = lasting.map((each) => {
      const at = each.id.indexOf("/");
      return { ...each, kind: each.id.slice(0, at) as OwnedKind, name: each.id.slice(at + 1) };
    });
    return [...this.list(), ...named];
  }

  /** Those that differ from their records. */
  unrecorded(): Owner[] {
    return this.list().filter(({ id, stack, presumed }) => {
      const record = this.#view.of(OWNERSHIPS).get(id);
      return record?.stack !== stack || record.presumed !== presumed;
    });
  }

  /** Undefined for a name that is new. */
  get(kind: OwnedKind, key: string): Verdict | undefined {
    const id = ownershipId(kind, key);
    return this.#all.get(id) ?? this.#view.of(OWNERSHIPS).get(id);
  }

  /** The stack of a service, network, secret or config. */
  stackOf(object: { name: string; labels: Record<string, string> } | undefined): string | undefined {
    if (!object) return undefined;
    const label = object.labels[STACK_LABEL];
    if (label !== undefined) return label;
    const [first, ...others] = this.#unlabelled.get(object.name) ?? [this.names.of(object.name)];
    return (others.every((stack) => stack === first) && first) || undefined;
  }

  /** The stack of a volume, or that which a new one of this name is for. */
  stackOfVolume(name: string): string | undefined {
    return (this.get("volume", name)?.stack ?? this.names.of(name)) || undefined;
  }

  /** Whether a node's volume of this name, or a service's mount of it, has a plugin or a device. */
  hasDriver(volume: string): boolean {
    return this.#withDriver.has(volume);
  }

  /** Whether a node's volume of this name, or a service's mount of it, has the very driver and options of this mount. */
  isDeclared({ source, volumeDriver, volumeOptions }: Mount): boolean {
    const digest = driverDigest(volumeDriver, volumeOptions);
    const isSame = (other: Mount) =>
      isNamedVolume(other) &&
      other.source === source &&
      driverDigest(other.volumeDriver, other.volumeOptions) === digest;
    return (
      this.#view.nodes().some(({ description }) => description?.volumeFacts?.drivers[source] === digest) ||
      this.#services.some(({ spec }) => spec?.task?.container?.mounts.some(isSame))
    );
  }

  /** The services that name this repository, unless they are scaled to nothing. */
  runnersOf(repository: string): Service[] {
    return this.#services.filter(
      (service) =>
        repositoryOfService(service) === repository &&
        !(service.spec?.mode?.$case === "replicated" && service.spec.mode.value.replicas === 0),
    );
  }

  /** The first call for a key decides. A firm record is never changed. */
  #add(kind: OwnedKind, key: string, name: string, decide: () => Verdict | undefined): void {
    const id = ownershipId(kind, key);
    if (this.#all.has(id)) return;
    const record = this.#view.of(OWNERSHIPS).get(id);
    const verdict = record && !record.presumed ? record : decide();
    if (verdict) this.#all.set(id, { id, kind, name, stack: verdict.stack, presumed: verdict.presumed });
  }

  #isOfDeployer({ spec }: Service): boolean {
    return this.#view.of(SERVICE_LIMITS).get(spec?.name ?? "") !== undefined;
  }

  /** An admin may make a secret for a stack that comes later, so its name decides for good only when that stack uses it. */
  #addObjects(kind: (typeof OBJECT_KINDS)[number]): void {
    for (const { id, spec } of this.#view[`${kind}s`]()) {
      if (!spec?.name.includes("_") || STACK_LABEL in spec.labels) continue;
      this.#add(kind, id, spec.name, () => {
        const stack = this.names.of(spec.name) ?? "";
        const isUser = (service: Service) => uses(service, id) && this.stackOf(service.spec) === stack;
        return { stack, presumed: stack === "" || (kind !== "service" && !this.#services.some(isUser)) };
      });
      const stacks = this.#unlabelled.get(spec.name) ?? [];
      this.#unlabelled.set(spec.name, [...stacks, this.get(kind, id)?.stack ?? ""]);
    }
  }

  /** A stack owns only volumes whose names begin with its own. One that it has made under another name is the admins'. */
  #addVolumes(): void {
    const add = (name: string, decide: () => Verdict) => {
      if (name.includes("_") && !name.includes("{{")) this.#add("volume", name, name, decide);
    };
    const madeBy = (stack: string, name: string) => firm(name.startsWith(`${stack}_`) ? stack : "");
    const nodes = this.#view.nodes().flatMap(({ description }) => description ?? []);
    const mounts = this.#services.flatMap(({ spec }) =>
      (spec?.task?.container?.mounts ?? []).filter(isNamedVolume).map((mount) => ({ ...mount, spec })),
    );
    for (const { volumeFacts } of nodes) {
      for (const [name, stack] of Object.entries(volumeFacts?.stacks ?? {}))
        add(name, () => madeBy(stack, name));
      for (const name of volumeFacts?.withDriver ?? []) this.#withDriver.add(name);
    }
    for (const { source, volumeLabels, volumeDriver, volumeOptions } of mounts) {
      const stack = volumeLabels[STACK_LABEL];
      if (stack !== undefined) add(source, () => madeBy(stack, source));
      if (hasDriver(volumeDriver, volumeOptions)) this.#withDriver.add(source);
    }
    for (const { source, spec } of mounts)
      add(source, () => {
        const stack = this.stackOf(spec);
        if (stack === undefined) return { stack: "", presumed: true };
        return firm(stack === this.names.of(source) ? stack : "");
      });
    for (const name of nodes.flatMap(({ volumes }) => volumes))
      add(name, () => ({ stack: this.names.of(name) ?? "", presumed: true }));
  }

  /** A deployer gets no name by running it: the API records what they build. So this is for what admins and earlier releases deployed. */
  #addImages(): void {
    for (const service of this.#services) {
      const repository = repositoryOfService(service);
      const named = this.#isOfDeployer(service) ? undefined : this.names.ofImage(repository);
      if (!named || named.stack !== this.stackOf(service.spec)) continue;
      this.#add("image", repository, repository, () => {
        const { stack, isPrivate } = named;
        const isShared = () => this.runnersOf(repository).some(({ spec }) => this.stackOf(spec) !== stack);
        return (
          this.get("image", repository) ??
          (isPrivate || !isShared() ? { stack, presumed: !isPrivate } : undefined)
        );
      });
    }
  }

  /** A name stays with its stack while that is down, unless an admin gives it to another. */
  #addContainerNames(): void {
    const nameOf = ({ spec }: Service) => factsIn(spec?.labels).containerName ?? spec?.name ?? "";
    const stackOf = ({ spec }: Service) => spec?.labels[STACK_LABEL] ?? "";
    for (const [name, services] of Map.groupBy(this.#services, nameOf)) {
      if (!services.some(({ spec }) => factsIn(spec?.labels).containerName)) continue;
      const recorded = this.get("container-name", name)?.stack;
      const [heir] = services.filter((each) => recorded === undefined || !this.#isOfDeployer(each));
      const isKept = recorded !== undefined && services.some((each) => stackOf(each) === recorded);
      const stack = heir && !isKept ? stackOf(heir) : (recorded ?? "");
      const id = ownershipId("container-name", name);
      this.#all.set(id, { id, kind: "container-name", name, ...firm(stack) });
    }
  }
}

function repositoryOfService({ spec }: Service): string {
  return repositoryOf(spec?.task?.container?.image ?? "");
}

/** Whether the service has the network, secret or config with this id. */
function uses({ spec }: Service, id: string): boolean {
  const { networks = [], container } = spec?.task ?? {};
  const files = [...(container?.secrets ?? []), ...(container?.configs ?? [])];
  return networks.some(({ target }) => target === id) || files.some((file) => file.id === id);
}
