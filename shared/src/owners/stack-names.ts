import { hasRegistry } from "../docker/image-reference.ts";
import { STACK_LABEL } from "../docker/stack.ts";
import type { Config, Network, Node, Secret, Service } from "../gen/creel/cluster/v1/objects.ts";
import type { Kind, Objects, Stored } from "../kinds/kind.ts";
import { OWNERSHIPS, outlivesStack } from "../kinds/owners.ts";
import { directoryOf } from "../kinds/users.ts";

/** The longest name of a stack. */
const MAX_STACK = 63;

/** The part of the cluster state that determines ownership. */
export interface OwnersView {
  nodes(): Node[];
  services(): Service[];
  networks(): Network[];
  secrets(): Secret[];
  configs(): Config[];
  of<T extends Stored>(kind: Kind<T>): Objects<T>;
}

/** Whether a stack name or pattern matches. A trailing `*` matches letters, digits and `-`, but not the separator `_`. */
export function matchesStack(given: string, stack: string): boolean {
  if (!given.endsWith("*")) return given === stack;
  return stack.startsWith(given.slice(0, -1)) && /^[a-zA-Z0-9-]*$/.test(stack.slice(given.length - 1));
}

/** Maps names to stack namespaces. This decides who may create a resource; `Owners` decides who owns an existing one. */
export class StackNames {
  readonly #deployerStacks: string[];
  readonly #patterns: string[];
  readonly #known: Set<string>;

  /** `more` lists additional stacks, which may have no objects yet. */
  constructor(view: OwnersView, more: readonly string[]) {
    this.#deployerStacks = directoryOf(view)?.users.flatMap(({ stacks }) => stacks) ?? [];
    const given = [...this.#deployerStacks, ...more];
    this.#patterns = given.filter((stack) => stack.endsWith("*"));
    const objects = [view.services(), view.networks(), view.secrets(), view.configs()].flat();
    const records = view.of(OWNERSHIPS).list();
    this.#known = new Set([
      ...given.filter((stack) => !stack.endsWith("*")),
      ...objects.flatMap(({ spec }) => spec?.labels[STACK_LABEL] || []),
      ...view.nodes().flatMap(({ description }) => Object.values(description?.volumeFacts?.stacks ?? {})),
      ...records.flatMap(({ id, stack }) => (outlivesStack(id) ? [] : stack || [])),
    ]);
  }

  /** Whether the stack has any resource or a deployer. */
  has(stack: string): boolean {
    return this.#known.has(stack) || this.#patterns.some((pattern) => matchesStack(pattern, stack));
  }

  hasDeployer(stack: string): boolean {
    return this.#deployerStacks.some((given) => matchesStack(given, stack));
  }

  /** The longest known stack for which the name starts with `STACK_`. */
  of(name: string): string | undefined {
    for (let end = Math.min(name.length, MAX_STACK); end > 0; end--)
      if (name[end] === "_" && this.has(name.slice(0, end))) return name.slice(0, end);
    return undefined;
  }

  /**
   * The stack that an image repository is named after. With a registry, only the last path segment counts. `isPrivate` means
   * that the repository has the form `STACK_NAME`, which public images never have.
   */
  ofImage(repository: string): { stack: string; isPrivate: boolean } | undefined {
    const name = hasRegistry(repository) ? repository.slice(repository.lastIndexOf("/") + 1) : repository;
    for (let end = Math.min(name.length, MAX_STACK); end > 0; end--) {
      const stack = /^($|\/|[_-][^/]*$)/.test(name.slice(end)) && this.#findIgnoringCase(name.slice(0, end));
      if (stack) return { stack, isPrivate: name === repository && name[end] === "_" };
    }
    return undefined;
  }

  /** Image names are lowercase, but stack names need not be. */
  #findIgnoringCase(name: string): string | undefined {
    if (this.has(name)) return name;
    const known = [...this.#known].find((stack) => stack.toLowerCase() === name);
    const pattern = this.#patterns.find((each) => matchesStack(each.toLowerCase(), name));
    return known ?? (pattern && pattern.slice(0, -1) + name.slice(pattern.length - 1));
  }
}
