import assert from "node:assert/strict";
import { convertServices } from "../src/traefik/convert.ts";
import { flatten } from "../src/traefik/settings.ts";

/** The routes for labels without `traefik.`; `R.`, `M.` and `S.` stand for the routers, middlewares and services of HTTP. */
function convert(lines: string[], elsewhere: object = {}) {
  const long = { R: "routers", M: "middlewares", S: "services" };
  const labels = lines.map((line) =>
    `traefik.${line.replace(/^([RMS])\./, (_, letter) => `http.${long[letter as "R"]}.`)}`.split(/=(.*)/s),
  );
  return (
    convertServices({ web: { labels: Object.fromEntries(labels) } }, flatten(elsewhere))[0]?.routes ?? []
  );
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
      [
        "frontend.rule=Host:a.example;PathPrefixStrip:/x",
        "port=80",
        "frontend.auth.forward.address=http://auth:4181",
      ],
      {
        hosts: "a.example",
        paths: "/x",
        port: "80",
        "strip-path": "true",
        "forward-auth": "http://auth:4181",
      },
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
    [using("plugin.oidc.issuer=x"), /nothing like plugin/],
    [using("chain.middlewares=m"), /does not end/],
    [
      using("ipallowlist.sourcerange=10.0.0.0/8", "ipallowlist.ipstrategy.depth=2"),
      /ipallowlist.ipstrategy.depth/,
    ],
    [using("ipallowlist.sourcerange="), /creel.http.allow/],
    [using("forwardauth.address=https://sso.example/"), /not the URL of a service/],
    [using("stripprefix.prefixes=/x"), /another prefix/],
    [[SITE, "R.a.entrypoints=vpn"], /may be private/],
    [[SITE, "R.a.tls.options=mtls@file"], /tls.options/],
    [[SITE, "R.a.service=api@internal"], /api@internal/],
    [["R.a.rule=Host(`a.example`) && !PathPrefix(`/x`)"], /the rule/],
    [["R.a.rule=Host(`a.example`) && Header(`X-Key`, `1`)"], /the rule/],
    [["tcp.routers.a.rule=HostSNI(`*`)"], /publish the TCP port/],
    [["frontend.rule=Host:a.example", "frontend.auth.digest.users=x"], /nothing like auth/],
  ];
  for (const [lines, cause] of refused)
    it(`are named where they cannot be translated: ${lines.at(-1)}`, () =>
      assert.match(convert(lines)[0]!.missing.join(), cause));

  it("give no route that Traefik's priorities keep behind another one's guard", () => {
    const guarded = using("ipallowlist.sourcerange=10.0.0.0/8");
    const api = "R.api.rule=Host(`a.example`) && PathPrefix(`/api`)";
    const missing = (...lines: string[]) => convert([...guarded, ...lines]).flatMap((it) => it.missing);
    assert.deepEqual(missing(api, "R.a.priority=100"), [
      "it could get the requests of router api",
      "it would get requests that Traefik gives to the guarded router a",
    ]);
    assert.deepEqual(missing(api), []);
    assert.deepEqual(missing(api, "R.a.priority=100", "R.api.middlewares=m"), []);
    assert.deepEqual(missing("R.b.rule=Host(`b.example`)", "R.a.priority=100"), []);
    const everywhere = ["R.all.rule=PathPrefix(`/the/admin/pages`)", "R.all.middlewares=m"];
    assert.match(missing("R.b.rule=Host(`b.example`)", ...everywhere).join(), /guarded router all/);
  });

  it("give no route that would get the requests of one whose guard is not translated", () => {
    const routes = convert([
      ...[SITE, "R.other.rule=Host(`b.example`)"],
      ...["R.admin.rule=Host(`A.example`) && PathPrefix(`/admin`)", "R.admin.middlewares=sso@file"],
    ]);
    assert.deepEqual(routes[0]!.missing, ["it could get the requests of router admin"]);
    assert.deepEqual(routes[1]!.missing, []);
  });
});
