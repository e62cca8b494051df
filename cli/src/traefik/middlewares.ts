// Translates Traefik middlewares into route labels.
import { regExpOf, Untranslatable } from "./rule.ts";
import type { Settings } from "./settings.ts";

/** Route labels, without the `creel.http.` prefix. */
export type RouteLabels = Record<string, string>;

export interface MiddlewareContext {
  /** The middleware's name. */
  name: string;
  paths: string[];
  /** The URL, without a path, of a service that Traefik knows by this name. */
  urlOf(service: string): string;
  /** Adds a note for the user. */
  addNote(text: string): void;
}

interface Translation {
  /** The options that `labels` reads. */
  options?: RegExp;
  /** Options that do not restrict access, and are dropped with a note. Any option in neither pattern is untranslatable. */
  dropped?: RegExp;
  labels(options: Settings, context: MiddlewareContext): RouteLabels;
}

const YEAR_SECONDS = 31_536_000;
/** Options of `headers` that set one response header: to the option's value or, for booleans, to the value given here. */
const RESPONSE_HEADERS: Record<string, [field: string, value?: string]> = {
  framedeny: ["X-Frame-Options", "DENY"],
  contenttypenosniff: ["X-Content-Type-Options", "nosniff"],
  browserxssfilter: ["X-XSS-Protection", "1; mode=block"],
  customframeoptionsvalue: ["X-Frame-Options"],
  custombrowserxssvalue: ["X-XSS-Protection"],
  contentsecuritypolicy: ["Content-Security-Policy"],
  contentsecuritypolicyreportonly: ["Content-Security-Policy-Report-Only"],
  referrerpolicy: ["Referrer-Policy"],
  permissionspolicy: ["Permissions-Policy"],
  featurepolicy: ["Feature-Policy"],
};

const allowList: Translation = {
  options: /^sourcerange$/,
  labels: (options) => ({ allow: options.list("sourcerange").join(",") }),
};

const TRANSLATIONS: Record<string, Translation> = {
  basicauth: { options: /^(users|usersfile|removeheader)$/, dropped: /^realm$/, labels: basicAuth },
  buffering: {
    options: /^maxrequestbodybytes$/,
    dropped: /^(mem(request|response)bodybytes|retryexpression)$/,
    labels: (options) => labelsOf({ "max-body": options.get("maxrequestbodybytes")?.replace(/^0$/, "") }),
  },
  compress: {
    dropped: /^(excludedcontenttypes|minresponsebodybytes|encodings)$/,
    labels: () => ({ compress: "true" }),
  },
  errors: {
    options: /^(status|service|query)$/,
    labels: (options, { urlOf }) => ({
      "error-page": urlOf(options.get("service") ?? "") + (options.get("query") ?? "/"),
      "error-statuses": options.list("status").join(","),
    }),
  },
  forwardauth: {
    options: /^(address|authresponseheaders)$/,
    dropped: /^(trustforwardheader|tls\.insecureskipverify|maxresponsebodysize)$/,
    labels: (options) =>
      labelsOf({
        "forward-auth": options.get("address") || "an address",
        "forward-auth-headers": options.list("authresponseheaders").join(","),
      }),
  },
  headers: {
    options: new RegExp(
      `^(custom(request|response)headers\\..+|sts\\w+|sslredirect|${Object.keys(RESPONSE_HEADERS).join("|")})$`,
    ),
    dropped: /^(forcestsheader|sslproxyheaders\..+)$/,
    labels: headers,
  },
  ipallowlist: allowList,
  ipwhitelist: allowList,
  ratelimit: { options: /^(average|period)$/, dropped: /^burst$/, labels: rate },
  redirectregex: { options: /^(regex|replacement|permanent)$/, labels: redirect },
  redirectscheme: {
    options: /^(scheme|permanent|port)$/,
    labels(options) {
      if (
        !/^(https|websecure)$/.test(options.get("scheme") ?? "") ||
        (options.get("port") ?? "443") !== "443"
      )
        throw new Untranslatable("a redirect to anything other than HTTPS on port 443");
      return { https: "redirect" };
    },
  },
  // the proxy does this for every route
  retry: { dropped: /^(attempts|initialinterval)$/, labels: () => ({}) },
  stripprefix: {
    options: /^prefixes$/,
    dropped: /^forceslash$/,
    labels(options, { paths }) {
      const plain = (path: string) => path.replace(/\/$/, "");
      const prefixes = options.list("prefixes").map(plain);
      // Traefik strips the first one that fits
      const isFirst = (path: string) =>
        prefixes.find((it) => path.startsWith(it) || it.startsWith(`${path}/`)) === path;
      if (paths.length === 0 || !paths.map(plain).every(isFirst))
        throw new Untranslatable("stripping a prefix other than the route's path");
      return { "strip-path": "true" };
    },
  },
};

