import { logOut } from "../api.ts";

/** The session is still valid after a failure, so that must not go unnoticed. */
export function LogoutButton() {
  const onClick = () => logOut().catch((error: Error) => alert(`You are still logged in: ${error.message}`));
  return (
    <button type="button" class="plain" onClick={onClick}>
      Log out
    </button>
  );
}
