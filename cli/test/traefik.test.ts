import assert from "node:assert/strict";
import type { Service } from "../src/compose/model.ts";
import { convertServices } from "../src/traefik/convert.ts";
import { flatten } from "../src/traefik/settings.ts";

/** A service with labels without `traefik.`; `R.`, `M.` and `S.` stand for the routers, middlewares and services of HTTP. */
function service(lines: string[]): Service {
  const long = { R: "routers", M: "middlewares", S: "services" };
  const labels = lines.map((line) =>
    `traefik.${line.replace(/^([RMS])\./, (_, letter) => `http.${long[letter as "R"]}.`)}`.split(/=(.*)/s),
  );
  return { labels: Object.fromEntries(labels) };
}

function convert(lines: string[], elsewhere: object = {}) {
  return convertServices({ web: service(lines) }, flatten(elsewhere))[0]?.routes ?? [];
}

function labelsOf(lines: string[], elsewhere?: object): Record<string, string> {
  const routes = convert(lines, elsewhere);
  assert.deepEqual(
    routes.flatMap(({ missing }) => missing),
    [],
  );
  const entries = routes.flatMap(({ labels }) => Object.entries(labels));
  return Object.fromEntries(entries.map(([key, value]) => [key.replace("creel.http.", ""), value]));
}

const SITE = "R.a.rule=Host(`a.example`)";
const using = (...options: string[]) => [
  SITE,
  "R.a.middlewares=m@docker",
  ...options.map((it) => `M.m.${it}`),
];

const chain = (...options: string[]) => [
  "R.a.rule=Host(`a.example`) && PathPrefix(`/x`)",
  `R.a.middlewares=${options.map((_, i) => `m${i}`)}`,
  ...options.flatMap((each, i) => each.split(" ").map((it) => `M.m${i}.${it}`)),
];
const SSO = "forwardauth.address=http://auth/ forwardauth.authResponseHeaders=Remote-User,Authorization";
const PASSWORD = "basicauth.users=ann:$2y$x";
const sets = (field: string) => `headers.customRequestHeaders.${field}`;

