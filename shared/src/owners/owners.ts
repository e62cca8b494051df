import { isNamedVolume } from "../data/volume-mounts.ts";
import { repositoryOf } from "../docker/image-reference.ts";
import { STACK_LABEL } from "../docker/stack.ts";
import type { Service } from "../gen/creel/cluster/v1/objects.ts";
import type { Ownership } from "../gen/creel/cluster/v1/users.ts";
import type { Mount } from "../gen/creel/engine/v1/container.ts";
import { OWNERSHIPS, outlivesStack, SERVICE_LIMITS } from "../kinds/owners.ts";
import { factsIn } from "../policy/facts.ts";
import { driverDigest, hasDriver } from "./resources.ts";
import { type OwnersView, StackNames } from "./stack-names.ts";

const OBJECT_KINDS = ["service", "network", "secret", "config"] as const;

/** The kinds of resources that have ownership records. */
export type OwnedKind = (typeof OBJECT_KINDS)[number] | "volume" | "image" | "container-name";

/** A resource's owning stack; empty for none. A `presumed` owner is provisional, and is re-evaluated. */
export interface Owner extends Pick<Ownership, "id" | "stack" | "presumed"> {
  kind: OwnedKind;
  name: string;
}

type Attribution = Pick<Owner, "stack" | "presumed">;

/** The id of a record. `key` is the id of a service, network, secret or config, and the name of anything else. */
export function ownershipId(kind: OwnedKind, key: string): string {
  return `${kind}/${key}`;
}

const definite = (stack: string): Attribution => ({ stack, presumed: false });

/**
 * Resolves ownership for one view of the cluster. A definite stored record wins. Otherwise the owner is inferred from labels
 * and from the services that use the resource. The loop that writes the records uses the same inference, so results do not
 * depend on whether it has run.
 */
export class Owners {
  readonly names: StackNames;
  readonly #view: OwnersView;
  /** Oldest first. */
  readonly #services: Service[];
  readonly #all = new Map<string, Owner>();
  /** The owning stacks of objects without a stack label, by object name. */
  readonly #unlabelled = new Map<string, string[]>();
  readonly #withDriver = new Set<string>();

  /** `more` lists additional stacks, which may have no objects yet. */
  constructor(view: OwnersView, more: readonly string[] = []) {
    this.#view = view;
    this.names = new StackNames(view, more);
    this.#services = view.services().toSorted((a, b) => (a.meta?.createdAt ?? 0) - (b.meta?.createdAt ?? 0));
    for (const kind of OBJECT_KINDS) this.#addObjects(kind);
    this.#addVolumes();
    this.#addImages();
    this.#addContainerNames();
  }

