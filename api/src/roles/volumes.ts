// Decides which volumes belong to a deployer.
import { PLAIN_TEMPLATE, volumePattern } from "../volumes/volume-pattern.ts";
import type { Scope } from "./scope.ts";

/** The stack that owns a mount's source. */
export function stackOfSource({ owners }: Scope, source: string): string | undefined {
  return source.includes("{{")
    ? owners.names.of(source.slice(0, source.indexOf("{{")))
    : owners.stackOfVolume(source);
}

/**
 * Whether the volume is a plain volume of the user's stacks. With templates, this must hold for every
 * possible expansion of the name.
 */
export function ownsVolume(scope: Scope, source: string): boolean {
  if (!/^[\w.-]+$/.test(source.replace(PLAIN_TEMPLATE, "0"))) return false;
  const isOwn = (name: string) => scope.hasStack(stackOfSource(scope, name)) && !scope.owners.hasDriver(name);
  if (!isOwn(source)) return false;
  if (!source.includes("{{")) return true;
  const pattern = volumePattern(scope.view, source);
  if (!pattern) return false;
  return scope.owners
    .list()
    .every(({ kind, name }) => kind !== "volume" || !pattern.test(name) || isOwn(name));
}

/** Whether the volume belongs to the user's stacks, and is either plain or granted to them. */
export function managesVolume(scope: Scope, name: string): boolean {
  return (
    ownsVolume(scope, name) ||
    (scope.granted.volume(name, false) && scope.hasStack(stackOfSource(scope, name)))
  );
}

/** Throws unless the user manages the volume; `what` is a phrase such as `remove the volume`. */
export function checkVolume(scope: Scope, what: string, name: string): void {
  if (!managesVolume(scope, name))
    throw scope.refuse(`${what} ${name}: it does not belong to ${scope.stacksText()}`);
}
