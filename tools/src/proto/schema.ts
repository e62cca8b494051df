import {
  createFileRegistry,
  type DescField,
  type DescFile,
  type DescMessage,
  fromBinary,
  ScalarType,
} from "@bufbuild/protobuf";
import {
  DescriptorProtoSchema,
  FileDescriptorProtoSchema,
  FileDescriptorSetSchema,
} from "@bufbuild/protobuf/wkt";
import { buf } from "./buf.ts";

/** The .proto files, and what Creel knows about their fields beyond protobuf's own types. */
export interface Schema {
  files: DescFile[];
  /** Message fields that are never `undefined`. */
  required: Set<DescField>;
  /** The values of each string field whose comment ends with `one of: a, b`. */
  literals: Map<DescField, string[]>;
  /** Messages that contain such fields, at any depth. */
  narrowed: Set<DescMessage>;
}

/** Compiles the .proto files in `folder`. `required` has the full names of fields. */
export function readSchema(folder: string, required: string[]): Schema {
  const descriptors = buf(folder, ["build", "--as-file-descriptor-set", "--output", "-"]);
  const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, descriptors));
  const fields = [...registry].flatMap((type) => (type.kind === "message" ? type.fields : []));
  const schema: Schema = {
    files: [...registry.files].filter((file) => file.proto.package !== "google.protobuf"),
    required: new Set(required.map((name) => requiredField(fields, name))),
    literals: new Map(),
    narrowed: new Set(),
  };
  for (const field of fields) {
    const values = literalsOf(field);
    if (values) schema.literals.set(field, values);
  }
  for (const field of [...schema.required, ...schema.literals.keys()]) schema.narrowed.add(field.parent);
  // The loop also visits the messages that it adds.
  for (const message of schema.narrowed) {
    for (const field of fields) if (field.message === message) schema.narrowed.add(field.parent);
  }
  return schema;
}

function fullName(field: DescField): string {
  return `${field.parent.typeName}.${field.name}`;
}

function requiredField(fields: DescField[], name: string): DescField {
  const field = fields.find((each) => fullName(each) === name);
  if (!field) throw new Error(`${name} is listed as required, but no .proto file has this field`);
  if (field.fieldKind !== "message" || field.oneof || field.proto.proto3Optional)
    throw new Error(
      `${name} cannot be required: it must be a single message, neither optional nor in a oneof`,
    );
  return field;
}

function literalsOf(field: DescField): string[] | undefined {
  const list = commentsOf(field)
    .map((comment) => /one of: (.+)$/.exec(comment.trim())?.[1])
    .find(Boolean);
  if (list === undefined) return undefined;
  if (field.scalar !== ScalarType.STRING)
    throw new Error(`${fullName(field)} has "one of:", but is not a string`);
  return list.split(", ").map((value) => (value === '""' ? "" : value));
}

function commentsOf({ parent, proto }: DescField): string[] {
  const path = [
    ...pathOf(parent),
    DescriptorProtoSchema.field.field.number,
    parent.proto.field.indexOf(proto),
  ];
  const location = parent.file.proto.sourceCodeInfo?.location.find(
    (each) => each.path.length === path.length && each.path.every((part, i) => part === path[i]),
  );
  return location ? [location.leadingComments, location.trailingComments] : [];
}

/** The key of a message in its file's `SourceCodeInfo`. */
function pathOf({ parent, file, proto }: DescMessage): number[] {
  return parent
    ? [
        ...pathOf(parent),
        DescriptorProtoSchema.field.nestedType.number,
        parent.proto.nestedType.indexOf(proto),
      ]
    : [FileDescriptorProtoSchema.field.messageType.number, file.proto.messageType.indexOf(proto)];
}
