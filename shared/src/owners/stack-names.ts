import type { Config, Network, Node, Secret, Service } from "../gen/creel/cluster/v1/objects.ts";
import type { Kind, Objects, Stored } from "../kinds/kind.ts";
import { isLasting, OWNERSHIPS } from "../kinds/owners.ts";
import { directoryOf } from "../kinds/users.ts";
import { hasRegistry } from "../services/image-reference.ts";
import { STACK_LABEL } from "../stacks/stack.ts";

/** The longest name of a stack. */
const MAX_STACK = 63;

/** What of the cluster's state tells who owns what. */
export interface OwnersView {
  nodes(): Node[];
  services(): Service[];
  networks(): Network[];
  secrets(): Secret[];
  configs(): Config[];
  of<T extends Stored>(kind: Kind<T>): Objects<T>;
}

/** Whether a user's stack means this one. A `*` at its end stands for letters, digits and `-`: `_` would end the stack in a name. */
export function matchesStack(given: string, stack: string): boolean {
  if (!given.endsWith("*")) return given === stack;
  return stack.startsWith(given.slice(0, -1)) && /^[a-zA-Z0-9-]*$/.test(stack.slice(given.length - 1));
}

/** In which stack's share of names a name lies. That decides who may make something new, not who owns what exists. */
export class StackNames {
  readonly #ofDeployers: string[];
  readonly #patterns: string[];
  readonly #known: Set<string>;

  /** `more`: stacks that may have nothing yet. */
  constructor(view: OwnersView, more: readonly string[]) {
    this.#ofDeployers = directoryOf(view)?.users.flatMap(({ stacks }) => stacks) ?? [];
    const given = [...this.#ofDeployers, ...more];
    this.#patterns = given.filter((stack) => stack.endsWith("*"));
    const objects = [view.services(), view.networks(), view.secrets(), view.configs()].flat();
    const records = view.of(OWNERSHIPS).list();
    this.#known = new Set([
      ...given.filter((stack) => !stack.endsWith("*")),
      ...objects.flatMap(({ spec }) => spec?.labels[STACK_LABEL] || []),
      ...view.nodes().flatMap(({ description }) => Object.values(description?.volumeFacts?.stacks ?? {})),
      ...records.flatMap(({ id, stack }) => (isLasting(id) ? [] : stack || [])),
    ]);
  }

  /** Whether the stack has something, or a deployer. */
  has(stack: string): boolean {
    return this.#known.has(stack) || this.#patterns.some((pattern) => matchesStack(pattern, stack));
  }

  hasDeployer(stack: string): boolean {
    return this.#ofDeployers.some((given) => matchesStack(given, stack));
  }

  /** The longest stack that begins the name, before a `_`. */
  of(name: string): string | undefined {
    for (let end = Math.min(name.length, MAX_STACK); end > 0; end--)
      if (name[end] === "_" && this.has(name.slice(0, end))) return name.slice(0, end);
    return undefined;
  }

  /**
   * The stack after which a repository is named, as a whole or in the part after its registry's last `/`. `isPrivate`: it has the
   * form `STACK_NAME`, which public images do not have.
   */
  ofImage(repository: string): { stack: string; isPrivate: boolean } | undefined {
    const name = hasRegistry(repository) ? repository.slice(repository.lastIndexOf("/") + 1) : repository;
    for (let end = Math.min(name.length, MAX_STACK); end > 0; end--) {
      const stack = /^($|\/|[_-][^/]*$)/.test(name.slice(end)) && this.#inAnyCase(name.slice(0, end));
      if (stack) return { stack, isPrivate: name === repository && name[end] === "_" };
    }
    return undefined;
  }

  /** Names of images have no capitals. */
  #inAnyCase(name: string): string | undefined {
    if (this.has(name)) return name;
    const known = [...this.#known].find((stack) => stack.toLowerCase() === name);
    const pattern = this.#patterns.find((each) => matchesStack(each.toLowerCase(), name));
    return known ?? (pattern && pattern.slice(0, -1) + name.slice(pattern.length - 1));
  }
}
