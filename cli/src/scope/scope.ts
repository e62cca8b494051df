// What a name means in an environment or a preview. The managers say whose each object is; the files only say what it is called.
import type { ScopedObject } from "@creel/shared/api/stack-records";
import { invalid, isCreelError } from "@creel/shared/errors";
import { isFolder } from "@creel/shared/volume-mounts";
import { clusterName } from "../compose/convert/names.ts";
import type { Model } from "../compose/model.ts";
import { debug } from "../debug.ts";
import { loadEnvironment } from "../environments/load.ts";
import { useOwnObjects } from "../environments/preview-model.ts";
import { unlessOlderDaemon } from "../error.ts";
import type { Client } from "../rest/client.ts";
import type { StackEnvironment } from "../stack-environment.ts";
import type { ObjectKind } from "./arguments.ts";
import { scopeByClient } from "./scope-by-client.ts";

type Declarations = Partial<Pick<Model, "volumes" | "networks" | "secrets" | "configs">>;

/** What a command does with an object. Only its own may an environment change. */
export type Access = "use" | "change" | "create";

/** The objects of one environment or preview. */
export class Scope {
  readonly stack: string;
  /** `environment staging` */
  readonly title: string;
  readonly objects: ScopedObject[];
  readonly #isPreview: boolean;
  readonly #declarations: Declarations;

  constructor(
    { stack, name, preview }: Pick<StackEnvironment, "stack" | "name" | "preview">,
    objects: ScopedObject[],
    declarations: Declarations,
  ) {
    this.stack = stack;
    this.title = `${preview ? "preview" : "environment"} ${name}`;
    this.objects = objects;
    this.#isPreview = preview !== undefined;
    this.#declarations = declarations;
  }

  static async load(client: Client, environment: StackEnvironment): Promise<Scope> {
    const name = environment.stack;
    const objects = await client
      .call("GET /creel/stacks/:name/scope", { params: { name } })
      .catch(unlessOlderDaemon);
    return new Scope(
      environment,
      objects ?? (await scopeByClient(client, name)),
      declarationsOf(environment),
    );
  }

  /** By its full name or its id. */
  find(kind: ObjectKind, name: string): ScopedObject | undefined {
    return this.objects.find(({ Kind, Name, ID }) => Kind === kind && (Name === name || ID === name));
  }

  /** Whether this full name or id is the environment's. One that no stack owns or uses is, if the environment would give that name. */
  has(kind: ObjectKind, name: string, access: Access = "use"): boolean {
    const { Relation = "free", Name = name } = this.find(kind, name) ?? {};
    const hasPrefix = Name.startsWith(`${this.stack}_`);
    // the external objects of a preview are those of all previews
    if (access !== "use" && (Relation === "shared" || (this.#isPreview && !hasPrefix))) return false;
    if (Relation !== "free") return Relation !== "foreign";
    return hasPrefix || [...this.#declared(kind).values()].includes(Name);
  }

  /** The full name for a key of the compose file, a full name, or an id. It may be another stack's, or nobody's. */
  expand(kind: ObjectKind, name: string): string {
    const declared = this.#declared(kind).get(name);
    if (declared !== undefined) return declared;
    const prefixed = this.#prefixed(kind, name);
    if (this.find(kind, prefixed) && this.has(kind, prefixed)) return prefixed;
    if (this.has(kind, name) || isFolder(name)) return name;
    const [byId, second] = this.objects.filter(({ Kind, ID }) => Kind === kind && ID?.startsWith(name));
    return byId && !second && name.length >= MIN_ID ? byId.Name : prefixed;
  }

  /** Like {@link expand}, but throws unless the object is the environment's. */
  resolve(kind: ObjectKind, name: string, access: Access): string {
    const full = this.expand(kind, name);
    const isUnknown = access !== "create" && !this.find(kind, full) && !this.#declared(kind).has(name);
    const meant = isUnknown && this.find(kind, name) ? name : full;
    if (this.has(kind, meant, access)) return meant;
    const { Stack } = this.find(kind, meant) ?? {};
    if (!this.has(kind, meant)) throw this.refusal(`${kind} ${meant}`, Stack);
    throw invalid(
      `${this.title} shares the ${kind} ${meant} with ${Stack ? `stack ${Stack}` : "others"}: to change it for all of them, ${this.advice}`,
    );
  }

  /** The error for something that is not the environment's. */
  refusal(what: string, owner?: string): Error {
    const whose = owner ? `, but to stack ${owner}` : "";
    return invalid(`the ${what} does not belong to ${this.title}${whose}: to use it anyway, ${this.advice}`);
  }

  get advice(): string {
    return `omit ${this.#isPreview ? "--preview" : "--environment"} and select the cluster with --context`;
  }

  #prefixed(kind: ObjectKind, key: string): string {
    return kind === "service" || kind === "network" ? clusterName(this.stack, key) : `${this.stack}_${key}`;
  }

  #declared(kind: ObjectKind): Map<string, string> {
    const all = kind === "service" ? {} : (this.#declarations[`${kind}s`] ?? {});
    return new Map(
      Object.entries<{ name?: string; external?: unknown }>(all).map(([key, { name, external }]) => [
        key,
        name || (external ? key : this.#prefixed(kind, key)),
      ]),
    );
  }
}

/** A shorter text is a name, even if an id begins with it. */
const MIN_ID = 8;

function declarationsOf(environment: StackEnvironment): Declarations {
  try {
    const { model } = loadEnvironment(environment, { namesOnly: true });
    if (environment.preview) useOwnObjects(model);
    return model;
  } catch (error) {
    if (!isCreelError(error, "invalid_stack_file") && !isCreelError(error, "invalid_parameter")) throw error;
    // a checkout need not have production's env file; full names and default names still work
    debug(`no names from the files: ${error.message}`);
    return {};
  }
}
