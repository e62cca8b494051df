import { CreelError } from "@creel/shared";
import { SHARED_LABEL } from "@creel/shared/api/users";
import { hasRegistry, isImageId, repositoryOf } from "@creel/shared/image-reference";
import { directoryOf } from "@creel/shared/kinds/users";
import { STACK_LABEL } from "@creel/shared/stack";
import type { ClusterView } from "../backend.ts";

/** A user who is not an admin. A viewer has no stacks. */
export interface LimitedUser {
  name: string;
  role: string;
  stacks: readonly string[];
}

/** What says to which stack an object belongs. */
export interface Named {
  name: string;
  labels: Record<string, string>;
}

/** The error for something that a user may not do; `what` goes on from "may not". */
export function refusal({ name, role }: LimitedUser, what: string): CreelError {
  return new CreelError("not_allowed", { user: name, role, what });
}

/** Which of the cluster's objects and names are a user's. */
export class Scope {
  readonly user: LimitedUser;
  readonly view: ClusterView;
  #stacks: string[] | undefined;

  constructor(user: LimitedUser, view: ClusterView) {
    this.user = user;
    this.view = view;
  }

  /** Whether the object is of one of the user's stacks: by its label, or without one by its name. */
  owns(object: Named | undefined): boolean {
    return this.#isOwn(object && (object.labels[STACK_LABEL] ?? this.stackOfName(object.name)));
  }

  /** Whether the user's services may use the network, secret or config. */
  mayUse(object: Named | undefined): boolean {
    const shared = object?.labels[SHARED_LABEL]?.split(",") ?? [];
    return this.owns(object) || shared.some((stack) => this.#isOwn(stack.trim()));
  }

  ownsName(name: string): boolean {
    return this.#isOwn(this.stackOfName(name));
  }

  /** The stack whose name and `_` begin the name. `shop_eu_db` is of `shop_eu` if there is such a stack, else of `shop`. */
  stackOfName(name: string): string | undefined {
    return this.#known().find((stack) => name.startsWith(`${stack}_`));
  }

  /** Whether the user may give an image this name: it is of their stack, and no other stack's service has it. */
  ownsImage(ref: string): boolean {
    const repository = repositoryOf(ref);
    const isOfOthers = () =>
      this.view
        .services()
        .some(
          ({ spec }) => !this.owns(spec) && repositoryOf(spec?.task?.container?.image ?? "") === repository,
        );
    return this.#isOwn(this.#stackOfImage(ref)) && !isOfOthers();
  }

  /** Refuses an image that is named as another stack's builds are, or by its id, which does not say whose it is. */
  checkImageUse(ref: string): void {
    if (isImageId(ref)) throw this.refuse(`name an image by its id, ${ref}: use its name`);
    // `nginx` and `grafana/grafana` stay public names, also where a stack is called so
    const stack = this.#stackOfImage(ref);
    if (stack === undefined || this.#isOwn(stack)) return;
    if (repositoryOf(ref).startsWith(`${stack.toLowerCase()}_`))
      throw this.refuse(`use the image ${repositoryOf(ref)} of the stack ${stack}`);
  }

  /** Refuses to create or remove a name of an image that is not the user's. */
  checkImageName(ref: string): void {
    if (this.ownsImage(ref)) return;
    const stack = this.user.stacks[0]?.toLowerCase();
    throw this.refuse(
      `change the image ${repositoryOf(ref)}: their images are called ${stack}, ${stack}_NAME, ${stack}-NAME or ${stack}/NAME, and no other stack runs them`,
    );
  }

  /** Refuses an existing object that is not the user's; `what` is as in `update the service`. */
  checkOwns(what: string, object: Named | undefined): void {
    if (!this.owns(object)) throw this.refuse(`${what} ${object?.name}: it is not of ${this.stacksText()}`);
  }

  /** Refuses a new object whose name or label is not of one of the user's stacks. */
  checkNew(kind: string, { name, labels }: Named): void {
    const label = labels[STACK_LABEL];
    const stack = this.stackOfName(name);
    if (this.#isOwn(stack) && (label === undefined || label === stack)) return;
    if (label !== undefined && !this.#isOwn(label))
      throw this.refuse(`create the ${kind} ${name} in the stack ${label}: they have ${this.stacksText()}`);
    const wanted = label ?? this.user.stacks[0];
    const cause = name.startsWith(`${wanted}_`)
      ? `is one of the stack ${stack}`
      : `must begin with ${wanted}_`;
    throw this.refuse(`create the ${kind} ${name}: its name ${cause}`);
  }

  refuse(what: string): CreelError {
    return refusal(this.user, what);
  }

  /** `the stack shop` */
  stacksText(): string {
    const { stacks } = this.user;
    return `the ${stacks.length === 1 ? "stack" : "stacks"} ${stacks.join(", ")}`;
  }

  #isOwn(stack: string | undefined): boolean {
    return stack !== undefined && this.user.stacks.includes(stack);
  }

  /** By the whole name, or by the last part of one with a registry. Names of images have no capitals. */
  #stackOfImage(ref: string): string | undefined {
    const repository = repositoryOf(ref);
    const name = hasRegistry(repository) ? repository.slice(repository.lastIndexOf("/") + 1) : repository;
    return this.#known().find((stack) => {
      const prefix = stack.toLowerCase();
      if (!name.startsWith(prefix)) return false;
      const rest = name.slice(prefix.length);
      return rest === "" || rest.startsWith("/") || /^[_-][^/]*$/.test(rest);
    });
  }

  /** All stacks, the longest name first. A deployer's stack has its names also before it is deployed. */
  #known(): string[] {
    if (this.#stacks) return this.#stacks;
    const { view } = this;
    const objects = [view.services(), view.networks(), view.secrets(), view.configs()].flat();
    const deployed = objects.flatMap(({ spec }) => spec?.labels[STACK_LABEL] ?? []);
    const granted = directoryOf(view)?.users.flatMap(({ stacks }) => stacks) ?? [];
    const all = new Set([...this.user.stacks, ...granted, ...deployed]);
    this.#stacks = [...all].sort((a, b) => b.length - a.length);
    return this.#stacks;
  }
}
