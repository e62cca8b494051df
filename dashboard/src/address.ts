// Hash routing. Each view has a URL, such as #/services/web/logs?q=error
import { useEffect, useState } from "preact/hooks";

export { href, hrefOf } from "@creel/shared/pages";

const listeners = new Set<() => void>();
const changed = () => {
  for (const listener of listeners) listener();
};
addEventListener("hashchange", changed);

function current(): URL {
  return new URL(`http://view/${location.hash.replace(/^#\/?/, "")}`);
}

/**
 * Returns the segments of the URL's path, and re-renders the calling (root) component when the URL changes.
 */
export function usePath(): string[] {
  const [, setHash] = useState("");
  useEffect(() => {
    const listener = () => setHash(location.hash);
    listeners.add(listener);
    return () => void listeners.delete(listener);
  }, []);
  try {
    return current().pathname.slice(1).split("/").map(decodeURIComponent);
  } catch {
    // a URL with a malformed % escape matches no page
    return ["?"];
  }
}

/** Reads a query parameter of the view, such as its filter. */
export function parameter(name: string): string {
  return current().searchParams.get(name) ?? "";
}

/** Sets a query parameter of the view without adding a browser history entry. */
export function setParameter(name: string, value: string): void {
  const url = current();
  if (value === "") url.searchParams.delete(name);
  else url.searchParams.set(name, value);
  history.replaceState(null, "", `#${url.pathname}${url.search}`);
  changed();
}