describe("Traefik's labels", () => {
  const translated: [string, string[], Record<string, string>][] = [
    [
      "alternatives of hosts and paths",
      ["R.a.rule=(Host(`a.example`) || Host(`b.example`)) && PathPrefix(`/x`, `/y`)"],
      { hosts: "a.example,b.example", paths: "/x,/y" },
    ],
    [
      "alternatives that are two routes",
      ["R.a.rule=Host(`a.example`) || Host(`b.example`) && PathPrefix(`/x`)"],
      { hosts: "a.example", "a-2.hosts": "b.example", "a-2.paths": "/x" },
    ],
    ["any subdomain", ["R.a.rule=HostRegexp(`^.+\\.a\\.example$`)"], { hosts: "*.a.example" }],
    [
      "a service",
      [
        SITE,
        "S.s.loadBalancer.server.port=443",
        "S.s.loadbalancer.server.scheme=https",
        "S.s.loadbalancer.sticky.cookie=true",
      ],
      { hosts: "a.example", port: "443", protocol: "https", sticky: "true" },
    ],
    [
      "a router for each scheme",
      [SITE, "R.a.entrypoints=web", "R.b.rule=Host(`a.example`)", "R.b.tls=true"],
      { hosts: "a.example", https: "optional" },
    ],
    [
      "the same, where only HTTPS has a guard",
      [
        ...using("ipWhiteList.sourceRange=10.0.0.0/8, ::1"),
        "R.a.tls.certresolver=le",
        "R.b.rule=Host(`a.example`)",
        "R.b.entrypoints=web",
      ],
      { hosts: "a.example", allow: "10.0.0.0/8,::1" },
    ],
    [
      "headers",
      using("headers.stsSeconds=31536000", "headers.frameDeny=true", "headers.customResponseHeaders.Server="),
      {
        hosts: "a.example",
        hsts: "true",
        "response-header.X-Frame-Options": "DENY",
        "response-header.Server": "",
      },
    ],
    [
      "a redirect that keeps the rest of the URL",
      using(
        "redirectregex.regex=^https://(www\\.)a\\.example/",
        "redirectregex.replacement=https://b.example/",
      ),
      {
        hosts: "a.example",
        redirects: "^https://(www\\.)a\\.example/(.*) https://b.example/$".concat("{2} 307"),
      },
    ],
    ["a rate", using("ratelimit.average=5", "ratelimit.period=10s"), { hosts: "a.example", rate: "30/m" }],
    ["users", using("basicauth.users=ann:$apr1$x"), { hosts: "a.example", "basic-auth": "m-users" }],
    [
      "version 1",
      ["frontend.rule=Host:a.example;PathPrefixStrip:/x", "port=80", "frontend.whiteList.sourceRange=::1"],
      {
        hosts: "a.example",
        paths: "/x",
        port: "80",
        "strip-path": "true",
        allow: "::1",
      },
    ],
    [
      "a segment of version 1, which inherits",
      ["frontend.auth.forward.address=http://auth:4181", "one.frontend.rule=Host:a.example", "one.port=80"],
      { hosts: "a.example", port: "80", "forward-auth": "http://auth:4181" },
    ],
    [
      "fields around a sign-in that they do not touch",
      chain(sets("X-Forwarded-Proto=https"), "forwardauth.address=http://auth/", sets("X-A=b")),
      {
        hosts: "a.example",
        paths: "/x",
        "request-header.X-Forwarded-Proto": "https",
        "forward-auth": "http://auth/",
        "request-header.X-A": "b",
      },
    ],
    [
      "a password that tasks must not get",
      using(PASSWORD, "basicauth.removeHeader=true"),
      { hosts: "a.example", "basic-auth": "m-users", "request-header.Authorization": "" },
    ],
    [
      "a field of answers, which the first middleware sets last",
      chain("headers.frameDeny=true", "headers.customFrameOptionsValue=ALLOWALL"),
      { hosts: "a.example", paths: "/x", "response-header.X-Frame-Options": "DENY" },
    ],
    [
      "a router that only leads to HTTPS, for more than HTTPS serves",
      [
        ...chain(PASSWORD),
        "R.a.tls=true",
        "R.b.rule=Host(`a.example`)",
        "R.b.entrypoints=web",
        "R.b.middlewares=s",
        "M.s.redirectscheme.scheme=https",
      ],
      { hosts: "a.example", paths: "/x", "basic-auth": "m0-users" },
    ],
    [
      "no service behind a redirect of all",
      [
        ...using(
          "redirectregex.regex=^https?://a.example/(.*)",
          "redirectregex.replacement=https://b.example/",
        ),
        "R.a.service=noop@internal",
      ],
      { hosts: "a.example", redirects: "^https?://a.example/(.*) https://b.example/ 307" },
    ],
    ["a service that is turned off", [SITE, "enable=false"], {}],
  ];
  for (const [what, lines, expected] of translated)
    it(`are translated: ${what}`, () => assert.deepEqual(labelsOf(lines), expected));

  it("use chains and middlewares from Traefik's file", () => {
    const file = { m: { chain: { middlewares: ["zip", "sso@file"] } }, zip: { compress: {} } };
    const sso = { forwardAuth: { address: "http://auth/verify", authResponseHeaders: ["A", "B"] } };
    assert.deepEqual(labelsOf(using(), { ...file, sso }), {
      ...{ hosts: "a.example", compress: "true" },
      ...{ "forward-auth": "http://auth/verify", "forward-auth-headers": "A,B" },
    });
  });

  const refused: [string[], RegExp][] = [
    [using(), /m@docker is defined elsewhere/],
    [using("plugin.oidc.issuer=x"), /no equivalent of plugin/],
    [using("chain.middlewares=m"), /circular middleware chain/],
    [
      using("ipallowlist.sourcerange=10.0.0.0/8", "ipallowlist.ipstrategy.depth=2"),
      /ipallowlist.ipstrategy.depth/,
    ],
    [using("ipallowlist.sourcerange="), /creel.http.allow/],
    [using("forwardauth.address=https://sso.example/"), /not the URL of a service/],
    [using("stripprefix.prefixes=/x"), /a prefix other than/],
    [[SITE, "R.a.entrypoints=vpn"], /may be private/],
    [[SITE, "R.a.tls.options=mtls@file"], /tls.options/],
    [[SITE, "R.a.service=api@internal"], /api@internal/],
    [["R.a.rule=Host(`a.example`) && !PathPrefix(`/x`)"], /the rule/],
    [["R.a.rule=Host(`a.example`) && Header(`X-Key`, `1`)"], /the rule/],
    [["tcp.routers.a.rule=HostSNI(`*`)"], /publish the TCP port/],
    [["frontend.rule=Host:a.example", "frontend.auth.digest.users=x"], /no equivalent of auth/],
    [chain(sets("X-Role="), SSO), /X-Role before forward-auth/],
    [chain(sets("Authorization=Basic"), PASSWORD), /Authorization before basic-auth/],
    [chain(SSO, sets("remote-user=")), /forward-auth-headers before request-header.remote-user/],
    [chain(SSO, PASSWORD), /forward-auth-headers before basic-auth/],
    [chain("stripprefix.prefixes=/x", SSO), /strip-path before forward-auth/],
    [
      chain(
        "stripprefix.prefixes=/x",
        "redirectregex.regex=^https://a.example/admin redirectregex.replacement=/",
      ),
      /strip-path before redirects/,
    ],
    [
      [
        "frontend.rule=Host:a.example",
        "frontend.auth.forward.address=http://auth/",
        "frontend.headers.customRequestHeaders=X-A:b",
      ],
      /X-A before forward-auth/,
    ],
    [chain("stripprefix.prefixes=/x/y,/x"), /a prefix other than/],
    [using("ratelimit.average=3", "ratelimit.period=24h"), /less than one request an hour/],
    [[SITE, "R.a.service=noop@internal"], /blocks requests/],
    [[...using("redirectscheme.scheme=https"), "R.a.entrypoints=web"], /only redirects to HTTPS/],
    [[SITE, "M.sso.compress=true", "R.a.middlewares=sso@file"], /sso@file is defined elsewhere/],
  ];
  for (const [lines, cause] of refused)
    it(`are reported if untranslatable: ${lines.at(-1)}`, () =>
      assert.match(convert(lines)[0]!.missing.join(), cause));

  it("produce no route that would bypass a protected router with higher priority", () => {
    const guarded = using("ipallowlist.sourcerange=10.0.0.0/8");
    const api = "R.api.rule=Host(`a.example`) && PathPrefix(`/api`)";
    const missing = (...lines: string[]) => convert([...guarded, ...lines]).flatMap((it) => it.missing);
    assert.deepEqual(missing(api, "R.a.priority=100"), [
      "it could receive requests for router api",
      "it would receive requests such as a.example/api, which Traefik sends to the protected router a",
    ]);
    assert.deepEqual(missing(api), []);
    assert.deepEqual(missing(api, "R.a.priority=100", "R.api.middlewares=m"), []);
    assert.deepEqual(missing("R.b.rule=Host(`b.example`)", "R.a.priority=100"), []);
    const everywhere = ["R.all.rule=PathPrefix(`/the/admin/pages`)", "R.all.middlewares=m"];
    assert.match(missing("R.b.rule=Host(`b.example`)", ...everywhere).join(), /protected router all/);
  });

  it("produce no route that would bypass an untranslatable protected router", () => {
    const routes = convert([
      ...[SITE, "R.other.rule=Host(`b.example`)"],
      ...["R.admin.rule=Host(`A.example`) && PathPrefix(`/admin`)", "R.admin.middlewares=sso@file"],
    ]);
    assert.deepEqual(routes[0]!.missing, ["it could receive requests for router admin"]);
    assert.deepEqual(routes[1]!.missing, []);
  });

  const guarded = (rule: string, ...more: string[]) => [`R.g.rule=${rule}`, "R.g.middlewares=m", ...more];
  const ADMIN = "Host(`a.example`) && PathPrefix(`/admin`)";
  const SUBDOMAINS = "HostRegexp(`^.+\\.example$`)";
  const besideOpen: [string, string[], RegExp][] = [
    ["a prefix that is no whole segment", [SITE, ...guarded(ADMIN, `M.m.${PASSWORD}`)], /a.example\/admin2/],
    ["a limit", [SITE, ...guarded(ADMIN, "M.m.ratelimit.average=1")], /a.example\/admin2/],
    [
      "a redirect",
      [
        SITE,
        ...guarded(
          ADMIN,
          "M.m.redirectregex.regex=^https://.*",
          "M.m.redirectregex.replacement=https://b.example/",
        ),
      ],
      /admin2/,
    ],
    [
      "a longer name",
      [
        "R.a.rule=Host(`a.example`) && PathPrefix(`/admin-api`)",
        ...guarded(ADMIN, "R.g.priority=99", `M.m.${PASSWORD}`),
      ],
      /admin-api/,
    ],
    [
      "an open prefix with a slash",
      [
        "R.a.rule=Host(`a.example`) && PathPrefix(`/open/`)",
        ...guarded("Host(`a.example`)", `M.m.${PASSWORD}`),
      ],
      /a.example\/open,/,
    ],
    [
      "deeper subdomains",
      ["R.a.rule=PathPrefix(`/`)", ...guarded(SUBDOMAINS, `M.m.${PASSWORD}`)],
      /a.b.example/,
    ],
    [
      "a narrow pattern",
      ["R.a.rule=HostRegexp(`^[0-9]+\\.example$`)", ...guarded("PathPrefix(`/`)", `M.m.${PASSWORD}`)],
      /a.example/,
    ],
    ["an unknown guard of a wildcard", [SITE, ...guarded(SUBDOMAINS)], /requests for router g/],
    [
      "a rule that also has other hosts",
      [SITE, ...guarded("Host(`b.example`) || Path(`/admin`)")],
      /router g/,
    ],
    ["a negated host", [SITE, ...guarded("!Host(`b.example`)")], /router g/],
    [
      "a guard that is held back itself",
      [
        "R.a.rule=HostRegexp(`^.+\\.example$`)",
        "R.x.rule=Host(`b.test`) && Path(`/x`)",
        ...guarded("Host(`b.test`, `b.example`, `and.another.test`)", `M.m.${PASSWORD}`),
      ],
      /requests for router g/,
    ],
  ];
  for (const [what, lines, cause] of besideOpen)
    it(`produce no public route for previously protected requests: ${what}`, () =>
      assert.match(convert(lines)[0]!.missing.join(), cause));

  it("produce a public route next to a protected prefix that ends with a slash", () => {
    const lines = [SITE, ...guarded("Host(`a.example`) && PathPrefix(`/admin/`)", `M.m.${PASSWORD}`)];
    assert.equal(labelsOf(lines)["g.paths"], "/admin/");
  });

  it("respect Traefik's own configuration in the compose file", () => {
    const missing = (traefik: Service) =>
      convertServices(
        { web: service([SITE]), traefik: { ...traefik, image: "traefik:v3" } },
        [],
      )[0]!.routes[0]!.missing.join();
    assert.match(missing({ command: ["--entryPoints.websecure.http.middlewares=sso@file"] }), /sso@file/);
    assert.match(
      missing({ environment: { TRAEFIK_PROVIDERS_DOCKER_EXPOSEDBYDEFAULT: "false" } }),
      /traefik.enable/,
    );
    assert.match(missing(service(guarded(ADMIN, "R.g.service=web@docker"))), /requests for router g/);
    assert.equal(missing(service(guarded(ADMIN, "R.g.service=api@internal"))), "");
  });

  it("get a note for harmless dropped settings", () => {
    const lines = chain(
      `${PASSWORD} basicauth.realm=x`,
      "ratelimit.average=5 ratelimit.burst=2",
      "redirectregex.regex=^https://a redirectregex.replacement=/",
    );
    const notes = convertServices(
      { web: service([...lines, "S.s.loadbalancer.sticky.cookie.name=s"]) },
      [],
    )[0]!.notes;
    for (const note of [/realm/, /burst/, /redirects run before/, /sticky.cookie.name/, /whole segments/])
      assert.match(notes.join("\n"), note);
  });
});
