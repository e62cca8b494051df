import { invalid } from "@creel/shared";
import { maybe, Type } from "@creel/shared/api/schema";
import { parseJson } from "../http/json-body.ts";
import { bodyOf } from "../schema/body.ts";

const readPlatform = bodyOf(
  Type.Object({ os: Type.String(), architecture: Type.String(), variant: maybe(Type.String()) }),
);

/** Reads a platform, which newer clients send as a JSON object, as `OS/ARCH[/VARIANT]`; `""` if there is none. */
export function parsePlatform(value: string): string {
  if (!value.trimStart().startsWith("{")) return value.toLowerCase();
  try {
    const { os, architecture, variant } = readPlatform(parseJson(value));
    return [os, architecture, variant].filter(Boolean).join("/");
  } catch (error) {
    throw invalid(`invalid platform ${value}: use {"os": "linux", "architecture": "amd64"}`, error);
  }
}
