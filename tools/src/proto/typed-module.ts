import { posix } from "node:path";
import type { DescField, DescFile, DescMessage, DescOneof, DescService } from "@bufbuild/protobuf";
import type { Schema } from "./schema.ts";

/** The subfolder with ts-proto's unchanged output. */
export const CODECS = "codecs";

/**
 * The module that Creel imports for one .proto file. It re-exports ts-proto's codecs, with narrower types where ts-proto has no
 * option for them. Each narrowed interface extends ts-proto's, so the compiler checks that they agree.
 */
export class TypedModule {
  readonly #schema: Schema;
  readonly #file: DescFile;
  readonly #imports = new Set<string>();

  constructor(schema: Schema, file: DescFile) {
    this.#schema = schema;
    this.#file = file;
  }

  /** The module's source code. */
  text(): string {
    const { narrowed } = this.#schema;
    const messages = [...narrowed].filter(({ file }) => file === this.#file);
    const services = this.#file.services.filter(({ methods }) =>
      methods.some(({ input, output }) => narrowed.has(input) || narrowed.has(output)),
    );
    const declarations = [
      ...messages.flatMap((message) => this.#message(message)),
      ...services.flatMap((service) => this.#service(service)),
    ];
    const codecs = this.#specifier(`${CODECS}/${this.#file.name}`);
    if (declarations.length > 0) this.#imports.add(`import * as codecs from ${codecs};`);
    return [
      `// Generated from proto/${this.#file.proto.name} by tools/generate-proto.ts. Do not edit.`,
      ...this.#imports,
      `export * from ${codecs};`,
      ...declarations,
      "",
    ].join("\n");
  }

  #message(message: DescMessage): string[] {
    const name = nameOf(message);
    const members = message.members.flatMap((member) =>
      member.kind === "oneof" ? this.#oneof(member) : this.#field(member),
    );
    return [
      "",
      `export interface ${name} extends codecs.${name} {`,
      ...members.map((member) => `  ${member};`),
      "}",
      `export const ${name} = codecs.${name} as codecs.MessageFns<${name}>;`,
    ];
  }

  #field(field: DescField): string[] {
    const type = this.#narrowedValue(field);
    if (type === undefined) return [];
    const name = field.localName;
    if (field.fieldKind === "list") return [`${name}: Array<${type}>`];
    if (field.fieldKind === "map") return [`${name}: { [K in keyof ${originalType(field)}]: ${type} }`];
    if (field.proto.proto3Optional) return [`${name}?: ${type} | undefined`];
    if (field.message && !this.#schema.required.has(field)) return [`${name}: ${type} | undefined`];
    return [`${name}: ${type}`];
  }

  #oneof(oneof: DescOneof): string[] {
    const fields = oneof.fields.filter((field) => this.#narrowedValue(field) !== undefined);
    if (fields.length === 0) return [];
    const others = `Exclude<${originalType(oneof)}, { $case: ${unionOf(fields.map((field) => field.localName))} }>`;
    const cases = fields.map(
      (field) => `{ $case: "${field.localName}"; value: ${this.#narrowedValue(field)} }`,
    );
    return [[`${oneof.localName}:`, others, ...cases].join("\n    | ")];
  }

  /** The type of one value of the field, unless ts-proto's is exact. */
  #narrowedValue(field: DescField): string | undefined {
    const { literals, required, narrowed } = this.#schema;
    const values = literals.get(field);
    if (values) return unionOf(values);
    if (field.message && (required.has(field) || narrowed.has(field.message)))
      return this.#reference(field.message);
    return undefined;
  }

  #service({ name, methods }: DescService): string[] {
    this.#imports.add(`import type * as grpc from ${this.#specifier("../grpc/grpc-types")};`);
    return [
      "",
      `export type ${name}Service = grpc.WithMessages<codecs.${name}Service, {`,
      ...methods.map(
        ({ localName, input, output }) =>
          `  ${localName}: [${this.#reference(input)}, ${this.#reference(output)}];`,
      ),
      "}>;",
      `export const ${name}Service = codecs.${name}Service as ${name}Service;`,
      `export interface ${name}Server extends grpc.ServerOf<${name}Service> {}`,
      `export interface ${name}Client extends grpc.ClientOf<${name}Service> {}`,
      `export const ${name}Client = codecs.${name}Client as unknown as grpc.ClientClass<${name}Service, ${name}Client>;`,
    ];
  }

  /** The name of a message's type in this module, which imports it if necessary. */
  #reference(message: DescMessage): string {
    const isNarrowed = this.#schema.narrowed.has(message);
    if (message.file === this.#file) return isNarrowed ? nameOf(message) : `codecs.${nameOf(message)}`;
    const alias = message.typeName.replaceAll(".", "_");
    const module = isNarrowed ? message.file.name : `${CODECS}/${message.file.name}`;
    this.#imports.add(`import type { ${nameOf(message)} as ${alias} } from ${this.#specifier(module)};`);
    return alias;
  }

  /** The quoted import path of a module that is named relative to the output folder. */
  #specifier(module: string): string {
    return `"./${posix.relative(posix.dirname(`/gen/${this.#file.name}`), `/gen/${module}`)}.ts"`;
  }
}

function nameOf({ parent, name }: DescMessage): string {
  return parent ? `${nameOf(parent)}_${name}` : name;
}

function originalType({ parent, localName }: DescField | DescOneof): string {
  return `codecs.${nameOf(parent)}["${localName}"]`;
}

function unionOf(values: string[]): string {
  return values.map((value) => JSON.stringify(value)).join(" | ");
}
