import type { AlertRoutes } from "./alerts.ts";
import type { ClusterVolumeRoutes } from "./cluster-volumes.ts";
import type { ContainerRoutes } from "./containers.ts";
import type { DoctorRoutes } from "./doctor.ts";
import type { HttpRouteRoutes } from "./http-routes.ts";
import type { ImageRoutes } from "./images.ts";
import type { JobRoutes } from "./jobs.ts";
import type { NetworkRoutes } from "./networks.ts";
import type { NodeRoutes } from "./nodes.ts";
import type { OverviewRoutes } from "./overview.ts";
import type { PlanRoutes } from "./plan.ts";
import type { PluginRoutes } from "./plugins.ts";
import type { SecretRoutes } from "./secrets.ts";
import type { ServiceRoutes } from "./services.ts";
import type { StackRoutes } from "./stacks.ts";
import type { StatusRoutes } from "./status.ts";
import type { SwarmRoutes } from "./swarm.ts";
import type { SystemRoutes } from "./system.ts";
import type { TaskRoutes } from "./tasks.ts";
import type { UsageRoutes } from "./usage.ts";
import type { UserRoutes } from "./users.ts";
import type { VerdictRoutes } from "./verdicts.ts";
import type { VolumeRoutes } from "./volumes.ts";
import type { WhyRoutes } from "./why.ts";

/**
 * The contract of the REST API: each route by its method and path. In a path, `:id` stands for one segment, and `*name` for a
 * name that may contain slashes. A route has those of these fields that apply:
 * - `query`: its parameters
 * - `body`: the request's JSON, or `upload`: the type of its stream of bytes
 * - `response`: the response's JSON, or `lines`: each line of a stream of JSON, or `media`: the type of a stream of bytes
 * - `status`: that of success, unless it is 200
 */
export interface Routes
  extends AlertRoutes,
    ContainerRoutes,
    DoctorRoutes,
    HttpRouteRoutes,
    ImageRoutes,
    JobRoutes,
    NetworkRoutes,
    NodeRoutes,
    OverviewRoutes,
    PlanRoutes,
    PluginRoutes,
    SecretRoutes,
    ServiceRoutes,
    StatusRoutes,
    StackRoutes,
    SwarmRoutes,
    SystemRoutes,
    TaskRoutes,
    UserRoutes,
    UsageRoutes,
    VerdictRoutes,
    VolumeRoutes,
    ClusterVolumeRoutes,
    WhyRoutes {}

/** Method and path of a route. */
export type RouteKey = keyof Routes;

type NamesIn<Path> = Path extends `${infer Segment}/${infer Rest}`
  ? NamesIn<Segment> | NamesIn<Rest>
  : Path extends `${":" | "*"}${infer Name}`
    ? Name
    : never;
type Field<K extends RouteKey, Name extends string> = Routes[K] extends Record<Name, infer T> ? T : undefined;

/** The parameters in a route's path. */
export type ParamsOf<K extends RouteKey> = Record<NamesIn<K>, string>;
/** The parameters in a route's query. */
export type QueryOf<K extends RouteKey> = Field<K, "query">;
/** The JSON that a route takes. */
export type BodyOf<K extends RouteKey> = Field<K, "body">;
/** The JSON that a route returns. */
export type ResponseOf<K extends RouteKey> = Field<K, "response">;
/** One line of a route's stream of JSON. */
export type LineOf<K extends RouteKey> = Field<K, "lines">;
