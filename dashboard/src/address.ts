// Each view has an address: #/services/web/logs?q=error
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

/** The parts of the address's path. Renders the calling component, the root, when the address changes. */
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
    // an address with a stray % names no page
    return ["?"];
  }
}

/** A setting of the view, such as its filter. */
export function parameter(name: string): string {
  return current().searchParams.get(name) ?? "";
}

/** Changes a setting of the view without a new entry in the browser's history. */
export function setParameter(name: string, value: string): void {
  const url = current();
  if (value === "") url.searchParams.delete(name);
  else url.searchParams.set(name, value);
  history.replaceState(null, "", `#${url.pathname}${url.search}`);
  changed();
}
