// Expiry warnings for certificates that only an admin can renew. Route certificates are covered in sites/status.ts.
import { X509Certificate } from "node:crypto";
import type { Millis } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import { EXPIRING_USERS_ID } from "@creel/shared/api/status";
import { directoryOf } from "@creel/shared/kinds/users";
import type { DetectedProblem, DiagnosticContext } from "../causes/problem.ts";
import { clusterSubject } from "./nodes.ts";

const DAY_MS = 86_400_000;
const CA_NOTICE_MS = 60 * DAY_MS;
const USER_NOTICE_MS = 21 * DAY_MS;
/** Shorter-lived access is meant to expire, and gets no warning. */
const LONG_LIVED_USER_MS = 60 * DAY_MS;
const MAX_USERS_NAMED = 4;

type Expiry = Pick<DetectedProblem, "ID" | "Summary" | "since" | "causes">;

const dateOf = (time: Millis): string => new Date(time).toISOString().slice(0, 10);

/** Reports CA and user certificates that have expired or will within weeks. */
export function expiryProblems(context: DiagnosticContext): DetectedProblem[] {
  const { view, now } = context;
  const root = view.cluster().rootCa?.certificate;
  const directory = directoryOf(view);
  const usersCa = directory?.users.length ? directory.caCertificate : undefined;
  const rotate = "creel swarm ca --rotate";
  return [
    ...expiringCa("nodes", root, now, `replace it: ${rotate}`),
    ...expiringCa("users", usersCa, now, `run ${rotate}, remove all users, and add them again`),
    ...expiringUsers(context),
  ].map((each) => ({
    ...each,
    Kind: "expiring",
    Severity: "warning",
    Subject: clusterSubject(view),
    alertDelay: 0,
  }));
}

function expiringCa(whose: string, pem: Buffer | string | undefined, now: Millis, advice: string): Expiry[] {
  if (!pem?.includes("BEGIN CERTIFICATE")) return [];
  const { validFromDate, validToDate } = new X509Certificate(pem);
  const end = validToDate.getTime();
  const since = end - Math.min(CA_NOTICE_MS, (end - validFromDate.getTime()) / 3);
  if (now < since) return [];
  const Summary = `the root certificate of the cluster's ${whose} ${now < end ? "expires" : "expired"} on ${dateOf(end)}`;
  return [{ ID: `expiring/ca/${whose}`, Summary, since, causes: () => [advice] }];
}

function expiringUsers({ view, now }: DiagnosticContext): Expiry[] {
  const users = (directoryOf(view)?.users ?? [])
    .filter(
      ({ createdAt, expiresAt }) =>
        expiresAt - createdAt >= LONG_LIVED_USER_MS && now >= expiresAt - USER_NOTICE_MS,
    )
    .sort((a, b) => a.expiresAt - b.expiresAt);
  const first = users[0]?.expiresAt;
  if (first === undefined) return [];
  return [
    {
      ID: EXPIRING_USERS_ID,
      Summary: `the access of ${plural(users.length, "user")} ${now < first ? "expires soon" : "has expired, or soon will"}`,
      since: first - USER_NOTICE_MS,
      causes: () => [
        ...users
          .slice(0, MAX_USERS_NAMED)
          .map(({ name, expiresAt }) => `${name}: valid until ${dateOf(expiresAt)}`),
        "renew with creel user add --replace, or remove with creel user rm",
      ],
    },
  ];
}
