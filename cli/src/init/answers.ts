// The questions of `creel init`. Each has an option, and is asked only without it.
import { invalid, isCreelError } from "@creel/shared/errors";
import { hostName } from "@creel/shared/policy";
import { STACK_NAME } from "@creel/shared/stack";
import { checkName } from "../config/contexts.ts";
import { portEntries, unmatchedEntries } from "../environments/ports.ts";
import { suggestedPorts } from "./ports.ts";
import type { ProjectFiles } from "./project.ts";

/** Leaves space for the `-staging` suffix. */
const MAX_STACK = 55;

/** The options of `creel init`. */
export interface InitOptions {
  file?: string[];
  stack?: string;
  context?: string;
  hostname?: string;
  service?: string;
  port?: string;
  publish?: string;
  stagingHostname?: string;
  stagingContext?: string;
  previewDomain?: string;
  ci?: string;
  branch?: string;
}

/** Prompts for one line of input. Undefined in non-interactive runs. */
export type Prompter = ((question: string) => Promise<string>) | undefined;

/** The user's settings for the environments. */
export interface Answers {
  stack: string;
  context: string | undefined;
  /** The production hostname; undefined if there is no route. */
  hostname: string | undefined;
  service: string | undefined;
  port: number | undefined;
  /** The ports that stay published, as in creel.yaml. */
  publish: string[];
  stagingHostname: string | undefined;
  /** The context for staging and previews. */
  stagingContext: string | undefined;
  previewDomain: string | undefined;
}

interface Question {
  option: string;
  text: string;
  given: string | undefined;
  /** The default, used for empty input and in non-interactive runs. */
  defaultValue?: string | undefined;
  /** Throws if the answer is wrong. */
  check(answer: string): void;
  isRequired?: boolean;
}

/** Returns the option's value, or prompts until the answer is valid. The answer `none` declines the default. */
export async function answerTo(question: Question, prompter: Prompter): Promise<string | undefined> {
  const { option, text, given, defaultValue, isRequired } = question;
  const problemOf = (answer: string | undefined): string | undefined => {
    try {
      if (answer !== undefined) question.check(answer);
      return answer === undefined && isRequired
        ? "a value is required, because it cannot be detected from the files"
        : undefined;
    } catch (error) {
      if (!isCreelError(error)) throw error;
      return error.message;
    }
  };
  const parseNone = (answer: string | undefined) => (answer === "none" && !isRequired ? undefined : answer);
  if (given !== undefined || !prompter) {
    const answer = parseNone(given ?? defaultValue);
    const problem = problemOf(answer);
    if (problem) throw invalid(`${option}: ${problem}`);
    return answer;
  }
  for (let errorLine = ""; ; ) {
    const shown = defaultValue ?? (isRequired ? undefined : "none");
    const answer = parseNone(
      (await prompter(`${errorLine}${text}${shown ? ` [${shown}]` : ""}: `)).trim() || defaultValue,
    );
    const problem = problemOf(answer);
    if (!problem) return answer;
    errorLine = `${problem}\n`;
  }
}

/** Creates a `check` that throws `"ANSWER" is not EXPECTED`. */
export function answerCheck(
  isValid: (answer: string) => unknown,
  expected: string,
): (answer: string) => void {
  return (answer) => {
    if (!isValid(answer)) throw invalid(`"${answer}" is not ${expected}`);
  };
}

const checkHosts = answerCheck(
  (text) => text.split(",").every((host) => hostName(host.trim())),
  "a hostname, such as shop.example.com",
);

