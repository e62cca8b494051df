import type { Dockerfile, DockerfileWarning } from "@creel/builder";
import { maxOf, messageOf, minOf } from "@creel/shared";
import { sourceOf } from "../errors.ts";
import { toRange } from "../status.ts";
import type { SubrequestResult } from "./answer.ts";

type Lines = DockerfileWarning["lines"];
interface Source {
  name: string;
  text: string;
}

/** The number of context lines before and after the marked ones. */
const AROUND = 2;
const RULER = "-".repeat(20);

/** `docker build --check`: warnings, and the error that would fail the build. */
export async function lint(inspect: () => Promise<Dockerfile>): Promise<SubrequestResult> {
  try {
    const dockerfile = await inspect();
    return report(dockerfile.warnings, dockerfile);
  } catch (error) {
    const source = sourceOf(error);
    if (source === undefined) throw error;
    const message = messageOf(error);
    const { warnings = [] } = error as Partial<Dockerfile>;
    const { json, text } = report(warnings, source);
    return {
      json: { ...json, buildError: { message, location: { ranges: source.lines.map(toRange) } } },
      text: `${text}${message}\n${excerpt(source, source.lines)}`,
      status: 1,
    };
  }
}

function report(found: DockerfileWarning[], source: Source) {
  const warnings = [...found].sort((a, b) => lineOf(a.lines) - lineOf(b.lines));
  return {
    json: { warnings: warnings.map(toJson), sources: [toSource(source)] },
    text: warnings.map((warning) => describe(warning, source)).join(""),
    status: warnings.length > 0 ? 1 : 0,
  };
}

function toJson({ rule, description, url, message, lines }: DockerfileWarning) {
  return { ruleName: rule, description, url, detail: message, location: { ranges: lines.map(toRange) } };
}

function toSource({ name, text }: Source) {
  return { filename: name, language: "Dockerfile", data: Buffer.from(text).toString("base64") };
}

function describe({ rule, url, message, lines }: DockerfileWarning, dockerfile: Source): string {
  const link = url === "" ? "" : ` - ${url}`;
  return `\nWARNING: ${rule}${link}\n${message}\n${excerpt(dockerfile, lines)}`;
}

/** Formats the marked lines with their context. */
function excerpt({ name, text }: Source, marked: Lines): string {
  if (marked.length === 0) return "";
  const lines = text.split("\n");
  const first = lineOf(marked);
  const last = maxOf(marked.map(({ end }) => end));
  const shown: string[] = [];
  for (let i = Math.max(1, first - AROUND); i <= Math.min(lines.length, last + AROUND); i++) {
    const mark = marked.some(({ start, end }) => start <= i && i <= end) ? ">>>" : "   ";
    shown.push(` ${String(i).padStart(3)} | ${mark} ${lines[i - 1]}`);
  }
  return `${[`${name}:${first}`, RULER, ...shown, RULER].join("\n")}\n`;
}

function lineOf(lines: Lines): number {
  return minOf(lines.map(({ start }) => start));
}
