// Substitutes the values of `creel env` for their placeholders, before a deployment or a one-off task is
// checked and stored.
import { CreelError, invalid } from "@creel/shared";
import type { ServiceBody } from "@creel/shared/api/service-spec";
import type { DeployBody } from "@creel/shared/api/stacks";
import type { Hook } from "@creel/shared/api/task-options";
import { placeholdersIn, replacePlaceholders } from "@creel/shared/env-placeholders";
import { envOf, withoutValues } from "@creel/shared/kinds/stack-env";
import type { Caller } from "../access/access.ts";
import type { ClusterView } from "../backend/backend.ts";
import { checkStack } from "../roles/deployments.ts";
import { Scope } from "../roles/scope.ts";

/**
 * Limits the bytes that substitution adds to one request, since a small request could otherwise exhaust
 * memory.
 */
const MAX_INSERTED = 16 << 20;
const MAX_STACKS = 8;

type Files = DeployBody["Secrets"];
type Fill = (text: string) => string;

/** The values that one request uses. */
export class EnvValues {
  readonly #stacks: string[];
  readonly #values: Map<string, string>;
  /**
   * The names of the variables that each object uses, keyed by `service NAME`, `secret NAME` and `config
   * NAME`.
   */
  readonly #taken = new Map<string, Set<string>>();
  #room = MAX_INSERTED;

  /** `stacks` provide the values, in order of precedence. Throws unless they belong to the caller. */
  constructor(view: ClusterView, caller: Caller, stacks: string[]) {
    if (stacks.length > MAX_STACKS) throw invalid(`values can come from at most ${MAX_STACKS} stacks`);
    if (caller.role !== "admin") for (const stack of stacks) checkStack(new Scope(caller, view), stack);
    const all = stacks.toReversed().flatMap((stack) => envOf(view, stack));
    this.#stacks = stacks;
    this.#values = new Map(all.map(({ name, value }) => [name, value]));
  }

  /** Substitutes the values in a deployment's services, secrets and configs. */
  fillStack({ Services, Secrets, Configs }: DeployBody): void {
    this.#fillFiles("secret", Secrets);
    this.#fillFiles("config", Configs);
    for (const { Spec } of Services) this.fillService(Spec);
  }

  /**
   * Substitutes the values in those fields of a service that only its own stack's users see. Throws if any
   * other field has a placeholder.
   */
  fillService(spec: ServiceBody): void {
    const container = spec.TaskTemplate?.ContainerSpec;
    if (this.#stacks.length === 0 || !container) return;
    const object = `service ${spec.Name}`;
    const plain: Fill = (text) => replacePlaceholders(text, (name) => this.#take(object, name));
    const fillHook = (hook: Hook): void => {
      hook.Command = hook.Command.map(plain);
      hook.Env &&= hook.Env.map(afterName(plain));
    };
    const { Healthcheck: check, RunOptions: options } = container;
    container.Env &&= container.Env.map(afterName((text) => this.#fillTemplate(object, text)));
    container.Command &&= container.Command.map(plain);
    container.Args &&= container.Args.map(plain);
    if (check?.Test) check.Test = check.Test.map(plain);
    for (const hook of [...(options?.PostStart ?? []), ...(options?.PreStop ?? [])]) fillHook(hook);
    const [left] = placeholdersIn(JSON.stringify(spec));
    if (left !== undefined)
      throw invalid(`${object} has the cluster's value of ${left} in a field that others can read`);
  }

  /** The values that a service uses, directly or through its secrets and configs. */
  takenBy({ Name, TaskTemplate }: ServiceBody): string[] {
    const { Secrets, Configs } = TaskTemplate?.ContainerSpec ?? {};
    const objects = [
      `service ${Name}`,
      ...(Secrets ?? []).map(({ SecretName }) => `secret ${SecretName}`),
      ...(Configs ?? []).map(({ ConfigName }) => `config ${ConfigName}`),
    ];
    const names = new Set(objects.flatMap((object) => [...(this.#taken.get(object) ?? [])]));
    return [...names].sort().flatMap((name) => this.#values.get(name) ?? []);
  }

  /** Runs `work`, and redacts the values from its error, which may quote substituted fields. */
  async hideInErrors<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      throw withoutValues(error, [...this.#values.values()]);
    }
  }

  #fillFiles(kind: "secret" | "config", files: Files): void {
    if (this.#stacks.length === 0) return;
    for (const file of files ?? []) {
      const object = `${kind} ${file.Name}`;
      const text = Buffer.from(file.Data ?? "", "base64").toString();
      if (placeholdersIn(text).length === 0) continue;
      const filled = file.Templating
        ? this.#fillTemplate(object, text)
        : replacePlaceholders(text, (name) => this.#take(object, name));
      file.Data = Buffer.from(filled).toString("base64");
    }
  }

  /** Substitutes into a template that nodes expand, escaping the braces in values. */
  #fillTemplate(object: string, text: string): string {
    return text.includes("{{")
      ? replacePlaceholders(text, (name) => this.#take(object, name).replaceAll("{", '{{"{"}}'))
      : replacePlaceholders(text, (name) => this.#take(object, name)).replaceAll("{{", '{{"{{"}}');
  }

  #take(object: string, name: string): string {
    const value = this.#values.get(name);
    if (value === undefined)
      throw new CreelError("no_such_env_value", { stack: this.#stacks[0] ?? "", name });
    this.#room -= value.length;
    if (this.#room < 0)
      throw invalid(`the cluster's values may add at most ${MAX_INSERTED >> 20} MiB to a stack`);
    this.#taken.getOrInsertComputed(object, () => new Set()).add(name);
    return value;
  }
}

/** Substitutes only in the value of `NAME=value`, since the name is shown in plans and to viewers. */
function afterName(fill: Fill): Fill {
  return (entry) => {
    const start = entry.indexOf("=") + 1;
    return start === 0 ? entry : entry.slice(0, start) + fill(entry.slice(start));
  };
}
