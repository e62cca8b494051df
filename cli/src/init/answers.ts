// The questions of `creel init`. Each has an option, and is asked only without it.
import { invalid, isCreelError } from "@creel/shared/errors";
import { hostName } from "@creel/shared/policy";
import { STACK_NAME } from "@creel/shared/stack";
import { checkName } from "../config/contexts.ts";
import type { ProjectFiles } from "./project.ts";

/** Leaves room for `-staging`. */
const MAX_STACK = 55;

/** The options of `creel init`. */
export interface InitOptions {
  file?: string[];
  stack?: string;
  context?: string;
  hostname?: string;
  service?: string;
  port?: string;
  stagingHostname?: string;
  stagingContext?: string;
  previewDomain?: string;
  ci?: string;
  branch?: string;
}

/** Shows a question, and returns the line that is typed. Undefined where nobody can be asked. */
export type Ask = ((question: string) => Promise<string>) | undefined;

/** What the user wants of the environments. */
export interface Answers {
  stack: string;
  context: string | undefined;
  /** Of production. Undefined if there is no route. */
  hostname: string | undefined;
  service: string | undefined;
  port: number | undefined;
  stagingHostname: string | undefined;
  /** Of staging and of the previews. */
  stagingContext: string | undefined;
  previewDomain: string | undefined;
}

interface Question {
  option: string;
  text: string;
  given: string | undefined;
  /** The answer to an empty line, and where nobody is asked. */
  usual?: string | undefined;
  /** Throws if the answer is wrong. */
  check(answer: string): void;
  isRequired?: boolean;
}

/** An option's value, or the answer to its question, which is asked until that is valid. `none` declines the usual one. */
export async function answerTo(question: Question, ask: Ask): Promise<string | undefined> {
  const { option, text, given, usual, isRequired } = question;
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
  const meant = (answer: string | undefined) => (answer === "none" && !isRequired ? undefined : answer);
  if (given !== undefined || !ask) {
    const answer = meant(given ?? usual);
    const problem = problemOf(answer);
    if (problem) throw invalid(`${option}: ${problem}`);
    return answer;
  }
  for (let before = ""; ; ) {
    const shown = usual ?? (isRequired ? undefined : "none");
    const answer = meant((await ask(`${before}${text}${shown ? ` [${shown}]` : ""}: `)).trim() || usual);
    const problem = problemOf(answer);
    if (!problem) return answer;
    before = `${problem}\n`;
  }
}

/** A check that refuses with a message about the answer. */
export function must(isValid: (answer: string) => unknown, wanted: string): (answer: string) => void {
  return (answer) => {
    if (!isValid(answer)) throw invalid(`"${answer}" is not ${wanted}`);
  };
}

const checkHosts = must(
  (text) => text.split(",").every((host) => hostName(host.trim())),
  "a hostname, such as shop.example.com",
);

/** Asks what creel.yaml and the route need. `selected`: the context in use, unless that is the default one. */
export async function askForEnvironments(
  project: ProjectFiles,
  o: InitOptions,
  selected: string | undefined,
  ask: Ask,
): Promise<Answers> {
  const to = (question: Question) => answerTo(question, ask);
  const stack = await to({
    option: "--stack",
    text: "Production stack name (if already deployed, its current name)",
    given: o.stack,
    usual: project.name || undefined,
    isRequired: true,
    check: must(
      (name) => STACK_NAME.test(name) && name.length <= MAX_STACK,
      `a name of up to ${MAX_STACK} letters, digits, dots, dashes and underscores`,
    ),
  });
  const context = await to({
    option: "--context",
    text: "Context of the production cluster",
    given: o.context,
    usual: selected,
    check: checkName,
  });
  const route = await askForRoute(project, o, ask);
  if (route.hostname === undefined && (o.stagingHostname ?? o.previewDomain ?? o.service ?? o.port))
    throw invalid("also specify the production hostname with --hostname");
  const more = (question: Question) => (route.hostname === undefined ? undefined : to(question));
  const stagingHostname = await more({
    option: "--staging-hostname",
    text: "Staging hostname",
    given: o.stagingHostname,
    check(answer) {
      checkHosts(answer);
      if (answer === route.hostname) throw invalid(`${answer} is already used by production`);
    },
  });
  const previewDomain = await more({
    option: "--preview-domain",
    text: "Domain for branch previews, such as preview.example.com",
    given: o.previewDomain,
    check: must((name) => hostName(`pr-1.${name}`), "a domain, such as preview.example.com"),
  });
  const stagingContext = await answerTo(
    {
      option: "--staging-context",
      text: "Context of the cluster for staging and previews",
      given: o.stagingContext,
      usual: context,
      check: checkName,
    },
    (stagingHostname ?? previewDomain) ? ask : undefined,
  );
  return { stack: stack ?? "", context, ...route, stagingHostname, stagingContext, previewDomain };
}

async function askForRoute(
  project: ProjectFiles,
  o: InitOptions,
  ask: Ask,
): Promise<Pick<Answers, "hostname" | "service" | "port">> {
  const { services } = project.stack.model;
  const likely = o.service ?? project.likelySite();
  const written = project.sites().find(({ service }) => service === likely)?.hosts;
  const hostname = await answerTo(
    {
      option: "--hostname",
      text: "Production hostname",
      given: o.hostname,
      // a variable has its value from this machine
      usual: written?.includes("$") ? undefined : written,
      isRequired: written !== undefined,
      check: checkHosts,
    },
    ask,
  );
  if (hostname === undefined) return { hostname, service: undefined, port: undefined };
  const keys = Object.keys(services);
  const service = await answerTo(
    {
      option: "--service",
      text: `Service to route it to (${keys.join(", ")})`,
      given: o.service,
      usual: likely,
      isRequired: true,
      check: must((key) => keys.includes(key), `one of ${keys.join(", ")}`),
    },
    keys.length === 1 || written !== undefined ? undefined : ask,
  );
  const hasRoute = project.sites().some((site) => site.service === service);
  const port = await answerTo(
    {
      option: "--port",
      text: `Port that ${service} listens on (optional if its image exposes only one)`,
      given: o.port,
      usual: hasRoute ? undefined : project.likelyPort(services[service ?? ""] ?? {})?.toString(),
      check: must((text) => /^[1-9]\d*$/.test(text) && Number(text) < 65_536, "a port"),
    },
    hasRoute ? undefined : ask,
  );
  return { hostname, service, port: port === undefined ? undefined : Number(port) };
}
