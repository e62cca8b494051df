import { CreelError } from "@creel/shared";
import { type Schema, SchemaViolation } from "@creel/shared/api/schema";

/**
 * Parses request bodies with `schema`. As with dockerd, field names are case-insensitive, and unknown fields
 * are dropped. Errors name the invalid field. An absent body counts as `{}`.
 */
export function bodyOf<T>(schema: Schema<T>): (body: unknown) => T {
  return (body) => {
    const value = schema.read(body ?? {});
    if (!(value instanceof SchemaViolation)) return value;
    throw new CreelError(value.unsupported ? "unsupported" : "invalid_parameter", {
      message: `invalid request: ${value.place || "the body"} ${value.text}`,
    });
  };
}
