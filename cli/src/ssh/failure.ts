import { tooOldError } from "@creel/shared/version";
import { type SshTarget, targetName } from "./target.ts";

/** The exit status of ssh's own errors, and that of a shell that does not find a command. */
const SSH_FAILED = 255;
const NOT_FOUND = 127;

/**
 * Explains why `ssh` exited, and how to fix it. `started`: the remote command sent its greeting. `stdout`: the output received
 * instead.
 */
export function explainSsh(
  target: SshTarget,
  status: number | null,
  stderr: string,
  started: boolean,
  stdout = "",
): string {
  const name = targetName(target);
  const ssh = `ssh ${target.port ? `-p ${target.port} ` : ""}${target.user ? `${target.user}@` : ""}${target.host}`;
  const output = `${stdout}\n${stderr}`;
  const lines = output
    .split(/[\r\n]+/)
    .filter((line) => line.trim() !== "" && !/^Warning: Permanently/.test(line));
  const last = lines.at(-1)?.trim().replace(/\.$/, "") ?? `ssh exited with code ${status}`;
  if (started)
    return `the SSH connection to ${name} was lost (${last}): run the command again when the machine is reachable`;
  const otherUser = /log ?in as the user "([\w.-]{1,32})"/i.exec(output)?.[1];
  if (otherUser)
    return `${name} requires logging in as ${otherUser}: use ${targetName({ ...target, user: otherUser })}`;
  if (/password has expired|Password change required/i.test(output))
    return `${name} requires a password change: log in once with ${ssh}`;
  if (/System is booting up/.test(output))
    return `${name} is still booting: run the command again in a minute`;
  if (status === NOT_FOUND && /\bssh: (command )?not found/.test(stderr))
    return `cannot connect to ${name} because ssh is not installed: install the OpenSSH client`;
  if (status === SSH_FAILED) {
    if (/IDENTIFICATION HAS CHANGED/.test(stderr)) {
      const remove = /ssh-keygen -f .* -R .*/.exec(stderr)?.[0].trim() ?? `ssh-keygen -R ${target.host}`;
      return `the host key of ${name} has changed: if this is expected, remove the old one with ${remove}`;
    }
    if (/Host key verification failed/.test(stderr))
      return `the host key of ${name} is unknown: run ${ssh} once, and verify its fingerprint`;
    if (/Permission denied \(|Too many authentication failures/.test(stderr))
      return `${name} rejected the SSH login: check the username, and that ${ssh} accepts your key (a new cloud machine may need a minute or two)`;
    if (/Could not resolve hostname/.test(stderr))
      return `cannot resolve the hostname of ${name}: check its spelling, or use the IP address`;
    const reason = /Connection refused|No route to host|Network is unreachable|timed out/.exec(stderr)?.[0];
    if (reason)
      return `${name} is not responding on its SSH port (${reason.toLowerCase()}): check its address, and that sshd is running`;
    if (/kex_exchange_identification|Connection reset/.test(stderr))
      return `${name} closed the SSH connection immediately, and may still be booting: try ${ssh} in a minute`;
    return `ssh cannot connect to ${name} (${last}): try ${ssh}`;
  }
  if (/sudo: (a password is required|a terminal is required|interactive authentication)/.test(stderr))
    return `sudo on ${name} requires a password: log in as root, or configure NOPASSWD for this user`;
  if (/sudo: (command )?not found|not in the sudoers|may not run sudo|not allowed to execute/.test(stderr))
    return `${name} is not root and cannot use sudo: log in as root, or configure sudo with NOPASSWD for this user`;
  if (status === NOT_FOUND && /\bcreel\b/.test(stderr))
    return `Creel is not installed on ${name}: install it with creel cluster create or creel node add`;
  if (/unknown command 'dial-stdio'/.test(stderr)) return tooOldError([name]).message;
  return `connected to ${name} over SSH, but the remote command failed (${last}): try ${ssh}`;
}
