// The site's pages and their order: those that docs/README.md lists, and all others in docs/.
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, posix } from "node:path";

export const ROOT = join(import.meta.dirname, "../..");
/** VitePress reads copies, because its pages must be under the folder that has its dependencies. */
export const COPIES = join(import.meta.dirname, "pages");
export const CONTRIBUTORS = "For contributors";

/** The sections of docs/README.md with their pages, which are paths of the repository. */
export function sections() {
  const parts = readFileSync(join(ROOT, "docs/README.md"), "utf8").split(/^## /m).slice(1);
  return parts.map((part) => ({
    title: part.slice(0, part.indexOf("\n")),
    pages: [...part.matchAll(/^- \[(.+?)\]\((.+?\.md)\)/gm)].map(([, title, target]) => ({
      title,
      path: posix.join("docs", target),
    })),
  }));
}

/** Maps each file's path in the repository to its path on the site. */
export function places() {
  const own = readdirSync(join(ROOT, "docs"), { recursive: true, encoding: "utf8" })
    .filter((name) => /\.\w+$/.test(name))
    .map((name) => name.replaceAll("\\", "/"));
  const found = new Map(own.map((name) => [`docs/${name}`, name]));
  for (const { title, pages } of sections())
    for (const { path } of pages)
      if (title === CONTRIBUTORS)
        found.set(path, `contributors/${path.replace(/^docs\/(contributors\/)?/, "")}`);
      else if (!found.has(path)) found.set(path, path);
  return new Map([...found].map(([path, place]) => [path, place.replace(/README\.md$/, "index.md")]));
}

const CODE_OR_LINK =
  /^```[\s\S]*?^```|^ {4}(?!.*\]\().*|(!?)\[((?:[^[\]]|\[[^\]]*\])*)\]\(([^)#\s:]+)(#[^)]*)?\)/gm;

/** Copies the pages. A link to a repository file that is not on the site becomes plain text. */
export function copyPages() {
  const all = places();
  rmSync(COPIES, { recursive: true, force: true });
  for (const [path, place] of all) {
    const isPage = path.endsWith(".md");
    const copy = join(COPIES, isPage ? "" : "public", place);
    mkdirSync(dirname(copy), { recursive: true });
    if (!isPage) {
      cpSync(join(ROOT, path), copy);
      continue;
    }
    const relink = (whole, image, text, target, anchor = "") => {
      if (target === undefined) return whole;
      const linked = posix.join(posix.dirname(path), target);
      if (all.has(linked)) return `${image}[${text}](/${all.get(linked)}${anchor})`;
      return text.includes(posix.basename(linked).replace(/\.\w+$/, "")) ? text : `${text} (\`${linked}\`)`;
    };
    // the notice on a generated page is only for editors
    const text = readFileSync(join(ROOT, path), "utf8").replace(/^<!--.*-->$/gm, "");
    writeFileSync(copy, text.replace(CODE_OR_LINK, relink));
  }
}

/** Keeps the former URLs of moved pages working, on any static web server. */
export function writeRedirects() {
  const moved = JSON.parse(readFileSync(join(import.meta.dirname, "redirects.json"), "utf8"));
  for (const [from, to] of Object.entries(moved)) {
    const url = `${posix.relative(posix.dirname(from), to)}.html`;
    writeFileSync(
      join(ROOT, "build/site", `${from}.html`),
      `<!doctype html><title>Moved</title><meta http-equiv="refresh" content="0; url=${url}"><a href="${url}">This page has moved.</a>\n`,
    );
  }
}
