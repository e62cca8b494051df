import { CreelError } from "@creel/shared";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { matchesStack, Owners } from "@creel/shared/owners";
import { sharedWith } from "@creel/shared/policy";
import { STACK_LABEL } from "@creel/shared/stack";
import type { ClusterView } from "../backend/backend.ts";
import { DeployerGrants } from "./grants.ts";

/** A user who is not an admin. A viewer has no stacks. */
export interface LimitedUser {
  name: string;
  role: string;
  /** Names and patterns. */
  stacks: readonly string[];
}

/** The fields that determine which stack an object belongs to. */
export interface StackObject {
  name: string;
  labels: Record<string, string>;
}

/** The error for an action that a user may not perform; `what` completes the phrase "may not". */
export function refusal({ name, role }: LimitedUser, what: string): CreelError {
  return new CreelError("not_allowed", { user: name, role, what });
}

/** Decides which of the cluster's objects and names belong to a user. */
export class Scope {
  readonly user: LimitedUser;
  readonly view: ClusterView;
  readonly granted: DeployerGrants;
  /** The specs that have passed the check, and that the user is about to apply to services. */
  readonly checked: ServiceSpec[] = [];
  #owners: Owners | undefined;

  constructor(user: LimitedUser, view: ClusterView) {
    this.user = user;
    this.view = view;
    this.granted = new DeployerGrants(user.name, view, (stack) => this.hasStack(stack));
  }

  get owners(): Owners {
    this.#owners ??= new Owners(this.view, this.user.stacks);
    return this.#owners;
  }

  hasStack(stack: string | undefined): boolean {
    return stack !== undefined && this.user.stacks.some((given) => matchesStack(given, stack));
  }

  /**
   * Whether the object belongs to one of the user's stacks, according to its label or else its ownership
   * record.
   */
  owns(object: StackObject | undefined): boolean {
    if (!object || this.user.stacks.length === 0) return false;
    const label = object.labels[STACK_LABEL];
    return this.hasStack(label ?? (object.name.includes("_") ? this.owners.stackOf(object) : undefined));
  }

  /** Whether the user's services may use the network, secret or config. */
  mayUse(object: StackObject | undefined): boolean {
    return (
      this.owns(object) ||
      sharedWith(object).some((stack) => this.hasStack(stack) || this.user.stacks.includes(stack))
    );
  }

  /** Whether the user may create an object with this name. */
  ownsName(name: string): boolean {
    return this.hasStack(this.stackOfName(name));
  }

  /**
   * The stack whose name, followed by `_`, is a prefix of the name. `shop_eu_db` belongs to `shop_eu` if that
   * stack exists, otherwise to `shop`.
   */
  stackOfName(name: string): string | undefined {
    return this.owners.names.of(name);
  }

  /** Throws unless the user owns the existing object; `what` is a phrase such as `update the service`. */
  checkOwns(what: string, object: StackObject | undefined): asserts object {
    if (!this.owns(object))
      throw this.refuse(`${what} ${object?.name}: it does not belong to ${this.stacksText()}`);
  }

  /** Rejects a new object whose name or label does not belong to one of the user's stacks. */
  checkNew(kind: string, { name, labels }: StackObject): void {
    const label = labels[STACK_LABEL];
    const stack = this.stackOfName(name);
    if (this.hasStack(stack) && (label === undefined || label === stack)) return;
    if (label !== undefined && !this.hasStack(label))
      throw this.refuse(
        `create the ${kind} ${name} in the stack ${label}: they have ${this.stacksText()}${this.granted.hint("stack", label)}`,
      );
    const wanted = label ?? this.user.stacks[0];
    const cause = name.startsWith(`${wanted}_`)
      ? `belongs to the stack ${stack}`
      : `must begin with ${wanted}_`;
    throw this.refuse(`create the ${kind} ${name}: its name ${cause}`);
  }

  refuse(what: string): CreelError {
    return refusal(this.user, what);
  }

  /** The user's stacks as a phrase, such as `the stack shop`. */
  stacksText(): string {
    const { stacks } = this.user;
    return `the ${stacks.length === 1 ? "stack" : "stacks"} ${stacks.join(", ")}`;
  }
}
