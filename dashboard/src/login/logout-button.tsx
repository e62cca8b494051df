import { logOut } from "../api.ts";

/** Alerts on failure, because the session is then still valid. */
export function LogoutButton() {
  const onClick = () => logOut().catch((error: Error) => alert(`You are still logged in: ${error.message}`));
  return (
    <button type="button" class="plain" onClick={onClick}>
      Log out
    </button>
  );
}
