import { useState } from "preact/hooks";
import { isShared } from "../api.ts";
import { HIDDEN } from "../format.ts";
import { useRead } from "../use-read.ts";
import { Card, Facts, Note } from "./basics.tsx";

/**
 * A service's environment variables. Their values are hidden until requested, as others may see the screen.
 */
export function Variables({ id }: { id: string }) {
  const { value, error } = useRead("GET /services", { filters: JSON.stringify({ id: [id] }) });
  const [isShown, setShown] = useState(false);
  const entries = value?.[0]?.Spec.TaskTemplate.ContainerSpec.Env ?? [];
  if (entries.length === 0) return <Note>{error}</Note>;
  const isHidden = entries.every((entry) => entry.endsWith(`=${HIDDEN}`));
  const toggle = isHidden ? (
    <span class="muted">
      {isShared ? "Values are not shown at this address" : "Values are hidden for your role"}
    </span>
  ) : (
    <button type="button" onClick={() => setShown(!isShown)}>
      {isShown ? "Hide values" : "Show values"}
    </button>
  );
  return (
    <Card title="Variables" tools={toggle}>
      <Facts
        of={entries.map((entry) => {
          const [name = ""] = entry.split("=", 1);
          return [name, <code key={name}>{isShown ? entry.slice(name.length + 1) : "••••••"}</code>];
        })}
      />
    </Card>
  );
}
