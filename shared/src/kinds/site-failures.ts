import { EjectedTask, SiteFailure } from "../gen/creel/cluster/v1/site_failures.ts";
import { defineKind, type Kind } from "./kind.ts";

/** The routes whose visitors get errors, by the routes' ids. */
export const SITE_FAILURES: Kind<SiteFailure> = defineKind("site-failure", SiteFailure);

/** The tasks to which proxies send no requests because they fail, by the tasks' ids. */
export const EJECTED_TASKS: Kind<EjectedTask> = defineKind("ejected-task", EjectedTask);
