import { replacePlaceholders } from "@creel/shared/env-placeholders";
import { stringify } from "yaml";
import type { Model } from "./model.ts";

/** Writes a stack as one compose file. `isRaw`: variables were not substituted; otherwise each `$` is escaped. */
export function render(model: Model, isRaw: boolean, format: "yaml" | "json" = "yaml"): string {
  const plain = Object.fromEntries(Object.entries(model).filter(([, value]) => !isEmpty(value)));
  return serialize(isRaw ? plain : escaped(plain), format);
}

/** Writes plain data; in YAML with sorted keys. */
export function serialize(value: unknown, format: "yaml" | "json"): string {
  if (format === "json") return `${JSON.stringify(value, undefined, 2)}\n`;
  return stringify(value, {
    sortMapEntries: true,
    lineWidth: 0,
    aliasDuplicateObjects: false,
  });
}

const isEmpty = (value: unknown) =>
  typeof value === "object" && value !== null && Object.keys(value).length === 0;

function escaped(value: unknown): unknown {
  if (typeof value === "string")
    return replacePlaceholders(value.replaceAll("$", "$$$$"), (name) => `\${${name}}`);
  if (Array.isArray(value)) return value.map(escaped);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, escaped(inner)]));
}
