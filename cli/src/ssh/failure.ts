import { type SshTarget, targetName } from "./target.ts";

/** The exit status of ssh's own errors, and that of a shell that does not find a command. */
const SSH_FAILED = 255;
const NOT_FOUND = 127;

/** Says in one sentence why `ssh` has ended, and what to do. `started`: the command on the machine had answered. `stdout`: what came instead. */
export function explainSsh(
  target: SshTarget,
  status: number | null,
  stderr: string,
  started: boolean,
  stdout = "",
): string {
  const name = targetName(target);
  const ssh = `ssh ${target.port ? `-p ${target.port} ` : ""}${target.user ? `${target.user}@` : ""}${target.host}`;
  const said = `${stdout}\n${stderr}`;
  const lines = said
    .split(/[\r\n]+/)
    .filter((line) => line.trim() !== "" && !/^Warning: Permanently/.test(line));
  const last = lines.at(-1)?.trim().replace(/\.$/, "") ?? `ssh ended with status ${status}`;
  if (started)
    return `the SSH connection to ${name} was lost (${last}): run the command again when the machine answers`;
  const otherUser = /log ?in as the user "([\w.-]{1,32})"/i.exec(said)?.[1];
  if (otherUser)
    return `${name} wants you to log in as ${otherUser}: use ${targetName({ ...target, user: otherUser })}`;
  if (/password has expired|Password change required/i.test(said))
    return `${name} wants a new password first: log in once with ${ssh}`;
  if (/System is booting up/.test(said)) return `${name} is still booting: run the command again in a minute`;
  if (status === NOT_FOUND && /\bssh: (command )?not found/.test(stderr))
    return `the program ssh, which connects to ${name}, is missing here: install OpenSSH's client`;
  if (status === SSH_FAILED) {
    if (/IDENTIFICATION HAS CHANGED/.test(stderr)) {
      const remove = /ssh-keygen -f .* -R .*/.exec(stderr)?.[0].trim() ?? `ssh-keygen -R ${target.host}`;
      return `the host key of ${name} has changed: if you know why, remove the old one with ${remove}`;
    }
    if (/Host key verification failed/.test(stderr))
      return `the host key of ${name} is not known: run ${ssh} once, and compare its fingerprint`;
    if (/Permission denied \(|Too many authentication failures/.test(stderr))
      return `${name} refuses the SSH login: check the user's name, and that ${ssh} accepts your key (a new cloud machine gets it within a minute or two)`;
    if (/Could not resolve hostname/.test(stderr))
      return `the name of ${name} cannot be resolved: check its spelling, or give the machine's address`;
    const reason = /Connection refused|No route to host|Network is unreachable|timed out/.exec(stderr)?.[0];
    if (reason)
      return `${name} does not answer on its SSH port (${reason.toLowerCase()}): check its address, and that it and its sshd run`;
    if (/kex_exchange_identification|Connection reset/.test(stderr))
      return `${name} closes the SSH connection at once, as a machine does that is still booting: try ${ssh} in a minute`;
    return `ssh cannot connect to ${name} (${last}): try ${ssh}`;
  }
  if (/sudo: (a password is required|a terminal is required|interactive authentication)/.test(stderr))
    return `sudo on ${name} wants a password: log in as root, or allow this user sudo with NOPASSWD`;
  if (/sudo: (command )?not found|not in the sudoers|may not run sudo|not allowed to execute/.test(stderr))
    return `${name} is not root and cannot use sudo: log in as root, or allow this user sudo with NOPASSWD`;
  if (status === NOT_FOUND && /\bcreel\b/.test(stderr))
    return `Creel is not installed on ${name}: install it with creel cluster create or creel node add`;
  if (/unknown command 'dial-stdio'/.test(stderr))
    return `Creel on ${name} is too old for ssh://: run creel cluster upgrade ${name}`;
  return `SSH reaches ${name}, but the command there failed (${last}): try ${ssh}`;
}