/** Translates one middleware. Throws {@link Untranslatable} if any of its behaviour has no equivalent. */
export function middlewareLabels(type: string, options: Settings, context: MiddlewareContext): RouteLabels {
  const translation = Object.hasOwn(TRANSLATIONS, type) ? TRANSLATIONS[type] : undefined;
  if (!translation) throw new Untranslatable(`Creel has no equivalent of ${type}`);
  const unread = options
    .entries()
    .map(([key]) => key)
    .filter((key) => !translation.options?.test(key.toLowerCase()));
  const unknown = unread.filter((key) => !translation.dropped?.test(key.toLowerCase()));
  const named = (keys: string[]): string => keys.map((key) => `${type}.${key}`).join(", ");
  if (unknown.length > 0) throw new Untranslatable(`Creel has no equivalent of ${named(unknown)}`);
  if (unread.length > 0) context.addNote(`dropped from the middleware ${context.name}: ${named(unread)}`);
  return translation.labels(options, context);
}

/** Whether one of the route's `redirects` is known to match. */
export function redirectsUrl({ redirects }: RouteLabels, url: string): boolean {
  return redirects?.split("\n").some((line) => regExpOf(line.replace(/ .*/, ""))?.test(url)) ?? false;
}

/** Omits the labels without a value. */
export function labelsOf(labels: Record<string, string | undefined | false>): RouteLabels {
  return Object.fromEntries(Object.entries(labels).flatMap(([key, value]) => (value ? [[key, value]] : [])));
}

/** Fails closed: the managers reject the route until the user adds the secret. */
function basicAuth(options: Settings, { name, addNote }: MiddlewareContext): RouteLabels {
  const secret = `${name.replace(/[^\w.-]/g, "-")}-users`;
  const isBcrypt = options.list("users").every((user) => /:\$2[aby]\$/.test(user));
  const source = options.get("usersfile") ?? `the users of the middleware ${name}`;
  const lines = isBcrypt ? `with ${source}, one per line` : "with lines from htpasswd -nB USER";
  addNote(`add the secret ${secret} to the file, ${lines}`);
  return {
    "basic-auth": secret,
    ...(options.isTrue("removeheader") && { "request-header.Authorization": "" }),
  };
}

function headers(options: Settings): RouteLabels {
  const labels: RouteLabels = options.isTrue("sslredirect") ? { https: "redirect" } : {};
  for (const [option, [field, value]] of Object.entries(RESPONSE_HEADERS)) {
    const text = value === undefined ? options.get(option) : options.isTrue(option) && value;
    if (text) labels[`response-header.${field}`] = text.replace(/\s+/g, " ");
  }
  for (const side of ["request", "response"])
    for (const [field, value] of options.at(`custom${side}headers`).entries())
      labels[`${side}-header.${field}`] = value;
  const seconds = Number(options.get("stsseconds") ?? 0);
  const [subdomains, preload] = [options.isTrue("stsincludesubdomains"), options.isTrue("stspreload")];
  if (seconds === YEAR_SECONDS && (subdomains || !preload))
    labels.hsts = preload ? "preload" : subdomains ? "subdomains" : "true";
  else if (seconds > 0)
    labels["response-header.Strict-Transport-Security"] =
      `max-age=${seconds}${subdomains ? "; includeSubDomains" : ""}${preload ? "; preload" : ""}`;
  return labels;
}

/** Converts a rate limit, rounding down. */
function rate(options: Settings, { addNote }: MiddlewareContext): RouteLabels {
  const [, count, unit] = /^(\d+)([smh]?)$/.exec(options.get("period") ?? "1s") ?? [];
  const seconds = Number(count) * ({ m: 60, h: 3_600 }[unit ?? ""] ?? 1);
  const average = Number(options.get("average") ?? 0);
  if (average === 0) return {};
  if (!seconds) throw new Untranslatable(`the period ${options.get("period")}`);
  const isExact = ([, length]: [string, number]) => length >= seconds && (average * length) % seconds === 0;
  const [name, length] = Object.entries({ s: 1, m: 60 }).find(isExact) ?? ["h", 3_600];
  const requests = Math.floor((average * length) / seconds);
  if (requests === 0) throw new Untranslatable("a rate of less than one request an hour");
  addNote(`the rate limit ${requests}/${name} applies per node, and allows a burst of ${requests}`);
  return { rate: `${requests}/${name}` };
}

/** Traefik replaces only the part of the URL that matches, and Creel the whole URL. */
function redirect(options: Settings): RouteLabels {
  let [pattern, target] = [options.get("regex") ?? "", options.get("replacement") ?? ""];
  if (!/^(\(\?i\))?(\^|\(*http)/.test(pattern))
    throw new Untranslatable("a pattern that is not anchored at the start of the URL");
  if (!/(\$|\.[*+]\)*)$/.test(pattern)) {
    const groups = pattern.replace(/\\.|\[[^\]]*\]/g, "").match(/\((?!\?[:i])/g)?.length ?? 0;
    [pattern, target] = [`${pattern}(.*)`, `${target}\${${groups + 1}}`];
  }
  return { redirects: `${pattern} ${target} ${options.isTrue("permanent") ? 308 : 307}` };
}
