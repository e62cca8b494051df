import { isObject } from "../util/objects.ts";

/** A validation failure. Schemas return it instead of throwing. */
export class SchemaViolation {
  /** The violated requirement, such as "must be string". */
  readonly text: string;
  /** The path of the field; `""` for the value itself. */
  readonly place: string;
  /** Whether Docker's API accepts the value, but Creel does not support it. */
  readonly unsupported: boolean;

  constructor(text: string, place = "", unsupported = false) {
    this.text = text;
    this.place = place;
    this.unsupported = unsupported;
  }
}

/** Describes valid values. `T` is their type, which {@link Static} returns. */
export interface Schema<T = unknown> {
  /** Returns the value with its fields named as in the schema and without unknown ones, or the first error in it. */
  read(value: unknown): T | SchemaViolation;
  /** Whether the field may be absent from an object. */
  optional?: boolean;
  /** Never set; it exists only for type inference. */
  readonly type?: T;
}

interface OptionalSchema<T> extends Schema<T> {
  optional: true;
}

/** The type of the values that a schema accepts. */
export type Static<S> = S extends Schema<infer T> ? T : never;

type Fields = Record<string, Schema>;
type OptionalKeys<F> = { [K in keyof F]: F[K] extends { optional: true } ? K : never }[keyof F];
type ObjectOf<F extends Fields> = { [K in Exclude<keyof F, OptionalKeys<F>>]: Static<F[K]> } & {
  [K in OptionalKeys<F>]?: Static<F[K]>;
};
type Flat<T> = { [K in keyof T]: T[K] };

/** The schema of an object. Its fields can be included in another schema. */
interface ObjectSchema<F extends Fields> extends Schema<Flat<ObjectOf<F>>> {
  readonly fields: F;
}

const prefixPath = (step: string, { text, place, unsupported }: SchemaViolation): SchemaViolation =>
  new SchemaViolation(text, place === "" ? step : `${step}.${place}`, unsupported);
const fromPredicate = <T>(text: string, test: (value: unknown) => boolean): Schema<T> => ({
  read: (value) => (test(value) ? (value as T) : new SchemaViolation(text)),
});

function text(limits: { maxLength?: number } = {}): Schema<string> {
  const { maxLength = Number.POSITIVE_INFINITY } = limits;
  return {
    read(value) {
      if (typeof value !== "string") return new SchemaViolation("must be string");
      return value.length > maxLength
        ? new SchemaViolation(`must not have more than ${maxLength} characters`)
        : value;
    },
  };
}

interface Limits {
  minimum?: number;
  maximum?: number;
}

function numeric(what: "number" | "integer", limits: Limits): Schema<number> {
  // larger integers lose precision
  const exact = what === "integer" ? Number.MAX_SAFE_INTEGER : Number.POSITIVE_INFINITY;
  const { minimum = -exact, maximum = exact } = limits;
  const fits = what === "integer" ? Number.isInteger : Number.isFinite;
  return {
    read(value) {
      if (!fits(value)) return new SchemaViolation(`must be ${what}`);
      if ((value as number) < minimum) return new SchemaViolation(`must be >= ${minimum}`);
      if ((value as number) > maximum) return new SchemaViolation(`must be <= ${maximum}`);
      return value as number;
    },
  };
}

function list<T>(item: Schema<T>): Schema<T[]> {
  return {
    read(value) {
      if (!Array.isArray(value)) return new SchemaViolation("must be array");
      const items: T[] = [];
      for (const each of value) {
        const found = item.read(each);
        if (found instanceof SchemaViolation) return prefixPath(`${items.length}`, found);
        items.push(found);
      }
      return items;
    },
  };
}

/**
 * Case-folds a field name like Go's encoding/json, which dockerd uses. Schema names are ASCII, and the only other characters
 * that fold to ASCII are the long s and the Kelvin sign, which `toLowerCase` already handles.
 */
const fold = (name: string) => name.replaceAll("\u017f", "s").toLowerCase();

