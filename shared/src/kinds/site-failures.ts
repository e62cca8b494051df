import { SiteFailure } from "../gen/creel/cluster/v1/site_failures.ts";
import { defineKind, type Kind } from "./kind.ts";

/** The routes whose visitors get errors, by the routes' ids. */
export const SITE_FAILURES: Kind<SiteFailure> = defineKind("site-failure", SiteFailure);