  /** The owners of all resources that exist or are in use. */
  list(): Owner[] {
    return [...this.#all.values()];
  }

  /** Like `list`, plus the images and container names that are known only from stored records. */
  listWithRetained(): Owner[] {
    const lasting = this.#view
      .of(OWNERSHIPS)
      .list()
      .filter(({ id }) => outlivesStack(id) && !this.#all.has(id));
    const named = lasting.map((each) => {
      const at = each.id.indexOf("/");
      return { ...each, kind: each.id.slice(0, at) as OwnedKind, name: each.id.slice(at + 1) };
    });
    return [...this.list(), ...named];
  }

  /** The owners whose stored record is missing or outdated. */
  unrecorded(): Owner[] {
    return this.list().filter(({ id, stack, presumed }) => {
      const record = this.#view.of(OWNERSHIPS).get(id);
      return record?.stack !== stack || record.presumed !== presumed;
    });
  }

  /** Undefined for an unknown resource. */
  get(kind: OwnedKind, key: string): Attribution | undefined {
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

  /** The stack that owns a volume, or would own a new volume of this name. */
  stackOfVolume(name: string): string | undefined {
    return (this.get("volume", name)?.stack ?? this.names.of(name)) || undefined;
  }

  /** Whether a node's volume of this name, or a service's mount of it, has a plugin or a device. */
  hasDriver(volume: string): boolean {
    return this.#withDriver.has(volume);
  }

  /** Whether a node's volume of this name, or a service's mount of it, has exactly this mount's driver and options. */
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

  /** The services that use this image repository, unless they are scaled to 0. */
  servicesUsing(repository: string): Service[] {
    return this.#services.filter(
      (service) =>
        repositoryOfService(service) === repository &&
        !(service.spec?.mode?.$case === "replicated" && service.spec.mode.value.replicas === 0),
    );
  }

  /** The first owner added for a key wins. A definite record is never overridden. */
  #add(kind: OwnedKind, key: string, name: string, decide: () => Attribution | undefined): void {
    const id = ownershipId(kind, key);
    if (this.#all.has(id)) return;
    const record = this.#view.of(OWNERSHIPS).get(id);
    const attribution = record && !record.presumed ? record : decide();
    if (attribution)
      this.#all.set(id, { id, kind, name, stack: attribution.stack, presumed: attribution.presumed });
  }

  #isDeployerService({ spec }: Service): boolean {
    return this.#view.of(SERVICE_LIMITS).get(spec?.name ?? "") !== undefined;
  }

  /**
   * An admin may create a secret before its stack exists, so ownership by name is only presumed until that stack uses the
   * object.
   */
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

  /** A stack owns only volumes with its name prefix. A volume that it created under another name belongs to the admins. */
  #addVolumes(): void {
    const add = (name: string, decide: () => Attribution) => {
      if (name.includes("_") && !name.includes("{{")) this.#add("volume", name, name, decide);
    };
    const createdBy = (stack: string, name: string) => definite(name.startsWith(`${stack}_`) ? stack : "");
    const nodes = this.#view.nodes().flatMap(({ description }) => description ?? []);
    const mounts = this.#services.flatMap(({ spec }) =>
      (spec?.task?.container?.mounts ?? []).filter(isNamedVolume).map((mount) => ({ ...mount, spec })),
    );
    for (const { volumeFacts } of nodes) {
      for (const [name, stack] of Object.entries(volumeFacts?.stacks ?? {}))
        add(name, () => createdBy(stack, name));
      for (const name of volumeFacts?.withDriver ?? []) this.#withDriver.add(name);
    }
    for (const { source, volumeLabels, volumeDriver, volumeOptions } of mounts) {
      const stack = volumeLabels[STACK_LABEL];
      if (stack !== undefined) add(source, () => createdBy(stack, source));
      if (hasDriver(volumeDriver, volumeOptions)) this.#withDriver.add(source);
    }
    for (const { source, spec } of mounts)
      add(source, () => {
        const stack = this.stackOf(spec);
        if (stack === undefined) return { stack: "", presumed: true };
        return definite(stack === this.names.of(source) ? stack : "");
      });
    for (const name of nodes.flatMap(({ volumes }) => volumes))
      add(name, () => ({ stack: this.names.of(name) ?? "", presumed: true }));
  }

  /**
   * Infers image owners for services deployed by admins or earlier releases. Deployers gain no ownership by running an image;
   * the API records their builds instead.
   */
  #addImages(): void {
    for (const service of this.#services) {
      const repository = repositoryOfService(service);
      const named = this.#isDeployerService(service) ? undefined : this.names.ofImage(repository);
      if (!named || named.stack !== this.stackOf(service.spec)) continue;
      this.#add("image", repository, repository, () => {
        const { stack, isPrivate } = named;
        const isShared = () =>
          this.servicesUsing(repository).some(({ spec }) => this.stackOf(spec) !== stack);
        return (
          this.get("image", repository) ??
          (isPrivate || !isShared() ? { stack, presumed: !isPrivate } : undefined)
        );
      });
    }
  }

  /** A stack keeps a container name while it is down, unless an admin assigns the name to another stack. */
  #addContainerNames(): void {
    const nameOf = ({ spec }: Service) => factsIn(spec?.labels).containerName ?? spec?.name ?? "";
    const stackOf = ({ spec }: Service) => spec?.labels[STACK_LABEL] ?? "";
    for (const [name, services] of Map.groupBy(this.#services, nameOf)) {
      if (!services.some(({ spec }) => factsIn(spec?.labels).containerName)) continue;
      const recorded = this.get("container-name", name)?.stack;
      const [successor] = services.filter((each) => recorded === undefined || !this.#isDeployerService(each));
      const isKept = recorded !== undefined && services.some((each) => stackOf(each) === recorded);
      const stack = successor && !isKept ? stackOf(successor) : (recorded ?? "");
      const id = ownershipId("container-name", name);
      this.#all.set(id, { id, kind: "container-name", name, ...definite(stack) });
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
