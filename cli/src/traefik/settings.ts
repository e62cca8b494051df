// Traefik's labels and configuration files, as a tree of settings.

/** Settings with dotted, case-insensitive keys. */
export class Settings {
  /** By the key in lower case. */
  readonly #entries = new Map<string, { key: string; value: string }>();

  constructor(entries: Iterable<readonly [string, string]> = []) {
    for (const [key, value] of entries) this.#entries.set(key.toLowerCase(), { key, value: value.trim() });
  }

  /** With the keys as they were written. */
  entries(): [string, string][] {
    return [...this.#entries.values()].map(({ key, value }) => [key, value]);
  }

  get(key: string): string | undefined {
    return this.#entries.get(key.toLowerCase())?.value;
  }

  isTrue(key: string): boolean {
    return /^(true|t|1)$/i.test(this.get(key) ?? "");
  }

  isFalse(key: string): boolean {
    return /^(false|f|0)$/i.test(this.get(key) ?? "");
  }

  list(key: string): string[] {
    return listOf(this.get(key) ?? "");
  }

  /** The subtree below a key. */
  at(key: string): Settings {
    const start = `${key.toLowerCase()}.`;
    const below = this.entries().filter(([each]) => each.toLowerCase().startsWith(start));
    return new Settings(below.map(([each, value]) => [each.slice(start.length), value]));
  }

  /** The first parts of all keys, in lower case. */
  names(): string[] {
    return [...new Set([...this.#entries.keys()].map((key) => key.replace(/\..*/s, "")))];
  }
}

export const listOf = (text: string): string[] => text.split(/\s*,\s*/).filter(Boolean);

/** The settings of a YAML document, with the keys and values that labels would have. */
export function flatten(value: unknown, key = ""): [string, string][] {
  if (Array.isArray(value)) return [[key, value.join(",")]];
  if (typeof value !== "object" || value === null) return [[key, String(value ?? "")]];
  const inner = Object.entries(value).flatMap(([name, each]) => flatten(each, key ? `${key}.${name}` : name));
  return inner.length > 0 ? inner : [[key, "true"]];
}

/** Maps Traefik 1 frontend keys to the middleware options of later versions. */
const MIDDLEWARE_KEYS: [RegExp, string][] = [
  [/^auth\.forward\./i, "forwardauth."],
  [/^auth\.basic(\.users)?$/i, "basicauth.users"],
  [/^auth\.basic\./i, "basicauth."],
  [/^whitelist\.?/i, "ipallowlist."],
  [/^redirect\.entrypoint$/i, "redirectscheme.scheme"],
  [/^redirect\.(?=regex|replacement)/i, "redirectregex."],
];

/** The order in which Traefik 1 applies these middlewares; all others follow. */
const ORDER = ["stripprefix", "ipallowlist", "redirectscheme", "redirectregex", "headers"];

/** Converts Traefik 1 labels (without `traefik.`) to the later format. Segments inherit all other labels. */
export function fromVersion1(labels: Settings): Settings {
  const segments = labels.names().filter((name) =>
    labels
      .at(name)
      .names()
      .some((it) => /^(frontend|port)$/.test(it)),
  );
  const named = segments.map((name): [string, Settings] => [
    name,
    new Settings([...labels.entries(), ...labels.at(name).entries()]),
  ]);
  if (named.length === 0) named.push(["default", labels]);
  const ruled = named.filter(([, segment]) => segment.get("frontend.rule") !== undefined);
  return new Settings(ruled.flatMap(([name, segment]) => frontendOf(name, segment)));
}

function frontendOf(name: string, segment: Settings): [string, string][] {
  const router = new Map([["service", name]]);
  const options = new Map<string, string>();
  for (const [key, value] of segment.at("frontend").entries()) {
    const [pattern, renamed] = MIDDLEWARE_KEYS.find(([each]) => each.test(key)) ?? [/^/, ""];
    const fields = /^headers\.custom(request|response)headers$/i.test(key) ? value.split("||") : [];
    if (/^(rule|entrypoints|priority)$/i.test(key)) router.set(key.toLowerCase(), value);
    else if (fields.length > 0)
      for (const [, field, text = ""] of fields.map((each) => /^\s*([^:]*):?(.*)/s.exec(each) ?? []))
        options.set(`${key}.${field}`, text);
    else if (!/^(passhostheader|redirect\.permanent)$/i.test(key))
      options.set(key.replace(pattern, renamed), value);
  }
  const matchers = (router.get("rule") ?? "").split(";").map((part) => {
    const [, matcher = "", values = ""] = /^\s*(\w*):?(.*)/s.exec(part) ?? [];
    if (matcher === "PathPrefixStrip") options.set("stripprefix.prefixes", values);
    const quoted = listOf(values.trim()).map((each) => `\`${each}\``);
    return `${matcher.replace(/(?<=Prefix)Strip$/, "")}(${quoted.join(",")})`;
  });
  const middlewareOf = (key: string): string => `${name}-${key.replace(/\..*/s, "").toLowerCase()}`;
  router.set("rule", matchers.join(" && "));
  const used = [...options.keys()].map(middlewareOf);
  router.set(
    "middlewares",
    [...new Set([...ORDER.map(middlewareOf).filter((it) => used.includes(it)), ...used])].join(","),
  );
  const server = { port: segment.get("port"), scheme: segment.get("protocol") };
  const sticky = segment.get("backend.loadbalancer.stickiness") ?? segment.get("backend.loadbalancer.sticky");
  return [
    ...flatten(Object.fromEntries(router), `http.routers.${name}`),
    ...[...options].flatMap(([key, value]) => flatten(value, `http.middlewares.${middlewareOf(key)}.${key}`)),
    ...flatten({ server, sticky }, `http.services.${name}.loadbalancer`).filter(([, value]) => value !== ""),
  ];
}
