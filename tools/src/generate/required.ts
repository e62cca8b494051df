import { globSync, readFileSync, writeFileSync } from "node:fs";

/**
 * The fields that their writer always sets, by message. The leader refuses a spec without them. A request as it
 * arrives, and what `fromPartial` makes, may still lack them, so the checks of requests stay.
 */
const REQUIRED: Record<string, string[]> = {
  AlertRecord: ["problem"],
  AssignedNetwork: ["network"],
  BackUpState: ["as"],
  BackUpVolume: ["as"],
  BackupConfig: ["keep", "repository"],
  Cluster: ["rootCa", "spec"],
  Config: ["spec"],
  Container: ["spec", "state"],
  Copy: ["offered"],
  DatabaseAccess: ["container"],
  DatabaseRef: ["chain"],
  Dump: ["container"],
  LogOffered: ["layout"],
  LogStream: ["chain"],
  Network: ["spec"],
  Node: ["spec"],
  OfferLog: ["of"],
  PutConfig: ["config"],
  PutNetwork: ["network"],
  PutNode: ["node"],
  PutSecret: ["secret"],
  PutService: ["service"],
  ReceiveLog: ["chain"],
  Secret: ["spec"],
  Service: ["spec"],
  ServiceSpec: ["task"],
  StackFile: ["spec"],
  StackService: ["spec"],
  Task: ["spec", "status"],
  TaskSpec: ["container"],
  TryService: ["task"],
  Unpack: ["snapshot"],
};

/** Removes `undefined` from the types of these fields, which protobuf gives to all that are messages. */
export function requireFields(folder: string): void {
  for (const path of globSync(`${folder}/**/*.ts`)) {
    const text = readFileSync(path, "utf8");
    const narrowed = text.replace(/^export interface (\w+) \{\n.*?^\}/gms, (body, message: string) =>
      body.replace(/^ {2}(\w+):\s+\|? ?(\w+)\s+\| undefined;/gm, (line, field: string, type: string) =>
        REQUIRED[message]?.includes(field) ? `  ${field}: ${type};` : line,
      ),
    );
    if (narrowed !== text)
      writeFileSync(path, narrowed.replace(/^(\/\/ @ts-nocheck\n)?/, "// @ts-nocheck\n"));
  }
}
