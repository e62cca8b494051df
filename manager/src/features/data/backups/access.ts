// A restored cluster accepts the credentials of its backup. So the state is backed up when they change.

import { DASHBOARD_LOGINS } from "@creel/shared/kinds/dashboard";
import { directoryOf, USERS } from "@creel/shared/kinds/users";
import { isPreview } from "../../../state/feature-state/mod.ts";
import { type ChangeSet, hasChangesOf, type StoreView, stackOf } from "../../../state/store/mod.ts";

/** One line for each credential and permission. The dashboard's sessions are left out: they change often, and expire soon. */
export function accessFacts(view: StoreView): string[] {
  const { rootCa, unlockKey, spec } = view.cluster();
  const roots = [rootCa, rootCa?.rotation].map(
    (root) => root && [Buffer.from(root.certificate).toString(), root.workerToken, root.managerToken],
  );
  const users = directoryOf(view)?.users ?? [];
  const secrets = view.secrets().filter((secret) => !isPreview(view, stackOf(secret)));
  return [
    [roots, unlockKey, spec?.allowHostAccess],
    ...users.map(({ name, role, stacks, fingerprint, grants }) => [name, role, stacks, fingerprint, grants]),
    ...view.list(DASHBOARD_LOGINS).map(({ id, passkey }) => [id, passkey?.credentialId]),
    ...view.nodes().map(({ id, spec }) => [id, spec.role]),
    ...secrets.map(({ id, revision }) => [id, revision]),
  ].map((fact) => JSON.stringify(fact));
}

/** Whether {@link accessFacts} may have changed. */
export function mayChangeAccess(changes: ChangeSet): boolean {
  return (
    changes.cluster ||
    changes.secrets.size > 0 ||
    changes.nodes.values().some(({ before, after }) => before?.spec.role !== after?.spec.role) ||
    hasChangesOf(changes, USERS, DASHBOARD_LOGINS)
  );
}
