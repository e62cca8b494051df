// Substitutes the values of `creel env` for their placeholders, before a deployment or a one-off task is
// checked and stored.
import { CreelError, invalid } from "@creel/shared";
import type { ServiceBody } from "@creel/shared/api/service-spec";
import type { DeployBody } from "@creel/shared/api/stacks";
import type { Hook } from "@creel/shared/api/task-options";
import { fillPlaceholders, placeholderFields, placeholdersIn } from "@creel/shared/env-placeholders";
import type { StackFile, StackService, UsedVariable } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { envOf, withoutValues } from "@creel/shared/kinds/stack-env";
import type { Caller } from "../access/access.ts";
import type { ClusterView } from "../backend/backend.ts";
import { fromServiceBody } from "../map/service-spec.ts";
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
  readonly #values: Map<string, UsedVariable>;
  /**
   * The names of the variables that each object uses, keyed by `service NAME`, `secret NAME` and `config
   * NAME`.
   */
  readonly #taken = new Map<string, Set<string>>();
  /** The objects that use variables, as they were before the substitution. */
  readonly #unfilledServices = new WeakMap<ServiceBody, ServiceBody>();
  readonly #unfilledFiles = new Map<string, string>();
  #room = MAX_INSERTED;

  /** `stacks` provide the values, in order of precedence. Throws unless they belong to the caller. */
  constructor(view: ClusterView, caller: Caller, stacks: string[]) {
    if (stacks.length > MAX_STACKS) throw invalid(`values can come from at most ${MAX_STACKS} stacks`);
    if (caller.role !== "admin") for (const stack of stacks) checkStack(new Scope(caller, view), stack);
    const all = stacks.toReversed().flatMap((stack) => envOf(view, stack));
    this.#stacks = stacks;
    this.#values = new Map(all.map(({ stack, name, value }) => [name, { stack, name, value }]));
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
    if (placeholdersIn(JSON.stringify(spec)).length > 0)
      this.#unfilledServices.set(spec, structuredClone(spec));
    const plain: Fill = (text) => this.#fill(object, text, false);
    const fillHook = (hook: Hook): void => {
      hook.Command = hook.Command.map(plain);
      hook.Env &&= hook.Env.map(afterName(plain));
    };
    const { Healthcheck: check, RunOptions: options } = container;
    container.Env &&= container.Env.map(afterName((text) => this.#fill(object, text, true)));
    container.Command &&= container.Command.map(plain);
    container.Args &&= container.Args.map(plain);
    if (check?.Test) check.Test = check.Test.map(plain);
    for (const hook of [...(options?.PostStart ?? []), ...(options?.PreStop ?? [])]) fillHook(hook);
    const [left] = placeholdersIn(JSON.stringify(spec));
    if (left !== undefined)
      throw invalid(`${object} has the cluster's value of ${left} in a field that others can read`);
  }

  /** What a record keeps of the values that a service uses, directly or through its secrets and configs. */
  usedByService(spec: ServiceBody): Pick<StackService, "envValues" | "variables" | "placeholders"> {
    const { Name, TaskTemplate } = spec;
    const { Secrets, Configs } = TaskTemplate?.ContainerSpec ?? {};
    const objects = [
      `service ${Name}`,
      ...(Secrets ?? []).map(({ SecretName }) => `secret ${SecretName}`),
      ...(Configs ?? []).map(({ ConfigName }) => `config ${ConfigName}`),
    ];
    const variables = this.#variablesOf(objects);
    const unfilled = this.#unfilledServices.get(spec);
    const fields = unfilled ? [...placeholderFields(fromServiceBody(unfilled).task.container)] : [];
    const placeholders = fields.flatMap(([field, texts]) =>
      texts.flatMap((text, index) => (placeholdersIn(text).length > 0 ? { field, index, text } : [])),
    );
    return { envValues: variables.map(({ value }) => value), variables, placeholders };
  }

  /** What a record keeps of the values in a secret or config. */
  usedByFile(kind: "secret" | "config", name: string): Pick<StackFile, "template" | "variables"> {
    const object = `${kind} ${name}`;
    return { template: this.#unfilledFiles.get(object) ?? "", variables: this.#variablesOf([object]) };
  }

  #variablesOf(objects: string[]): UsedVariable[] {
    const names = new Set(objects.flatMap((object) => [...(this.#taken.get(object) ?? [])]));
    return [...names].sort().flatMap((name) => this.#values.get(name) ?? []);
  }

  /** Runs `work`, and redacts the values from its error, which may quote substituted fields. */
  async hideInErrors<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      throw withoutValues(
        error,
        [...this.#values.values()].map(({ value }) => value),
      );
    }
  }

  #fillFiles(kind: "secret" | "config", files: Files): void {
    if (this.#stacks.length === 0) return;
    for (const file of files ?? []) {
      const object = `${kind} ${file.Name}`;
      const text = Buffer.from(file.Data ?? "", "base64").toString();
      if (placeholdersIn(text).length === 0) continue;
      this.#unfilledFiles.set(object, text);
      file.Data = Buffer.from(this.#fill(object, text, Boolean(file.Templating))).toString("base64");
    }
  }

  #fill(object: string, text: string, isTemplate: boolean): string {
    return fillPlaceholders(text, (name) => this.#take(object, name), isTemplate);
  }

  #take(object: string, name: string): string {
    const value = this.#values.get(name)?.value;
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
