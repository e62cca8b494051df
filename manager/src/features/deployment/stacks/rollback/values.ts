// A manual rollback restores old code, but no old password: it uses today's secrets and stored values. If a later release has
// changed one, that may be the very fault, so the user chooses.
import { conflict } from "@creel/shared";
import { fillPlaceholders, placeholderFields, placeholdersIn } from "@creel/shared/env-placeholders";
import type {
  Deploy,
  Deployment,
  StackContent,
  StackFile,
  StackService,
  StackValue,
  UsedVariable,
} from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf, deploymentsOf, STACK_VALUES, stackValue } from "@creel/shared/kinds/deployment";
import { envOf, STACK_ENV } from "@creel/shared/kinds/stack-env";
import { dataOf } from "../../../../state/secrets-and-configs.ts";
import type { StoreView } from "../../../../state/store/mod.ts";
import { runningStack } from "../losses/check.ts";
import { type ComparedService, type ComparedStack, serviceNamed, shortName } from "../losses/stack.ts";
import { valueLosses, valuesAt } from "../losses/values.ts";

/** Variables that are taken for credentials, wherever their value has come from. */
const CREDENTIAL =
  /PASSWORD$|(^|_)(PASSWD|PASS|PWD|PASSPHRASE|SECRET|SECRET_KEY_BASE|TOKEN|KEY|APIKEY|SALT)$/i;
const URL_PASSWORD = /:\/\/[^\s/:@]*:([^\s/@]+)@/;

const variableOf = (entry: string): string => entry.split("=", 1)[0] ?? "";
const passwordIn = (entry: string): string | undefined => URL_PASSWORD.exec(entry)?.[1];

export interface RollbackValues {
  content: StackContent;
  /** The new data of secrets and configs. */
  values: StackValue[];
  /** The variables and secrets that the user has to decide on. */
  changedValues: string[];
  /** The losses that the answer accepts. */
  acceptLosses: string[];
}

/** Gives the content of a rollback its values. Throws if the request must say whether to keep or restore them, and does not. */
export function chooseValues(
  view: StoreView,
  request: Deploy,
  target: number,
  recorded: StackContent,
): RollbackValues {
  const { stack, rollbackValues: answer, onlyListsLosses } = request;
  const today = new TodaysValues(view, request, target);
  const kept = {
    ...recorded,
    services: recorded.services.map((each) => today.service(each)),
    secrets: recorded.secrets.map((each) => today.secret(each)),
    configs: recorded.configs.map((each) => today.config(each, recorded.services)),
  };
  const changedValues = [...today.changed].sort();
  if (answer === "restore") {
    const lost = valueLosses(today.running, { ...today.running, services: recorded.services });
    return { content: recorded, values: [], changedValues, acceptLosses: lost.map(({ name }) => name) };
  }
  if (!answer && !onlyListsLosses) refuseUnanswered({ stack, rollbackTo: target, changedValues }, request);
  return { content: kept, values: today.values, changedValues, acceptLosses: [] };
}

function refuseUnanswered(
  { stack, rollbackTo, changedValues }: Pick<Deployment, "stack" | "rollbackTo" | "changedValues">,
  { skipJobs, acceptLosses }: Deploy,
): void {
  if (changedValues.length === 0) return;
  const options = [
    ...(skipJobs ? ["--skip-jobs"] : []),
    ...acceptLosses.map((name) => `--accept-loss ${name}`),
  ];
  const command = ["creel stack rollback", stack, rollbackTo, ...options, "--values"].join(" ");
  throw conflict(
    [
      `nothing was rolled back, because these values have changed since deployment ${rollbackTo}: ${changedValues.join(", ")}`,
      `To keep today's values: ${command} keep`,
      `To restore the old ones: ${command} restore`,
    ].join("\n"),
  );
}

/** Puts today's values into the parts of a record, and collects those that later releases have changed. */
class TodaysValues {
  readonly changed = new Set<string>();
  readonly values: StackValue[] = [];
  readonly running: ComparedStack;
  readonly #view: StoreView;
  readonly #accepted: string[];
  /** The records of the deployments after the target, newest first. */
  readonly #later: (StackContent & { undone: boolean })[];
  readonly #laterVariables: Map<string, UsedVariable[]>;

