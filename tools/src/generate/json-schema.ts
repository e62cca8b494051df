import {
  type Checker,
  SymbolFlags,
  type Type,
  TypeFlags,
  type Symbol as TypeSymbol,
} from "typescript/unstable/sync";

/** A JSON Schema, as OpenAPI 3.1 has them. */
export interface JsonSchema {
  [keyword: string]: unknown;
}

/** A field of an object type. */
export interface Field {
  name: string;
  type: Type;
  required: boolean;
  description?: string;
}

const SIMPLE: [TypeFlags, string][] = [
  [TypeFlags.String | TypeFlags.TemplateLiteral, "string"],
  [TypeFlags.Number, "number"],
  [TypeFlags.Boolean | TypeFlags.BooleanLiteral, "boolean"],
  [TypeFlags.Null, "null"],
];
const ABSENT = TypeFlags.Undefined | TypeFlags.Never;

/** Converts TypeScript's types to JSON Schemas. */
export class Schemas {
  /** Those of interfaces, to which the others refer. */
  readonly named: Record<string, JsonSchema> = {};
  readonly #ids = new Map<string, number>();
  readonly #checker: Checker;

  constructor(checker: Checker) {
    this.#checker = checker;
  }

  /** The fields of an object type that can have a value. */
  fields(type: Type): Field[] {
    return this.#checker
      .getPropertiesOfType(type)
      .map((symbol) => ({
        name: symbol.name,
        type: this.#checker.getTypeOfSymbol(symbol)!,
        required: !(symbol.flags & SymbolFlags.Optional),
        description: this.#description(symbol),
      }))
      .filter(({ type }) => !(type.flags & ABSENT));
  }

  of(type: Type): JsonSchema {
    const simple = SIMPLE.find(([flags]) => type.flags & flags);
    if (simple) return { type: simple[1] };
    if (type.isLiteralType()) return { type: typeof type.value, enum: [type.value] };
    if (type.isUnionType()) return this.#union(type.getTypes());
    if (type.flags & (TypeFlags.Unknown | TypeFlags.Any | ABSENT)) return {};
    if (type.isTypeReference() && this.#checker.isArrayLikeType(type))
      return { type: "array", items: this.#union(this.#checker.getTypeArguments(type)) };
    return type.isClassOrInterface() ? this.#reference(type) : this.#object(type);
  }

  #union(types: readonly Type[]): JsonSchema {
    const all = types.filter(({ flags }) => !(flags & ABSENT)).map((type) => this.of(type));
    const choices = [...new Map(all.map((schema) => [JSON.stringify(schema), schema])).values()];
    if (choices.length <= 1) return choices[0] ?? {};
    if (choices.every((schema) => schema.enum && schema.type === choices[0]!.type))
      return { type: choices[0]!.type, enum: choices.flatMap((schema) => schema.enum) };
    const isPlain = choices.every((schema) => typeof schema.type === "string" && !schema.enum);
    const kinds = new Set(choices.map(({ type }) => type));
    return isPlain && kinds.size === choices.length
      ? Object.assign({}, ...choices, { type: [...kinds] })
      : { anyOf: choices };
  }

  #reference(type: Type): JsonSchema {
    const symbol = type.getSymbol()!;
    const { name } = symbol;
    if (!this.#ids.has(name)) {
      this.#ids.set(name, type.id);
      this.named[name] = { description: this.#description(symbol), ...this.#object(type) };
    }
    if (this.#ids.get(name) !== type.id)
      throw new Error(`two interfaces of the contract have the name ${name}`);
    return { $ref: `#/components/schemas/${name}` };
  }

  #object(type: Type): JsonSchema {
    const fields = this.fields(type);
    const required = fields.filter((field) => field.required).map(({ name }) => name);
    const [others] = this.#checker.getIndexInfosOfType(type);
    const properties = fields.map(({ name, type, description }) => [name, { description, ...this.of(type) }]);
    return {
      type: "object",
      required: required.length > 0 ? required : undefined,
      properties: fields.length > 0 ? Object.fromEntries(properties) : undefined,
      additionalProperties: others && this.of(others.valueType),
    };
  }

  #description(symbol: TypeSymbol): string | undefined {
    return symbol.getDocumentationComment(this.#checker).replaceAll("\n", " ") || undefined;
  }
}
