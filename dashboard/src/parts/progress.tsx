// The progress of the actions that take long. The managers carry them out, so they continue when the dialog is closed.
import { useState } from "preact/hooks";
import { href } from "../address.ts";
import { apply } from "../api.ts";
import { withLocalTimes } from "../format.ts";
import { useRead } from "../use-read.ts";
import { Note, State } from "./basics.tsx";

const POLL_MS = 1_000;

function Step({ state = "running", message = "" }: { state?: string; message?: string }) {
  return (
    <div>
      <State is={state === "running" ? "in progress" : state} />
      <p>{withLocalTimes(message)}</p>
    </div>
  );
}

/** The link may lead to the current page, so it closes the dialog itself. */
function ResultLink({ to, children }: { to: string; children: string }) {
  return (
    <a href={to} onClick={(event) => event.currentTarget.closest("dialog")?.close()}>
      {children}
    </a>
  );
}

export function DrainProgress({ id, nodeId }: { id: string; nodeId: string }) {
  const { value, error } = useRead("GET /creel/procedures", undefined, POLL_MS);
  const [refusal, setRefusal] = useState<string>();
  const drain = value?.find(({ ID }) => ID === id);
  const cancel = () =>
    apply({ Kind: "cancel-drain", ID: id, Version: 0 }).then(
      () => setRefusal(undefined),
      ({ message }: Error) => setRefusal(`The drain was not cancelled: ${message}`),
    );
  const isDrained = drain?.State === "succeeded";
  return (
    <>
      <Step state={drain?.State} message={isDrained ? "The node is drained." : drain?.Message} />
      {isDrained && <StoppedServices nodeId={nodeId} />}
      <Note>{refusal ?? error}</Note>
      <p class="verdicts">
        {drain?.State === "running" && drain.Step === "traffic" && (
          <button type="button" onClick={cancel}>
            Cancel the drain
          </button>
        )}
        <ResultLink to={href("nodes", nodeId)}>Show the node</ResultLink>
      </p>
    </>
  );
}

/** Names the services that cannot run because their volumes are on the drained node. */
function StoppedServices({ nodeId }: { nodeId: string }) {
  const { value, error } = useRead("GET /creel/volumes", {});
  if (!value) return <Note>{error && `Its volumes cannot be listed: ${error}`}</Note>;
  const held = value.filter(
    ({ NodeID, Recorded, PerNode, Services }) =>
      NodeID === nodeId && Recorded && !PerNode && Services.length > 0,
  );
  if (held.length === 0) return <p>Its tasks stop, and those that fit on other nodes start there.</p>;
  return (
    <>
      {held.map(({ Name, Node, Services }) => (
        <Note key={Name}>
          {Services.join(", ")} cannot run, because volume {Name} is on {Node}. Activate the node, or run{" "}
          <code>creel volume move {Name} NODE</code>.
        </Note>
      ))}
    </>
  );
}

export function OperationProgress({ ids, volume }: { ids: string[]; volume: string }) {
  const { value, error } = useRead("GET /creel/operations", undefined, POLL_MS);
  return (
    <>
      {ids.map((id) => {
        const operation = value?.find(({ ID }) => ID === id);
        return <Step key={id} state={operation?.State} message={operation?.Message} />;
      })}
      <Note>{error}</Note>
      <ResultLink to={`${href("volumes")}?q=${encodeURIComponent(volume)}`}>Show the volume</ResultLink>
    </>
  );
}