/** An object with the given fields. Names are case-insensitive, the last duplicate wins, and unknown fields are dropped. */
function object<F extends Fields>(fields: F): ObjectSchema<F> {
  const names = new Map(Object.keys(fields).map((name) => [fold(name), name]));
  const required = Object.entries(fields).flatMap(([name, { optional }]) => (optional ? [] : name));
  return {
    fields,
    read(value) {
      if (!isObject(value)) return new SchemaViolation("must be object");
      const result: Record<string, unknown> = {};
      for (const [key, each] of Object.entries(value)) {
        const name = Object.hasOwn(fields, key) ? key : names.get(fold(key));
        if (name === undefined || each === undefined) continue;
        const found = fields[name]!.read(each);
        if (found instanceof SchemaViolation) return prefixPath(name, found);
        if (found !== undefined) result[name] = found;
      }
      const missing = required.find((name) => result[name] === undefined);
      return missing === undefined
        ? (result as Flat<ObjectOf<F>>)
        : new SchemaViolation("is required", missing);
    },
  };
}

/** An object with any names that match `key`. */
function record<T>(key: Schema<string>, item: Schema<T>): Schema<Record<string, T>> {
  return {
    read(value) {
      if (!isObject(value)) return new SchemaViolation("must be object");
      const entries: [string, T][] = [];
      for (const [name, each] of Object.entries(value)) {
        const badName = key.read(name);
        if (badName instanceof SchemaViolation)
          return prefixPath(name.slice(0, 64), new SchemaViolation(`as a name ${badName.text}`));
        const found = item.read(each);
        if (found instanceof SchemaViolation) return prefixPath(name, found);
        entries.push([name, found]);
      }
      return Object.fromEntries(entries);
    },
  };
}

/** Whether a client that does not use an option may send this value for it. */
function isEmpty(value: unknown): boolean {
  return typeof value === "object" && value !== null ? Object.values(value).every(isEmpty) : !value;
}

/** A field of Docker's API that Creel does not support: rejected if it has a value. `reason` says what to do instead. */
function unsupported(reason: string): OptionalSchema<undefined> {
  return {
    optional: true,
    read: (value) =>
      isEmpty(value) ? undefined : new SchemaViolation(`is not supported: ${reason}`, "", true),
  };
}

/** Accepts the first matching schema. If none matches, reports the failure with the longest field path. */
function union<S extends Schema[]>(schemas: [...S]): Schema<Static<S[number]>> {
  return {
    read(value) {
      let deepest: SchemaViolation | undefined;
      for (const schema of schemas) {
        const found = schema.read(value);
        if (!(found instanceof SchemaViolation)) return found as Static<S[number]>;
        if (!deepest || found.place.length > deepest.place.length) deepest = found;
      }
      return deepest!;
    },
  };
}

/**
 * Schemas of JSON values, from which both validation and TypeScript type are derived. No library replaces them, because with
 * the schema of a container TypeBox took 6 MB more memory and reported several errors for one field, and Valibot accepted
 * arrays as objects.
 */
export const Type = {
  String: text,
  Array: list,
  Object: object,
  Record: record,
  Union: union,
  Number: (limits: Limits = {}) => numeric("number", limits),
  Integer: (limits: Limits = {}) => numeric("integer", limits),
  Boolean: () => fromPredicate<boolean>("must be boolean", (value) => typeof value === "boolean"),
  Literal: <const T extends string | number | boolean>(literal: T) =>
    fromPredicate<T>(`must be ${JSON.stringify(literal)}`, (value) => value === literal),
  Null: () => fromPredicate<null>("must be null", (value) => value === null),
  Unknown: (): Schema<unknown> => ({ read: (value) => value }),
  Unsupported: unsupported,
  Optional: <T>(schema: Schema<T>): OptionalSchema<T> => ({ read: schema.read, optional: true }),
};

/** An optional field that may also be null, as Go's clients send it. */
export function maybe<T>(schema: Schema<T>) {
  return Type.Optional(Type.Union([schema, Type.Null()]));
}

/** A duration in nanoseconds, of at most 292 years as in Go. */
export const Nanos = maybe(Type.Integer({ minimum: 0, maximum: 2 ** 63 }));

/** The maximum length of names and values of labels, driver options and log options. */
const MAX_LABEL = 64 << 10;

/** An object whose values are strings. */
export const StringMap = Type.Record(
  Type.String({ maxLength: MAX_LABEL }),
  Type.String({ maxLength: MAX_LABEL }),
);
