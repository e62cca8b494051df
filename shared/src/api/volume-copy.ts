/** Where the helper container of `creel volume cp` mounts the volume. */
export const COPY_TARGET = "/volume";

/** The name of the helper container. */
export function copyContainerOf(volume: string): string {
  return `creel-copy-${volume}`;
}
