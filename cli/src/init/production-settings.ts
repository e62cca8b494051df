// Finds the settings that belong to production, and gives staging and previews variables in their place.
import { basename } from "node:path";
import { textOf } from "@creel/shared/text";
import { isAlias, isMap, isScalar, isSeq, parseDocument, type Scalar, visit } from "yaml";
import { withoutYamlComments } from "../compose/yaml/comments.ts";
import type { ProjectFiles } from "./project.ts";
import { fileVariables, ValueNames } from "./values.ts";

const VARIABLE = /\$\w+|\$\{\w+(:?\?[^}]*)?\}/g;
const WITH_DEFAULT = /^\$\{(\w+):?-([^}]*)\}$/;
const URL_PARTS = /([a-z][a-z\d+]{0,30}):\/\/(?:[^/@:]*(?::([^/@]*))?@)?([^/:?}]*)/i;
const SWITCH = /^(true|false|yes|no|on|off|\d{1,5}|debug|info|warn|warning|error)$/i;
const DATABASE_HOST = /(^|_)(DB|DATABASE|POSTGRES|PG|MYSQL|MARIADB|MONGO|REDIS)\w*HOST$/;

/** The text for a variable that each environment must store. */
export const requiredVariable = (name: string): string => `\${${name}:?see creel env set}`;

/** The variable of a value such as `${URL:-default}`. */
export const variableWithDefault = (text: string): string | undefined => WITH_DEFAULT.exec(text)?.[1];

/** Whether a value, as written in a file, is the address of a database or an account outside the project. */
export function isOutsideAddress(project: ProjectFiles, name: string, text: string): boolean {
  const value = (WITH_DEFAULT.exec(text)?.[2] ?? text).replace(VARIABLE, "");
  const [, scheme = "", password, host = DATABASE_HOST.test(name) ? value : ""] = URL_PARTS.exec(value) ?? [];
  const isOwn = Object.hasOwn(project.stack.model.services, host) || /^(127|0)\./.test(host);
  return host.includes(".") && !isOwn && (!/^(http|ws)s?$/i.test(scheme) || Boolean(password));
}

/** Whether a value of production's file can neither identify a server nor give access to one. */
function isNeutral(project: ProjectFiles, name: string, text: string): boolean {
  const value = (WITH_DEFAULT.exec(text)?.[2] ?? text).replace(VARIABLE, "");
  const [, , password, host = value.replace(/:\d+$/, "")] = URL_PARTS.exec(value) ?? [];
  if (password) return false;
  const isOwnHost = Object.hasOwn(project.stack.model.services, host) || !/\w/.test(host);
  return isOwnHost || SWITCH.test(value) || /(^|_)ENV(IRONMENT)?$|^TZ$/.test(name);
}

/** The secret files and env files that only production should read. */
export function productionFiles(project: ProjectFiles): Set<string> {
  const { model, lookup } = project.stack;
  const [base = ""] = project.production;
  const common = Object.values(project.load([base], { namesOnly: true }).model.services)
    .flatMap(({ env_file = [] }) => env_file)
    .filter((file) =>
      [...fileVariables({ env_file: [file] }, lookup)].every(
        ([name, { value }]) => !isOutsideAddress(project, name, value ?? ""),
      ),
    )
    .map(({ path }) => path)
    .filter((path) => !basename(path).includes("prod"));
  return new Set([
    ...Object.values(model.secrets).flatMap(({ file }) => file ?? []),
    ...Object.values(model.services)
      .flatMap(({ env_file = [] }) => env_file.map(({ path }) => path))
      .filter((path) => !common.includes(path)),
  ]);
}

/** A copy of production's override file, with required variables in place of its values under `environment`. */
export function stagingCopyOf(project: ProjectFiles, path: string): { text: string; notes: string[] } {
  const document = parseDocument(
    textOf(project.read(`${project.folder}/${path}`), path, withoutYamlComments),
  );
  const names = new ValueNames(project, project.production);
  const target = (node: unknown): unknown => (isAlias(node) ? node.resolve(document) : node);
  const replace = (node: Scalar, name: string, text: string, prefix = ""): void => {
    if (isNeutral(project, name, text)) return;
    const variable = variableWithDefault(text) ?? names.nameFor(name, text, "staging", `${name} of ${path}`);
    node.value = prefix + requiredVariable(variable);
  };
  const replaceAll = (node: unknown): void => {
    if (isSeq(node)) for (const item of node.items) replaceAll(target(item));
    else if (isMap(node))
      for (const { key, value } of node.items) {
        const found = target(value);
        if (!isScalar(found)) replaceAll(found);
        else if (found.value !== null) replace(found, String(key), String(found.value));
      }
    else if (isScalar(node)) {
      const [name = "", text] = String(node.value).split(/=(.*)/s);
      if (text !== undefined) replace(node, name, text, `${name}=`);
    }
  };
  visit(document, {
    Pair(_, { key, value }) {
      if (isScalar(key) && key.value === "environment") replaceAll(target(value));
    },
  });
  const heading = `# The settings of staging and previews, based on ${path}. Do not add production's addresses or passwords.`;
  return {
    text: `${heading}\n${document.toString({ lineWidth: 0, flowCollectionPadding: false })}`,
    notes: names.notes,
  };
}
