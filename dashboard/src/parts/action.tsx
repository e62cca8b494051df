import { useLayoutEffect, useState } from "preact/hooks";
import { isLive } from "../cluster.ts";
import { ActionDialog, type ActionProps, TITLES } from "./dialog.tsx";

let openDialog: (props: ActionProps) => void;

/** A button that shows its action's plan and asks for confirmation. */
export function ActionButton(props: ActionProps) {
  const title = TITLES[props.action.Kind];
  return (
    <button
      type="button"
      aria-label={`${title} ${props.name}`}
      disabled={!isLive()}
      onClick={() => openDialog(props)}
    >
      {title}
    </button>
  );
}

/** The root component renders this, because a dialog outlasts its button: a drained node has no Drain. */
export function OpenDialog({ path }: { path: string }) {
  const [props, setProps] = useState<ActionProps>();
  openDialog = setProps;
  useLayoutEffect(() => setProps(undefined), [path]);
  return props ? <ActionDialog {...props} close={() => setProps(undefined)} /> : null;
}
