import { Tokenizer } from "htmlparser2";

const MAX_ASSETS = 100;
const MAX_URL = 2_000;
/** A browser that runs scripts loads nothing within these. */
const INERT = ["template", "noscript"];

type Attributes = Map<string, string>;

/** The URLs of the scripts and styles that a browser loads for a page, and the page's base URL. */
export function assetsIn(html: string): { assets: string[]; base: string } {
  const assets = new Set<string>();
  let base = "";
  let inert = 0;
  const onOpen = (tag: string, attributes: Attributes): void => {
    if (INERT.includes(tag)) inert++;
    if (inert > 0) return;
    if (tag === "base") base ||= attributes.get("href")?.slice(0, MAX_URL) ?? "";
    const url = urlOf(tag, attributes)?.trim();
    if (url && !url.startsWith("#") && url.length <= MAX_URL && assets.size < MAX_ASSETS) assets.add(url);
  };
  readTags(html, onOpen, (tag) => {
    if (INERT.includes(tag) && inert > 0) inert--;
  });
  return { assets: [...assets], base };
}

function urlOf(tag: string, attributes: Attributes): string | undefined {
  if (tag === "link")
    return /\b(stylesheet|modulepreload)\b/i.test(attributes.get("rel") ?? "")
      ? attributes.get("href")
      : undefined;
  const isRun = /^$|^module$|javascript$/i.test(attributes.get("type") ?? "") && !attributes.has("nomodule");
  return tag === "script" && isRun ? attributes.get("src") : undefined;
}

/** Uses the tokenizer alone, which takes linear time however deeply the tags nest. */
function readTags(
  html: string,
  onOpen: (tag: string, attributes: Attributes) => void,
  onClose: (tag: string) => void,
): void {
  const attributes: Attributes = new Map();
  let [tag, name, value] = ["", "", ""];
  const nameAt = (start: number, end: number): string => html.slice(start, end).toLowerCase();
  const skip = (): void => undefined;
  new Tokenizer(
    {},
    {
      onopentagname(start, end) {
        tag = nameAt(start, end);
        attributes.clear();
      },
      onattribname(start, end) {
        [name, value] = [nameAt(start, end), ""];
      },
      onattribdata(start, end) {
        value += html.slice(start, end);
      },
      onattribentity(codePoint) {
        value += String.fromCodePoint(codePoint);
      },
      onattribend: () => attributes.set(name, attributes.get(name) ?? value),
      onopentagend: () => onOpen(tag, attributes),
      onselfclosingtag: () => onOpen(tag, attributes),
      onclosetag: (start, end) => onClose(nameAt(start, end)),
      oncdata: skip,
      oncomment: skip,
      ondeclaration: skip,
      onend: skip,
      onprocessinginstruction: skip,
      ontext: skip,
      ontextentity: skip,
    },
  ).write(html);
}
