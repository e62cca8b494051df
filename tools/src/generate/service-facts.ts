import { readFileSync, writeFileSync } from "node:fs";

/**
 * Gives `ServiceSpec` the field `facts`, which its codec reads from the labels. It is not encoded a second time: older managers
 * would drop it, and the id of a stack's content is the hash of its bytes.
 */
export function addServiceFacts(folder: string): void {
  const path = `${folder}/creel/cluster/v1/objects.ts`;
  const text = readFileSync(path, "utf8")
    .replace(/^import /m, 'import { factsIn, type ServiceFacts } from "../../../../service-facts.ts";\n$&')
    .replace("export interface ServiceSpec {\n", "$&  facts: ServiceFacts;\n")
    .replace(/^export const ServiceSpec:.*?^\};/ms, (codec) =>
      codec
        .replace(/^( +)return message;/gm, "$1message.facts = factsIn(message.labels);\n$&")
        .replace(/fromJSON.*\n +return \{\n/, "$&      facts: factsIn(object.labels),\n"),
    );
  writeFileSync(path, text);
}
