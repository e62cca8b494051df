/** Where the container of `creel volume cp` has the volume. */
export const COPY_TARGET = "/volume";

/** The name of that container. */
export function copyContainerOf(volume: string): string {
  return `creel-copy-${volume}`;
}
