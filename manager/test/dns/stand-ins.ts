// The parts of two providers' APIs that Creel uses, as their documentation and official SDKs describe them.
import { TOKEN } from "./support.ts";

/** A record of the zone shop.example, with its full name. */
export interface Row {
  name: string;
  type: string;
  content: string;
  ttl: number | null;
  id?: string;
  proxied?: boolean;
  comment?: string | undefined;
}
/** The zone's content. */
export interface Zone {
  rows: Row[];
  refusesChanges: boolean;
}
/** An HTTP request. `route` is its method and path. */
export interface Call {
  route: string;
  query: URLSearchParams;
  authorization: string | undefined;
  body: string;
}
type Reply = [status: number, body: object];

const ZONE = "shop.example";

/** api.cloudflare.com/client/v4 */
export function cloudflareApi(zone: Zone): (call: Call) => Reply {
  let lastId = 0;
  const ok = (result: unknown): Reply => [200, { success: true, errors: [], result }];
  const error = (status: number, message: string): Reply => [
    status,
    { success: false, errors: [{ message }], result: null },
  ];
  return ({ route, query, authorization, body }) => {
    for (const row of zone.rows) row.id ??= `r${++lastId}`;
    if (authorization !== `Bearer ${TOKEN}`) return error(403, "invalid token");
    if (route === "GET /zones")
      return ok(query.get("name") === ZONE ? [{ id: "z1", name: ZONE, status: "active" }] : []);
    if (route === "GET /zones/z1/dns_records")
      return ok(zone.rows.filter(({ name }) => name === (query.get("name.exact") ?? name)));
    if (route !== "POST /zones/z1/dns_records/batch") return error(404, "no such route");
    if (zone.refusesChanges) return error(400, "refused");
    const { deletes = [], patches = [], posts = [] }: Record<string, Row[]> = JSON.parse(body);
    if ([...patches, ...posts].some(({ ttl, proxied }) => ttl !== 1 && (proxied || Number(ttl) < 60)))
      return error(400, "invalid TTL");
    zone.rows = zone.rows.filter((row) => !deletes.some(({ id }) => id === row.id));
    zone.rows = zone.rows.map((row) => ({ ...row, ...patches.find(({ id }) => id === row.id) }));
    zone.rows = [...zone.rows, ...posts];
    return ok({ deletes, patches, posts });
  };
}

/** api.hetzner.cloud/v1. An action takes effect only when it is polled. */
export function hetznerApi(zone: Zone): (call: Call) => Reply {
  let pending: Row[] = [];
  const error = (status: number, code: string, message = code): Reply => [
    status,
    { error: { code, message } },
  ];
  const fullName = (name: string): string => (name === "@" ? ZONE : `${name}.${ZONE}`);
  const start = (rows: Row[]): Reply => {
    pending = rows;
    return [201, { action: { id: 7, status: "running", error: null } }];
  };

  function list(name: string): Reply {
    const sets = Map.groupBy(
      zone.rows.filter((row) => row.name === fullName(name)),
      ({ type }) => type,
    );
    const rrsets = [...sets].map(([type, rows]) => ({
      name,
      type,
      ttl: rows[0]?.ttl,
      records: rows.map(({ content, comment }) => ({ value: content, comment })),
    }));
    return [200, { rrsets }];
  }

  function change({ route, body }: Call): Reply {
    const given: {
      name: string;
      type: string;
      ttl: number;
      records?: { value: string; comment?: string }[];
    } = JSON.parse(body || "{}");
    const [, method, name = given.name, type = given.type, action] =
      /^(POST|DELETE) \/zones\/42\/rrsets(?:\/([^/]+)\/(\w+)(?:\/actions\/(\w+))?)?$/.exec(route) ?? [];
    const set = zone.rows.filter((row) => row.name === fullName(name) && row.type === type);
    const others = zone.rows.filter((row) => !set.includes(row));
    const rows = (ttl: number | null): Row[] =>
      (given.records ?? []).map(({ value, comment }) => ({
        name: fullName(name),
        type,
        content: value,
        ttl,
        comment,
      }));
    if (given.records?.length === 0 || given.ttl < 60) return error(422, "invalid_input");
    if (route === "POST /zones/42/rrsets")
      return set[0] ? error(409, "uniqueness_error") : start([...others, ...rows(given.ttl)]);
    if (!set[0]) return error(404, "not_found");
    if (action === "set_records") return start([...others, ...rows(set[0].ttl)]);
    if (action === "change_ttl") return start([...others, ...set.map((row) => ({ ...row, ttl: given.ttl }))]);
    return method === "DELETE" ? start(others) : error(404, "not_found");
  }

  return (call) => {
    const { route, query, authorization } = call;
    if (authorization !== `Bearer ${TOKEN}`) return error(401, "unauthorized", "invalid token");
    if (route === "GET /zones")
      return [200, { zones: query.get("name") === ZONE ? [{ id: 42, name: ZONE, ttl: 300 }] : [] }];
    if (route === "GET /zones/42/rrsets") return list(query.get("name") ?? "");
    if (route !== "GET /zones/actions/7") return change(call);
    if (zone.refusesChanges)
      return [
        200,
        { action: { id: 7, status: "error", error: { code: "action_failed", message: "refused" } } },
      ];
    zone.rows = pending;
    return [200, { action: { id: 7, status: "success", error: null } }];
  };
}
