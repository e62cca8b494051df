/** A node's display name: its host name, or its id until it has reported one. */
export function hostnameOf({ id, description }: { id: string; description?: { hostname: string } }): string {
  return description?.hostname || id;
}