  constructor(view: StoreView, { stack, acceptLosses }: Deploy, target: number) {
    this.#view = view;
    this.#accepted = acceptLosses;
    this.running = runningStack(view, stack);
    this.#later = deploymentsOf(view, stack)
      .filter(({ number, startedAt }) => number > target && startedAt > 0)
      .map(({ content, undone }) => ({ ...contentOf(view, content), undone }))
      .reverse();
    const parts = this.#later.flatMap(({ services, secrets, configs }) => [
      ...services,
      ...secrets,
      ...configs,
    ]);
    this.#laterVariables = Map.groupBy(
      parts.flatMap(({ variables }) => variables),
      ({ name }) => name,
    );
  }

  service(recorded: StackService): StackService {
    const service = structuredClone(recorded);
    const fields = placeholderFields(service.spec.task.container);
    service.variables = recorded.variables.map((each) => this.#variable(each));
    for (const { field, index, text } of recorded.placeholders) {
      const texts = fields.get(field) ?? [];
      const isTemplate = field === "env";
      // The managers may have added variables.
      const at = isTemplate ? texts.findIndex((entry) => variableOf(entry) === variableOf(text)) : index;
      if (texts[at] !== undefined) texts[at] = fill(text, service.variables, isTemplate);
    }
    const current = serviceNamed(this.running, recorded.spec.name);
    if (current) {
      this.#keepCredentials(service, current);
      this.#keepInsteadOfFallbacks(service, current);
      this.#keepUnnamedValues(service, current);
    }
    // A later record redacts the values that are taken from the running service.
    const later = this.#laterServices(recorded).flatMap(({ envValues }) => envValues);
    const texts = JSON.stringify([...fields.values()]);
    const taken = later.filter((value) => texts.includes(JSON.stringify(value).slice(1, -1)));
    const stored = service.variables.map(({ value }) => value);
    const added = new Set([...stored, ...taken]).difference(new Set(recorded.envValues));
    service.envValues = [...recorded.envValues, ...added];
    return service;
  }

  secret(recorded: StackFile): StackFile {
    const { name } = recorded.spec;
    const latest = this.#latestFile("secrets", name);
    const own = recorded.template === "" ? recorded : this.#filled(recorded);
    if (own !== recorded && latest?.template === recorded.template) return own;
    const data = dataOf(this.#view.secretByName(name));
    const isCurrent = !data || stackValue(this.running.name, data).id === own.value;
    if (!latest || latest.value === recorded.value || isCurrent) return own;
    return this.#keeps(shortName(this.running, name), "secret ") ? latest : recorded;
  }

  config(recorded: StackFile, services: StackService[]): StackFile {
    if (recorded.template !== "") return this.#filled(recorded);
    const text = this.#view.of(STACK_VALUES).get(recorded.value)?.data;
    const outdated = services.flatMap((each) => this.#unnamedValues(each));
    const latest = this.#latestFile("configs", recorded.spec.name);
    if (!latest || latest.value === recorded.value || !outdated.some((value) => text?.includes(value)))
      return recorded;
    return this.#keeps(shortName(this.running, recorded.spec.name), "config ") ? latest : recorded;
  }

  /** Notes a changed value. Returns false if the request has accepted its loss by name. */
  #keeps(name: string, kind = ""): boolean {
    if (this.#accepted.includes(`value:${name}`)) return false;
    this.changed.add(kind + name);
    return true;
  }

  /** A variable that is no longer stored has the value that was last deployed. */
  #variable(recorded: UsedVariable): UsedVariable {
    const later = this.#laterVariables.get(recorded.name) ?? [];
    const [latest = recorded] = later;
    // The caller was authorized only for this stack, and for those that the target names.
    const stack = latest.stack === this.running.name ? latest.stack : recorded.stack;
    const { value } = this.#view.of(STACK_ENV).get(`${stack}/${recorded.name}`) ?? latest;
    const isChanged = value !== recorded.value && later.some((each) => each.value !== recorded.value);
    return isChanged && !this.#keeps(recorded.name) ? recorded : { ...recorded, stack, value };
  }

  #filled(recorded: StackFile): StackFile {
    const variables = recorded.variables.map((each) => this.#variable(each));
    const text = fill(recorded.template, variables, Boolean(recorded.spec.templating));
    const value = stackValue(this.running.name, Buffer.from(text));
    this.values.push(value);
    return { ...recorded, variables, value: value.id };
  }

  #latestFile(kind: "secrets" | "configs", name: string): StackFile | undefined {
    return this.#later
      .flatMap((content) => (content.undone ? [] : content[kind]))
      .find(({ spec }) => spec.name === name);
  }

  #laterServices({ spec }: StackService): StackService[] {
    return this.#later.flatMap(({ services }) => services.filter((each) => each.spec.name === spec.name));
  }

  /** Credentials that are not stored, such as those from `.env`, have no placeholder. */
  #keepCredentials(service: StackService, current: ComparedService): void {
    const { env } = service.spec.task.container;
    const [latest = service] = this.#laterServices(service);
    const sourcesOf = ({ placeholders }: StackService, name: string): string =>
      placeholders
        .flatMap(({ field, text }) =>
          field === "env" && variableOf(text) === name ? placeholdersIn(text) : [],
        )
        .join();
    const isStored = (name: string): boolean =>
      sourcesOf(service, name) !== "" && sourcesOf(service, name) === sourcesOf(latest, name);
    for (const [index, entry] of env.entries()) {
      const name = variableOf(entry);
      const [now = entry] = valuesAt(current.spec, `environment.${name}`);
      const isChanged = CREDENTIAL.test(name) ? now !== entry : passwordIn(now) !== passwordIn(entry);
      if (isChanged && !isStored(name) && this.#keeps(name)) env[index] = now;
    }
  }

  /** The target has a default, or nothing, where a variable has a value today. */
  #keepInsteadOfFallbacks(service: StackService, current: ComparedService): void {
    const [container, now] = [service.spec.task.container, current.spec.task.container];
    service.fallbacks = service.fallbacks.filter((fallback) => {
      const lost = valueLosses(
        { ...this.running, services: [current] },
        { ...this.running, services: [{ ...service, fallbacks: [fallback] }] },
      )
        .map(({ name }) => name.slice("value:".length))
        .filter((name) => this.#keeps(name));
      if (lost.length === 0) return true;
      if (fallback.key === "command") container.args.splice(0, Infinity, ...now.args);
      else if (fallback.key === "entrypoint") container.command.splice(0, Infinity, ...now.command);
      else
        for (const name of fallback.key === "env_file" ? lost : [fallback.key.slice("environment.".length)]) {
          const [entry = name] = valuesAt(current.spec, `environment.${name}`);
          const index = container.env.findIndex((each) => variableOf(each) === name);
          container.env[index < 0 ? container.env.length : index] = entry;
        }
      return fallback.key === "env_file";
    });
  }

  /** A record of 0.7.0 has its stored values without names or placeholders. Returns those that are not today's. */
  #unnamedValues(service: StackService): string[] {
    if (service.variables.length > 0) return [];
    const stored = envOf(this.#view, this.running.name).map(({ value }) => value);
    const [latest = service] = this.#laterServices(service);
    return service.envValues.filter((value) => !stored.includes(value) && !latest.envValues.includes(value));
  }

  /** Takes each variable, or whole command, that has an outdated value from the running service. */
  #keepUnnamedValues(service: StackService, current: ComparedService): void {
    const outdated = this.#unnamedValues(service);
    const isOutdated = (text: string): boolean =>
      outdated.some((value) => text.replaceAll(/\{\{"(\{\{?)"\}\}/g, "$1").includes(value));
    const running = placeholderFields(current.spec.task.container);
    for (const [field, texts] of placeholderFields(service.spec.task.container)) {
      const now = running.get(field) ?? texts;
      if (field.endsWith("env"))
        for (const [index, entry] of texts.entries()) {
          const kept = now.find((each) => variableOf(each) === variableOf(entry)) ?? entry;
          if (kept !== entry && isOutdated(entry) && this.#keeps(variableOf(entry))) texts[index] = kept;
        }
      else if (texts.some(isOutdated) && texts.join("\0") !== now.join("\0")) {
        this.changed.add(`a command of ${shortName(this.running, service.spec.name)}`);
        texts.splice(0, Infinity, ...now);
      }
    }
  }
}

function fill(text: string, variables: UsedVariable[], isTemplate: boolean): string {
  const valueFor = (name: string): string => variables.find((each) => each.name === name)?.value ?? "";
  return fillPlaceholders(text, valueFor, isTemplate);
}
