import { join } from "node:path";
import { defineConfig } from "vitepress";
import { anchorOf } from "../../src/anchor.mjs";
import { CONTRIBUTORS, COPIES, places, ROOT, sections } from "../pages.mjs";
import { miniSearch } from "../search.mjs";

const all = places();
const groups = sections().map(({ title, pages }) => ({
  text: title,
  items: pages.map((page) => ({
    text: page.title,
    link: `/${all.get(page.path).replace(/(index)?\.md$/, "")}`,
  })),
}));
const contributors = groups.filter(({ text }) => text === CONTRIBUTORS);
const manual = groups.filter(({ text }) => text !== CONTRIBUTORS);

export default defineConfig({
  title: "Creel",
  description: "A container orchestrator for small teams",
  srcDir: COPIES,
  outDir: join(ROOT, "build/site"),
  cacheDir: join(ROOT, "build/site-cache"),
  ignoreDeadLinks: "localhostLinks",
  // the search index is large, but is loaded on demand
  vite: { build: { chunkSizeWarningLimit: 2_000 } },
  markdown: {
    // The pages are plain Markdown: <name>, {braces} and {{.Name}} are text.
    html: false,
    attrs: { disable: true },
    linkify: false,
    anchor: { slugify: anchorOf },
    config(markdown) {
      const render = markdown.renderer.render.bind(markdown.renderer);
      markdown.renderer.render = (...args) =>
        render(...args)
          .replaceAll("{{", "&#123;&#123;")
          .replaceAll("&lt;br&gt;", "<br>");
      const { fence } = markdown.renderer.rules;
      markdown.renderer.rules.code_block = (tokens, i, ...rest) => {
        tokens[i].info = "text";
        return fence(tokens, i, ...rest);
      };
    },
  },
  themeConfig: {
    nav: [
      { text: "Manual", link: "/", activeMatch: "^/(?!contributors/)" },
      ...contributors.map(({ text, items }) => ({
        text,
        link: items[0].link,
        activeMatch: "^/contributors/",
      })),
    ],
    sidebar: {
      "/contributors/": contributors,
      "/": manual.map((group, i) => ({ ...group, collapsed: i > 0 })),
    },
    search: {
      provider: "local",
      options: {
        detailedView: true,
        miniSearch,
        _render: (text, env, markdown) =>
          env.relativePath.startsWith("contributors/") ? "" : markdown.render(text, env),
      },
    },
  },
});
