import { invalid } from "@creel/shared";
import { TemplateError, template } from "@creel/shared/template";

/** Refuses a template with a syntax error. The error does not quote a `secret` template. */
export function checkTemplate(what: string, text: string, secret = false): void {
  if (!text.includes("{{")) return;
  try {
    template(text);
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error;
    throw invalid(`expanding ${what} failed: ${secret ? error.withoutQuotes : error.message}`);
  }
}