/** Prompts for the settings of creel.yaml and the route. `selected` is the current context, unless that is the default. */
export async function promptForEnvironments(
  project: ProjectFiles,
  o: InitOptions,
  selected: string | undefined,
  prompter: Prompter,
): Promise<Answers> {
  const prompt = (question: Question) => answerTo(question, prompter);
  const stack = await prompt({
    option: "--stack",
    text: "Production stack name (if already deployed, its current name)",
    given: o.stack,
    defaultValue: project.name || undefined,
    isRequired: true,
    check: answerCheck(
      (name) => STACK_NAME.test(name) && name.length <= MAX_STACK,
      `a name of up to ${MAX_STACK} letters, digits, dots, dashes and underscores`,
    ),
  });
  const context = await prompt({
    option: "--context",
    text: "Context of the production cluster",
    given: o.context,
    defaultValue: selected,
    check: checkName,
  });
  const route = await promptForRoute(project, o, prompter);
  if (route.hostname === undefined && (o.stagingHostname ?? o.previewDomain ?? o.service ?? o.port))
    throw invalid("also specify the production hostname with --hostname");
  const publish = await promptForPorts(project, route, o, prompter);
  const promptIfRouted = (question: Question) =>
    route.hostname === undefined ? undefined : prompt(question);
  const stagingHostname = await promptIfRouted({
    option: "--staging-hostname",
    text: "Staging hostname",
    given: o.stagingHostname,
    check(answer) {
      checkHosts(answer);
      if (answer === route.hostname) throw invalid(`${answer} is already used by production`);
    },
  });
  const previewDomain = await promptIfRouted({
    option: "--preview-domain",
    text: "Domain for branch previews, such as preview.example.com",
    given: o.previewDomain,
    check: answerCheck((name) => hostName(`pr-1.${name}`), "a domain, such as preview.example.com"),
  });
  const stagingContext = await answerTo(
    {
      option: "--staging-context",
      text: "Context of the cluster for staging and previews",
      given: o.stagingContext,
      defaultValue: context,
      check: checkName,
    },
    (stagingHostname ?? previewDomain) ? prompter : undefined,
  );
  return { stack: stack ?? "", context, ...route, publish, stagingHostname, stagingContext, previewDomain };
}

async function promptForPorts(
  project: ProjectFiles,
  route: Pick<Answers, "service" | "port">,
  o: InitOptions,
  prompter: Prompter,
): Promise<string[]> {
  const { model } = project.stack;
  const all = portEntries(model, ({ target }, key) => key !== route.service || target !== route.port);
  const entriesOf = (list = "") => list.match(/[^,\s]+/g) ?? [];
  const answer = await answerTo(
    {
      option: "--publish",
      text: `Ports to open to the internet (${all.join(", ")})`,
      given: o.publish,
      defaultValue: suggestedPorts(project, route).join(",") || undefined,
      check: answerCheck(
        (list) => unmatchedEntries(model, entriesOf(list)).length === 0,
        `a list of the published ports: ${portEntries(model).join(", ") || "there are none"}`,
      ),
    },
    all.length > 0 ? prompter : undefined,
  );
  return entriesOf(answer);
}

async function promptForRoute(
  project: ProjectFiles,
  o: InitOptions,
  prompter: Prompter,
): Promise<Pick<Answers, "hostname" | "service" | "port">> {
  const { services } = project.stack.model;
  const likely = o.service ?? project.likelySite();
  const written = project.sites().find(({ service }) => service === likely)?.hosts;
  const hostname = await answerTo(
    {
      option: "--hostname",
      text: "Production hostname",
      given: o.hostname,
      // Do not suggest a host from a variable, whose value is specific to this machine.
      defaultValue: written?.includes("$") ? undefined : written,
      isRequired: written !== undefined,
      check: checkHosts,
    },
    prompter,
  );
  if (hostname === undefined) return { hostname, service: undefined, port: undefined };
  const keys = Object.keys(services);
  const service = await answerTo(
    {
      option: "--service",
      text: `Service to route it to (${keys.join(", ")})`,
      given: o.service,
      defaultValue: likely,
      isRequired: true,
      check: answerCheck((key) => keys.includes(key), `one of ${keys.join(", ")}`),
    },
    keys.length === 1 || written !== undefined ? undefined : prompter,
  );
  const hasRoute = project.sites().some((site) => site.service === service);
  const port = await answerTo(
    {
      option: "--port",
      text: `Port that ${service} listens on (optional if its image exposes only one)`,
      given: o.port,
      defaultValue: hasRoute ? undefined : project.likelyPort(services[service ?? ""] ?? {})?.toString(),
      check: answerCheck((text) => /^[1-9]\d*$/.test(text) && Number(text) < 65_536, "a port"),
    },
    hasRoute ? undefined : prompter,
  );
  return { hostname, service, port: port === undefined ? undefined : Number(port) };
}
