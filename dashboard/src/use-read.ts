import type { QueryOf, ResponseOf } from "@creel/shared/api/rest";
import { useEffect, useState } from "preact/hooks";
import { type ApiError, type ReadCall, read } from "./api.ts";
import { cluster } from "./cluster.ts";

const CHECK_MS = 300;
/** Refreshes even if the cluster has not changed, since responses contain texts and figures that go stale. */
const REFRESH_MS = 10_000;

/**
 * The latest response, and the error of the latest request. Neither is set while the first request is in
 * flight.
 */
export interface ReadState<T> {
  value?: T;
  error?: string;
}

/**
 * Fetches a route, and refetches it after each cluster change, or else every `everyMs`. At most one request
 * is in flight.
 */
export function useRead<K extends ReadCall>(
  key: K,
  query: QueryOf<K>,
  everyMs?: number,
): ReadState<ResponseOf<K>> {
  const id = key + JSON.stringify(query);
  const [reading, setReading] = useState<ReadState<ResponseOf<K>> & { id?: string }>({});
  useEffect(() => {
    const over = new AbortController();
    void (async () => {
      // stops after a denied request, since each one adds an audit log entry
      let isRefused = false;
      while (!over.signal.aborted && !isRefused) {
        const [index, at] = [cluster.index, Date.now()];
        const result = await read(key, query, over.signal).then(
          (value) => ({ value, error: undefined }),
          (error: ApiError) => {
            isRefused = error.status === 403;
            return { error: error.message };
          },
        );
        if (over.signal.aborted) return;
        setReading((before) => ({ ...(before.id === id && before), ...result, id }));
        const isDue = () =>
          Date.now() - at >= (everyMs ?? REFRESH_MS) || (!everyMs && cluster.index !== index);
        do await new Promise((resolve) => setTimeout(resolve, CHECK_MS));
        while (!over.signal.aborted && (document.hidden || !isDue()));
      }
    })();
    return () => over.abort();
  }, [id]);
  return reading.id === id ? reading : {};
}
