// Checks templates when they are stored, so that a mistake fails the request instead of the tasks.
import { invalid } from "@creel/shared";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { checkTaskTemplate, type TemplatePlace } from "@creel/shared/task-template";
import { TemplateError } from "@creel/shared/template";

/** Refuses a template with a syntax error, or with an unknown field or function. The error does not quote a secret. */
export function checkTemplate(place: TemplatePlace, text: string, what: string = place): void {
  try {
    checkTaskTemplate(text, place);
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error;
    throw invalid(`expanding ${what} failed: ${place === "secret" ? error.withoutQuotes : error.message}`);
  }
}

/** Checks a spec's templates, except those in the `stored` specs: an earlier release may have accepted more. */
export function checkServiceTemplates(spec: ServiceSpec, stored: (ServiceSpec | undefined)[] = []): void {
  const known = new Set(stored.flatMap(templatesOf).map(String));
  for (const each of templatesOf(spec)) if (!known.has(String(each))) checkTemplate(...each);
}

function templatesOf(spec: ServiceSpec | undefined): [TemplatePlace, string][] {
  const { env = [], hostname = "", mounts = [] } = spec?.task?.container ?? {};
  const at = (place: TemplatePlace, texts: string[]): [TemplatePlace, string][] =>
    texts.filter((text) => text.includes("{{")).map((text) => [place, text]);
  const paths = mounts.flatMap(({ source, target }) => [source, target]);
  return [...at("env", env), ...at("hostname", [hostname]), ...at("mount", paths)];
}
